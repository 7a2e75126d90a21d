//! [`GroupMember`]: joins a group, sends heartbeats, commits offsets, and leaves.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use ottla_base::CollectMap as _;
use ottla_net::timer::{self, Instant};
use ottla_protocol::consumer::Partitions;

use super::coordinator::GroupCoordinator;
use super::membership::{Membership, Next};
use crate::group_offsets::ByPartition;
use crate::offsets::{EpochOffset, EpochOffsets};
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

/// The outcome of a request that was sent beside the member's work.
enum Reply {
    Heartbeat(Result<()>),
    Commit(ByPartition<EpochOffset>, Result<()>),
}

/// A member that subscribes to one topic.
#[derive(Debug)]
pub(super) struct GroupMember<'a> {
    cluster: &'a ClusterClient,
    group: &'a str,
    topic: &'a str,
    on_event: fn(ConsumerEvent),
    membership: Membership,
    coordinator: GroupCoordinator<'a>,
    /// At most one request, which has taken the coordinator's connection along. It outlives the call that sent it, so a
    /// coordinator that is slow or silent holds up no records.
    in_flight: FuturesUnordered<BoxFuture<'a, (GroupCoordinator<'a>, Reply)>>,
    /// The offsets to be committed.
    stored: EpochOffsets,
    /// The offsets that the group has committed.
    committed: EpochOffsets,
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
            in_flight: FuturesUnordered::new(),
            stored: EpochOffsets::new(),
            committed: EpochOffsets::new(),
            assigned_topics: None,
            heartbeat_at: now,
            commit_at: now,
            metadata_at: now,
        }
    }

    /// Joins or rejoins the group until the member has an assignment. Returns its partitions.
    pub(super) async fn join(&mut self) -> Result<Vec<i32>> {
        let group = self.group;
        let rejected = |source| Error::Join { group: group.to_owned(), source };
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
    pub(super) async fn committed(&mut self, partitions: &[i32]) -> Result<Option<EpochOffsets>> {
        let requested = Partitions::from([(self.topic.to_owned(), partitions.to_vec())]);
        self.stored.clear();
        let mut event_at = Some(timer::now() + PENDING_EVENT_DELAY);
        while self.is_stable() {
            if let Some(committed) = self.coordinator.stable_offsets(&requested).await? {
                self.committed =
                    committed.into_iter().map(|((_, partition), offset)| (partition, offset)).collect_map();
                return Ok(Some(self.committed.clone()));
            }
            if event_at.take_if(|at| timer::now() >= *at).is_some() {
                (self.on_event)(ConsumerEvent::WaitingForTransaction);
            }
            self.keep_alive(timer::sleep(PENDING_PAUSE)).await?;
            self.settle().await?;
        }
        Ok(None)
    }

    /// Returns true if the member has its whole assignment. In a group of KIP-848, it gets partitions only as others revoke them.
    pub(super) async fn is_fully_assigned(&mut self) -> Result<bool> {
        if !self.membership.is_assigned_incrementally() {
            return Ok(true);
        }
        self.settle().await?;
        let is_reconciling = self.coordinator.is_reconciling().await?;
        // The heartbeat reveals partitions that have become free, and a group that has removed this member.
        self.send_heartbeat();
        self.settle().await?;
        Ok(!is_reconciling && self.is_stable())
    }

    /// Returns true while the member owns its partitions.
    pub(super) fn is_stable(&self) -> bool {
        self.membership.is_stable()
    }

    pub(super) fn store_offsets(&mut self, offsets: EpochOffsets) {
        self.stored.extend(offsets);
    }

    /// Runs `work`, and sends heartbeats and commits meanwhile. Returns `None` if the group rebalances first; `work` is then dropped.
    pub(super) async fn keep_alive<T>(&mut self, work: impl Future<Output = T>) -> Result<Option<T>> {
        let mut work = pin!(work);
        while self.is_stable() {
            let is_idle = self.in_flight.is_empty();
            let deadline = self.next_deadline();
            tokio::select! {
                biased;
                Some((coordinator, reply)) = self.in_flight.next() => self.on_reply(coordinator, reply)?,
                () = timer::sleep_until(deadline), if is_idle => self.on_deadline().await?,
                done = &mut work => return Ok(Some(done)),
            }
        }
        Ok(None)
    }

    /// Commits the stored offsets. If the group has rebalanced, they are dropped instead, and the member has to rejoin.
    pub(super) async fn commit_or_discard(&mut self) -> Result<()> {
        self.settle().await?;
        self.send_commit();
        self.settle().await
    }

    /// Commits the stored offsets.
    pub(super) async fn commit(&mut self) -> Result<()> {
        // An earlier commit must not overtake this one, which covers its offsets whatever became of it.
        if let Some((coordinator, reply)) = self.in_flight.next().await {
            self.coordinator = coordinator;
            if let Reply::Commit(offsets, Ok(())) = reply {
                self.on_committed(offsets);
            }
        }
        let offsets = self.offsets_to_commit();
        if !offsets.is_empty() {
            self.coordinator.commit(&self.membership.identity(), &offsets).await?;
            self.on_committed(offsets);
        }
        Ok(())
    }

    /// Leaves the group. An error is ignored: the coordinator then reassigns the partitions when the session times out.
    pub(super) async fn leave(&mut self) {
        if let Some(request) = self.membership.leave_request() {
            let _ = self.coordinator.leave(&request).await;
        }
    }

    fn uncommitted(&self) -> impl Iterator<Item = (&i32, &EpochOffset)> {
        self.stored.iter().filter(|(partition, offset)| self.committed.get(partition) != Some(offset))
    }

    fn offsets_to_commit(&self) -> ByPartition<EpochOffset> {
        self.uncommitted().map(|(partition, offset)| ((self.topic.to_owned(), *partition), *offset)).collect_map()
    }

    fn next_deadline(&self) -> Instant {
        let commit_at = self.uncommitted().next().is_some().then_some(self.commit_at);
        let metadata_at = self.assigned_topics.is_some().then_some(self.metadata_at);
        [commit_at, metadata_at].into_iter().flatten().fold(self.heartbeat_at, Instant::min)
    }

    async fn on_deadline(&mut self) -> Result<()> {
        if timer::now() >= self.heartbeat_at {
            self.send_heartbeat();
        } else if timer::now() >= self.metadata_at {
            self.check_partition_counts().await?;
        } else {
            self.send_commit();
        }
        Ok(())
    }

    fn send_heartbeat(&mut self) {
        let request = self.membership.heartbeat_request();
        let mut coordinator = self.coordinator.take();
        self.in_flight.push(Box::pin(async move {
            let outcome = coordinator.heartbeat(&request).await;
            (coordinator, Reply::Heartbeat(outcome))
        }));
    }

    fn send_commit(&mut self) {
        let offsets = self.offsets_to_commit();
        if offsets.is_empty() {
            return;
        }
        let identity = self.membership.identity();
        let mut coordinator = self.coordinator.take();
        self.in_flight.push(Box::pin(async move {
            let outcome = coordinator.commit(&identity, &offsets).await;
            (coordinator, Reply::Commit(offsets, outcome))
        }));
    }

    /// Waits for the request in flight, if there is one.
    async fn settle(&mut self) -> Result<()> {
        let Some((coordinator, reply)) = self.in_flight.next().await else { return Ok(()) };
        self.on_reply(coordinator, reply)
    }

    fn on_reply(&mut self, coordinator: GroupCoordinator<'a>, reply: Reply) -> Result<()> {
        self.coordinator = coordinator;
        match reply {
            Reply::Heartbeat(outcome) => {
                outcome.or_else(|error| self.rejoin_after(error))?;
                self.heartbeat_at = timer::now() + HEARTBEAT_INTERVAL;
            }
            Reply::Commit(offsets, Ok(())) => self.on_committed(offsets),
            Reply::Commit(_, Err(error)) => {
                self.rejoin_after(error)?;
                self.stored.clear();
                (self.on_event)(ConsumerEvent::CommitLost);
            }
        }
        Ok(())
    }

    fn on_committed(&mut self, offsets: ByPartition<EpochOffset>) {
        self.committed.extend(offsets.into_iter().map(|((_, partition), offset)| (partition, offset)));
        self.commit_at = timer::now() + COMMIT_INTERVAL;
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
    Ok(existing.filter_map(|topic| Some((topic.name?.to_string(), count(topic.partitions.len())))).collect_map())
}
