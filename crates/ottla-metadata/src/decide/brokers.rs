//! The registration of brokers and controllers.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{BrokerEpoch, BrokerId, DirectoryId, Incarnation};
use serde::{Deserialize, Serialize};

use super::election::change_partitions_of;
use super::placement::Placer;
use super::{Context, Decide, Decision, cordons, deletion_defaults, require_level_2, require_support, shared_settings};
use crate::{
    Broker, BrokerRegistrationChangeRecord, Error, Image, LevelRanges, Listener, Partition, Record,
    RegisterControllerRecord, UnregisterBrokerRecord, UnregisterControllerRecord,
};

/// A process registers as broker `broker_id`. It starts fenced.
///
/// A new incarnation that shares a log directory with the registered one supersedes it at once: the active controller has made sure that
/// the old process is gone. One that shares none is refused until the old one is fenced. A repeated request of the same incarnation is a
/// retry, or [raises the start counter](RaiseStartCounter). At metadata level 1, which is that of a single node, a second broker is
/// refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterBroker {
    /// The broker.
    pub broker_id: BrokerId,
    /// The id of this run of the process.
    pub incarnation: Incarnation,
    /// The number of the broker's starts on these directories, made durable under their lock.
    pub start_counter: u64,
    /// True if the previous run stopped cleanly, so that everything in its page cache is on disk.
    pub clean_shutdown: bool,
    /// The log directories that are online, at least one.
    pub directories: Vec<DirectoryId>,
    /// The broker's listeners. Their sockets are bound.
    pub listeners: Vec<Listener>,
    /// The broker's rack.
    pub rack: Option<String>,
    /// The levels of each feature that the broker's version supports.
    pub features: LevelRanges,
    /// True if the active controller could connect to the broker. The controller sets it.
    pub is_dialable: bool,
    /// See [`DeletionDefaults::configured`](crate::DeletionDefaults::configured).
    pub deletion_defaults: Option<BTreeMap<String, String>>,
}

/// An accepted registration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisteredBroker {
    /// The broker epoch, which every later request of this incarnation names.
    pub broker_epoch: BrokerEpoch,
}

/// A broker has left for good. Its replicas stay assigned to it until a reassignment moves them. A partition of which only this broker has
/// everything that was acknowledged gets no leader before an operator [elects one](super::ElectionReason::Unclean).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnregisterBroker {
    /// The broker.
    pub broker_id: BrokerId,
}

/// A process registers as a controller. Every controller does so at each start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterController {
    /// The registration.
    pub registration: RegisterControllerRecord,
}

/// A node that runs on has raised the number of its starts on its disks, as it does every ten minutes. From now on, a start on an older
/// copy of these disks is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaiseStartCounter {
    /// The node, as broker and as controller.
    pub node_id: BrokerId,
    /// The run of its process.
    pub incarnation: Incarnation,
    /// The new number, which is on disk already.
    pub start_counter: u64,
}

/// A controller has left the quorum, so that another directory may take its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnregisterController {
    /// The controller.
    pub controller_id: BrokerId,
}

impl Decide for RegisterBroker {
    type Response = Result<RegisteredBroker, Error>;

