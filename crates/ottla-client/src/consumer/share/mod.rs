//! [`ShareConsumer`]: takes single records as a member of a share group, and acknowledges each of them (KIP-932).
//!
//! `membership.rs` sends the heartbeats, `session.rs` is the share session with one leader, `acquired.rs` picks the acquired records out of
//! a response, and `acknowledge.rs` routes and retries acknowledgements.

mod acknowledge;
mod acquired;
mod membership;
mod session;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use ottla_net::timer::{self, Instant};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{BrokerId, GroupId, StrBytes, Uuid};
use ottla_records::Record;

pub use self::acknowledge::{AcknowledgeType, Acknowledgement};
use self::membership::Membership;
use self::session::Session;
use super::fetcher::DECODED_BYTES_MAX;
use crate::{ClusterClient, Error, Rejection, Result, Retry, Topics, group_id};

/// The time that a poll waits at one of several leaders before it turns to the next.
const TURN: Duration = Duration::from_millis(50);

/// The longest wait of one request, which must leave time for heartbeats.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// The pause after a failure, and while nothing is assigned.
const PAUSE: Duration = Duration::from_millis(100);

/// The age at which metadata is refreshed, so that new partitions are found.
const METADATA_AGE_MAX: Duration = Duration::from_secs(30);

/// The time that a new member waits for its first partitions, and that a closing one waits for the brokers.
const PATIENCE: Duration = Duration::from_secs(5);

/// The default of `share.record.lock.duration.ms`, which stands in until a leader has told the group's.
const LOCK_DURATION: Duration = Duration::from_secs(30);

/// The most bytes of a response, unless its first batch is larger.
const FETCH_BYTES_MAX: usize = 8 << 20;

/// A partition as share requests name it: by its topic's id.
type PartitionId = (Uuid, i32);

/// A consumer that shares the records of some topics with the others in its share group. It needs ShareFetch 2 (Kafka 4.2).
///
/// It acquires only the records that a [`poll`](Self::poll) returns, because each acquisition costs the record an attempt. So it asks one
/// leader at a time. It has no background task: heartbeats are sent during `poll` and [`acknowledge`](Self::acknowledge).
///
/// A leader releases the consumer's records when their connection closes. That happens when the consumer is dropped, and also when one of
/// its futures is dropped during a request to that leader.
#[derive(Debug)]
pub struct ShareConsumer {
    cluster: Arc<ClusterClient>,
    identity: Identity,
    topics: Vec<Topic>,
    /// `None` if the consumer reads all partitions without being a member.
    membership: Option<Membership>,
    sessions: BTreeMap<BrokerId, Session>,
    /// The leader that was asked last.
    turn: Option<BrokerId>,
    refresh_at: Instant,
    /// The time since which every poll has failed.
    failing_since: Option<Instant>,
    lock_duration: Duration,
    fetch_bytes_max: usize,
    decoded_bytes_max: usize,
}

/// A record that the consumer holds until it acknowledges it, or until its lock ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcquiredRecord {
    /// The record's topic.
    pub topic: String,
    /// The record's partition.
    pub partition: i32,
    /// The number of this delivery, beginning with 1.
    pub delivery_count: u16,
    /// The record.
    pub record: Record,
}

/// The ids that every request carries.
#[derive(Debug, Clone)]
struct Identity {
    group_id: GroupId,
    member_id: StrBytes,
}

/// A subscribed topic, by the last metadata.
#[derive(Debug)]
struct Topic {
    name: String,
    id: Uuid,
    partitions: Vec<i32>,
}

impl ShareConsumer {
    /// Joins `group`, which is created if necessary, and waits a few seconds for partitions. Errors: [`Error::Topic`] if one of `topics`
    /// does not exist, [`Error::Join`].
    pub async fn join(cluster: Arc<ClusterClient>, group: &str, topics: &[&str]) -> Result<ShareConsumer> {
        let mut consumer = ShareConsumer::new(cluster, group, topics).await?;
        let (mut membership, cluster) = (Membership::new(topics), &consumer.cluster);
        let (mut joining, mut waiting) = (Retry::within(cluster.timeout()), Retry::within(PATIENCE));
        loop {
            match membership.heartbeat(cluster, &consumer.identity).await {
                Ok(()) if membership.assignment().is_empty() && waiting.pause().await => {}
                Ok(()) => break,
                Err(error) if error.is_retriable() && joining.pause().await => {}
                Err(error) => return Err(error),
            }
        }
        consumer.membership = Some(membership);
        Ok(consumer)
    }

    /// A consumer of all partitions of `topic` that the group's coordinator does not know. Leaders do not check membership. This suits a
    /// consumer that may be idle for long, because a member would keep its partitions from the others. Errors: [`Error::Topic`].
    pub async fn without_membership(cluster: Arc<ClusterClient>, group: &str, topic: &str) -> Result<ShareConsumer> {
        ShareConsumer::new(cluster, group, &[topic]).await
    }

