//! [`ReplicaMonitor`]: takes the faulty replicas of this broker out of the ISR, so that other brokers take over.
//!
//! A replica on a full disk would delay producers for `replica.lag.time.max.ms` as a follower, and indefinitely as a leader. A corrupt one
//! is repaired in place if that works, and else replicated again once it is out of the ISR. Readers find corruption, and so does the
//! [`Scrub`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{BrokerEpoch, BrokerId, PartitionIndex, TopicId};
use ottla_controller::Answer;
use ottla_metadata::{ReplicaFault, ResignReplicas, Resignation};
use ottla_net::timer;
use ottla_peer::Repairs;
use ottla_replica::{Partition, Replicas};

use super::ReplicationService;
use super::scrub::Scrub;
use crate::lifecycle::NodeContext;
use crate::logs::Storage;
use crate::quorum::Quorum;
use crate::reconcile::MetadataPublisher;

/// The interval between checks for faulty replicas.
const INTERVAL: Duration = Duration::from_millis(250);

/// The pause after a failed repair, for a replica that stays corrupt because no other one can take over.
const REPAIR_PAUSE: Duration = Duration::from_secs(10);

/// The most repairs at once. Each holds batches in memory.
const REPAIRS_MAX: usize = 4;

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
        let monitor = ReplicaMonitor {
            broker_id: context.node_id,
            broker_epoch,
            replicas: storage.replicas.clone(),
            publisher,
            quorum: quorum.clone(),
            repairs: replication.repairs(context, quorum, broker_epoch),
            scrub: Scrub {
                replicas: storage.replicas.clone(),
                directory: storage.directories.metadata().clone(),
                workers: context.environment.workers.clone(),
            },
        };
        context.scope.spawn(monitor.run());
    }

    async fn run(self) {
        let has_others = self.quorum.images().wait_for(|image| image.brokers.iter().count() > 1).await.is_ok();
        if has_others {
            tokio::join!(self.resign_faulty_replicas(), self.age_records(), self.scrub.run());
        }
    }

    async fn resign_faulty_replicas(&self) {
        // The corrupt replicas whose repair has failed, each with the time of the next attempt.
        let mut unrepaired = BTreeMap::new();
        loop {
            timer::sleep(INTERVAL).await;
            let faults = self.replicas.all().into_iter().filter_map(|replica| Some((replica.take_fault()?, replica)));
            let mut faults: Vec<_> = faults.collect();
            unrepaired.retain(|_, retry_at| *retry_at > timer::now());
            let due = faults.extract_if(.., |(fault, replica)| {
                *fault == ReplicaFault::Damaged && !unrepaired.contains_key(&key(replica))
            });
            let due: Vec<_> = due.collect();
            let repaired = join_all(due.iter().take(REPAIRS_MAX).map(|(_, replica)| self.repair(replica))).await;
            for ((fault, replica), _) in due.into_iter().zip(repaired).filter(|(_, is_repaired)| !is_repaired) {
                unrepaired.insert(key(&replica), timer::now() + REPAIR_PAUSE);
                faults.push((fault, replica));
            }
            let replicas = self.resignations(faults.iter().map(|(fault, replica)| (key(replica), *fault)));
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

    /// Tries the other replicas, those in the ISR first. Returns true if `replica` is repaired.
    async fn repair(&self, replica: &Arc<Partition>) -> bool {
        let (image, (topic_id, index)) = (self.publisher.published().borrow().clone(), key(replica));
        let (Some(repairs), Some(partition)) = (&self.repairs, image.partition(topic_id, index)) else { return false };
        let mut sources: Vec<_> = partition.replicas.iter().copied().filter(|id| *id != self.broker_id).collect();
        sources.sort_by_key(|id| !partition.isr.contains(id));
        repairs.repair(replica, &image, &sources).await
    }

    fn resignations(&self, faults: impl Iterator<Item = (Key, ReplicaFault)>) -> Vec<Resignation> {
        let image = self.publisher.published().borrow().clone();
        let unopened = self.publisher.unopened().into_iter().map(|key| (key, ReplicaFault::Unwritable));
        let resignation = |((topic_id, partition), fault): (Key, ReplicaFault)| {
            let known = image.partition(topic_id, partition)?;
            let has_successor = known.isr.iter().any(|id| *id != self.broker_id);
            let is_due = has_successor && (fault == ReplicaFault::Damaged || known.isr.contains(&self.broker_id));
            is_due.then_some(Resignation { topic_id, partition, leader_epoch: known.leader_epoch, fault })
        };
        faults.chain(unopened).filter_map(resignation).collect()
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
