//! [`MetadataPublisher`]: turns the difference between two images into partitions that are created, led, reconfigured or deleted here.
//!
//! It applies one image at a time, in order, and publishes the image afterwards, so that clients only learn of a change once the node acts
//! on it. Images may be skipped, because only the difference to the last applied one counts.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{
    BrokerEpoch, BrokerId, DirectoryId, Lane, LeaderEpoch, PartitionIndex, TopicId, TopicPartition, Workers,
};
use ottla_broker::topics::internal::is_internal;
use ottla_broker::{Coordinators, PublishedImage, Unserved, dynamic_configs};
use ottla_metadata::{
    AssignDirectories, Image, LeaderRecoveryState, Partition as PartitionImage, ReplicaCondition, ReplicaReport,
    ReportReplicas, Topic,
};
use ottla_net::{TaskScope, offload, timer};
use ottla_replica::{Partition, PartitionConfig};
use ottla_storage::Condition;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::adoption::Adopted;
use super::log_history::{Expected, awaits_election};
use super::partition_config::balancing_rate;
use super::removal::{Disposal, RemovedReplica};
use super::replica_store::{ReplicaStore, no_space};
use super::roles::{Roles, is_only_bookkeeping, may_change_roles, seal};
use crate::context::NodeContext;
use crate::logs::{PlacementError, Recorded, Storage};
use crate::quorum::Quorum;
use crate::replication::Fetchers;

/// The interval between attempts to open or create a partition that failed before. Those that wait for disk space are retried as soon as
/// there is some.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Applies images to this node. [`MetadataPublisher::apply`] blocks: it is for workers, one call at a time.
#[derive(Debug)]
pub(crate) struct MetadataPublisher {
    roles: Roles,
    store: ReplicaStore,
    published: watch::Sender<Arc<Image>>,
    /// Partitions that are assigned to this node and could not be opened or created, with their topic's id.
    unopened: Mutex<BTreeMap<TopicPartition, TopicId>>,
    /// Those of them that this node should lead, for responses to clients.
    unserved: Arc<Unserved>,
    /// Reports of replicas that have not been sent to the controller yet.
    pending_reports: Mutex<Vec<ReplicaReport>>,
    /// Replicas from before the restart that could not be opened at first, so that the controller takes them for sound.
    unreported: Mutex<BTreeSet<(TopicId, PartitionIndex)>>,
}

/// A partition that is assigned to this node.
struct Assigned<'a> {
    topic: &'a Topic,
    partition: &'a PartitionImage,
    name: TopicPartition,
}

impl MetadataPublisher {
    /// A publisher that has applied nothing. `fetchers` is `None` on a node that follows no leader.
    pub(crate) fn new(
        context: &NodeContext,
        quorum: &Quorum,
        storage: &Storage,
        coordinators: &Arc<Coordinators>,
        fetchers: Option<Fetchers>,
    ) -> Arc<MetadataPublisher> {
        let published = watch::Sender::new(Arc::new(Image::empty()));
        coordinators.follow(PublishedImage::new(published.subscribe()), context.live_settings.clone());
        let roles = Roles {
            broker_id: context.node_id,
            defaults: quorum.defaults.clone(),
            coordinators: coordinators.clone(),
            clock: context.environment.clock.clone(),
            fetchers,
        };
        Arc::new(MetadataPublisher {
            roles,
            store: ReplicaStore::new(context, storage),
            published,
            unopened: Mutex::default(),
            unserved: storage.unserved.clone(),
            pending_reports: Mutex::default(),
            unreported: Mutex::default(),
        })
    }

    /// The images that this node has applied.
    pub(crate) fn published(&self) -> watch::Receiver<Arc<Image>> {
        self.published.subscribe()
    }

    /// The partitions that are assigned to this node and could not be opened.
    pub(crate) fn unopened(&self) -> Vec<(TopicId, PartitionIndex)> {
        self.unopened.lock().iter().map(|(name, topic_id)| (*topic_id, name.partition)).collect()
    }

    fn broker_id(&self) -> BrokerId {
        self.roles.broker_id
    }

