//! The rules of automatic balancing: from a [`Survey`] of the cluster to its next [`Step`]s. A node carries them out. While it is off,
//! they tell if there is an imbalance that can be mended.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;

use super::Topology;
use super::planner::steps;
use crate::log_dirs::{LogDir, fetch_log_dirs};
use crate::{Admin, ByPartition, Result, TopicPartition};

/// The distance between the usage to which a disk is filled and that at which it is relieved, in percent.
const DISK_MARGIN_PERCENT: u64 = 5;

/// The settings of automatic balancing.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    /// `auto.balance.max.moves`.
    pub moves_max: usize,
    /// `auto.balance.tolerance.bytes`.
    pub tolerance_bytes: u64,
    /// `auto.balance.disk.max.percent`.
    pub disk_percent_max: u64,
}

/// The replicas and the disks of a cluster.
#[derive(Debug, Default)]
pub struct Survey {
    /// The broker whose replicas are to be restored on others.
    pub gone: Option<i32>,
    /// The partitions that never move, because a replica may have records that the leader lacks.
    pub in_doubt: BTreeSet<TopicPartition>,
    /// For each queue with priorities, their topics. They move only away from a broker that is gone.
    pub priorities: Vec<Vec<String>>,
    pub(super) topology: Topology,
    log_dirs: BTreeMap<i32, Vec<LogDir>>,
    /// The size of each partition's largest replica.
    sizes: ByPartition<u64>,
}

/// A change of one partition's replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The partition.
    pub partition: TopicPartition,
    /// The target replicas, the preferred leader first.
    pub replicas: Vec<i32>,
    /// The purpose.
    pub reason: Reason,
}

/// The purpose of a step, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub enum Reason {
    /// This broker has been down for too long.
    #[display("to restore the replicas of broker {_0}")]
    BrokerGone(i32),
    /// A disk of this broker is nearly full.
    #[display("to relieve a disk of broker {_0}")]
    DiskFilling(i32),
    /// Two replicas share a rack without need.
    #[display("to spread replicas over the racks")]
    Racks,
    /// Brokers have different numbers of replicas.
    #[display("to even out the numbers of replicas")]
    Counts,
    /// Brokers have different amounts of data.
    #[display("to even out the sizes of brokers")]
    Sizes,
    /// Brokers are the preferred leaders of different numbers of partitions. Nothing is copied.
    #[display("to even out the preferred leaders")]
    Leaders,
}

impl Admin {
    /// Adds the disks of all running brokers to `topology`, in a single attempt. Errors: one of them does not respond.
    pub async fn survey(&self, topology: Topology) -> Result<Survey> {
        let running = topology.running();
        let fetch = |id: i32| async move { fetch_log_dirs(&self.connect_to_broker(id).await?, true).await };
        let log_dirs = try_join_all(running.iter().copied().map(fetch)).await?;
        Ok(Survey::new(topology, running.into_iter().zip(log_dirs).collect()))
    }
}

impl Policy {
    /// The defaults of the settings.
    pub(crate) const DEFAULT: Policy = Policy { moves_max: 4, tolerance_bytes: 64 << 20, disk_percent_max: 90 };

    /// The bytes by which a broker may exceed one that has `bytes`.
    pub(super) fn tolerance(&self, bytes: i128) -> i128 {
        (bytes / 10).max(self.tolerance_bytes.into())
    }
}

impl Survey {
    fn new(topology: Topology, log_dirs: BTreeMap<i32, Vec<LogDir>>) -> Survey {
        let mut sizes = ByPartition::<u64>::new();
        for replica in log_dirs.values().flatten().flat_map(|log_dir| &log_dir.replicas) {
            let size = sizes.entry(replica.partition.clone()).or_default();
            *size = replica.size_bytes.max(*size);
        }

        let damaged = BTreeSet::from_iter(log_dirs.values().flatten().flat_map(|it| it.findings.damaged_partitions()));
        let in_doubt =
            topology.partitions.keys().filter(|name| damaged.contains(name.to_string().as_str())).cloned().collect();
        Survey { topology, log_dirs, sizes, in_doubt, ..Survey::default() }
    }

