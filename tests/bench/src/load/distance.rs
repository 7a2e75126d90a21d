//! [`NewFollower`]: a reassignment gives a partition a second replica, on a node that is far from its leader.

use std::time::Instant;

use anyhow::{Result, ensure};
use ottla_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use ottla_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId};
use testkit::requests;

use super::bulk::Log;
use super::{Driver, batches_in_volume};
use crate::case::Acks;
use crate::case::LARGE;
use crate::cluster::{Cluster, wait_for};
use crate::meter::Meter;
use crate::metric::{Metric, Round};
use crate::topic::{TIMEOUT_MS, Topic};

pub(super) struct NewFollower<'c> {
    cluster: &'c Cluster,
}

impl<'c> NewFollower<'c> {
    pub(super) fn new(cluster: &'c Cluster) -> NewFollower<'c> {
        NewFollower { cluster }
    }
}

impl Driver for NewFollower<'_> {
    /// The rate counts from the follower's first bytes, which leaves out the time that the reassignment takes to reach
    /// it.
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let topic = Topic::create(self.cluster, 1, 1, Acks::Defaults)?;
        let mut log = Log::connect(&topic, LARGE, false)?;
        log.fill(batches_in_volume(seconds, log.batch_bytes()))?;
        let bytes = log.batches() * log.batch_bytes() as u64;
        let wait_for_bytes = |least| {
            wait_for("the follower to copy the partition", || {
                let copied: u64 = topic.segments(1).iter().flat_map(|path| path.metadata()).map(|it| it.len()).sum();
                Ok((copied >= least).then(|| (copied, Instant::now())))
            })
        };
        let (rate, mut usage) = meter.measure(&self.cluster.pids(), || {
            add_replica(&topic)?;
            let (first, began_at) = wait_for_bytes(1)?;
            let (last, ended_at) = wait_for_bytes(bytes)?;
            ensure!(first < last, "the partition is too small to measure a rate");
            Ok((last - first) as f64 / (ended_at - began_at).as_secs_f64())
        })?;
        usage.add_bytes(bytes);
        usage.add(Metric::MbPerS, rate / 1e6);
        Ok(usage.round)
    }

    fn warm_up(&mut self, _seconds: f64) -> Result<()> {
        Ok(())
    }
}

fn add_replica(topic: &Topic<'_>) -> Result<()> {
    let partition = ReassignablePartition::default().with_replicas(Some(vec![BrokerId(1), BrokerId(2)]));
    let moved =
        ReassignableTopic::default().with_name(requests::topic_name(&topic.name)).with_partitions(vec![partition]);
    let request = AlterPartitionReassignmentsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topics(vec![moved]);
    let response = topic.cluster.connect(0)?.call(0, &request)?;
    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    ensure!(response.error_code == 0 && partitions.all(|it| it.error_code == 0), "reassign: {response:?}");
    Ok(())
}