    /// Bounds the consumer's memory, before its first poll. A response has up to `fetch_bytes_max`, unless its first batch is larger.
    /// `decoded_bytes_max` bounds a decompressed batch, and also the records of a poll. Acquired records beyond that are released.
    #[must_use]
    pub fn with_limits(self, fetch_bytes_max: usize, decoded_bytes_max: usize) -> ShareConsumer {
        ShareConsumer { fetch_bytes_max, decoded_bytes_max, ..self }
    }

    /// The id by which brokers know this consumer.
    pub fn member_id(&self) -> &str {
        self.identity.member_id.as_str()
    }

    /// The time for which a record stays with the consumer after its delivery or a renewal, as a leader has last told it.
    pub fn lock_duration(&self) -> Duration {
        self.lock_duration
    }

    /// Acquires up to `records_max` records, and waits up to `wait` for the first. Each leader is asked at least once.
    ///
    /// Errors: a permanent rejection, a deleted topic, a corrupt batch. A retriable error is returned only once it has lasted for the
    /// client's timeout; the consumer can go on after it.
    pub async fn poll(&mut self, records_max: usize, wait: Duration) -> Result<Vec<AcquiredRecord>> {
        let (deadline, mut is_first) = (timer::now() + wait, true);
        loop {
            match self.ask_leaders(records_max.max(1), deadline, std::mem::take(&mut is_first)).await {
                Ok(records) => {
                    self.failing_since = None;
                    if !records.is_empty() {
                        return Ok(records);
                    }
                }
                Err(error) => {
                    self.tolerate(error)?;
                    timer::sleep_until(deadline.min(timer::now() + PAUSE)).await;
                }
            }
            if timer::now() >= deadline {
                return Ok(Vec::new());
            }
        }
    }

    /// Releases the records that the consumer holds, and leaves the group. A broker that does not respond notices by itself.
    pub async fn close(self) {
        let ShareConsumer { cluster, membership, sessions, identity, .. } = self;
        let leaving = async {
            if let Some(membership) = membership {
                membership.leave(&cluster, &identity).await;
            }
        };
        let _ = timer::timeout(PATIENCE, join(join_all(sessions.into_values().map(Session::close)), leaving)).await;
    }

    async fn new(cluster: Arc<ClusterClient>, group: &str, topics: &[&str]) -> Result<ShareConsumer> {
        let member_id = StrBytes::from_string(cluster.random_id().to_string());
        let topic = |name: &&str| Topic { name: (*name).to_owned(), id: Uuid::nil(), partitions: Vec::new() };
        let mut consumer = ShareConsumer {
            cluster,
            identity: Identity { group_id: group_id(group), member_id },
            topics: topics.iter().map(topic).collect(),
            membership: None,
            sessions: BTreeMap::new(),
            turn: None,
            refresh_at: timer::now(),
            failing_since: None,
            lock_duration: LOCK_DURATION,
            fetch_bytes_max: FETCH_BYTES_MAX,
            decoded_bytes_max: DECODED_BYTES_MAX,
        };
        consumer.refresh().await?;
        Ok(consumer)
    }

    /// Asks the leaders in turn, until one has records. The first round of a poll waits at none of several.
    async fn ask_leaders(
        &mut self,
        records_max: usize,
        deadline: Instant,
        is_first: bool,
    ) -> Result<Vec<AcquiredRecord>> {
        // Leaders serve the consumer also while its coordinator is away.
        let mut failure = match self.keep_membership().await {
            Err(error) if !error.is_retriable() => return Err(error),
            outcome => outcome.err(),
        };
        if timer::now() >= self.refresh_at {
            self.refresh().await?;
        }
        let mut leaders = Vec::from_iter(self.assignment_by_leader());
        let asked = leaders.partition_point(|(leader, _)| *leader <= self.turn);
        leaders.rotate_left(asked);
        let wait_max = match leaders.len() {
            0 => {
                timer::sleep_until(deadline.min(timer::now() + PAUSE)).await;
                Duration::ZERO
            }
            1 => WAIT_MAX,
            _ if is_first => Duration::ZERO,
            _ => TURN,
        };
        // A silent leader must not keep the consumer from renewing its locks at the others.
        let patience = if leaders.len() > 1 { self.lock_duration / 3 } else { Duration::MAX };
        for (leader, partitions) in leaders {
            self.turn = leader;
            let wait = deadline.saturating_duration_since(timer::now()).min(wait_max);
            let fetched =
                timer::timeout(wait.saturating_add(patience), self.fetch(leader, partitions, records_max, wait));
            match fetched.await.unwrap_or_else(|_| Err(Error::Rejected(ErrorCode::RequestTimedOut.into()))) {
                Ok(records) if records.is_empty() => {}
                Ok(records) => return Ok(records),
                Err(error) if error.is_retriable() => (failure, self.refresh_at) = (Some(error), timer::now()),
                Err(error) => return Err(error),
            }
        }
        failure.map_or(Ok(Vec::new()), Err)
    }

