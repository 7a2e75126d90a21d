//! [`ReplicaMonitor`]: takes the faulty replicas of this broker out of the ISR, so that other brokers take over.
//!
//! A replica on a full disk would delay producers for `replica.lag.time.max.ms` as a follower, and indefinitely as a leader. A corrupt one
//! is replicated again once it is out of the ISR. Readers find corruption, and so does the [`Scrub`].

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, PartitionIndex, TopicId};
use ottla_controller::Answer;
use ottla_metadata::{ReplicaFault, ResignReplicas, Resignation};
use ottla_net::timer;
use ottla_replica::Replicas;

use super::scrub::Scrub;
use crate::lifecycle::NodeContext;
use crate::logs::Storage;
use crate::quorum::Quorum;
use crate::reconcile::MetadataPublisher;

/// The interval between checks for faulty replicas.
const INTERVAL: Duration = Duration::from_millis(250);

/// The least time for which appended records are fresh. After twice this time they no longer are.
const FRESH_MIN: Duration = Duration::from_secs(1);

/// The monitor of the replicas of one registration of this broker.
#[derive(Debug)]
pub(crate) struct ReplicaMonitor {
    broker_id: BrokerId,
    broker_epoch: BrokerEpoch,
    replicas: Arc<Replicas>,
    publisher: Arc<MetadataPublisher>,
    quorum: Quorum,
    scrub: Scrub,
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
}
