//! Serves a [`WorkerCall`]: the verdicts of a worker without a session, and then its take or its probe.
//!
//! The jobs of a take are held under a member id that stands for the user and the take's number. So nothing here outlasts the
//! request, and only the same user can name that id.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{CollectMap as _, Lane, Now};
use ottla_coordinator::PartitionId;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::job::AckNote;
use ottla_protocol::worker::{Verdict, VerdictKind, WorkerCall, WorkerReply, holder};
use ottla_queue::{AckKind, Acknowledgement, Acquired, Queue};
use ottla_security::acl::Rights;
use tokio::sync::Notify;

use super::claim::Claim;
use super::fetch::Delivery;
use super::leader::{LeaderQueues, Waiter, Write};
use super::{Acknowledged, FetchTerms, Fetched, Queues, ShareSession, fetch, find, policy_of, settings_of, wait_max};
use crate::error::Failure;

/// The time for which a take waits for queues that are loading or writing a revocation, before it goes on with the others.
const LOAD_WAIT: Duration = Duration::from_secs(1);

/// The error of a repeat whose take may hold jobs that cannot be seen yet. Clients retry after it.
const IN_PROGRESS: ErrorCode = ErrorCode::RequestTimedOut;

/// A worker's request.
pub struct Take {
    /// The share group.
    pub group_id: Arc<str>,
    /// The [hash](ottla_protocol::worker::user_hash) of the user.
    pub user_hash: u64,
    /// The user's address.
    pub address: IpAddr,
    /// The partitions to take from; none for a call that only has verdicts.
    pub partitions: BTreeSet<PartitionId>,
    /// The limits of the take, or the wait of the probe.
    pub terms: FetchTerms,
    /// The call.
    pub call: WorkerCall,
}

/// The partitions that have records or an error.
type Deliveries = Vec<(PartitionId, Result<Delivery, Failure>)>;

/// Serves `take`, and returns once its verdicts and its deliveries are durable.
pub async fn serve_take(host: &Arc<Queues>, rights: &Rights, mut take: Take) -> (WorkerReply, Deliveries) {
    let (acknowledged, applied) = take.apply_verdicts(host, rights).await;

    let mut deliveries = Deliveries::new();
    let leaders = take.find_leaders(host, rights, &mut deliveries).await;
    let held = if take.call.is_repeatable { take.find_held(&leaders, &mut deliveries).await } else { Vec::new() };
    let ids = BTreeSet::from_iter(leaders.iter().map(|leader| leader.id()));
    let rotation = leaders.iter().map(|leader| leader.writes_begun() as usize).sum();
    let session =
        Arc::new(ShareSession::of_take(take.group_id.clone(), &take.holder(take.call.take), ids.clone(), rotation));

    let mut reply = WorkerReply { holds_jobs: !held.is_empty(), ..WorkerReply::default() };
    let mut fetched = Fetched::default();
    if take.call.is_probe {
        acknowledged.request_writes();
        reply.has_jobs = take.probe(host, &leaders, &mut deliveries).await;
    } else if reply.holds_jobs {
        for (leader, acquired) in held {
            deliveries.push((leader.id(), deliver_again(host, &leader, &session, acquired).await));
        }
    } else if take.terms.records_max > 0 && (deliveries.is_empty() || !take.call.is_repeatable) {
        take.terms.added = if take.call.may_create { ids } else { BTreeSet::new() };
        take.terms.wait_max = Duration::ZERO;
        fetched = fetch(host, rights, &session, &take.terms, &acknowledged).await;
    }

    let deadline = timer::now() + wait_max(host);
    let written = acknowledged.confirmed(deadline).await.into_iter().collect_map();
    for (verdict, applied) in take.call.verdicts.iter().zip(applied) {
        let Failure { code, message, .. } =
            written[&id_of(verdict)].clone().and(applied).err().unwrap_or(ErrorCode::None.into());
        reply.outcomes.push((code.code(), message));
    }
    fetched.confirm(deadline).await;
    deliveries.extend(fetched.deliver(host, rights, &session));
    (reply, deliveries)
}