    /// Under durable acks the ISR stays as it is: a restarted replica still holds everything that was acknowledged while it was a member.
    /// Under cached acks the replica leaves the ISR, and after an unclean stop the ELR as well. Another ISR member takes over each
    /// partition that the broker led, or nobody does, with a new leader epoch either way.
    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let broker_epoch = BrokerEpoch(context.image.metadata_offset.0 + 1);
        match self.check(context, broker_epoch) {
            Ok(None) => {}
            Ok(Some(registered)) => {
                let response = Ok(RegisteredBroker { broker_epoch: registered.broker_epoch });
                return Decision { records: self.raised_start_counter().decide(context).records, response };
            }
            Err(error) => return Decision::unchanged(Err(error)),
        }
        let has_level_2 = context.image.metadata_level() >= 2;
        let mut listeners = self.listeners.clone();
        if !has_level_2 {
            listeners.iter_mut().for_each(|listener| listener.security_protocol = None);
        }
        let to_register = |configured| deletion_defaults::to_register(context.image, self.broker_id, configured);
        let mut records = vec![Record::RegisterBroker(Broker {
            broker_id: self.broker_id,
            broker_epoch,
            incarnation: self.incarnation,
            start_counter: self.start_counter,
            directories: self.directories.clone(),
            listeners,
            rack: self.rack.clone(),
            fenced: true,
            features: if has_level_2 { self.features.clone() } else { LevelRanges::new() },
            is_dialable: has_level_2 && self.is_dialable,
            shutting_down: false,
            deletion_defaults: self.deletion_defaults.as_ref().map(to_register),
        })];
        let after = context.image.apply(&records, context.image.metadata_offset);
        let broker_id = self.broker_id;
        let was_unregistered = context.image.brokers.get(broker_id).is_none();
        let mut placer = Placer::new(&Context { image: &after, ..*context });
        let changes = change_partitions_of(context, &after, broker_id, |_, _, partition, change| {
            let lost = partition.directory_of(broker_id).is_none_or(|dir| !self.directories.contains(&dir));
            // An operator has given up the old disk. Without a directory the replica could not report, and an election would wait for it.
            let counts = partition.isr.contains(&broker_id)
                || partition.elr.contains(&broker_id)
                || holds_back_survivor(context.image, partition, broker_id);
            if was_unregistered && lost && !counts {
                change.set_directory(broker_id, placer.pick_directory(broker_id));
            }
            match (partition.durable_acks, self.clean_shutdown) {
                (true, _) if lost => change.leave_isr(broker_id),
                (true, _) => {}
                (false, true) => change.leave_isr(broker_id),
                (false, false) => change.remove_from_isr_and_elr(broker_id),
            }
        });
        records.extend(changes);

        if let Some(earlier) = context.image.brokers.get(broker_id) {
            records.extend(shared_settings::follow_files(context, earlier, &records, &after));
        }
        Decision { records, response: Ok(RegisteredBroker { broker_epoch }) }
    }
}

impl RegisterBroker {
    fn raised_start_counter(&self) -> RaiseStartCounter {
        let RegisterBroker { broker_id: node_id, incarnation, start_counter, .. } = *self;
        RaiseStartCounter { node_id, incarnation, start_counter }
    }

    /// Checks a registration. Returns the existing one if this incarnation has one.
    fn check<'a>(&self, context: &Context<'a>, next: BrokerEpoch) -> Result<Option<&'a Broker>, Error> {
        if self.directories.is_empty() {
            return Err(Error::NoDirectory);
        }
        if context.image.brokers.iter().any(|broker| broker.broker_id != self.broker_id) {
            require_level_2(context)?;
        }
        require_support(context, self.broker_id, &self.features)?;
        let Some(old) = context.image.brokers.get(self.broker_id) else { return Ok(None) };
        if old.incarnation == self.incarnation {
            return Ok(Some(old));
        }
        let shared = self.directories.iter().any(|directory| old.directories.contains(directory));
        if shared {
            check_start(self.start_counter, old.start_counter)?;
        }
        // Two registrations in one entry would have the same epoch, so the second one has to try again.
        if old.broker_epoch == next || (!shared && !old.fenced) {
            return Err(Error::DuplicateBroker { broker_id: self.broker_id });
        }
        Ok(None)
    }
}

/// Refuses a start whose number is known already: the directory is an older copy, or another process has started on it since.
fn check_start(start_counter: u64, newest: u64) -> Result<(), Error> {
    if start_counter > newest { Ok(()) } else { Err(Error::SupersededStart { start_counter, newest }) }
}

/// True if the replicas that are left were out of sync before a recovery, and `broker_id` was not. An election must go on
/// waiting for it, so that only an operator accepts the loss.
fn holds_back_survivor(image: &Image, partition: &Partition, broker_id: BrokerId) -> bool {
    let is_registered = |id: &BrokerId| image.brokers.get(*id).is_some();
    partition.last_known_elr.contains(&broker_id)
        && !partition.last_known_elr.iter().any(is_registered)
        && partition.replicas.iter().any(is_registered)
}

impl Decide for UnregisterBroker {
    /// The number of partitions that have lost their last replica with everything that was acknowledged.
    type Response = Result<usize, Error>;

