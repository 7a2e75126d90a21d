//! [`Seat`]: a member's place in its group. It joins, keeps the place by heartbeats, commits offsets, and leaves.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

use anyhow::Context;
use ottla_client::{BrokerClient, Topics};
use ottla_net::timer::{self, Instant};
use ottla_protocol::ErrorCode;

use super::coordinator::Coordinator;
use super::membership::{Membership, Next};
use crate::cli::connect::Session;
use crate::cli::consumer_protocol::Partitions;
use crate::cli::group::{self, ByPartition};
use crate::cli::output::note;
use crate::cli::refusal::Refusal;

/// Kafka's `heartbeat.interval.ms`.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);

/// Time for which shown records may be uncommitted.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);

/// Interval at which the group's leader checks if a topic has more partitions, because no response would say so.
const COUNT_INTERVAL: Duration = Duration::from_secs(30);

/// Pause between two requests for offsets that are pending in a transaction.
const PENDING_PAUSE: Duration = Duration::from_millis(100);

/// Time after which the user is told of such a transaction. Most end sooner.
const PENDING_NOTE_DELAY: Duration = Duration::from_secs(2);

/// The place of a member that reads one topic.
pub(super) struct Seat<'a> {
    session: &'a Session,
    group: &'a str,
    topic: &'a str,
    membership: Membership,
    coordinator: Coordinator<'a>,
    /// The next offset behind all records that have certainly been shown, by partition.
    shown: BTreeMap<i32, i64>,
    /// The offsets that the group has committed, by partition.
    committed: BTreeMap<i32, i64>,
    /// The topics that this member last assigned as the leader, and their numbers of partitions then. `None` if it is not the leader.
    counted: Option<(BTreeSet<String>, BTreeMap<String, i32>)>,
    heartbeat_at: Instant,
    commit_at: Instant,
    count_at: Instant,
}