impl Take {
    fn holder(&self, take: u64) -> String {
        holder(self.user_hash, take)
    }

    /// Returns the writes, and the outcome of each verdict in memory.
    async fn apply_verdicts(&self, host: &Arc<Queues>, rights: &Rights) -> (Acknowledged, Vec<Result<(), Failure>>) {
        let mut by_partition = BTreeMap::<_, Vec<_>>::new();
        for (index, verdict) in self.call.verdicts.iter().enumerate() {
            by_partition.entry(id_of(verdict)).or_default().push(index);
        }
        let applying = by_partition.iter().map(|(id, indexes)| self.apply_in(host, rights, *id, indexes));

        let (mut writes, mut outcomes) = (Vec::new(), vec![Ok(()); self.call.verdicts.len()]);
        for ((id, indexes), applied) in by_partition.iter().zip(join_all(applying).await) {
            let write = applied.map(|(write, applied)| {
                indexes.iter().zip(applied).for_each(|(index, outcome)| outcomes[*index] = outcome);
                write
            });
            writes.push((*id, write));
        }
        (Acknowledged::new(writes), outcomes)
    }

    /// Applies the verdicts at `indexes`, which are of one partition.
    async fn apply_in(
        &self,
        host: &Arc<Queues>,
        rights: &Rights,
        id: PartitionId,
        indexes: &[usize],
    ) -> Result<(Write, Vec<Result<(), Failure>>), Failure> {
        let leader = find(host, rights, id)?;
        let deadline = timer::now() + wait_max(host) / 2;
        leader.loaded(deadline).await?;

        let policy = policy_of(host, &self.terms.settings, &leader.partition);
        let applied = leader.with_queue(&self.group_id, |queue, now| {
            queue.set_policy(policy);
            queue.on_time(now);
            Vec::from_iter(indexes.iter().map(|index| self.apply(queue, &self.call.verdicts[*index], now)))
        });
        let Some(applied) = applied else {
            // The queues may have ended, and only seem to lack this one.
            leader.loaded(deadline).await?;
            return Err(not_held());
        };
        if self.call.worker.is_some() {
            self.enrol(&leader);
        }
        Ok((leader.write(), applied))
    }

    fn apply(&self, queue: &mut Queue, Verdict { delivery, kind, note }: &Verdict, now: Now) -> Result<(), Failure> {
        let holder = self.holder(delivery.take);
        let count = queue.delivery_to(&holder, delivery.offset).ok_or_else(not_held)?;
        if delivery.attempt.is_some_and(|attempt| attempt != count) {
            return Err(not_held());
        }
        let kind = match kind {
            VerdictKind::Gap => AckKind::Gap,
            VerdictKind::Accept => AckKind::Accept,
            VerdictKind::Release => AckKind::Release,
            VerdictKind::Reject => AckKind::Reject,
            VerdictKind::Renew => AckKind::Renew,
        };
        let note = (*note != AckNote::default()).then(|| Arc::new(note.clone().bounded()));
        let acknowledgement = Acknowledgement { offsets: delivery.offset..delivery.offset + 1, kind, note };
        Ok(queue.acknowledge(&holder, &[acknowledgement], now)?)
    }

    /// The leaders of the partitions. A repeat must not miss jobs in one that is still loading, so it gets an error for that.
    async fn find_leaders(
        &self,
        host: &Arc<Queues>,
        rights: &Rights,
        failures: &mut Deliveries,
    ) -> Vec<Arc<LeaderQueues>> {
        let mut leaders = Vec::new();
        for id in &self.partitions {
            match find(host, rights, *id) {
                Ok(leader) => leaders.push(leader),
                Err(failure) => failures.push((*id, Err(failure))),
            }
        }

        let now = timer::now();
        let has_loaded = join_all(leaders.iter().map(|leader| leader.loaded(now))).await.iter().any(Result::is_ok);
        let deadline = if has_loaded && !self.call.is_repeatable { now } else { now + LOAD_WAIT };
        for (leader, loaded) in leaders.iter().zip(join_all(leaders.iter().map(|it| it.loaded(deadline))).await) {
            if self.call.is_repeatable {
                failures.extend(loaded.err().map(|code| (leader.id(), Err(code.into()))));
            }
        }

        let mut topics = BTreeSet::new();
        if self.terms.wait_max.is_zero() {
            leaders.iter().filter(|leader| topics.insert(leader.id().0)).for_each(|leader| self.enrol(leader));
        }
        leaders
    }