    /// Applies `image`. A failure concerns one partition and is logged; the other partitions are not affected. With `retry`, partitions
    /// that could not be opened before are retried.
    ///
    /// Replicas that are open get their new roles before any other is opened or created, because the clients of a partition that has lost
    /// its leader are waiting.
    fn apply(&self, image: Arc<Image>, retry: bool) {
        let before = self.published.borrow().clone();
        let are_settings_new = self.store.settings.update(dynamic_configs(&image, self.broker_id()));
        self.set_throttles();
        if before.cluster_id.is_none() && self.store.settings.get().node.process_roles.broker {
            self.store.remove_leftovers(&image);
        }
        let changes = image.changed_topics(&before);
        let recorded = Recorded::between(&before, &image);
        self.remove(&image, changes.deleted.iter().flat_map(|topic| self.assigned(topic)), recorded);
        self.remove(&image, changes.changed.iter().flat_map(|(old, new)| self.taken_away(old, new)), recorded);
        self.unopened.lock().retain(|name, topic_id| {
            image.partition(*topic_id, name.partition).is_some_and(|it| it.replicas.contains(&self.broker_id()))
        });
        let mut missing = Vec::new();
        for (older, topic) in &changes.changed {
            self.roles.announce_unclean_elections(older, topic);
            missing.extend(self.change_topic(&image, older, topic));
        }
        if are_settings_new && !is_only_bookkeeping(&before, &image) {
            self.store.logs.keep_free(self.store.settings.get().storage.log_dir_min_free_bytes);
            self.store.workers.set_io_threads(self.store.settings.io_threads());
            self.reconfigure_all(&image);
        }
        if may_change_roles(&before, &image) {
            self.renew_roles(&image);
        }
        if before.backup.is_restoring_cluster() != image.backup.is_restoring_cluster() {
            self.renew_seals(&image);
        }
        changes.created.iter().for_each(|topic| self.store.logs.make_way_for(&topic.name));
        let mut seen: BTreeSet<TopicId> = missing.iter().map(|(assigned, _)| assigned.topic.topic_id).collect();
        let again: Vec<_> = if retry { self.unopened.lock().values().copied().collect() } else { Vec::new() };
        let again = again.into_iter().filter_map(|topic_id| image.topics.by_id(topic_id));
        for topic in changes.created.iter().chain(again).filter(|topic| seen.insert(topic.topic_id)) {
            let config = self.store.config_of(topic);
            let is_missing = |assigned: &Assigned<'_>| self.replica_of(assigned).is_none();
            missing.extend(self.assigned(topic).filter(is_missing).map(|assigned| (assigned, config.clone())));
        }
        let mut opened = self.open(&image, missing);
        // A restored coordinator takes the topics that the published image lacks for deleted ones.
        let is_restored = before.backup.restored != image.backup.restored && before.cluster_id.is_some();
        let coordinators =
            Vec::from_iter(opened.extract_if(.., |(it, _)| is_restored && is_internal(it.topic.name.as_str())));
        opened.iter().for_each(|(assigned, replica)| self.take_role(replica, &image, assigned));

        self.unserved.set(self.unserved_in(&image));
        self.published.send_replace(image.clone());
        coordinators.iter().for_each(|(assigned, replica)| self.take_role(replica, &image, assigned));
        if recorded.is_some() {
            self.roles.coordinators.forget(changes.deleted.iter().map(|topic| &**topic));
        }
    }

    /// The partitions that `image` has this node lead and that could not be opened.
    fn unserved_in(&self, image: &Image) -> BTreeSet<TopicPartition> {
        let leads = |(name, topic_id): &(&TopicPartition, &TopicId)| {
            image.partition(**topic_id, name.partition).is_some_and(|it| it.leader == Some(self.broker_id()))
        };
        self.unopened.lock().iter().filter(leads).map(|(name, _)| name.clone()).collect()
    }

