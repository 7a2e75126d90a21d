//! [`IsrProposer`]: proposes changes of the ISR, and of durable acks, for the partitions that this broker leads.
//!
//! A replica that falls behind leaves the ISR, so that producers do not wait for it, and joins again once it has caught up. The metadata
//! also has a flag for what a partition's acks promise (`durable_acks`), apart from the setting `write.caching`. It may say "on disk" only
//! once every record that was acknowledged from the page cache is on disk.
//!
//! Only partitions with new metadata, or whose ISR is not steady, are checked often. A rare sweep finds followers that are falling behind.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, Clock};
use ottla_metadata::{AlterPartition, IsrMember, LeaderRecoveryState, PartitionAlteration};
use ottla_net::timer;
use ottla_replica::{IsrChange, Partition, Replicas};

use crate::context::{MULTI_NODE_LEVEL, NodeContext};
use crate::logs::Storage;
use crate::quorum::Quorum;

/// The interval between checks of a partition that is not steady. Until the next one, the high watermark waits for a replica that is gone.
const INTERVAL: Duration = Duration::from_millis(250);

/// The interval on a single node, where only the acks can change.
const INTERVAL_ALONE: Duration = Duration::from_secs(5);

/// The longest interval between sweeps of all partitions.
const SWEEP_INTERVAL_MAX: Duration = Duration::from_secs(5);

/// The task that proposes the changes, for one registration of this broker.
#[derive(Debug)]
pub(crate) struct IsrProposer {
    broker_id: BrokerId,
    broker_epoch: BrokerEpoch,
    /// `replica.lag.time.max.ms`.
    lag_time_max: Duration,
    replicas: Arc<Replicas>,
    quorum: Quorum,
    clock: Arc<dyn Clock>,
}

type Proposal = (Arc<Partition>, IsrChange);

impl IsrProposer {
    /// Checks the ISR of the partitions that this broker leads from now on.
    pub(crate) fn start(context: &NodeContext, quorum: &Quorum, storage: &Storage, broker_epoch: BrokerEpoch) {
        let proposer = IsrProposer {
            broker_id: context.node_id,
            broker_epoch,
            lag_time_max: context.settings.replication.replica_lag_time_max.unwrap_or(Duration::MAX),
            replicas: storage.replicas.clone(),
            quorum: quorum.clone(),
            clock: context.environment.clock.clone(),
        };
        context.scope.spawn(proposer.run());
    }

    async fn run(self) {
        // A steady ISR stays so for half of the lag time.
        let sweep_interval = (self.lag_time_max / 4).min(SWEEP_INTERVAL_MAX);
        let mut sweep_at = timer::now();
        loop {
            let is_alone = self.quorum.is_sole_voter() && self.quorum.image().metadata_level() < MULTI_NODE_LEVEL;
            timer::sleep(if is_alone { INTERVAL_ALONE } else { INTERVAL }).await;
            let mut due = self.replicas.take_isr_checks();
            if timer::now() >= sweep_at {
                sweep_at = timer::now() + sweep_interval;
                due = self.replicas.all();
            }
            let proposals = self.proposals(due);
            if !proposals.is_empty() {
                self.propose(&proposals).await;
            }
        }
    }

    fn proposals(&self, due: Vec<Arc<Partition>>) -> Vec<Proposal> {
        let now = self.clock.now();
        let led = due.into_iter().filter(|partition| partition.leader_epoch().is_ok());
        led.filter_map(|partition| {
            let change = partition.isr_change(self.lag_time_max, now);
            if change.is_some() || !partition.is_isr_steady(self.lag_time_max, now) {
                self.replicas.request_isr_check(&partition);
            }
            Some((partition, change?))
        })
        .collect()
    }

    /// Submits the proposals. The accepted ones reach the partitions with the metadata.
    async fn propose(&self, proposals: &[Proposal]) {
        let partitions = proposals.iter().map(|(partition, change)| alteration(partition, change)).collect();
        let request = AlterPartition { broker_id: self.broker_id, broker_epoch: self.broker_epoch, partitions };
        let results = match self.quorum.submissions.submit(request).await {
            Ok(answer) => answer.response,
            Err(error) => {
                tracing::debug!(%error, "failed to submit ISR changes to the controller; retrying");
                Ok(Vec::new())
            }
        };
        let mut results = results.unwrap_or_default().into_iter();
        for (partition, change) in proposals {
            let result = results.next();
            let name = partition.topic_partition();
            if let Some(Ok(())) = result {
                let isr: Vec<_> = change.isr.iter().map(|(broker_id, _)| broker_id.0).collect();
                match change.successor {
                    Some(BrokerId(to)) => {
                        tracing::info!(partition = %name, to, "handing leadership to a follower with a longer log")
                    }
                    None => tracing::info!(partition = %name, ?isr, "updated ISR"),
                }
            } else {
                // The metadata has changed meanwhile, and the next proposal is based on that.
                tracing::debug!(partition = %name, ?result, "controller rejected ISR change");
                partition.on_isr_change_failed(change);
            }
        }
    }
}

fn alteration(partition: &Partition, change: &IsrChange) -> PartitionAlteration {
    let member = |(broker_id, broker_epoch): &(BrokerId, BrokerEpoch)| IsrMember {
        broker_id: *broker_id,
        broker_epoch: *broker_epoch,
    };
    PartitionAlteration {
        topic_id: partition.topic_id(),
        partition: partition.topic_partition().partition,
        leader_epoch: change.leader_epoch,
        partition_epoch: change.partition_epoch,
        isr: change.isr.iter().map(member).collect(),
        recovery_state: LeaderRecoveryState::Recovered,
        make_durable: change.make_durable,
        successor: change.successor,
    }
}
