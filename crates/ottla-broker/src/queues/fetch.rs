//! The long poll of ShareFetch: claims records from a session's partitions when it is its turn, and is on their wait
//! lists until then.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_base::Lane;
use ottla_coordinator::PartitionId;
use ottla_metadata::AclOperation;
use ottla_net::{offload, timer};
use ottla_protocol::ErrorCode;
use ottla_queue::Acquired;
use ottla_security::acl::{Resource, Rights};
use ottla_settings::{OffsetReset, ShareGroupSettings};
use tokio::sync::Notify;

use super::claim::{Claim, ClaimTerms};
use super::leader::{Turn, Waiter, Write};
use super::{Acknowledged, Queues, ShareSession, check_topic, find, policy_of, settings_of, wait_max};
use crate::error::Failure;

/// The most bytes of records in a response, unless its first batch is larger. They are copies, unlike those of a Fetch.
pub(super) const RESPONSE_BYTES_MAX: usize = 8 << 20;

/// The pause between turns that achieve nothing, as while the due index is being rebuilt.
const STALL_PAUSE: Duration = Duration::from_millis(5);

/// The time for which even a fetch that cannot wait goes on while its queues pass over records, as to reach those of a priority.
const SEARCH_MAX: Duration = Duration::from_millis(500);

/// The longest wait of a fetch whose member holds a record in isolation. The acknowledgement may be waiting behind it.
const ISOLATION_PAUSE: Duration = Duration::from_millis(100);

/// The terms of one ShareFetch.
pub struct FetchTerms {
    /// The settings of the group.
    pub settings: ShareGroupSettings,
    /// The most records to acquire.
    pub records_max: u64,
    /// True if `records_max` may be exceeded up to the end of a batch.
    pub rounds_up: bool,
    /// The most bytes of records.
    pub bytes_max: usize,
    /// The longest wait for records.
    pub wait_max: Duration,
    /// The partitions that the request adds to its session.
    pub added: BTreeSet<PartitionId>,
    /// True for a worker that uses HTTP. It is no member, so its group may be deleted while it fetches, and must not be
    /// recreated then.
    pub is_outsider: bool,
}

/// The records of a fetch, whose deliveries are being written. If it is dropped, they are ready again and have lost no
/// attempt.
#[derive(Default)]
pub struct Fetched {
    claims: Vec<(Claim, Write)>,
    failures: Vec<(PartitionId, Failure)>,
}

/// The batches of one partition, and the records in them that the member holds.
pub(crate) type Delivery = (Bytes, Vec<Acquired>);

/// Waits until a partition has records or an error, or the time is up. The writes of `acknowledged` begin before any
/// wait.
pub async fn fetch(
    host: &Arc<Queues>,
    rights: &Rights,
    session: &Arc<ShareSession>,
    terms: &FetchTerms,
    acknowledged: &Acknowledged,
) -> Fetched {
    // The session of an outsider may serve many workers.
    if !terms.is_outsider && terms.added.is_empty() && host.holds_isolated_record(session) {
        acknowledged.request_writes();
        timer::sleep(terms.wait_max.min(ISOLATION_PAUSE)).await;
        return Fetched::default();
    }
    let notify = Arc::new(Notify::new());
    let began_at = timer::now();
    let mut fetched = Fetched::default();
    let mut waiters = Vec::new();
    for id in session.partitions() {
        match find(host, rights, id) {
            Ok(leader) => {
                // The newest session is the only one of a queue with one worker.
                if terms.added.contains(&id) && !terms.is_outsider {
                    leader.move_task_here();
                }
                waiters.push(Waiter::new(leader, session.group_id.clone(), notify.clone()));
            }
            Err(failure) => fetched.failures.push((id, failure)),
        }
    }
    let priorities = &terms.settings.topic_priorities;
    waiters.sort_by_key(|waiter| {
        let topic = waiter.leader.partition.topic_partition().topic.as_str();
        priorities.iter().position(|name| name == topic).unwrap_or(priorities.len())
    });
    // The first fetch fixes where a group begins, so it waits for the load. Later ones go on with the partitions that
    // are available.
    let loads = waiters.iter().map(|waiter| &waiter.leader).filter(|leader| terms.added.contains(&leader.id()));
    join_all(loads.map(|leader| leader.loaded(began_at + wait_max(host) / 2))).await;

    let mut was_stalled = false;
    loop {
        fetched.claims.iter_mut().for_each(|(claim, _)| claim.has_advanced = false);
        let had_turn = fetched.take_turns(host, session, terms, &mut waiters).await;
        acknowledged.request_writes();
        let left = (began_at + terms.wait_max).saturating_duration_since(timer::now());
        let has_advanced = fetched.claims.iter().any(|(claim, _)| claim.has_advanced);
        let is_searching = has_advanced && timer::now() < began_at + SEARCH_MAX;
        let is_over = (left.is_zero() && !is_searching) || waiters.is_empty() || session.has_ended();
        if fetched.record_count() > 0 || !fetched.failures.is_empty() || is_over {
            return fetched;
        }
        let is_stalled = had_turn && !has_advanced;
        if std::mem::replace(&mut was_stalled, is_stalled) && is_stalled {
            timer::sleep(STALL_PAUSE).await;
        }
        // After a turn without records, the fetch must first join that wait list again.
        if !had_turn && timer::timeout(left, notify.notified()).await.is_err() {
            return fetched;
        }
    }
}

