//! [`ShareConsumer`]: takes single records as a member of a share group, and acknowledges each of them (KIP-932).
//!
//! Everything that can hang has a task of its own: the heartbeats (`membership.rs`), the metadata (`routes.rs`), and the
//! requests to each leader (`leader.rs`, over a `session.rs`). They share `context.rs`. A poll asks the leaders that
//! `health.rs` allows, and `acquired.rs` reads their responses. `acknowledge.rs` routes and retries acknowledgements,
//! and `bundle.rs` packs them into requests.

mod acknowledge;
mod acquired;
mod bundle;
mod context;
mod health;
mod leader;
mod membership;
mod routes;
mod session;
mod takes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use ottla_net::timer::{self, Instant};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{BrokerId, Uuid};

pub use self::acknowledge::{AcknowledgeType, Acknowledger};
pub use self::acquired::{AcquiredRecord, RecordId};
use self::context::Context;
use self::health::Health;
use self::leader::{Leader, timed_out};
use self::membership::Member;
use self::session::Fetch;
pub use self::takes::{Exchanged, JobClient, JobVerdict, Take};
use super::fetcher::DECODED_BYTES_MAX;
use crate::{ClusterClient, Error, Result};

/// The time that a poll waits at one of several leaders before it turns to the next.
const TURN: Duration = Duration::from_millis(50);

/// The longest wait of one fetch. Acknowledgements for the same leader wait behind it.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// The pause after a failure, and while nothing is assigned.
const PAUSE: Duration = Duration::from_millis(100);

/// The time that a closing consumer waits for the brokers.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The most bytes of a response, unless its first batch is larger.
const FETCH_BYTES_MAX: usize = 8 << 20;

/// It is ample, because Kafka's brokers count an attempt for each record that is given back.
const ROOM: acquired::Room = acquired::Room { bytes_max: DECODED_BYTES_MAX, record_bytes_max: DECODED_BYTES_MAX };

/// A partition as share requests name it: by its topic's id.
type PartitionId = (Uuid, i32);

/// A consumer that shares the records of some topics with the others in its share group. It needs ShareFetch 2 (Kafka 4.2).
///
/// It acquires only the records that a [`poll`](Self::poll) returns, because each acquisition costs the record an attempt
/// and keeps it from idle consumers. So it fetches from one leader at a time, and skips those that do not respond.
///
/// Dropping the consumer closes its connections, upon which the leaders release its records.
#[derive(Debug)]
pub struct ShareConsumer {
    context: Arc<Context>,
    /// `None` only while the consumer joins or closes.
    member: Option<Member>,
    health: BTreeMap<BrokerId, Health>,
    /// The leader that was asked last.
    turn: Option<BrokerId>,
    /// The time since which every fetch has failed.
    failing_since: Option<Instant>,
}

impl ShareConsumer {
    /// Joins `group`, which is created if necessary, and waits a few seconds for partitions. Errors: [`Error::Topic`] if one of `topics`
    /// does not exist, [`Error::Join`].
    pub async fn join(cluster: Arc<ClusterClient>, group: &str, topics: &[&str]) -> Result<ShareConsumer> {
        let context = Context::start(cluster, group, topics).await?;
        let mut consumer =
            ShareConsumer { context, member: None, health: BTreeMap::new(), turn: None, failing_since: None };
        consumer.member = Some(Member::join(&consumer.context, topics).await?);
        Ok(consumer)
    }

    /// The handle that acknowledges this consumer's records.
    pub fn acknowledger(&self) -> Acknowledger {
        Acknowledger(self.context.clone())
    }

    /// Acquires up to `records_max` records, and waits up to `wait` for the first. Each available leader is asked at
    /// least once. Dropping the future may cost the records of its fetch an attempt.
    ///
    /// If `wait` is zero, a fetch carries the acknowledgements that are waiting for its leader, so that both share one
    /// request and one write. For that, begin them just before the poll, and do not yield in between.
    ///
    /// Errors: a permanent rejection, a deleted topic, a corrupt batch. A retriable error is returned only once no fetch
    /// has succeeded for the client's timeout; the consumer can go on after it.
    pub async fn poll(&mut self, records_max: usize, wait: Duration) -> Result<Vec<AcquiredRecord>> {
        let deadline = timer::now() + wait;
        // The first round waits at none of several leaders.
        let mut turn = Duration::ZERO;
        loop {
            let records = self.ask_leaders(records_max.max(1), deadline, turn, wait.is_zero()).await?;
            if !records.is_empty() || timer::now() >= deadline {
                return Ok(records);
            }
            turn = TURN;
        }
    }

    /// Leaves the group in the background, so that the other members get this one's partitions. The consumer acquires
    /// nothing more, but keeps its records and can acknowledge them.
    pub fn leave(&self) {
        self.member.iter().for_each(Member::leave);
    }