    /// Errors: those of a partition only if no other has records, which must not be lost.
    async fn fetch(
        &mut self,
        leader: Option<BrokerId>,
        partitions: BTreeSet<PartitionId>,
        records_max: usize,
        wait: Duration,
    ) -> Result<Vec<AcquiredRecord>> {
        let (leader, mut session) = self.take_session(leader).await?;
        let response = session.fetch(partitions, records_max, wait, self.cluster.timeout()).await?;
        self.note_lock_duration(response.acquisition_lock_timeout_ms);
        let acquired = acquired::read(response, &self.topics, self.decoded_bytes_max);
        if !acquired.others.is_empty() {
            session.acknowledge(&acquired.others).await?;
        }
        self.sessions.insert(leader, session);
        if acquired.failure.is_some() {
            self.refresh_at = timer::now();
        }
        acquired.failure.filter(|_| acquired.records.is_empty()).map_or(Ok(acquired.records), Err)
    }

    /// The session with `leader`, which the caller puts back unless it has failed. Its epoch is unknown after a request without a response.
    async fn take_session(&mut self, leader: Option<BrokerId>) -> Result<(BrokerId, Session)> {
        let no_leader = || Error::Rejected(ErrorCode::LeaderNotAvailable.into());
        let leader = leader.ok_or_else(no_leader)?;
        if let Some(session) = self.sessions.remove(&leader).filter(Session::is_connected) {
            return Ok((leader, session));
        }
        let endpoint = self.cluster.endpoint(leader).ok_or_else(no_leader)?;
        let connection = self.cluster.dedicated_connection(&endpoint).await?;
        Ok((leader, Session::new(connection, self.identity.clone(), self.fetch_bytes_max)))
    }

    /// Errors: `error`, if it is permanent or has lasted for the client's timeout.
    fn tolerate(&mut self, error: Error) -> Result<()> {
        // A leader may not know a new topic yet, but a topic that the metadata lacks is gone.
        let may_pass = if matches!(error, Error::Topic { .. }) { error.is_transient() } else { error.is_retriable() };
        let since = self.failing_since.take().unwrap_or_else(timer::now);
        if !may_pass || timer::now() - since >= self.cluster.timeout() {
            return Err(error);
        }
        self.failing_since = Some(since);
        Ok(())
    }

    async fn keep_membership(&mut self) -> Result<()> {
        let Some(membership) = self.membership.as_mut().filter(|membership| membership.is_due()) else { return Ok(()) };
        membership.heartbeat(&self.cluster, &self.identity).await?;
        let is_known =
            |(id, index): &PartitionId| self.topics.iter().any(|it| it.id == *id && it.partitions.contains(index));
        if !membership.assignment().iter().all(is_known) {
            self.refresh_at = timer::now();
        }
        Ok(())
    }

    async fn refresh(&mut self) -> Result<()> {
        let names: Vec<&str> = self.topics.iter().map(|topic| topic.name.as_str()).collect();
        let metadata = self.cluster.metadata(Topics::Named(&names)).await?;
        for found in &metadata.topics {
            let is_found = |topic: &&mut Topic| found.name.as_ref().is_some_and(|name| name.as_str() == topic.name);
            let Some(topic) = self.topics.iter_mut().find(is_found) else { continue };
            Rejection::check(found.error_code, None)
                .map_err(|source| Error::Topic { topic: topic.name.clone(), source })?;
            topic.id = found.topic_id;
            topic.partitions = found.partitions.iter().map(|partition| partition.partition_index).collect();
        }
        self.refresh_at = timer::now() + METADATA_AGE_MAX;
        Ok(())
    }

    /// The partitions to fetch from. `None` collects those without a leader.
    fn assignment_by_leader(&self) -> BTreeMap<Option<BrokerId>, BTreeSet<PartitionId>> {
        let mut by_leader: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for topic in &self.topics {
            for partition in topic.partitions.iter().map(|index| (topic.id, *index)) {
                if self.membership.as_ref().is_none_or(|membership| membership.assignment().contains(&partition)) {
                    by_leader.entry(self.cluster.leader(&topic.name, partition.1)).or_default().insert(partition);
                }
            }
        }
        by_leader
    }

    fn note_lock_duration(&mut self, millis: i32) {
        if millis > 0 {
            self.lock_duration = Duration::from_millis(millis.unsigned_abs().into());
        }
    }
}

/// A compile-time check that a server can keep a consumer, and run it on any thread.
const _: fn(ShareConsumer) -> Box<dyn Future<Output = Result<()>> + Send> = |mut consumer| {
    Box::new(async move {
        consumer.poll(1, Duration::ZERO).await?;
        consumer.acknowledge(&[]).await;
        ShareConsumer::join(consumer.cluster.clone(), "", &[]).await?.close().await;
        Ok(())
    })
};
