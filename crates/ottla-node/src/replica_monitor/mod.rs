//! [`ReplicaMonitor`]: takes the faulty replicas of this broker out of the ISR, so that other brokers take over.
//!
//! A replica on a full disk would delay producers for `replica.lag.time.max.ms` as a follower, and indefinitely as a leader. A corrupt one
//! is repaired in place if that works, and else replicated again once it is out of the ISR. Readers find corruption, and so does the
//! [`Scrub`].
//!
//! - `repair_queue.rs`: the order and the deadlines of those repairs.
//! - `losses.rs`: tells the other replicas of unacknowledged losses.
//! - `scrub.rs`: the slow read of all replicas that finds corruption.
//! - `set_aside.rs`: deletes set-aside records that the log has again.
//! - `retired.rs`: deletes reassigned replicas once another one is verified. `remaining_replicas.rs`: its requests.

mod losses;
mod remaining_replicas;
mod repair_queue;
mod retired;
mod scrub;
mod set_aside;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::OptionFuture;
use ottla_base::{BrokerEpoch, BrokerId, PartitionEpoch, PartitionIndex, TopicId};
use ottla_controller::Answer;
use ottla_metadata::{Image, ReplicaFault, ResignReplicas, Resignation};
use ottla_net::timer;
use ottla_peer::Repairs;
use ottla_replica::{Partition, Replicas};
use parking_lot::Mutex;
use tokio::sync::Notify;

use self::remaining_replicas::RemainingReplicas;
use self::repair_queue::RepairQueue;
use self::retired::RetiredVerifier;
use self::scrub::Scrub;
use self::set_aside::SetAsideVerifier;
use crate::context::NodeContext;
use crate::logs::Storage;
use crate::quorum::Quorum;
use crate::reconcile::MetadataPublisher;
use crate::replication::ReplicationService;

/// The interval between checks for faulty replicas.
const INTERVAL: Duration = Duration::from_millis(250);

/// The least time for which appended records are fresh. After twice this time they no longer are.
const FRESH_MIN: Duration = Duration::from_secs(1);

type Key = (TopicId, PartitionIndex);

/// The monitor of the replicas of one registration of this broker.
#[derive(Debug)]
pub(crate) struct ReplicaMonitor {
    broker_id: BrokerId,
    broker_epoch: BrokerEpoch,
    replicas: Arc<Replicas>,
    publisher: Arc<MetadataPublisher>,
    quorum: Quorum,
    repairs: Option<Repairs>,
    /// Each change of a partition may have brought an intact replica, so it gets another attempt.
    repair_queue: Mutex<RepairQueue<(Key, PartitionEpoch)>>,
    repair_is_due: Notify,
    scrub: Scrub,
}

impl ReplicaMonitor {
    /// Monitors the replicas once the cluster has another broker.
    pub(crate) fn start(
        context: &NodeContext,
        quorum: &Quorum,
        storage: &Storage,
        replication: &ReplicationService,
        publisher: Arc<MetadataPublisher>,
        broker_epoch: BrokerEpoch,
    ) {
        let retired = replication.repairs(context, quorum, broker_epoch).map(|repairs| RetiredVerifier {
            logs: storage.logs.clone(),
            remaining: RemainingReplicas { broker_id: context.node_id, replicas: storage.replicas.clone(), repairs },
            published: publisher.published(),
            settings: context.live_settings.clone(),
            workers: context.environment.workers.clone(),
        });
        let monitor = ReplicaMonitor {
            broker_id: context.node_id,
            broker_epoch,
            replicas: storage.replicas.clone(),
            publisher,
            quorum: quorum.clone(),
            repairs: replication.repairs(context, quorum, broker_epoch),
            repair_queue: Mutex::new(RepairQueue::new()),
            repair_is_due: Notify::new(),
            scrub: Scrub {
                replicas: storage.replicas.clone(),
                directory: storage.directories.metadata().clone(),
                workers: context.environment.workers.clone(),
            },
        };
        context.scope.spawn(monitor.run(retired));

        let set_aside = SetAsideVerifier {
            settings: context.live_settings.clone(),
            replicas: storage.replicas.clone(),
            directories: storage.directories.data().to_vec(),
            workers: context.environment.workers.clone(),
        };
        context.scope.spawn(set_aside.run(quorum.images()));
    }

