//! [`Sizes`]: the sizes of all replicas, and the free disk space of the brokers.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use ottla_net::timer;
use ottla_protocol::messages::BrokerId;

use super::{Move, OPTIONAL_TIMEOUT, Topology};
use crate::log_dirs::{LogDir, fetch_log_dirs};
use crate::{Admin, ByPartition, TopicPartition};

/// The sizes that the brokers have reported, in bytes.
#[derive(Debug, Default)]
pub(super) struct Sizes {
    /// The size of each partition on each broker.
    pub(super) replicas: ByPartition<BTreeMap<i32, u64>>,
    /// The free disk space of each broker.
    pub(super) free: BTreeMap<i32, u64>,
    /// The running brokers that did not respond.
    pub(super) unresponsive: Vec<i32>,
}

impl Sizes {
    /// Queries all running brokers concurrently.
    pub(super) async fn fetch(admin: &Admin, topology: &Topology) -> Sizes {
        let responses = join_all(topology.running().into_iter().map(|id| log_dirs(admin, id))).await;
        let mut sizes = Sizes::default();
        for (id, log_dirs) in topology.running().into_iter().zip(responses) {
            match log_dirs {
                Some(log_dirs) => log_dirs.into_iter().for_each(|log_dir| sizes.add(id, log_dir)),
                None => sizes.unresponsive.push(id),
            }
        }
        sizes
    }

    /// The size of the partition's largest replica.
    pub(super) fn of_partition(&self, partition: &TopicPartition) -> u64 {
        self.replicas.get(partition).and_then(|sizes| sizes.values().copied().max()).unwrap_or(0)
    }

    /// The bytes of the partition that `broker` does not have.
    pub(super) fn missing_on(&self, partition: &TopicPartition, broker: i32) -> u64 {
        self.of_partition(partition) - self.replicas.get(partition).and_then(|sizes| sizes.get(&broker)).unwrap_or(&0)
    }

    /// The bytes that a move has yet to copy.
    pub(super) fn remaining(&self, moving: &Move) -> u64 {
        moving.adding().map(|id| self.missing_on(&moving.partition, id)).sum()
    }

    fn add(&mut self, broker: i32, log_dir: LogDir) {
        if let Some(free) = log_dir.free_bytes {
            *self.free.entry(broker).or_default() += free;
        }
        for replica in log_dir.replicas.into_iter().filter(|replica| !replica.is_future) {
            self.replicas.entry(replica.partition).or_default().insert(broker, replica.size_bytes);
        }
    }
}

async fn log_dirs(admin: &Admin, broker: i32) -> Option<Vec<LogDir>> {
    let fetch = async { fetch_log_dirs(&admin.cluster.broker(BrokerId(broker)).await.ok()??, false).await.ok() };
    timer::timeout(OPTIONAL_TIMEOUT, fetch).await.ok()?
}