    /// Unlike Kafka, refuses a broker that is running: it could go on only after a restart.
    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let broker_id = self.broker_id;
        let refuse = |error| Decision::unchanged(Err(error));
        match context.image.brokers.get(broker_id) {
            None => return refuse(Error::UnknownBroker { broker_id }),
            Some(broker) if !broker.fenced => return refuse(Error::BrokerIsRunning { broker_id }),
            Some(_) => {}
        }
        if let Err(error) = require_level_2(context) {
            return refuse(error);
        }
        // A later node with this id is there to be filled.
        let mut records = Vec::from_iter(cordons::lift(context.image, broker_id));
        records.extend(deletion_defaults::hand_over(context.image, broker_id));
        records.push(Record::UnregisterBroker(UnregisterBrokerRecord { broker_id }));
        let after = context.image.apply(&records, context.image.metadata_offset);
        records.extend(change_partitions_of(context, &after, broker_id, |_, _, _, change| change.leave_isr(broker_id)));
        let after = context.image.apply(&records, context.image.metadata_offset);
        let is_lost = |partition: &&Arc<Partition>| {
            let mut members = partition.isr.iter().chain(&partition.elr).chain(&partition.last_known_elr).peekable();
            let had_member = members.peek().is_some();
            partition.replicas.contains(&broker_id) && had_member && members.all(|id| after.brokers.get(*id).is_none())
        };
        let lost = after.topics.iter().flat_map(|topic| &topic.partitions).filter(is_lost).count();
        Decision { records, response: Ok(lost) }
    }
}

impl Decide for RegisterController {
    type Response = Result<(), Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        match self.check(context) {
            Ok(true) => {
                let last_run = context.image.controllers.get(&self.registration.controller_id);
                let records = vec![self.registration.with_vote_due(last_run.is_some_and(|it| it.is_vote_due()))];
                Decision { records, response: Ok(()) }
            }
            Ok(false) => Decision::unchanged(Ok(())),
            Err(error) => Decision::unchanged(Err(error)),
        }
    }
}

impl RegisterController {
    /// Returns true if the registration is new or has [lost its addresses](super::DropAddresses), and false if it is a retry.
    fn check(&self, context: &Context<'_>) -> Result<bool, Error> {
        require_level_2(context)?;
        let new = &self.registration;
        let Some(old) = context.image.controllers.get(&new.controller_id) else { return Ok(true) };
        if old.directory_id != new.directory_id {
            return Err(Error::DuplicateController { controller_id: new.controller_id });
        }
        if old.incarnation == new.incarnation {
            return Ok(old.listeners.is_empty() && !new.listeners.is_empty());
        }
        check_start(new.start_counter, old.start_counter).map(|()| true)
    }
}

impl Decide for RaiseStartCounter {
    type Response = Result<(), Error>;

    /// Does nothing at metadata level 1: the disks of a single node are all that there is.
    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let RaiseStartCounter { node_id, incarnation, start_counter } = *self;
        if context.image.metadata_level() < 2 {
            return Decision::unchanged(Ok(()));
        }
        let broker = context.image.brokers.get(node_id).filter(|it| it.incarnation == incarnation);
        let controller = context.image.controllers.get(&node_id).filter(|it| it.incarnation == incarnation);
        if broker.is_none() && controller.is_none() {
            return Decision::unchanged(Err(Error::UnknownBroker { broker_id: node_id }));
        }
        let broker = broker.filter(|it| it.start_counter < start_counter).map(|it| {
            let change = BrokerRegistrationChangeRecord::of(node_id, it.broker_epoch);
            Record::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
                start_counter: Some(start_counter),
                ..change
            })
        });
        let controller = controller.filter(|it| it.start_counter < start_counter).map(|it| {
            Record::RegisterController(RegisterControllerRecord {
                start_counter,
                ..RegisterControllerRecord::clone(it)
            })
        });
        Decision { records: broker.into_iter().chain(controller).collect(), response: Ok(()) }
    }
}

impl Decide for UnregisterController {
    type Response = Result<(), Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let controller_id = self.controller_id;
        if !context.image.controllers.contains_key(&controller_id) {
            return Decision::unchanged(Err(Error::UnknownController { controller_id }));
        }
        let records = vec![Record::UnregisterController(UnregisterControllerRecord { controller_id })];
        Decision { records, response: Ok(()) }
    }
}

/// The broker, if `broker_epoch` is its current registration. Errors: `UnknownBroker`, `StaleBrokerEpoch`.
pub(super) fn current<'a>(
    context: &Context<'a>,
    broker_id: BrokerId,
    broker_epoch: BrokerEpoch,
) -> Result<&'a Broker, Error> {
    let broker = context.image.brokers.get(broker_id).ok_or(Error::UnknownBroker { broker_id })?;
    if broker.broker_epoch != broker_epoch {
        return Err(Error::StaleBrokerEpoch { named: broker_epoch, current: broker.broker_epoch });
    }
    Ok(broker)
}
