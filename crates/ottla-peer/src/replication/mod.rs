//! [`Replication`]: fetches the partitions that this node follows from their leaders.
//!
//! For each broker that leads some of them there is one task with one connection (`fetcher.rs`). `schedule.rs` decides, without I/O, which
//! partitions go into the next request and what happens to each afterwards. `wire.rs` makes Kafka's Fetch of that, and reads the response.
//! On a node with one disk the task appends to the page cache itself, as a leader does. Everything else is a job on the workers, one for
//! each partition, so that a slow disk holds up no partition of another disk.
//!
//! ```text
//!   follow ──► ready ──► in a request ──► append, truncate or restart ──► ready
//!                ▲              └──► refused ──┐             └──► failed ──┐
//!                └──────────────────────── pause ◄─────────────────────────┘
//! ```
//!
//! Late and repeated responses are harmless: a [`Partition`] ignores what is not for the position at which its log ends.

mod fetcher;
mod lag;
pub(crate) mod progress;
mod schedule;
#[cfg(test)]
mod tests;
mod wire;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use ottla_base::{BrokerEpoch, BrokerId, Clock, Workers};
use ottla_metadata::Image;
use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{TaskScope, timer};
use ottla_replica::{Partition, Throttles};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::AbortHandle;

use fetcher::Fetcher;
use schedule::Key;

/// The follower, and the parts of its node that replication needs.
#[derive(Clone, Debug)]
pub struct Follower {
    /// This broker.
    pub broker_id: BrokerId,
    /// The epoch of its registration. A leader counts only fetches with the current one.
    pub broker_epoch: BrokerEpoch,
    /// The metadata, which has the secret that proves to a leader that this node is a broker of the cluster.
    pub images: watch::Receiver<Arc<Image>>,
    /// Gets the leaders whose connection has broken, each with the time, until they answer again.
    pub lost_leaders: watch::Sender<BTreeMap<BrokerId, timer::Instant>>,
    /// The node's throttles, of which all fetchers share that of the follower.
    pub throttles: Arc<Throttles>,
    /// The way to the leaders.
    pub transport: Arc<dyn Transport>,
    /// The scope of all tasks.
    pub scope: TaskScope,
    /// The workers that change partitions.
    pub workers: Arc<dyn Workers>,
    /// True if the node has several log directories. Workers then do all appends, so that a disk that hangs holds up no other.
    pub has_several_disks: bool,
    /// The time of appends.
    pub clock: Arc<dyn Clock>,
}

/// A broker that leads partitions, and its address for other brokers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeaderAddress {
    /// The broker.
    pub broker_id: BrokerId,
    /// Its address. Names are looked up for each connection.
    pub endpoint: Endpoint,
}

/// Fetches the partitions that this node follows. All methods return at once.
pub struct Replication {
    follower: Arc<Follower>,
    fetchers: Mutex<BTreeMap<LeaderAddress, Running>>,
}

struct Running {
    fetcher: Arc<Fetcher>,
    task: AbortHandle,
}

impl Replication {
    /// Follows no partitions yet.
    pub fn new(follower: Follower) -> Replication {
        Replication { follower: Arc::new(follower), fetchers: Mutex::default() }
    }

    /// Fetches `partition` from `leader`, and from no other broker any more. Call this after each [`Partition::apply_role`] that makes the
    /// node a follower, and when the leader's address changes. Changes nothing if the leader and its epoch are the same.
    ///
    /// If the partition does not follow a leader, this is the same as [`Replication::unfollow`].
    pub fn follow(&self, partition: &Arc<Partition>, leader: &LeaderAddress) {
        let key = key(partition);
        let position = partition.fetch_position();
        let mut fetchers = self.fetchers.lock();
        let Some(position) = position else { return remove(&mut fetchers, key, None) };
        remove(&mut fetchers, key, Some(leader));
        let running = fetchers.entry(leader.clone()).or_insert_with(|| {
            let fetcher = Fetcher::new(self.follower.clone(), leader.clone());
            let task = self.follower.scope.spawn(fetcher.clone().run()).abort_handle();
            Running { fetcher, task }
        });
        running.fetcher.follow(key, partition.clone(), position);
    }

    /// Stops fetching `partition`. Call this when the node leads it, or has it no more; also before the same partition is opened again. An
    /// append that is under way ends by itself.
    pub fn unfollow(&self, partition: &Partition) {
        remove(&mut self.fetchers.lock(), key(partition), None);
    }

    /// The number of partitions that are fetched from each leader.
    pub fn followed(&self) -> BTreeMap<LeaderAddress, usize> {
        let fetchers = self.fetchers.lock();
        fetchers.iter().map(|(leader, running)| (leader.clone(), running.fetcher.partition_count())).collect()
    }
}

/// Takes a partition from all leaders but `except`, and ends the tasks that have none left.
fn remove(fetchers: &mut BTreeMap<LeaderAddress, Running>, key: Key, except: Option<&LeaderAddress>) {
    fetchers.retain(|leader, Running { fetcher, task }| {
        let is_needed = Some(leader) == except || !fetcher.unfollow(key);
        if !is_needed {
            task.abort();
        }
        is_needed
    });
}

fn key(partition: &Partition) -> Key {
    (partition.topic_id(), partition.topic_partition().partition)
}

impl fmt::Debug for Replication {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replication").field("followed", &self.followed()).finish_non_exhaustive()
    }
}
