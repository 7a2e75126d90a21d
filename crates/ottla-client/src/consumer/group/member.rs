//! [`GroupMember`]: joins a group, sends heartbeats, commits offsets, and leaves.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

use ottla_net::timer::{self, Instant};
use ottla_protocol::consumer::Partitions;

use super::coordinator::GroupCoordinator;
use super::membership::{Membership, Next};
use crate::group_offsets::ByPartition;
use crate::offsets::Offsets;
use crate::retry::retrying;
use crate::{ClusterClient, ConsumerEvent, Error, Result, Topics};

/// Kafka's `heartbeat.interval.ms`.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);

/// Kafka's `auto.commit.interval.ms`.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);

/// Interval at which the group's leader checks for new partitions, which no response would announce.
const METADATA_INTERVAL: Duration = Duration::from_secs(30);

/// Pause between two requests for offsets that are pending in a transaction.
const PENDING_PAUSE: Duration = Duration::from_millis(100);

/// Time after which the wait for such a transaction is reported. Most end sooner.
const PENDING_EVENT_DELAY: Duration = Duration::from_secs(2);

/// The number of partitions of each topic.
type PartitionCounts = BTreeMap<String, i32>;

/// A member that subscribes to one topic.
#[derive(Debug)]
pub(super) struct GroupMember<'a> {
    cluster: &'a ClusterClient,
    group: &'a str,
    topic: &'a str,
    on_event: fn(ConsumerEvent),
    membership: Membership,
    coordinator: GroupCoordinator<'a>,
    /// The offsets to be committed.
    stored: Offsets,
    /// The offsets that the group has committed.
    committed: Offsets,
    /// The topics that this member last assigned as the leader, and their partition counts then. `None` if it is not the leader.
    assigned_topics: Option<(BTreeSet<String>, PartitionCounts)>,
    heartbeat_at: Instant,
    commit_at: Instant,
    metadata_at: Instant,
}

impl<'a> GroupMember<'a> {
    /// A member that has yet to join.
    pub(super) fn new(cluster: &'a ClusterClient, group: &'a str, topic: &'a str, on_event: fn(ConsumerEvent)) -> Self {
        let now = timer::now();
        GroupMember {
            cluster,
            group,
            topic,
            on_event,
            membership: Membership::new(group, topic),
            coordinator: GroupCoordinator::new(cluster, group),
            stored: Offsets::new(),
            committed: Offsets::new(),
            assigned_topics: None,
            heartbeat_at: now,
            commit_at: now,
            metadata_at: now,
        }
    }

    /// Joins or rejoins the group until the member has an assignment. Returns its partitions.
    pub(super) async fn join(&mut self) -> Result<Vec<i32>> {
        let rejected = |source| Error::Join { group: self.group.to_owned(), source };
        loop {
            let sync = match self.membership.next() {
                Next::Join(request) => {
                    let response = self.coordinator.join(&request).await?;
                    self.membership.on_joined(&response).map_err(rejected)?;
                    continue;
                }
                Next::Assign(topics) => {
                    let counts = partition_counts(self.cluster, &topics).await?;
                    let request = self.membership.assign(&counts);
                    self.assigned_topics = Some((topics, counts));
                    request
                }
                Next::Sync(request) => {
                    self.assigned_topics = None;
                    request
                }
                Next::Consume(partitions) => return Ok(partitions),
            };
            let response = self.coordinator.sync(&sync).await?;
            self.membership.on_synced(&response).map_err(rejected)?;
            let now = timer::now();
            (self.heartbeat_at, self.metadata_at) = (now + HEARTBEAT_INTERVAL, now + METADATA_INTERVAL);
        }
    }

    /// Fetches the committed offsets of `partitions`. It waits for an open transaction with pending offsets for them, which may take until
    /// that times out. Returns `None` if the group rebalances meanwhile.
    pub(super) async fn committed(&mut self, partitions: &[i32]) -> Result<Option<Offsets>> {
        let requested = Partitions::from([(self.topic.to_owned(), partitions.to_vec())]);
        self.stored.clear();
        let mut event_at = Some(timer::now() + PENDING_EVENT_DELAY);
        while self.is_stable() {
            if let Some(committed) = self.coordinator.stable_offsets(&requested).await? {
                self.committed = committed.into_iter().map(|((_, partition), offset)| (partition, offset)).collect();
                return Ok(Some(self.committed.clone()));
            }
            if event_at.take_if(|at| timer::now() >= *at).is_some() {
                (self.on_event)(ConsumerEvent::WaitingForTransaction);
            }
            self.keep_alive(timer::sleep(PENDING_PAUSE)).await?;
        }
        Ok(None)
    }

    /// Returns true if the member has its whole assignment. In a group of KIP-848, it gets partitions only as others revoke them.
    pub(super) async fn is_fully_assigned(&mut self) -> Result<bool> {
        if !self.membership.is_assigned_incrementally() {
            return Ok(true);
        }
        let is_reconciling = self.coordinator.is_reconciling().await?;
        // The heartbeat reveals partitions that have become free, and a group that has removed this member.
        self.heartbeat().await?;
        Ok(!is_reconciling && self.is_stable())
    }