    /// Releases the records that the consumer holds, and leaves the group. A broker that does not respond notices by itself.
    pub async fn close(mut self) {
        let leaving = join_all(self.member.take().map(Member::close));
        let releasing = join_all(self.context.live_leaders().into_iter().map(Leader::close));
        let _ = timer::timeout(CLOSE_TIMEOUT, join(releasing, leaving)).await;
    }

    /// Asks the available leaders one after the other, until one has records. Each of several may wait for `turn`.
    async fn ask_leaders(
        &mut self,
        records_max: usize,
        deadline: Instant,
        turn: Duration,
        is_carrier: bool,
    ) -> Result<Vec<AcquiredRecord>> {
        if let Err(error) = self.context.routes.check_topics().await {
            self.tolerate(error)?;
        }
        let leaders = self.leaders()?;
        let has_others = leaders.len() > 1;
        let mut has_response = false;
        for (leader, partitions) in leaders {
            let wait = deadline.saturating_duration_since(timer::now()).min(if has_others { turn } else { WAIT_MAX });
            let fetch = Fetch { partitions, records_max, bytes_max: FETCH_BYTES_MAX, wait, is_carrier };
            let fetched = match self.health.entry(leader).or_default().is_available() {
                Ok(true) => self.fetch(leader, fetch, has_others).await,
                Ok(false) => {
                    self.context.routes.mark_stale();
                    continue;
                }
                Err(error) => Err(error),
            };
            match fetched {
                Ok(records) if records.is_empty() => has_response = true,
                Ok(records) => return Ok(records),
                Err(error) => self.on_failure(leader, error)?,
            }
        }
        if !has_response {
            timer::sleep_until(deadline.min(timer::now() + PAUSE)).await;
        }
        Ok(Vec::new())
    }

    /// The leaders of the assigned partitions, beginning with the one whose turn it is.
    fn leaders(&mut self) -> Result<Vec<(BrokerId, BTreeSet<PartitionId>)>> {
        let assigned = self.member.as_ref().map(Member::assignment).transpose()?;
        let mut leaders = Vec::from_iter(self.context.routes.by_leader(assigned.as_ref()));
        if leaders.is_empty() && assigned.is_none_or(|assigned| !assigned.is_empty()) {
            self.tolerate(Error::Rejected(ErrorCode::LeaderNotAvailable.into()))?;
        }
        let asked = leaders.partition_point(|(leader, _)| Some(*leader) <= self.turn);
        leaders.rotate_left(asked);
        Ok(leaders)
    }

    /// Errors: those of a partition only if no other has records, which must not be lost.
    async fn fetch(&mut self, broker_id: BrokerId, fetch: Fetch, has_others: bool) -> Result<Vec<AcquiredRecord>> {
        self.turn = Some(broker_id);
        let context = &self.context;
        let health = self.health.entry(broker_id).or_default();
        let leader = context.leader(broker_id);
        let names = context.routes.names();
        let due_at = timer::now() + fetch.wait;
        let response = tokio::select! {
            biased;
            response = leader.fetch(fetch) => response?,
            () = timer::sleep_until(due_at + health.patience()), if has_others => {
                health.on_timeout();
                return Err(timed_out());
            }
        };
        context.note_lock_duration(response.acquisition_lock_timeout_ms);
        let acquired = acquired::read(response, &names, ROOM);
        if !acquired.others.is_empty() {
            context.scope.spawn(Acknowledger(context.clone()).send_all(acquired.others));
        }
        match acquired.failure {
            Some(error) if acquired.records.is_empty() => return Err(error),
            Some(_) => context.routes.mark_stale(),
            None => {}
        }
        if !acquired.records.is_empty() {
            health.on_delivery(timer::now().saturating_duration_since(due_at));
        }
        self.failing_since = None;
        Ok(acquired.records)
    }

    fn on_failure(&mut self, broker_id: BrokerId, error: Error) -> Result<()> {
        self.context.routes.mark_stale();
        // The error of a partition has come with a response, so its leader is healthy.
        if !matches!(error, Error::Partition { .. }) {
            let probe = self.context.scope.spawn(self.context.leader(broker_id).open());
            self.health.entry(broker_id).or_default().on_failure(probe);
        }
        self.tolerate(error)
    }

    /// Errors: `error`, if it is permanent or has lasted for the client's timeout.
    fn tolerate(&mut self, error: Error) -> Result<()> {
        // A leader may not know a new topic yet, but a topic that the metadata lacks is gone.
        let may_pass = if matches!(error, Error::Topic { .. }) { error.is_transient() } else { error.is_retriable() };
        let since = self.failing_since.take().unwrap_or_else(timer::now);
        if !may_pass || timer::now() - since >= self.context.cluster.timeout() {
            return Err(error);
        }
        self.failing_since = Some(since);
        Ok(())
    }
}

impl Drop for ShareConsumer {
    fn drop(&mut self) {
        self.context.scope.abort();
    }
}