    /// Applies every image of `quorum` that has this registration of the broker, in a task of `scope`, which ends with an image when the
    /// scope stops. Requests to the controller belong to `requests`.
    ///
    /// Partitions that could not be opened are retried every [`RETRY_INTERVAL`], and whenever `space_regained` changes.
    pub(super) fn start(
        self: Arc<Self>,
        quorum: Quorum,
        broker_epoch: BrokerEpoch,
        mut space_regained: watch::Receiver<u64>,
        workers: Arc<dyn Workers>,
        scope: &TaskScope,
        requests: &TaskScope,
    ) {
        let (tasks, stopping) = (requests.clone(), scope.stopping());
        scope.spawn(async move {
            tokio::pin!(stopping);
            let mut images = quorum.images();
            // In an older image the node may lead in an epoch that a power cut has ended: it would write other records at the same offsets.
            tokio::select! {
                biased;
                () = &mut stopping => return,
                registered = images.wait_for(|image| image.metadata_offset.0 >= broker_epoch.0) => if registered.is_err() {
                    return;
                },
            }
            if quorum.has_missed_recovery() || quorum.image().may_be_outdated() {
                self.store.logs.all().iter().for_each(|logs| logs.distrust_metadata());
            }
            let (mut regained_seen, mut retry_at) = (0, timer::now() + RETRY_INTERVAL);
            loop {
                let image = images.borrow_and_update().clone();
                let regained_now = *space_regained.borrow_and_update();
                let retry = regained_now != regained_seen || timer::now() >= retry_at;
                if retry {
                    (regained_seen, retry_at) = (regained_now, timer::now() + RETRY_INTERVAL);
                }
                let publisher = self.clone();
                offload(&*workers, Lane::Roles, move || publisher.apply(image, retry)).await;
                let replicas = std::mem::take(&mut *self.store.misplaced.lock());
                if !replicas.is_empty() {
                    let request = AssignDirectories { broker_id: self.broker_id(), broker_epoch, replicas };
                    tasks.spawn(assign_directories(quorum.clone(), request));
                }
                let replicas = std::mem::take(&mut *self.pending_reports.lock());
                if !replicas.is_empty() && self.is_unfenced(broker_epoch) {
                    let request = ReportReplicas { broker_id: self.broker_id(), broker_epoch, replicas };
                    tasks.spawn(report_replicas(quorum.clone(), request));
                }
                let are_all_open = self.unopened.lock().is_empty();
                tokio::select! {
                    biased;
                    () = &mut stopping => return,
                    changed = images.changed() => if changed.is_err() {
                        return;
                    },
                    Ok(()) = space_regained.changed(), if !are_all_open => (),
                    () = timer::sleep_until(retry_at), if !are_all_open => (),
                }
            }
        });
    }

    /// Returns true if this registration of the broker is current and unfenced.
    fn is_unfenced(&self, broker_epoch: BrokerEpoch) -> bool {
        let image = self.published.borrow();
        image.brokers.get(self.broker_id()).is_some_and(|own| own.broker_epoch == broker_epoch && !own.fenced)
    }