    /// Returns true while the member owns its partitions.
    pub(super) fn is_stable(&self) -> bool {
        self.membership.is_stable()
    }

    pub(super) fn store_offsets(&mut self, offsets: Offsets) {
        self.stored.extend(offsets);
    }

    /// Runs `work`, and sends heartbeats and commits meanwhile. Returns `None` if the group rebalances first; `work` is then dropped.
    pub(super) async fn keep_alive<T>(&mut self, work: impl Future<Output = T>) -> Result<Option<T>> {
        let mut work = pin!(work);
        while self.is_stable() {
            tokio::select! {
                biased;
                () = timer::sleep_until(self.next_deadline()) => self.on_deadline().await?,
                done = &mut work => return Ok(Some(done)),
            }
        }
        Ok(None)
    }

    /// Commits the stored offsets. If the group has rebalanced, they are dropped instead, and the member has to rejoin.
    pub(super) async fn commit_or_discard(&mut self) -> Result<()> {
        if let Err(error) = self.commit().await {
            self.rejoin_after(error)?;
            self.stored.clear();
            (self.on_event)(ConsumerEvent::CommitLost);
        }
        Ok(())
    }

    /// Commits the stored offsets.
    pub(super) async fn commit(&mut self) -> Result<()> {
        let offsets: ByPartition<i64> =
            self.uncommitted().map(|(partition, offset)| ((self.topic.to_owned(), *partition), *offset)).collect();
        if offsets.is_empty() {
            return Ok(());
        }
        self.coordinator.commit(&self.membership.identity(), &offsets).await?;
        self.committed.extend(offsets.into_iter().map(|((_, partition), offset)| (partition, offset)));
        self.commit_at = timer::now() + COMMIT_INTERVAL;
        Ok(())
    }

    /// Leaves the group. An error is ignored: the coordinator then reassigns the partitions when the session times out.
    pub(super) async fn leave(&mut self) {
        if let Some(request) = self.membership.leave_request() {
            let _ = self.coordinator.leave(&request).await;
        }
    }

    fn uncommitted(&self) -> impl Iterator<Item = (&i32, &i64)> {
        self.stored.iter().filter(|(partition, offset)| self.committed.get(partition) != Some(offset))
    }

    fn next_deadline(&self) -> Instant {
        let commit_at = self.uncommitted().next().is_some().then_some(self.commit_at);
        let metadata_at = self.assigned_topics.is_some().then_some(self.metadata_at);
        [commit_at, metadata_at].into_iter().flatten().fold(self.heartbeat_at, Instant::min)
    }

    async fn on_deadline(&mut self) -> Result<()> {
        if timer::now() >= self.heartbeat_at {
            self.heartbeat().await?;
        }
        if self.is_stable() && timer::now() >= self.commit_at {
            self.commit_or_discard().await?;
        }
        if self.is_stable() && timer::now() >= self.metadata_at {
            self.check_partition_counts().await?;
        }
        Ok(())
    }

    async fn heartbeat(&mut self) -> Result<()> {
        if let Err(error) = self.coordinator.heartbeat(&self.membership.heartbeat_request()).await {
            self.rejoin_after(error)?;
        }
        self.heartbeat_at = timer::now() + HEARTBEAT_INTERVAL;
        Ok(())
    }

    /// Revokes the partitions if `error` means that the member has to rejoin. Errors: any other `error`.
    fn rejoin_after(&mut self, error: Error) -> Result<()> {
        match error {
            Error::Rejected(rejection) => Ok(self.membership.on_rejection(rejection)?),
            other => Err(other),
        }
    }

    /// Triggers a rebalance if a topic's number of partitions has changed since they were assigned.
    async fn check_partition_counts(&mut self) -> Result<()> {
        if let Some((topics, counts)) = &self.assigned_topics
            && partition_counts(self.cluster, topics).await? != *counts
        {
            self.membership.rejoin();
        }
        self.metadata_at = timer::now() + METADATA_INTERVAL;
        Ok(())
    }
}

/// Looks up the number of partitions of each of `topics` that exists.
async fn partition_counts(cluster: &ClusterClient, topics: &BTreeSet<String>) -> Result<PartitionCounts> {
    let names: Vec<&str> = topics.iter().map(String::as_str).collect();
    let names = Topics::Named(&names);
    let metadata = retrying(cluster.timeout(), || async move { Ok(cluster.metadata(names).await?) }).await?;
    let existing = metadata.topics.into_iter().filter(|topic| topic.error_code == 0);
    let count = |partitions: usize| i32::try_from(partitions).expect("they came in one frame");
    Ok(existing.filter_map(|topic| Some((topic.name?.to_string(), count(topic.partitions.len())))).collect())
}