    fn enrol(&self, leader: &LeaderQueues) {
        if let Some(now) = leader.with_queue(&self.group_id, |_, now| now.wall) {
            leader.roster.on_call((self.group_id.clone(), self.address, self.call.worker.clone()), now);
        }
    }

    /// The jobs that the take holds.
    async fn find_held(
        &self,
        leaders: &[Arc<LeaderQueues>],
        failures: &mut Deliveries,
    ) -> Vec<(Arc<LeaderQueues>, Vec<Acquired>)> {
        let holder = self.holder(self.call.take);
        let mut found = Vec::new();
        for leader in leaders {
            match leader.with_queue(&self.group_id, |queue, _| queue.held_by(&holder)) {
                Some(Some(held)) if !held.is_empty() => found.push((leader.clone(), held)),
                Some(None) => {
                    failures.push((leader.id(), Err(Failure::new(IN_PROGRESS, "The take is still in progress."))))
                }
                _ => (),
            }
        }

        // An earlier request of the take may have been cut off between its grant and its response.
        let deadline = timer::now() + LOAD_WAIT;
        for leader in leaders {
            let written = leader.write_of_revocations().confirmed(deadline).await;
            failures.extend(written.err().map(|code| (leader.id(), Err(code.into()))));
        }
        found
    }

    /// Waits until a queue may have jobs, one fails, or the time is up.
    async fn probe(&self, host: &Queues, leaders: &[Arc<LeaderQueues>], failures: &mut Deliveries) -> bool {
        let (notify, deadline) = (Arc::new(Notify::new()), timer::now() + self.terms.wait_max);
        let waiter = |leader: &Arc<LeaderQueues>| Waiter::new(leader.clone(), self.group_id.clone(), notify.clone());
        let mut waiters = Vec::from_iter(leaders.iter().map(waiter));
        loop {
            let settings = settings_of(host, &self.group_id);
            for waiter in &mut waiters {
                let policy = policy_of(host, &settings, &waiter.leader.partition);
                match waiter.try_turn(policy, !self.terms.wait_max.is_zero()) {
                    Ok(Some(_)) => return true,
                    Ok(None) => (),
                    Err(code) => failures.push((waiter.leader.id(), Err(code.into()))),
                }
            }
            let left = deadline.saturating_duration_since(timer::now());
            if !failures.is_empty() || left.is_zero() || timer::timeout(left, notify.notified()).await.is_err() {
                return false;
            }
        }
    }
}

/// Reads the `held` jobs again. Their locks begin again too, because the worker has not known of them.
async fn deliver_again(
    host: &Arc<Queues>,
    leader: &Arc<LeaderQueues>,
    session: &Arc<ShareSession>,
    held: Vec<Acquired>,
) -> Result<Delivery, Failure> {
    let of_take = session.clone();
    let reader = leader.clone();
    let (batches, mut held) =
        host.offload(Lane::ColdRead, leader, move |_, _| Claim::read_held(reader, &of_take, held)).await?;

    let restarted = leader.with_queue(&session.group_id, |queue, now| {
        held.retain(|it| queue.restart_lock(&session.member_id, it.offsets.clone(), now));
    });
    restarted.ok_or(ErrorCode::NotLeaderOrFollower)?;
    leader.write().confirmed(timer::now() + wait_max(host)).await?;
    Ok((batches, held))
}

fn id_of(verdict: &Verdict) -> PartitionId {
    (verdict.delivery.topic_id, verdict.delivery.partition)
}

fn not_held() -> Failure {
    let message = "The receipt is no longer valid, because its take does not hold the job: that was acknowledged or purged, or its \
                   lock has ended.";
    Failure::new(ErrorCode::InvalidRecordState, message)
}