    /// The partitions of `topic` that are assigned to this node.
    fn assigned<'a>(&self, topic: &'a Topic) -> impl Iterator<Item = Assigned<'a>> + use<'a> {
        let broker_id = self.broker_id();
        let partitions =
            topic.indexed_partitions().filter(move |(_, partition)| partition.replicas.contains(&broker_id));
        partitions.map(|(index, partition)| {
            let name = TopicPartition::new(topic.name.clone(), index);
            Assigned { topic, partition, name }
        })
    }

    /// The partitions of a topic that were assigned to this node and no longer are.
    fn taken_away<'a>(&self, older: &'a Topic, newer: &Topic) -> Vec<Assigned<'a>> {
        let broker_id = self.broker_id();
        let is_kept = |index| newer.partition(index).is_some_and(|newer| newer.replicas.contains(&broker_id));
        self.assigned(older).filter(|assigned| !is_kept(assigned.name.partition)).collect()
    }

    fn replica_of(&self, assigned: &Assigned<'_>) -> Option<Arc<Partition>> {
        self.store.replicas.get(assigned.name.topic.as_str(), assigned.name.partition)
    }

    fn adopted(&self, Assigned { topic, partition, name }: &Assigned<'_>) -> Option<Adopted<'_>> {
        let before = self.published.borrow().clone();
        let older = before.topics.by_id(topic.topic_id).and_then(|topic| topic.partition(name.partition));
        self.store.adopted(self.broker_id(), name, topic.topic_id, older.map(Arc::as_ref), partition)
    }

    /// Removes replicas that are no longer assigned to this node, including those that could not be opened.
    fn remove<'a>(&self, image: &Image, assigned: impl Iterator<Item = Assigned<'a>>, recorded: Option<Recorded>) {
        let end = |Assigned { topic, partition, name }: Assigned<'_>| {
            let newer = image.topics.by_id(topic.topic_id).and_then(|topic| topic.partition(name.partition));
            RemovedReplica {
                replica: self.stop_replica(&name),
                name,
                topic_id: topic.topic_id,
                delay: self.store.config_of(topic).log.file_delete_delay,
                disposal: Disposal::of(self.broker_id(), image, recorded, partition, newer.map(Arc::as_ref)),
            }
        };
        self.store.remove(&Vec::from_iter(assigned.map(end)));
    }

    /// Takes a replica out of service, and returns it if it was open.
    fn stop_replica(&self, name: &TopicPartition) -> Option<Arc<Partition>> {
        self.roles.coordinators.leave(name);
        self.store.replicas.remove(name).inspect(|replica| self.roles.end(replica))
    }

    /// Gives the open replicas of a changed topic their settings and roles. Returns the partitions that have no replica here yet.
    fn change_topic<'a>(&self, image: &Image, older: &Topic, topic: &'a Topic) -> Vec<(Assigned<'a>, PartitionConfig)> {
        let config = self.store.config_of(topic);
        let is_reconfigured = older.configs != topic.configs
            || older.mirror_state() != topic.mirror_state()
            || older.is_tiered() != topic.is_tiered();
        let mut missing = Vec::new();
        for assigned in self.assigned(topic) {
            let before = older.partition(assigned.name.partition);
            let is_unchanged = before.is_some_and(|before| std::ptr::eq(&**before, assigned.partition));
            let markers = |topic: &Topic| {
                let copy = topic.mirror.as_ref()?.partition(assigned.name.partition);
                Some((copy.markers(), copy.has_empty_resets))
            };
            let log_start = |topic: &Topic| topic.log_starts.get(&assigned.name.partition).copied();
            if is_unchanged
                && !is_reconfigured
                && markers(older) == markers(topic)
                && log_start(older) == log_start(topic)
            {
                continue;
            }
            if self.adopted(&assigned).is_some()
                && let Some(replica) = self.stop_replica(&assigned.name)
            {
                // It may have taken records until now, which have to be in its segments when it is set aside.
                for logs in self.store.logs.all().iter().filter(|logs| logs.holds(&assigned.name, topic.topic_id)) {
                    logs.sync_stopped(&replica);
                    logs.leave_unopened(&assigned.name);
                }
            }
            let Some(replica) = self.replica_of(&assigned) else {
                missing.push((assigned, config.clone()));
                continue;
            };
            if is_reconfigured {
                replica.reconfigure(config.clone());
            }
            self.take_role(&replica, image, &assigned);
        }
        missing
    }

    /// Applies the current rates to the replication throttles.
    fn set_throttles(&self) {
        let (settings, throttles) = (self.store.settings.get(), self.store.replicas.throttles());
        let now = self.roles.clock.now();
        let in_force = |rate| balancing_rate(rate, &settings).unwrap_or(rate);

        throttles.leader.set_rate(in_force(settings.replication.leader_replication_throttled_rate), now);
        throttles.follower.set_rate(in_force(settings.replication.follower_replication_throttled_rate), now);
    }

    /// Reconfigures all open replicas, because the broker's settings are the defaults of topic configs.
    fn reconfigure_all(&self, image: &Image) {
        for topic in image.topics.iter() {
            let config = LazyCell::new(|| self.store.config_of(topic));
            for replica in self.assigned(topic).filter_map(|assigned| self.replica_of(&assigned)) {
                replica.reconfigure(PartitionConfig::clone(&config));
                self.store.replicas.request_isr_check(&replica);
            }
        }
    }

    /// Recomputes the roles of all replicated partitions.
    fn renew_roles(&self, image: &Image) {
        for topic in image.topics.iter() {
            for assigned in self.assigned(topic).filter(|assigned| assigned.partition.replicas.len() > 1) {
                if let Some(replica) = self.replica_of(&assigned) {
                    self.take_role(&replica, image, &assigned);
                }
            }
        }
    }

    fn renew_seals(&self, image: &Image) {
        for topic in image.topics.iter() {
            for replica in self.assigned(topic).filter_map(|assigned| self.replica_of(&assigned)) {
                seal(&replica, image, topic);
            }
        }
    }

    /// Opens or creates the replicas of partitions, and returns them once they are durable.
    fn open<'a>(
        &self,
        image: &Image,
        missing: Vec<(Assigned<'a>, PartitionConfig)>,
    ) -> Vec<(Assigned<'a>, Arc<Partition>)> {
        let may_be_restored = missing.iter().filter(|_| !image.backup.restored.is_empty());
        let may_be_restored = Vec::from_iter(may_be_restored.map(|(it, _)| (it.name.clone(), it.topic.topic_id)));
        let uninstalled = self.store.install_restored(image, self.broker_id(), &may_be_restored);

        let mut opened = Vec::new();
        let is_startup = self.published.borrow().brokers.get(self.broker_id()).is_none();
        for (assigned, config) in missing {
            let Assigned { topic, partition, name } = &assigned;
            let key = (topic.topic_id, name.partition);
            let is_old = is_startup || self.unreported.lock().contains(&key);
            let expected = Expected { image, topic, partition, broker_id: self.broker_id(), is_old };
            let open = || self.store.open(name, &config, &expected);
            let outcome = match self.adopted(&assigned) {
                Some(adopted) => self.store.install(adopted, name, open),
                None => {
                    uninstalled.get(&expected.directory()).map_or_else(open, |cause| Err(anyhow::anyhow!("{cause}")))
                }
            };
            if is_startup && outcome.is_err() {
                self.unreported.lock().insert(key);
            }
            match outcome {
                Ok((replica, is_new)) => {
                    self.unopened.lock().remove(name);
                    check_opened(&replica, is_new, image, partition);
                    opened.push((assigned, replica, is_new));
                }
                Err(error) if error.is::<PlacementError>() => {
                    tracing::error!(
                        code = "partition-offline",
                        partition = %name,
                        %error,
                        "replica is offline until this broker is restarted"
                    );
                }
                Err(error) => {
                    let is_new = self.unopened.lock().insert(name.clone(), topic.topic_id) != Some(topic.topic_id);
                    // A full disk has a warning of its own, which counts for all partitions.
                    if is_new && no_space(&error).is_none() {
                        tracing::error!(
                            code = "partition-open-failed",
                            partition = %name,
                            error = format!("{error:#}"),
                            "failed to open partition"
                        );
                    }
                }
            }
        }

        let created = Vec::from_iter(opened.iter().filter(|(_, _, is_new)| *is_new).map(|(_, replica, _)| replica));
        self.store.logs.flush_new(created.iter().copied());
        self.store.logs.checkpoint_new(&created);
        self.store.note_misplaced(image);
        self.store.end_arrivals(&may_be_restored);
        opened.into_iter().map(|(assigned, replica, _)| (assigned, replica)).collect()
    }

    fn take_role(&self, replica: &Arc<Partition>, image: &Image, Assigned { topic, partition, .. }: &Assigned<'_>) {
        let key = (topic.topic_id, replica.topic_partition().partition);
        if self.unreported.lock().contains(&key) {
            if let Some(report) = self.late_report(replica, partition) {
                return self.pending_reports.lock().push(report);
            }
            self.unreported.lock().remove(&key);
        }
        self.roles.take(replica, image, topic, partition);
        self.store.replicas.request_isr_check(replica);
        if is_reported(image, partition) {
            self.pending_reports.lock().extend(needed_report(replica, partition));
        }
    }

    /// The report of a log that was opened late and is in doubt, while the controller still counts on it. It gets no role
    /// until then: it might lead, or take its place in the ISR for the end of the doubt.
    fn late_report(&self, replica: &Partition, partition: &PartitionImage) -> Option<ReplicaReport> {
        let report = replica.report();
        let is_member = partition.isr.iter().chain(&partition.elr).any(|id| *id == self.broker_id());
        let is_trusted = is_member && partition.recovery_state == LeaderRecoveryState::Recovered;
        let is_due = is_trusted && partition.replicas.len() > 1 && report.condition != ReplicaCondition::Sound;
        let condition = ReplicaCondition::Lacking;
        is_due.then_some(ReplicaReport { leader_epoch: partition.leader_epoch, condition, ..report })
    }

    /// The state of the replicas that the controller has to know before this node may lead them: those that have lost records, and those of
    /// partitions that have no leader.
    pub(crate) fn reports(&self, image: &Image) -> Vec<ReplicaReport> {
        // A log that cannot be opened now, perhaps because the disk is full, still has its records: the partition waits for it.
        let report = |assigned: Assigned<'_>| needed_report(&*self.replica_of(&assigned)?, assigned.partition);
        let assigned = image.topics.iter().flat_map(|topic| self.assigned(topic));
        assigned.filter(|assigned| is_reported(image, assigned.partition)).filter_map(report).collect()
    }

    /// Replicas whose log lies in another log directory than the metadata says, with the id of that directory. It may be missing.
    pub(crate) fn moved_replicas(&self, image: &Image) -> Vec<(TopicId, PartitionIndex, DirectoryId)> {
        let mut moved_replicas = Vec::new();
        for topic in image.topics.iter() {
            for (index, partition) in topic.indexed_partitions() {
                let Some(assigned) = partition.directory_of(self.broker_id()) else { continue };
                let (logs, name) = (&self.store.logs, TopicPartition::new(topic.name.clone(), index));
                let found = logs.directory_of(&name, topic.topic_id);
                let directory = found.unwrap_or_else(|| logs.last_directory(&name, topic.topic_id, assigned));
                if directory != assigned {
                    moved_replicas.push((topic.topic_id, index, directory));
                }
            }
        }
        moved_replicas
    }
}