impl Fetched {
    /// Waits until the deliveries are durable. Those that are not within the time are left out: the client would fail
    /// at the error.
    pub async fn confirm(&mut self, deadline: timer::Instant) {
        for (claim, write) in std::mem::take(&mut self.claims) {
            match write.confirmed(deadline).await {
                Ok(()) => self.claims.push((claim, write)),
                Err(ErrorCode::RequestTimedOut) => (),
                Err(code) => self.failures.push((claim.partition_id(), code.into())),
            }
        }
    }

    /// Starts the locks of the confirmed records, and returns the partitions that have records or an error.
    pub fn deliver(
        self,
        host: &Queues,
        rights: &Rights,
        session: &ShareSession,
    ) -> impl Iterator<Item = (PartitionId, Result<Delivery, Failure>)> {
        // The client chooses how long a request waits, and must not get what was written after it has lost its rights.
        let renewed = host.authorization.renew(rights);
        let deliver = move |claim: Claim| {
            if let Some(rights) = &renewed {
                check_topic(&host.cluster.image(), rights, AclOperation::Read, claim.partition_id())?;
                if rights.check(AclOperation::Read, Resource::group(&session.group_id)).is_err() {
                    return Ok(Delivery::default());
                }
            }
            claim.deliver(session)
        };
        let deliveries = self.claims.into_iter().map(move |(claim, _)| (claim.partition_id(), deliver(claim)));
        let deliveries = deliveries.filter(|(_, result)| !matches!(result, Ok((_, acquired)) if acquired.is_empty()));
        deliveries.chain(self.failures.into_iter().map(|(id, failure)| (id, Err(failure))))
    }

    /// Claims records wherever it is the fetch's turn, in order, until it has enough. Returns true if it has had a
    /// turn.
    async fn take_turns(
        &mut self,
        host: &Queues,
        session: &ShareSession,
        terms: &FetchTerms,
        waiters: &mut [Waiter],
    ) -> bool {
        let mut had_turn = false;
        // The group may have been paused since the fetch arrived.
        let settings = settings_of(host, &session.group_id);
        for waiter in waiters {
            let policy = policy_of(host, &settings, &waiter.leader.partition);
            let turn = match waiter.try_turn(policy, !terms.wait_max.is_zero()) {
                Ok(Some(turn)) => turn,
                Ok(None) => continue,
                Err(code) => {
                    self.failures.push((waiter.leader.id(), code.into()));
                    continue;
                }
            };
            let claim_terms = self.terms_of_turn(host, terms, turn, waiter.leader.id());
            if claim_terms.records_max == 0 && !terms.added.contains(&waiter.leader.id()) {
                continue;
            }
            let mut claim = Claim::new(waiter.leader.clone(), session, turn.ticket);
            let filled = match claim.find_in_memory(&claim_terms) {
                true => claim.fill(&claim_terms),
                false => offload(&*host.workers, Lane::ColdRead, move || claim.fill(&claim_terms)).await,
            };
            match filled {
                // Even a claim without records may have created the queue.
                Ok(claim) => {
                    let write = waiter.leader.write();
                    write.request();
                    self.claims.retain(|(earlier, _)| earlier.partition_id() != claim.partition_id());
                    self.claims.push((claim, write));
                }
                Err(failure) => self.failures.push((waiter.leader.id(), failure)),
            }
            waiter.leave();
            had_turn = true;
        }
        had_turn
    }

    fn terms_of_turn(&self, host: &Queues, terms: &FetchTerms, turn: Turn, id: PartitionId) -> ClaimTerms {
        let cap = terms.settings.fetch_records_max.map(u64::from);
        let bytes: usize = self.claims.iter().map(|(claim, _)| claim.size_in_bytes()).sum();
        let bytes_max = terms.bytes_max.min(RESPONSE_BYTES_MAX).saturating_sub(bytes);
        let records_left = terms.records_max.min(cap.unwrap_or(u64::MAX)).saturating_sub(self.record_count());
        let is_full = bytes_max == 0 || self.claims.iter().any(|(claim, _)| claim.is_exclusive());

        // A recovery or a failover may have lost the group's settings, and the default would skip its jobs.
        let is_deletion_paused = host.cluster.image().may_lack_queue_settings(id.0);
        let may_lack_settings = is_deletion_paused && !terms.settings.has_own_offset_reset;
        let offset_reset = if may_lack_settings { OffsetReset::Earliest } else { terms.settings.offset_reset };
        ClaimTerms {
            policy: turn.policy,
            offset_reset: (!terms.is_outsider || terms.added.contains(&id)).then_some(offset_reset),
            is_deletion_paused,
            records_max: if is_full { 0 } else { records_left.min(turn.share.unwrap_or(u64::MAX)) },
            rounds_up: terms.rounds_up && !terms.settings.is_strict && cap.is_none() && turn.share.is_none(),
            bytes_max,
            has_others: bytes > 0,
        }
    }

    fn record_count(&self) -> u64 {
        self.claims.iter().map(|(claim, _)| claim.record_count()).sum()
    }
}