    async fn run(self, retired: Option<RetiredVerifier>) {
        let has_others = self.quorum.images().wait_for(|image| image.brokers.iter().count() > 1).await.is_ok();
        if has_others {
            let reports =
                self.repairs.as_ref().map(|it| losses::share(self.broker_id, &self.replicas, &self.quorum, it));
            tokio::join!(
                self.resign_faulty_replicas(),
                self.repair_corrupt_replicas(),
                self.age_records(),
                OptionFuture::from(retired.map(RetiredVerifier::run)),
                OptionFuture::from(reports),
                self.scrub.run()
            );
        }
    }

    async fn resign_faulty_replicas(&self) {
        loop {
            timer::sleep(INTERVAL).await;
            let replicas = self.resignations();
            if replicas.is_empty() {
                continue;
            }
            let request = ResignReplicas { broker_id: self.broker_id, broker_epoch: self.broker_epoch, replicas };
            match self.quorum.submissions.submit(request).await {
                Ok(Answer { response: Ok(partitions @ 1..), .. }) => {
                    tracing::warn!(
                        code = "replica-left-isr",
                        partitions,
                        "removed failed replicas of this broker from the ISR"
                    );
                }
                outcome => tracing::debug!(?outcome, "removed no failed replica from the ISR"),
            }
        }
    }

    /// A loop of its own, because a replica on a full disk must not wait for a repair.
    async fn repair_corrupt_replicas(&self) {
        loop {
            let next = self.repair_queue.lock().next(timer::now());
            let Some(key) = next else {
                self.repair_is_due.notified().await;
                continue;
            };
            let is_repaired = self.repair(key.0).await.is_some();
            self.repair_queue.lock().on_attempt(key, is_repaired, timer::now());
        }
    }

    /// Tries the other replicas, those in the ISR first. `None` if that has failed.
    async fn repair(&self, (topic_id, index): Key) -> Option<()> {
        let image = self.publisher.published().borrow().clone();
        let partition = image.partition(topic_id, index)?;
        let replica = self.replica(&image, (topic_id, index))?;
        let mut sources: Vec<_> = partition.replicas.iter().copied().filter(|id| *id != self.broker_id).collect();
        sources.sort_by_key(|id| !partition.isr.contains(id));
        self.repairs.as_ref()?.repair(&replica, &image, &sources).await.then_some(())
    }

    fn replica(&self, image: &Image, (topic_id, index): Key) -> Option<Arc<Partition>> {
        let topic = image.topics.by_id(topic_id)?;
        self.replicas.get(topic.name.as_str(), index).filter(|found| found.topic_id() == topic_id)
    }

    /// The faults for which replicas are to leave the ISR now. Queues the repairs of corrupt ones.
    fn faults(&self, image: &Image) -> Vec<(Key, ReplicaFault)> {
        let faults = self.replicas.all().into_iter().filter_map(|replica| Some((replica.take_fault()?, key(&replica))));
        let (corrupt, others): (Vec<_>, Vec<_>) = faults.partition(|(fault, _)| *fault == ReplicaFault::Damaged);
        if !corrupt.is_empty() {
            self.repair_is_due.notify_one();
        }
        let with_epoch = |key: Key| Some((key, image.partition(key.0, key.1)?.partition_epoch));
        let corrupt = corrupt.into_iter().filter_map(|(_, key)| with_epoch(key));
        let unrepaired = self.repair_queue.lock().update(corrupt, timer::now());
        let unrepaired = unrepaired.into_iter().map(|(key, _)| (key, ReplicaFault::Damaged));
        others.into_iter().map(|(fault, key)| (key, fault)).chain(unrepaired).collect()
    }

    fn resignations(&self) -> Vec<Resignation> {
        let image = self.publisher.published().borrow().clone();
        let unopened = self.publisher.unopened().into_iter().map(|key| (key, ReplicaFault::Unwritable));
        let resignation = |((topic_id, partition), fault): (Key, ReplicaFault)| {
            let known = image.partition(topic_id, partition)?;
            let has_successor = known.leader.is_some() && known.isr.iter().any(|id| *id != self.broker_id);
            let is_due = has_successor && (fault == ReplicaFault::Damaged || known.isr.contains(&self.broker_id));
            if is_due && fault == ReplicaFault::Damaged {
                self.replica(&image, (topic_id, partition))?.on_repair_failed(known.leader_epoch);
            }
            is_due.then_some(Resignation { topic_id, partition, leader_epoch: known.leader_epoch, fault })
        };
        self.faults(&image).into_iter().chain(unopened).filter_map(resignation).collect()
    }

    async fn age_records(&self) {
        loop {
            self.replicas.all().iter().for_each(|replica| replica.log().age_records());
            timer::sleep(FRESH_MIN).await;
        }
    }
}

fn key(replica: &Partition) -> Key {
    (replica.topic_id(), replica.topic_partition().partition)
}
