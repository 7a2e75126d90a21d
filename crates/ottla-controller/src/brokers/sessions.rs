//! [`Sessions`]: the brokers that the active controller takes for alive.
//!
//! They are in memory only, and belong to one controller's time as the active one: its successor begins new ones for all brokers. Only the
//! end of a session reaches the metadata, as a [`FenceBroker`].

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, Instant, Offset};
use ottla_metadata::{Broker, FenceBroker, Image, Partition, Request, ShutDownBroker};

use crate::{Heartbeat, RegistrationState};

/// The sessions of the brokers that are not fenced.
#[derive(Debug)]
pub(crate) struct Sessions {
    /// The time after which a silent broker is fenced.
    timeout: Duration,
    /// The time at which this controller became the active one.
    elected_at: Option<Instant>,
    by_broker: BTreeMap<BrokerId, Session>,
}

/// The time after an election in which sessions begin with an age. All brokers have one by then.
const ELECTION_ENDS_AFTER: Duration = Duration::from_millis(500);

/// The session of one registration of a broker.
#[derive(Debug)]
struct Session {
    broker_epoch: BrokerEpoch,
    /// The time of the last heartbeat, or of the session's begin.
    heard_at: Instant,
    /// The offset up to which the broker has applied the metadata, from its last heartbeat.
    applied: Offset,
    /// The metadata offset at which the broker had handed over what others can lead, because it wants to stop.
    handed_over_at: Option<Offset>,
}

impl Sessions {
    pub(crate) fn new(timeout: Duration) -> Sessions {
        Sessions { timeout, elected_at: None, by_broker: BTreeMap::new() }
    }

    /// Gives all brokers new sessions after an election. A third of them is over already: if the node of the last active controller is
    /// gone, its broker has been silent for as long as the election took.
    pub(crate) fn begin_after_election(&mut self, now: Instant) {
        self.begin();
        self.elected_at = Some(now);
    }

    /// Gives all brokers new sessions.
    pub(crate) fn begin(&mut self) {
        self.by_broker.clear();
    }

    /// Records a heartbeat. Returns the request that brings a broker closer to the stop that it wants, if it is time for one.
    pub(crate) fn on_heartbeat(&mut self, heartbeat: &Heartbeat, image: &Image, now: Instant) -> Option<Request> {
        if heartbeat.standing(image) != RegistrationState::Active {
            return None;
        }
        let broker = image.brokers.get(heartbeat.broker_id)?;
        let is_same_log = heartbeat.generation == image.generation_id();
        let session = self.of(broker, now);
        (session.heard_at, session.applied) = (now, if is_same_log { heartbeat.metadata_offset } else { Offset(-1) });
        heartbeat.wants_to_stop.then(|| self.next_step_to_stop(broker, image, now)).flatten()
    }

    /// A broker first hands over its leaderships, and is fenced once the others know of it: their clients then find the new leaders, and no
    /// leader waits for the broker's acks.
    fn next_step_to_stop(&mut self, broker: &Broker, image: &Image, now: Instant) -> Option<Request> {
        let Broker { broker_id, broker_epoch, shutting_down, .. } = *broker;
        if !shutting_down {
            return Some(ShutDownBroker { broker_id, broker_epoch }.into());
        }
        if expects_successors(broker_id, image) {
            return None;
        }
        let handed_over_at = *self.of(broker, now).handed_over_at.get_or_insert(image.metadata_offset);
        let mut others = image.brokers.unfenced().filter(|other| other.broker_id != broker_id);
        let know_of_it = others.all(|other| self.of(other, now).applied >= handed_over_at);
        know_of_it.then(|| fence(broker).into())
    }

    /// The brokers that were silent for too long. A broker that is not fenced and has no session gets one now.
    pub(crate) fn end_overdue(&mut self, image: &Image, now: Instant) -> Vec<FenceBroker> {
        let is_unfenced = |broker_id: &BrokerId| image.brokers.get(*broker_id).is_some_and(|broker| !broker.fenced);
        self.by_broker.retain(|broker_id, _| is_unfenced(broker_id));
        let timeout = self.timeout;
        let overdue = image.brokers.unfenced().filter(|broker| now - self.of(broker, now).heard_at >= timeout);
        let overdue: Vec<FenceBroker> = overdue.map(|broker| fence(broker)).collect();
        // A broker that returns before the next look at the sessions must not find its old one.
        for request in &overdue {
            self.by_broker.remove(&request.broker_id);
        }
        overdue
    }