    /// The steps to take together, once no reassignment is in progress. Empty if nothing can be improved.
    pub fn next_steps(&self, policy: &Policy) -> Vec<Step> {
        steps::next(self, policy)
    }

    /// The work that is left if there is no step, as the end of a sentence about balancing.
    pub fn obstacle(&self, policy: &Policy) -> Option<String> {
        if let Some(id) = self.gone {
            return Some(format!(
                "cannot restore all replicas of broker {id}: each needs a leader with all records, and another broker with disk space"
            ));
        }
        if let Some((id, log_dir, _)) = self.full_disks(policy).first() {
            let path = log_dir.path.display();
            let remedy = match log_dir.replicas.iter().find(|it| self.is_prioritized(&it.partition)) {
                Some(replica) => format!(
                    "it does not move {} and the other topics of share.topic.priorities; move them together with \
                     `ottla partition reassign`, or add disk space",
                    replica.partition.topic
                ),
                None => "add a broker or disk space, or run `ottla partition relocate`".to_owned(),
            };
            return Some(format!("cannot relieve {path} of broker {id}: {remedy}"));
        }

        let id = self.log_dirs.keys().find(|id| self.room(**id, policy) <= 0)?;
        let percent = policy.disk_percent_max - DISK_MARGIN_PERCENT;
        Some(format!(
            "moves nothing to broker {id}, which has a disk that is over {percent} % full (auto.balance.disk.max.percent)"
        ))
    }

    /// True if a disk of `broker` is so full that it is relieved.
    pub fn is_filling(&self, broker: i32, policy: &Policy) -> bool {
        self.full_disks(policy).iter().any(|(id, ..)| *id == broker)
    }

    /// A broker whose disk can be relieved, and is not by any of the moves in progress, which remove replicas from `sources`.
    pub fn waiting_for_relief(&self, sources: &BTreeSet<i32>, policy: &Policy) -> Option<i32> {
        let is_urgent = |id: &i32| self.is_filling(*id, policy) || !self.log_dirs.contains_key(id);
        if self.full_disks(policy).is_empty() || sources.iter().any(is_urgent) {
            return None;
        }

        self.next_steps(policy).iter().find_map(|step| match step.reason {
            Reason::DiskFilling(id) => Some(id),
            _ => None,
        })
    }

    pub(super) fn is_prioritized(&self, partition: &TopicPartition) -> bool {
        self.priorities.iter().any(|topics| topics.contains(&partition.topic))
    }

    pub(super) fn size_of(&self, partition: &TopicPartition) -> u64 {
        self.sizes.get(partition).copied().unwrap_or(0)
    }

    /// The bytes that `broker` can take, whichever of its disks gets them.
    pub(super) fn room(&self, broker: i32, policy: &Policy) -> i128 {
        let log_dirs = self.log_dirs.get(&broker).into_iter().flatten();
        log_dirs
            .filter_map(|log_dir| bytes_below(log_dir, policy.disk_percent_max - DISK_MARGIN_PERCENT))
            .min()
            .unwrap_or(0)
    }

    /// The disks to relieve, each with its broker and its excess bytes.
    pub(super) fn full_disks(&self, policy: &Policy) -> Vec<(i32, &LogDir, i128)> {
        let all = self.log_dirs.iter().flat_map(|(id, log_dirs)| log_dirs.iter().map(move |log_dir| (*id, log_dir)));
        let excess = |log_dir| bytes_below(log_dir, policy.disk_percent_max).filter(|bytes| *bytes < 0).map(i128::abs);
        all.filter_map(|(id, log_dir)| Some((id, log_dir, excess(log_dir)?))).collect()
    }
}

/// The bytes that a disk lacks to be `percent` full; `None` if it is offline.
fn bytes_below(log_dir: &LogDir, percent: u64) -> Option<i128> {
    let free = if log_dir.is_full { 0 } else { log_dir.free_bytes? };
    Some(i128::from(free) - i128::from(log_dir.capacity_bytes?) * i128::from(100 - percent) / 100)
}