impl<'a> Seat<'a> {
    /// A place in `group` for a member that reads `topic` and has yet to join.
    pub(super) fn new(session: &'a Session, group: &'a str, topic: &'a str) -> Seat<'a> {
        let now = timer::now();
        Seat {
            session,
            group,
            topic,
            membership: Membership::new(group, topic),
            coordinator: Coordinator::new(session, group),
            shown: BTreeMap::new(),
            committed: BTreeMap::new(),
            counted: None,
            heartbeat_at: now,
            commit_at: now,
            count_at: now,
        }
    }

    /// Joins the group, for the first time or again, until the member has an assignment. Returns its partitions.
    pub(super) async fn take(&mut self) -> anyhow::Result<Vec<i32>> {
        loop {
            let sync = match self.membership.next() {
                Next::Join(request) => {
                    let response = self.coordinator.join(&request).await?;
                    self.membership.on_joined(&response).with_context(|| format!("join group {}", self.group))?;
                    continue;
                }
                Next::Count(topics) => {
                    let counts = self.count(&topics).await?;
                    let request = self.membership.assign(&counts);
                    self.counted = Some((topics, counts));
                    request
                }
                Next::Sync(request) => {
                    self.counted = None;
                    request
                }
                Next::Read(partitions) => return Ok(partitions),
            };
            let response = self.coordinator.sync(&sync).await?;
            self.membership.on_synced(&response).with_context(|| format!("join group {}", self.group))?;
            let now = timer::now();
            (self.heartbeat_at, self.count_at) = (now + HEARTBEAT_INTERVAL, now + COUNT_INTERVAL);
        }
    }

    /// Fetches the offsets that the group has committed for `partitions`. It waits for an open transaction that has offsets of them, which
    /// may take until that times out. Returns `None` if the group rebalances meanwhile.
    pub(super) async fn committed(&mut self, partitions: &[i32]) -> anyhow::Result<Option<BTreeMap<i32, i64>>> {
        let requested = Partitions::from([(self.topic.to_owned(), partitions.to_vec())]);
        let group = self.group;
        let fetch = async |coordinator: &BrokerClient| match group::fetch(coordinator, group, Some(&requested)).await {
            Err(error) if error.downcast_ref().and_then(Refusal::code) == Some(ErrorCode::UnstableOffsetCommit) => {
                Ok(None)
            }
            fetched => fetched.map(Some),
        };
        self.shown.clear();
        let mut note_at = Some(timer::now() + PENDING_NOTE_DELAY);
        while self.is_kept() {
            if let Some(committed) = self.coordinator.attempt(&fetch).await? {
                self.committed = committed.into_iter().map(|((_, partition), offset)| (partition, offset)).collect();
                return Ok(Some(self.committed.clone()));
            }
            if note_at.take_if(|at| timer::now() >= *at).is_some() {
                note(
                    "waiting for an open transaction that has offsets of the group: `ottla transaction list --open` shows it",
                );
            }
            self.keep(timer::sleep(PENDING_PAUSE)).await?;
        }
        Ok(None)
    }

    /// Returns true if the member has its whole share of the topic. In a group of KIP-848, it gets partitions only as others give them up.
    pub(super) async fn has_whole_share(&mut self) -> anyhow::Result<bool> {
        if !self.membership.is_assigned_in_steps() {
            return Ok(true);
        }
        let is_reconciling = self.coordinator.is_reconciling().await?;
        // The heartbeat tells of partitions that have become free, and of a group that has gone on without this member.
        self.heartbeat().await?;
        Ok(!is_reconciling && self.is_kept())
    }

    /// Returns true while the partitions belong to this member.
    pub(super) fn is_kept(&self) -> bool {
        self.membership.is_reading()
    }

    /// Notes that all records before `positions` were shown. [`Seat::keep`] commits them when it is time.
    pub(super) fn on_shown(&mut self, positions: BTreeMap<i32, i64>) {
        self.shown.extend(positions);
    }

    /// Runs `work`, and sends heartbeats and commits meanwhile. Returns `None` if the group rebalances before `work` is done, which is then
    /// dropped.
    pub(super) async fn keep<T>(&mut self, work: impl Future<Output = T>) -> anyhow::Result<Option<T>> {
        let mut work = pin!(work);
        while self.is_kept() {
            tokio::select! {
                biased;
                () = timer::sleep_until(self.due_at()) => self.do_what_is_due().await?,
                done = &mut work => return Ok(Some(done)),
            }
        }
        Ok(None)
    }

    /// Commits the offsets of what was shown, though the partitions may belong to others by now. In that case the offsets are dropped, the
    /// user is told, and the member has to join again.
    pub(super) async fn commit_or_lose(&mut self) -> anyhow::Result<()> {
        if let Err(error) = self.commit().await {
            self.membership.on_refusal(error.downcast()?)?;
            self.shown.clear();
            note("the group has gone on without this member: what it has shown since its last commit is shown again");
        }
        Ok(())
    }

    /// Commits the offsets of what was shown.
    pub(super) async fn commit(&mut self) -> anyhow::Result<()> {
        let (group, identity) = (self.group, self.membership.identity());
        let offsets: ByPartition<i64> =
            self.uncommitted().map(|(partition, offset)| ((self.topic.to_owned(), *partition), *offset)).collect();
        if offsets.is_empty() {
            return Ok(());
        }
        let commit = async |coordinator: &BrokerClient| group::commit(coordinator, group, &identity, &offsets).await;
        self.coordinator.attempt(commit).await?;
        self.committed.extend(offsets.into_iter().map(|((_, partition), offset)| (partition, offset)));
        self.commit_at = timer::now() + COMMIT_INTERVAL;
        Ok(())
    }

    /// Leaves the group. An error is ignored: the coordinator then gives the partitions to others when the session times out.
    pub(super) async fn leave(&mut self) {
        if let Some(request) = self.membership.leave_request() {
            let _ = self.coordinator.leave(&request).await;
        }
    }

    fn uncommitted(&self) -> impl Iterator<Item = (&i32, &i64)> {
        self.shown.iter().filter(|(partition, offset)| self.committed.get(partition) != Some(offset))
    }

    fn due_at(&self) -> Instant {
        let is_behind = self.uncommitted().next().is_some();
        let commit_at = is_behind.then_some(self.commit_at);
        let count_at = self.counted.is_some().then_some(self.count_at);
        [commit_at, count_at].into_iter().flatten().fold(self.heartbeat_at, Instant::min)
    }

    async fn do_what_is_due(&mut self) -> anyhow::Result<()> {
        if timer::now() >= self.heartbeat_at {
            self.heartbeat().await?;
        }
        if self.is_kept() && timer::now() >= self.commit_at {
            self.commit_or_lose().await?;
        }
        if self.is_kept() && timer::now() >= self.count_at {
            self.count_again().await?;
        }
        Ok(())
    }

    async fn heartbeat(&mut self) -> anyhow::Result<()> {
        if let Err(error) = self.coordinator.heartbeat(&self.membership.heartbeat_request()).await {
            self.membership.on_refusal(error.downcast()?)?;
        }
        self.heartbeat_at = timer::now() + HEARTBEAT_INTERVAL;
        Ok(())
    }

    /// Makes the group rebalance if a topic's number of partitions has changed since they were assigned.
    async fn count_again(&mut self) -> anyhow::Result<()> {
        if let Some((topics, counted)) = &self.counted
            && self.count(topics).await? != *counted
        {
            self.membership.rejoin();
        }
        self.count_at = timer::now() + COUNT_INTERVAL;
        Ok(())
    }

    /// Looks up the number of partitions of each of `topics` that exists.
    async fn count(&self, topics: &BTreeSet<String>) -> anyhow::Result<BTreeMap<String, i32>> {
        let names: Vec<&str> = topics.iter().map(String::as_str).collect();
        let metadata = async || Ok(self.session.cluster.metadata(Topics::Named(&names)).await?);
        let metadata = self.session.retrying(metadata).await?;
        let existing = metadata.topics.into_iter().filter(|topic| topic.error_code == 0);
        let count = |partitions: usize| i32::try_from(partitions).expect("it came in one frame");
        Ok(existing.filter_map(|topic| Some((topic.name?.to_string(), count(topic.partitions.len())))).collect())
    }
}