    /// The time since the last heartbeat of this registration, or since the begin of its session.
    pub(crate) fn silence(&mut self, broker: &Broker, now: Instant) -> Duration {
        now - self.of(broker, now).heard_at
    }

    /// The session of this registration, which begins now if there is none.
    fn of(&mut self, broker: &Broker, now: Instant) -> &mut Session {
        let is_after_election = self.elected_at.is_some_and(|elected_at| now - elected_at < ELECTION_ENDS_AFTER);
        let age = if is_after_election { self.timeout / 3 } else { Duration::ZERO };
        let heard_at = Instant(now.0.saturating_sub(age));
        let begin =
            || Session { broker_epoch: broker.broker_epoch, heard_at, applied: Offset(-1), handed_over_at: None };
        let session = self.by_broker.entry(broker.broker_id).or_insert_with(begin);
        if session.broker_epoch != broker.broker_epoch {
            *session = begin();
        }
        session
    }
}

/// The request that fences this registration.
pub(crate) fn fence(broker: &Broker) -> FenceBroker {
    FenceBroker { broker_id: broker.broker_id, broker_epoch: broker.broker_epoch }
}

/// True if the broker leads a partition of which another broker that stays has a replica: that one can lead as soon as it is in sync.
fn expects_successors(broker_id: BrokerId, image: &Image) -> bool {
    let may_lead = |partition: &Partition, id: BrokerId| {
        partition.directory_of(id).is_some_and(|directory| image.may_join(id, directory))
    };
    let mut partitions = image.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.any(|p| p.leader == Some(broker_id) && p.replicas.iter().any(|replica| may_lead(p, *replica)))
}

#[cfg(test)]
mod tests {
    use ottla_base::{Entropy, Incarnation, SeededEntropy, Uuid};
    use ottla_metadata::{RegisterBroker, Response};
    use proptest::prelude::*;

    use super::*;
    use crate::testing::{Metadata, registration_of};

    const TIMEOUT: Duration = Duration::from_secs(3);

    fn millis(millis: u64) -> Instant {
        Instant(Duration::from_millis(millis))
    }

    fn heartbeat(image: &Image, broker_id: i32, wants_to_stop: bool) -> Heartbeat {
        let (broker_id, metadata_offset) = (BrokerId(broker_id), image.metadata_offset);
        let broker_epoch = image.brokers.get(broker_id).expect("registered").broker_epoch;
        Heartbeat { broker_id, broker_epoch, metadata_offset, generation: image.generation_id(), wants_to_stop }
    }

    /// Sends the heartbeat of a broker that wants to stop, and carries out the step that it leads to.
    fn step_to_stop(sessions: &mut Sessions, metadata: &mut Metadata, broker_id: i32) -> Option<Response> {
        let heartbeat = heartbeat(&metadata.image, broker_id, true);
        let step = sessions.on_heartbeat(&heartbeat, &metadata.image, millis(0));
        step.map(|request| metadata.submit(&request))
    }

    proptest! {
        /// Brokers send heartbeats, are silent, return and restart at random times.
        #[test]
        fn a_broker_is_fenced_once_it_was_silent_for_the_whole_session(seed: u64) {
            let entropy = SeededEntropy::new(seed);
            let (mut metadata, mut sessions) = (Metadata::of(3), Sessions::new(TIMEOUT));
            let mut heard_at = [millis(0); 4];
            let mut starts = 1;
            let (mut now, mut fenced) = (millis(0), 0);
            sessions.end_overdue(&metadata.image, now);
            for _ in 0..300 {
                now = now + Duration::from_millis(entropy.below(500));
                let broker_id = 1 + entropy.below(3) as i32;
                let is_fenced = metadata.image.brokers.get(BrokerId(broker_id)).expect("registered").fenced;
                if !is_fenced && entropy.one_in(2) {
                    let heartbeat = heartbeat(&metadata.image, broker_id, false);
                    prop_assert_eq!(sessions.on_heartbeat(&heartbeat, &metadata.image, now), None);
                    heard_at[broker_id as usize] = now;
                } else if is_fenced || entropy.one_in(10) {
                    starts += 1;
                    let incarnation = Incarnation(Uuid([starts as u8; 16]));
                    let registration = registration_of(broker_id);
                    let start = RegisterBroker { incarnation, start_counter: starts, ..registration };
                    metadata.submit(&start).expect("a later start");
                    metadata.unfence(broker_id);
                    heard_at[broker_id as usize] = now;
                }
                let overdue = sessions.end_overdue(&metadata.image, now);
                for broker in metadata.image.brokers.unfenced() {
                    let is_silent = now - heard_at[broker.broker_id.0 as usize] >= TIMEOUT;
                    prop_assert_eq!(overdue.contains(&fence(broker)), is_silent, "broker {}", broker.broker_id);
                }
                fenced += overdue.len();
                overdue.iter().for_each(|request| metadata.submit(request).expect("it is registered"));
            }
            prop_assert!(fenced > 0);
        }
    }

