//! [`TestCluster`]: topics and settings that a test changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ottla_base::{LeaderEpoch, Offset, Timestamp, TopicId, Uuid};

use super::{RETENTION, SESSION};
use crate::{Assignor, Cluster, ConsumerConfig, PartitionId, ShareConfig, StreamsConfig, Topics};

pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(crate) struct TestCluster {
    topics: Mutex<TestTopics>,
    config: Mutex<ConsumerConfig>,
    share_config: Mutex<ShareConfig>,
    streams_config: Mutex<StreamsConfig>,
}

/// Partition `n` of every topic is in the rack `r{n % 2}`. An expression is a prefix followed by `.*`.
#[derive(Clone, Debug, Default)]
struct TestTopics {
    changes: i64,
    is_deletion_paused: bool,
    deletion_resumed_at: Option<Timestamp>,
    recovered_at: Option<Timestamp>,
    clock_lead: Duration,
    by_name: BTreeMap<Arc<str>, (TopicId, i32)>,
}

impl Default for TestCluster {
    fn default() -> TestCluster {
        let config = ConsumerConfig {
            session_timeout: SESSION,
            heartbeat_interval: HEARTBEAT_INTERVAL,
            assignment_interval: Duration::ZERO,
            members_max: 100,
            assignors: vec![Assignor::Uniform, Assignor::Range],
            may_upgrade: true,
            may_downgrade: true,
        };
        let share_config = ShareConfig {
            session_timeout: SESSION,
            heartbeat_interval: HEARTBEAT_INTERVAL,
            assignment_interval: Duration::ZERO,
            members_max: 100,
            has_priorities: false,
            assigns_all_partitions: false,
        };
        let streams_config = StreamsConfig {
            session_timeout: SESSION,
            heartbeat_interval: 4 * HEARTBEAT_INTERVAL,
            assignment_interval: Duration::ZERO,
            initial_rebalance_delay: Duration::ZERO,
            members_max: 100,
            standby_replicas: 0,
        };
        TestCluster {
            topics: Mutex::default(),
            config: Mutex::new(config),
            share_config: Mutex::new(share_config),
            streams_config: Mutex::new(streams_config),
        }
    }
}

impl TestCluster {
    /// Creates a topic, or gives it more partitions.
    pub(crate) fn put(&self, name: &str, partitions: i32) -> TopicId {
        let mut topics = self.topics.lock().unwrap();
        topics.changes += 1;
        let new_id = TopicId(Uuid((topics.changes as u128).to_be_bytes()));
        let (topic_id, count) = topics.by_name.entry(name.into()).or_insert((new_id, 0));
        *count = partitions.max(*count);
        *topic_id
    }

    pub(crate) fn delete(&self, name: &str) {
        let mut topics = self.topics.lock().unwrap();
        topics.changes += 1;
        topics.by_name.remove(name);
    }

    pub(crate) fn pause_deletion(&self) {
        self.topics.lock().unwrap().is_deletion_paused = true;
    }

    pub(crate) fn resume_deletion(&self, now: Timestamp) {
        let mut topics = self.topics.lock().unwrap();
        topics.is_deletion_paused = false;
        topics.deletion_resumed_at = Some(now);
    }

    pub(crate) fn recover(&self, now: Timestamp) {
        self.topics.lock().unwrap().recovered_at = Some(now);
    }

    pub(crate) fn set_clock_lead(&self, lead: Duration) {
        self.topics.lock().unwrap().clock_lead = lead;
    }

    pub(crate) fn configure(&self, change: impl FnOnce(&mut ConsumerConfig)) {
        change(&mut self.config.lock().unwrap());
    }

    pub(crate) fn configure_streams(&self, change: impl FnOnce(&mut StreamsConfig)) {
        change(&mut self.streams_config.lock().unwrap());
    }

    /// Changes the settings of share groups, which are part of the metadata.
    pub(crate) fn configure_shares(&self, change: impl FnOnce(&mut ShareConfig)) {
        change(&mut self.share_config.lock().unwrap());
        self.topics.lock().unwrap().changes += 1;
    }
}

impl Cluster for TestCluster {
    fn topics(&self) -> Box<dyn Topics> {
        Box::new(self.topics.lock().unwrap().clone())
    }

    fn offsets_retention(&self) -> Duration {
        RETENTION
    }

    fn deletion_resumed_at(&self) -> Option<Timestamp> {
        self.topics.lock().unwrap().deletion_resumed_at
    }

    fn recovered_at(&self) -> Timestamp {
        self.topics.lock().unwrap().recovered_at.unwrap_or(Timestamp::NONE)
    }

    fn clock_lead(&self) -> Duration {
        self.topics.lock().unwrap().clock_lead
    }

    fn consumer_config(&self, _: &str) -> ConsumerConfig {
        self.config.lock().unwrap().clone()
    }

    fn share_config(&self, _: &str) -> ShareConfig {
        self.share_config.lock().unwrap().clone()
    }

    fn streams_config(&self, _: &str) -> StreamsConfig {
        self.streams_config.lock().unwrap().clone()
    }
}

impl Topics for TestTopics {
    fn metadata_offset(&self) -> Offset {
        Offset(self.changes)
    }

    fn is_deletion_paused(&self) -> bool {
        self.is_deletion_paused
    }

    fn find(&self, name: &str) -> Option<(TopicId, i32)> {
        self.by_name.get(name).copied()
    }

    fn name_of(&self, topic_id: TopicId) -> Option<Arc<str>> {
        self.by_name.iter().find(|(_, (id, _))| *id == topic_id).map(|(name, _)| name.clone())
    }

    fn skipped_epoch(&self, _: PartitionId) -> Option<LeaderEpoch> {
        None
    }

    fn racks(&self, (_, index): PartitionId) -> BTreeSet<String> {
        BTreeSet::from([format!("r{}", index.0 % 2)])
    }

    fn matching(&self, expression: &str) -> Vec<Arc<str>> {
        self.by_name.keys().filter(|name| name.starts_with(expression.trim_end_matches(".*"))).cloned().collect()
    }
}
