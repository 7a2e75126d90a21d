//! [`FetcherPool`]: the fetchers for one leader, and their number.
//!
//! Each further fetcher splits the partitions of a response over one more round trip. That costs CPU and gains nothing until a thread is
//! busy, so a pool without a configured size begins with one fetcher and grows with the load.

use std::sync::Arc;

use ottla_replica::{FetchPosition, Partition};
use tokio::task::AbortHandle;

use super::fetcher::Fetcher;
use super::schedule::Key;
use super::{Follower, LeaderAddress};

/// The load in bytes for which a fetcher is added. Within [`Replication::BALANCE_INTERVAL`](super::Replication::BALANCE_INTERVAL), it takes
/// about a fifth of a core.
const LOAD_PER_FETCHER: usize = 256 << 20;

/// The fetchers that share the partitions of one leader. Dropping the pool ends them.
pub(super) struct FetcherPool {
    follower: Arc<Follower>,
    leader: LeaderAddress,
    members: Vec<Member>,
    demand: Demand,
}

struct Member {
    fetcher: Arc<Fetcher>,
    /// Its index in [`Follower::threads`].
    thread: usize,
    task: AbortHandle,
}

/// The recent peak of the load. It fades slowly, so that bursts do not open and close connections.
#[derive(Debug, Default)]
struct Demand {
    peak: usize,
}

impl FetcherPool {
    /// A pool without fetchers. It needs one before it can follow a partition.
    pub(super) fn new(follower: Arc<Follower>, leader: LeaderAddress) -> FetcherPool {
        FetcherPool { follower, leader, members: Vec::new(), demand: Demand::default() }
    }

    /// Starts a fetcher without partitions on `thread`.
    pub(super) fn add_fetcher(&mut self, thread: usize, memory_bytes: usize) {
        let scope = &self.follower.threads[thread];
        let fetcher = Fetcher::new(self.follower.clone(), self.leader.clone(), scope.clone(), memory_bytes);
        let task = scope.spawn(fetcher.clone().run()).abort_handle();
        self.members.push(Member { fetcher, thread, task });
    }

    /// Deals the partitions out to the first `count` fetchers, so that each gets a part of every topic, and ends the others.
    ///
    /// An append of the previous fetcher may be under way. The next one then requests those records again, and the partition ignores them.
    pub(super) fn deal(&mut self, count: usize) {
        let owned = |(at, member): (usize, &Member)| member.fetcher.keys().into_iter().map(move |key| (key, at));
        let mut owners: Vec<_> = self.members.iter().enumerate().flat_map(owned).collect();
        owners.sort_unstable();
        for ((key, from), to) in owners.into_iter().zip((0..count).cycle()).filter(|((_, from), to)| from != to) {
            if let Some((partition, position)) = self.members[from].fetcher.unfollow(key) {
                self.members[to].fetcher.follow(key, partition, position);
            }
        }
        self.members.truncate(count);
    }

    /// Gives a partition to the fetcher that has it already, or else to the one with the fewest.
    pub(super) fn follow(&self, key: Key, partition: Arc<Partition>, position: FetchPosition) {
        let fetcher = self.fetchers().min_by_key(|fetcher| (!fetcher.contains(key), fetcher.partition_count()));
        fetcher.expect("a pool has a fetcher").follow(key, partition, position);
    }

    pub(super) fn unfollow(&self, key: Key) {
        self.fetchers().for_each(|fetcher| drop(fetcher.unfollow(key)));
    }

    pub(super) fn partition_count(&self) -> usize {
        self.fetchers().map(Fetcher::partition_count).sum()
    }

    /// The number of fetchers that the load since the last call and before it needs.
    pub(super) fn needed_fetchers(&mut self) -> usize {
        let load = self.fetchers().map(Fetcher::take_load).sum();
        self.demand.fetchers(load, self.members.len())
    }

    pub(super) fn fetchers(&self) -> impl ExactSizeIterator<Item = &Fetcher> {
        self.members.iter().map(|member| &*member.fetcher)
    }

    /// The number of fetchers on `thread`.
    pub(super) fn fetchers_on(&self, thread: usize) -> usize {
        self.members.iter().filter(|member| member.thread == thread).count()
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Demand {
    /// Takes the `load` of an interval, and returns the number of fetchers for a pool that has `current`. A pool shrinks only as far as
    /// twice the load would allow.
    fn fetchers(&mut self, load: usize, current: usize) -> usize {
        self.peak = load.max(self.peak - self.peak / 8);
        let needed = |load: usize| load.div_ceil(LOAD_PER_FETCHER).max(1);
        current.clamp(needed(self.peak), needed(self.peak.saturating_mul(2)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_grows_with_the_load_at_once_and_shrinks_slowly() {
        let (mut demand, mut fetchers) = (Demand::default(), 1);
        let mut after = |load, intervals| {
            (0..intervals).for_each(|_| fetchers = demand.fetchers(load, fetchers));
            fetchers
        };
        assert_eq!(after(LOAD_PER_FETCHER, 9), 1);
        assert_eq!(after(3 * LOAD_PER_FETCHER, 1), 3);
        assert_eq!(after(0, 5), 3, "a pause between bursts");
        assert_eq!(after(LOAD_PER_FETCHER * 3 / 4, 30), 2);
        assert_eq!(after(0, 5), 1);
    }
}