    #[test]
    fn heartbeats_of_fenced_and_superseded_brokers_begin_no_session() {
        let (mut metadata, mut sessions) = (Metadata::of(2), Sessions::new(TIMEOUT));
        let before = heartbeat(&metadata.image, 1, true);
        metadata.submit(&fence(metadata.image.clone().brokers.get(BrokerId(1)).expect("registered"))).expect("current");
        assert_eq!(before.standing(&metadata.image), RegistrationState::Fenced);
        assert_eq!(sessions.on_heartbeat(&before, &metadata.image, millis(0)), None);
        let older = Heartbeat { broker_epoch: BrokerEpoch(0), ..before };
        assert_eq!(older.standing(&metadata.image), RegistrationState::Superseded);
        assert_eq!(sessions.on_heartbeat(&older, &metadata.image, millis(0)), None);
        assert!(sessions.by_broker.is_empty());
    }

    #[test]
    fn a_broker_that_stops_waits_until_others_know_the_new_leaders() {
        let (mut metadata, mut sessions) = (Metadata::of(2), Sessions::new(TIMEOUT));
        metadata.create_on("t", &[1, 2]);
        let late = heartbeat(&metadata.image, 2, false);
        assert_eq!(step_to_stop(&mut sessions, &mut metadata, 1), Some(Response::ShutDownBroker(Ok(0))));
        assert_eq!(metadata.partition("t").leader, Some(BrokerId(2)));
        assert_eq!(step_to_stop(&mut sessions, &mut metadata, 1), None);
        sessions.on_heartbeat(&late, &metadata.image, millis(0));
        assert_eq!(step_to_stop(&mut sessions, &mut metadata, 1), None);
        sessions.on_heartbeat(&heartbeat(&metadata.image, 2, false), &metadata.image, millis(0));
        // What happens later need not be known.
        metadata.create_on("u", &[2]);
        assert_eq!(step_to_stop(&mut sessions, &mut metadata, 1), Some(Response::FenceBroker(Ok(()))));
    }

    #[test]
    fn a_broker_that_stops_waits_for_successors_that_are_not_in_sync_yet() {
        let (mut metadata, mut sessions) = (Metadata::of(2), Sessions::new(TIMEOUT));
        metadata.create_on("alone", &[1]);
        metadata.create_on("t", &[1, 2]);
        metadata.set_isr("t", &[1]);
        assert_eq!(step_to_stop(&mut sessions, &mut metadata, 1), Some(Response::ShutDownBroker(Ok(2))));
        sessions.on_heartbeat(&heartbeat(&metadata.image, 2, false), &metadata.image, millis(0));
        assert_eq!(step_to_stop(&mut sessions, &mut metadata, 1), None);
        metadata.set_isr("t", &[1, 2]);
        assert_eq!(metadata.partition("t").leader, Some(BrokerId(2)), "it leads as soon as it can");
        sessions.on_heartbeat(&heartbeat(&metadata.image, 2, false), &metadata.image, millis(0));
        assert_eq!(step_to_stop(&mut sessions, &mut metadata, 1), Some(Response::FenceBroker(Ok(()))));
    }

    #[test]
    fn a_whole_cluster_can_stop() {
        let (mut metadata, mut sessions) = (Metadata::of(2), Sessions::new(TIMEOUT));
        metadata.create_on("t", &[1, 2]);
        let mut steps = 0;
        while metadata.image.brokers.unfenced().count() > 0 {
            steps += 1;
            assert!(steps < 5, "they wait for each other");
            for broker_id in [1, 2] {
                step_to_stop(&mut sessions, &mut metadata, broker_id);
            }
        }
    }
}
