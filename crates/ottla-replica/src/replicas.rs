//! [`Replicas`]: the partitions that this node has, by name.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_base::{Instant, PartitionIndex, TopicName, TopicPartition};
use parking_lot::{Mutex, RwLock};

use crate::tier::RemoteHook;
use crate::{Partition, RemoteLogs, Throttles, Traffic};

/// The partitions that this node has. A lookup copies no name, and holds the lock only while it searches.
#[derive(Debug, Default)]
pub struct Replicas {
    /// Each topic's partitions by number, up to the last that this node has.
    topics: RwLock<BTreeMap<TopicName, Vec<Option<Arc<Partition>>>>>,
    /// The traffic of partitions that were removed. Changed and read while `topics` is locked.
    removed_traffic: Mutex<Traffic>,
    /// The time of the last Fetch of any follower, in milliseconds since the clock's start, plus one. Zero if there was none.
    fetched_at: AtomicU64,
    throttles: Arc<Throttles>,
    /// The partitions whose ISR is to be checked.
    isr_checks: Mutex<BTreeMap<TopicPartition, Weak<Partition>>>,
    remote: Arc<RemoteHook>,
}

impl Replicas {
    /// An empty collection.
    pub fn new() -> Replicas {
        Replicas::default()
    }

    /// The partition, if this node has it.
    pub fn get(&self, topic: &str, partition: PartitionIndex) -> Option<Arc<Partition>> {
        self.topics.read().get(topic)?.get(slot_of(partition)?)?.clone()
    }

    /// Adds a partition. Panics if there is one of the same name.
    pub fn insert(&self, partition: Arc<Partition>) {
        partition.tier.attach(&self.remote);
        let TopicPartition { topic, partition: index } = partition.topic_partition().clone();
        let (slot, mut topics) = (slot_of(index).expect("partitions are numbered from 0"), self.topics.write());
        let partitions = topics.entry(topic).or_default();
        partitions.resize(partitions.len().max(slot + 1), None);
        let replaced = partitions[slot].replace(partition);
        assert!(replaced.is_none(), "a partition is closed before another of its name is opened");
    }

    /// Lets all partitions read evicted records from `remote`, for as long as it lives. Only the first one counts.
    pub fn attach_remote_logs(&self, remote: &Arc<dyn RemoteLogs>) {
        self.remote.get_or_init(|| Arc::downgrade(remote));
    }

    /// Removes a partition. Callers that hold an `Arc` of it can go on using it.
    pub fn remove(&self, topic_partition: &TopicPartition) -> Option<Arc<Partition>> {
        let mut topics = self.topics.write();
        let partitions = topics.get_mut(&topic_partition.topic)?;
        let removed = partitions.get_mut(slot_of(topic_partition.partition)?)?.take();
        while partitions.pop_if(|last| last.is_none()).is_some() {}
        if partitions.is_empty() {
            topics.remove(&topic_partition.topic);
        }
        if let Some(partition) = &removed {
            *self.removed_traffic.lock() += partition.traffic();
        }
        removed
    }

    /// The sum of the traffic of all partitions. It includes partitions that were removed, so that it never decreases.
    pub fn traffic(&self) -> Traffic {
        let topics = self.topics.read();
        let mut traffic = *self.removed_traffic.lock();
        topics.values().flatten().flatten().for_each(|partition| traffic += partition.traffic());
        traffic
    }

    /// Notes that a follower has fetched from this node.
    pub fn on_follower_fetch(&self, now: Instant) {
        let millis = u64::try_from(now.0.as_millis()).unwrap_or(u64::MAX - 1);
        self.fetched_at.fetch_max(millis + 1, Ordering::Relaxed);
    }

    /// The time of the last Fetch of any follower. A leader that has followers, and hears neither from them nor from the controller for a
    /// session, is cut off: others may lead its partitions by now.
    pub fn last_follower_fetch(&self) -> Option<Instant> {
        let millis = self.fetched_at.load(Ordering::Relaxed).checked_sub(1)?;
        Some(Instant(Duration::from_millis(millis)))
    }

    /// The throttles that all partitions share.
    pub fn throttles(&self) -> &Arc<Throttles> {
        &self.throttles
    }

    /// Has the ISR of `partition` checked soon, if this node leads it. Call this after each change of its role or its settings.
    pub fn request_isr_check(&self, partition: &Arc<Partition>) {
        if partition.leader_epoch().is_ok() {
            self.isr_checks.lock().insert(partition.topic_partition().clone(), Arc::downgrade(partition));
        }
    }

    /// Takes the partitions of [`Replicas::request_isr_check`], by name and number.
    pub fn take_isr_checks(&self) -> Vec<Arc<Partition>> {
        let requested = std::mem::take(&mut *self.isr_checks.lock());
        requested.values().filter_map(Weak::upgrade).collect()
    }

    /// All partitions, by name and number.
    pub fn all(&self) -> Vec<Arc<Partition>> {
        self.topics.read().values().flatten().flatten().cloned().collect()
    }
}

fn slot_of(partition: PartitionIndex) -> Option<usize> {
    usize::try_from(partition.0).ok()
}
