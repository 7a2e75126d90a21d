//! [`ReplicaMonitor`]: takes the faulty replicas of this broker out of the ISR, so that other brokers take over.
//!
//! A replica on a full disk would delay producers for `replica.lag.time.max.ms` as a follower, and indefinitely as a leader. A corrupt one
//! is replicated again once it is out of the ISR. No client reads the log of a follower, so a slow *scrub* reads all replicas while the
//! others are still intact.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, Lane, PartitionIndex, TopicId, Workers};
use ottla_controller::Answer;
use ottla_metadata::{ReplicaFault, ResignReplicas, Resignation};
use ottla_net::{offload, timer};
use ottla_replica::{Partition, Replicas};

use crate::lifecycle::NodeContext;
use crate::logs::Storage;
use crate::quorum::Quorum;
use crate::reconcile::MetadataPublisher;

/// The interval between checks for faulty replicas.
const INTERVAL: Duration = Duration::from_millis(250);

/// The least time for which appended records are read without a check. After twice this time they are checked.
const FRESH_MIN: Duration = Duration::from_secs(1);

/// The bytes that the scrub reads at once, and its pause after so many: 4 MiB a second, or 360 GB a day.
const SCRUB_BYTES: usize = 1 << 20;
const SCRUB_PAUSE: Duration = Duration::from_millis(250);

/// The pause after a read of a few bytes, which costs the disk a seek all the same.
const SCRUB_PAUSE_MIN: Duration = Duration::from_millis(20);

/// The time from the end of one scrub to the next.
const SCRUB_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);

/// The monitor of the replicas of one registration of this broker.
#[derive(Debug)]
pub(crate) struct ReplicaMonitor {
    broker_id: BrokerId,
    broker_epoch: BrokerEpoch,
    replicas: Arc<Replicas>,
    publisher: Arc<MetadataPublisher>,
    quorum: Quorum,
    workers: Arc<dyn Workers>,
}

impl ReplicaMonitor {
    /// Monitors the replicas once the cluster has another broker.
    pub(crate) fn start(
        context: &NodeContext,
        quorum: &Quorum,
        storage: &Storage,
        publisher: Arc<MetadataPublisher>,
        broker_epoch: BrokerEpoch,
    ) {
        let monitor = ReplicaMonitor {
            broker_id: context.node_id,
            broker_epoch,
            replicas: storage.replicas.clone(),
            publisher,
            quorum: quorum.clone(),
            workers: context.environment.workers.clone(),
        };
        context.scope.spawn(monitor.run());
    }

    async fn run(self) {
        let has_others = self.quorum.images().wait_for(|image| image.brokers.iter().count() > 1).await.is_ok();
        if has_others {
            tokio::join!(self.resign_faulty_replicas(), self.age_records(), self.scrub_all());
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

    fn resignations(&self) -> Vec<Resignation> {
        let image = self.publisher.published().borrow().clone();
        let hindered = self.replicas.all().into_iter().filter_map(|replica| {
            let fault = replica.take_fault()?;
            Some(((replica.topic_id(), replica.topic_partition().partition), fault))
        });
        let unopened = self.publisher.unopened().into_iter().map(|key| (key, ReplicaFault::Unwritable));
        let resignation = |((topic_id, partition), fault): ((TopicId, PartitionIndex), ReplicaFault)| {
            let known = image.partition(topic_id, partition)?;
            let has_successor = known.isr.iter().any(|id| *id != self.broker_id);
            let is_due = has_successor && (fault == ReplicaFault::Damaged || known.isr.contains(&self.broker_id));
            is_due.then_some(Resignation { topic_id, partition, leader_epoch: known.leader_epoch, fault })
        };
        hindered.chain(unopened).filter_map(resignation).collect()
    }

    async fn age_records(&self) {
        loop {
            self.replicas.all().iter().for_each(|replica| replica.log().age_records());
            timer::sleep(FRESH_MIN).await;
        }
    }

    async fn scrub_all(&self) {
        loop {
            // A scrub may take days, and must not keep the files of deleted partitions open meanwhile.
            let replicas: Vec<_> = self.replicas.all().iter().map(Arc::downgrade).collect();
            for replica in replicas {
                if let Some(replica) = replica.upgrade().filter(|replica| replica.log().is_checked()) {
                    self.scrub(replica).await;
                }
            }
            timer::sleep(SCRUB_INTERVAL).await;
        }
    }

    /// Reads the records that `replica` has now.
    async fn scrub(&self, replica: Arc<Partition>) {
        let (mut from, end) = (replica.log().log_start_offset(), replica.log().log_end_offset());
        while from < end {
            let replica = replica.clone();
            let read = offload(&*self.workers, Lane::Background, move || replica.scrub(from, SCRUB_BYTES)).await;
            let Some((bytes, next)) = read else { return };
            from = next;
            timer::sleep(SCRUB_PAUSE.mul_f64(bytes as f64 / SCRUB_BYTES as f64).max(SCRUB_PAUSE_MIN)).await;
        }
    }
}
