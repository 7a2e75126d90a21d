//! [`Sizes`]: the bytes of all replicas, and the room on the brokers' disks.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_net::timer;
use ottla_protocol::messages::BrokerId;

use super::{Move, Survey};
use crate::cli::connect::Session;
use crate::cli::log_dirs::log_dirs;
use crate::cli::partition::Name;

/// The time for an answer that a plan can do without, so that it does not wait for a broker that has just died.
pub(super) const ANSWER_MAX: Duration = Duration::from_secs(5);

/// The sizes that the brokers have told.
#[derive(Debug, Default)]
pub(super) struct Sizes {
    /// The bytes of each partition on each broker.
    pub(super) replicas: BTreeMap<Name, BTreeMap<i32, u64>>,
    /// The free bytes of each broker.
    pub(super) free: BTreeMap<i32, u64>,
    /// The running brokers that have not answered.
    pub(super) silent: Vec<i32>,
}

impl Sizes {
    /// Asks all running brokers.
    pub(super) async fn measure(session: &Session, survey: &Survey) -> Sizes {
        let ask = async |id| log_dirs(&session.cluster.broker(BrokerId(id)).await.ok()??).await.ok();
        let answers = join_all(survey.running().map(|id| timer::timeout(ANSWER_MAX, ask(id)))).await;
        let mut sizes = Sizes::default();
        for (id, answer) in survey.running().zip(answers) {
            let Ok(Some(directories)) = answer else {
                sizes.silent.push(id);
                continue;
            };
            for free in directories.iter().filter_map(|directory| u64::try_from(directory.usable_bytes).ok()) {
                *sizes.free.entry(id).or_default() += free;
            }
            for topic in directories.iter().flat_map(|directory| &directory.topics) {
                for log in topic.partitions.iter().filter(|log| !log.is_future_key) {
                    let name = Name::new(topic.name.as_str(), log.partition_index);
                    sizes.replicas.entry(name).or_default().insert(id, log.partition_size.try_into().unwrap_or(0));
                }
            }
        }
        sizes
    }

    /// The size of a partition's largest replica.
    pub(super) fn of_partition(&self, name: &Name) -> u64 {
        self.replicas.get(name).and_then(|sizes| sizes.values().copied().max()).unwrap_or(0)
    }

    /// The bytes of a partition that `broker` does not have.
    pub(super) fn lacking(&self, name: &Name, broker: i32) -> u64 {
        self.of_partition(name) - self.replicas.get(name).and_then(|sizes| sizes.get(&broker)).unwrap_or(&0)
    }

    /// The bytes that a move has yet to copy.
    pub(super) fn left(&self, moving: &Move) -> u64 {
        moving.adding().map(|id| self.lacking(&moving.name, id)).sum()
    }
}