/// The report of a replica, if the controller needs it.
fn needed_report(replica: &Partition, partition: &PartitionImage) -> Option<ReplicaReport> {
    let report = replica.report();
    (report.condition != ReplicaCondition::Sound || partition.leader.is_none()).then_some(report)
}

fn is_reported(image: &Image, partition: &PartitionImage) -> bool {
    partition.replicas.len() > 1 || awaits_election(image, partition)
}

/// Compares a log that has just been opened or created with the metadata.
fn check_opened(replica: &Partition, is_new: bool, image: &Image, partition: &PartitionImage) {
    let awaits_election = awaits_election(image, partition);
    if partition.replicas.len() > 1 {
        // Metadata that has gone back may be behind the log. The election then skips beyond the reported epoch.
        let epoch_max = if awaits_election { LeaderEpoch(i32::MAX) } else { partition.leader_epoch };
        replica.with_log(|log| log.check_epochs(epoch_max));
    }
    // The records may be on a broker that the metadata has forgotten, so this log must not pass for a complete one.
    if is_new
        && awaits_election
        && let Err(error) = replica.with_log(|log| log.mark(Condition::Lacking))
    {
        let partition = replica.topic_partition();
        tracing::error!(code = "partition-open-failed", %partition, %error, "failed to mark a new log as incomplete");
    }
}

/// Reports the state of replicas among which the controller may have to elect a leader.
async fn report_replicas(quorum: Quorum, request: ReportReplicas) {
    // A rejection means that the broker has been fenced: it reports all replicas when it rejoins.
    let reported = quorum.submit(request).await;
    tracing::debug!(outcome = ?reported, "reported replicas of leaderless partitions to the controller");
}

/// Reports the log directories of replicas to the controller.
async fn assign_directories(quorum: Quorum, request: AssignDirectories) {
    let partitions = request.replicas.len();
    tracing::info!(partitions, "created logs in a different log directory because the assigned one is full or missing");
    if let Err(error) = quorum.execute(request).await {
        tracing::warn!(
            code = "log-dir-assignment-failed",
            outcome = format!("{error:#}"),
            "failed to report the log directories of new replicas to the controller"
        );
    }
}
