//! [`Replication`]: fetches the partitions that this node follows from their leaders.
//!
//! For each broker that leads some of them there is a pool of fetchers (`pool.rs`), each a task with one connection on one of the data
//! threads (`fetcher.rs`). `schedule/` decides, without I/O, which partitions go into a fetcher's next request and what happens to each
//! afterwards. `wire.rs` makes Kafka's Fetch of that, and reads the response.
//!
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
mod pool;
pub(crate) mod progress;
pub(crate) mod repair;
mod schedule;
mod sync_wait;
#[cfg(test)]
mod tests;
mod wire;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, Clock, CollectMap as _, Workers, memory};
use ottla_metadata::Image;
use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{TaskScope, timer};
use ottla_replica::{Partition, Throttles};
use parking_lot::Mutex;
use tokio::sync::watch;

use pool::FetcherPool;
use schedule::Key;

/// The memory for fetched records, in bytes, of which each fetcher has an equal share. Clients' requests have their own.
const MEMORY_BYTES: usize = 128 << 20;
/// The smallest share, which allows two responses of a MiB.
const MEMORY_SHARE_MIN: usize = 2 << 20;

/// The most fetchers for one leader.
const FETCHERS_MAX: usize = 64;

/// The settings of a follower's requests.
#[derive(Clone, Copy, Debug)]
pub struct FetchSettings {
    /// `replica.fetch.max.bytes`.
    pub partition_bytes_max: usize,
    /// `replica.fetch.response.max.bytes`.
    pub response_bytes_max: usize,
    /// `replica.lag.time.max.ms`, which leaders are expected to have too.
    pub lag_time_max: Duration,
}

impl FetchSettings {
    const KAFKA_DEFAULTS: FetchSettings = FetchSettings {
        partition_bytes_max: 1 << 20,
        response_bytes_max: 10 << 20,
        lag_time_max: Duration::from_secs(30),
    };
}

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
    /// A scope on each thread that fetchers may use; at least one.
    pub threads: Arc<[TaskScope]>,
    /// The settings of requests.
    pub settings: FetchSettings,
    /// The workers that change partitions.
    pub workers: Arc<dyn Workers>,
    /// True if the node has several log directories. Workers then do all appends, so that a disk that hangs holds up no other.
    pub has_several_disks: bool,
    /// True if consumers may be sent here (`replica.selector.class`). They need the high watermarks with which leaders answer reports.
    pub serves_consumers: bool,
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
    pools: Mutex<Pools>,
    /// The brokers that have led a followed partition, in the order in which they first did.
    leaders: Mutex<Vec<BrokerId>>,
}

type Pools = BTreeMap<LeaderAddress, FetcherPool>;

impl Replication {
    /// The interval at which the owner calls [`Replication::balance`].
    pub const BALANCE_INTERVAL: Duration = Duration::from_secs(1);

    /// Follows no partitions yet.
    pub fn new(follower: Follower) -> Replication {
        Replication { follower: Arc::new(follower), pools: Mutex::default(), leaders: Mutex::default() }
    }

    /// Fetches `partition` from `leader`, and from no other broker any more. Call this after each [`Partition::apply_role`] that makes the
    /// node a follower, and when the leader's address changes. Changes nothing if the leader and its epoch are the same.
    ///
    /// If the partition does not follow a leader, this is the same as [`Replication::unfollow`].
    pub fn follow(&self, partition: &Arc<Partition>, leader: &LeaderAddress) {
        let key = key(partition);
        let position = partition.fetch_position();
        let mut pools = self.pools.lock();
        let Some(position) = position else { return remove(&mut pools, key, None) };
        remove(&mut pools, key, Some(leader));
        if !pools.contains_key(leader) {
            let mut pool = FetcherPool::new(self.follower.clone(), leader.clone());
            pool.add_fetcher(self.thread_of(leader.broker_id), MEMORY_SHARE_MIN);
            pools.insert(leader.clone(), pool);
            share_memory(&pools);
        }
        pools[leader].follow(key, partition.clone(), position);
    }

    /// Stops fetching `partition`. Call this when the node leads it, or has it no more; also before the same partition is opened again. An
    /// append that is under way ends by itself.
    pub fn unfollow(&self, partition: &Partition) {
        remove(&mut self.pools.lock(), key(partition), None);
    }

    /// Gives each leader `configured` fetchers (`num.replica.fetchers`). Without that, it gets as many as its load needs, until all leaders
    /// together have one on each thread.
    pub fn balance(&self, configured: Option<usize>) {
        let mut pools = self.pools.lock();
        let threads = 0..self.follower.threads.len();
        let fair_count = threads.len().div_ceil(pools.len().max(1));
        let on_thread = |thread| pools.values().map(|pool| pool.fetchers_on(thread)).sum();
        let mut on_threads: Vec<usize> = threads.clone().map(on_thread).collect();
        for pool in pools.values_mut() {
            let current = pool.fetchers().len();
            let needed = pool.needed_fetchers().min(fair_count);
            let count = configured.unwrap_or(needed).min(pool.partition_count()).clamp(1, FETCHERS_MAX);
            for _ in current..count {
                let thread = threads.clone().min_by_key(|thread| (pool.fetchers_on(*thread), on_threads[*thread]));
                let thread = thread.expect("there is a thread");
                pool.add_fetcher(thread, MEMORY_SHARE_MIN);
                on_threads[thread] += 1;
            }
            if count != current {
                pool.deal(count);
            }
        }
        share_memory(&pools);
    }

    /// The index in [`Follower::threads`] of the first fetcher for `leader`. It never changes, and leaders take the threads in turn.
    pub fn thread_of(&self, leader: BrokerId) -> usize {
        let mut leaders = self.leaders.lock();
        let rank = leaders.iter().position(|known| *known == leader).unwrap_or_else(|| {
            leaders.push(leader);
            leaders.len() - 1
        });
        rank % self.follower.threads.len()
    }

    /// The number of partitions of each fetcher, by leader.
    pub fn followed(&self) -> BTreeMap<LeaderAddress, Vec<usize>> {
        let counts = |pool: &FetcherPool| pool.fetchers().map(|fetcher| fetcher.partition_count()).collect();
        self.pools.lock().iter().map(|(leader, pool)| (leader.clone(), counts(pool))).collect_map()
    }
}

/// Takes a partition from all leaders but `except`, and ends the pools that have none left.
fn remove(pools: &mut Pools, key: Key, except: Option<&LeaderAddress>) {
    pools.retain(|leader, pool| {
        Some(leader) == except || {
            pool.unfollow(key);
            pool.partition_count() > 0
        }
    });
}

fn share_memory(pools: &Pools) {
    let fetchers = || pools.values().flat_map(FetcherPool::fetchers);
    let share = (memory::scaled(MEMORY_BYTES) / fetchers().count().max(1)).max(MEMORY_SHARE_MIN);
    fetchers().for_each(|fetcher| fetcher.set_memory(share));
}

fn key(partition: &Partition) -> Key {
    (partition.topic_id(), partition.topic_partition().partition)
}

impl fmt::Debug for Replication {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replication").field("followed", &self.followed()).finish_non_exhaustive()
    }
}
