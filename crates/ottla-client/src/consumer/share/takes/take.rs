//! Asks the leaders for jobs, one after the other, until one has some.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{Lane, Offset, PartitionIndex, TopicId, memory};
use ottla_net::offload;
use ottla_net::timer::{self, Instant};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use ottla_protocol::messages::{BrokerId, DescribeShareGroupOffsetsRequest, ShareFetchResponse};
use ottla_protocol::worker::{Delivery, Verdict, WorkerCall};
use parking_lot::Mutex;

use super::super::AcquiredRecord;
use super::super::acknowledge::Leftovers;
use super::super::acquired::{self, Acquired, Room};
use super::super::session::Fetch;
use super::leaders::{Routes, failure_in, lock_duration};
use super::verdicts::Outcomes;
use super::{FAILOVER_TIMEOUT, JobClient, JobVerdict, PATIENCE, Take};
use crate::{Error, Rejection, Result, Retry, group_id};

/// The bytes of batches that a take asks for.
const FETCH_BYTES_MAX: usize = 2 << 20;

/// The decompressed size of a take's jobs, unless it has only one. The others are given back.
const JOBS_BYTES_MAX: usize = 4 << 20;

/// The decompressed size of one job, if memory is ample. It is the default of `max.decompressed.message.bytes`.
const JOB_BYTES_MAX: usize = 128 << 20;

/// The time for which repeats wait for an unavailable partition, in which they may hold jobs, before they go on with the others.
const DOUBT_MAX: Duration = Duration::from_secs(5);

/// Jobs, and the duration of their locks.
type Jobs = (Vec<AcquiredRecord>, Duration);

/// What the takes of a client have run into.
#[derive(Default)]
pub(super) struct Trouble {
    /// The time since which some partition has not told whether a take holds jobs in it.
    unavailable_since: Mutex<Option<Instant>>,
    /// True if a leader has no queue for the group.
    lacks_queue: AtomicBool,
    /// The number of takes, by which they begin at different leaders.
    rotation: AtomicUsize,
}

/// One take with its retries.
struct Attempt<'a> {
    take: &'a Take,
    call: WorkerCall,
    began_at: Instant,
    /// The verdicts that the first request carries.
    carried: Option<&'a Outcomes<'a>>,
}

impl JobClient {
    /// The leader at which `take` begins; `None` if it must first ask all of them for the jobs that it holds.
    pub(super) async fn first_leader(&self, take: &Take) -> Option<BrokerId> {
        let routes = self.leaders.routes().await.ok().filter(|it| !take.is_repeatable || it.partition_count == 1)?;
        self.in_turn(&routes, take.leader).first().copied()
    }

    pub(super) async fn take(&self, take: &Take, name: Option<&str>, carried: Option<&Outcomes<'_>>) -> Result<Jobs> {
        let worker = name.map(str::to_owned);
        let call = WorkerCall { take: take.number, is_repeatable: take.is_repeatable, worker, ..WorkerCall::default() };
        let mut attempt = Attempt { take, call, began_at: timer::now(), carried };
        let (mut retry, mut has_failed) = (Retry::within(FAILOVER_TIMEOUT), false);
        loop {
            if self.trouble.lacks_queue.swap(false, Ordering::Relaxed) {
                attempt.call.may_create = self.check_queues().await?;
            }
            let error = match self.ask_all(&mut attempt).await {
                Ok(jobs) => return Ok(jobs),
                Err(error) => error,
            };
            // A hung leader may have used up most of the time, and the retries must outlast the doubt about its partitions.
            if !std::mem::replace(&mut has_failed, true) {
                retry = Retry::within(retry.remaining().max(DOUBT_MAX + PATIENCE));
            }

            if error.code() == Some(ErrorCode::GroupIdNotFound)
                && !attempt.call.may_create
                && !retry.remaining().is_zero()
            {
                continue;
            }
            // A leader may not know a new topic yet, but a topic that the metadata lacks is gone.
            let may_pass =
                if matches!(error, Error::Topic { .. }) { error.is_transient() } else { error.is_retriable() };
            self.leaders.mark_stale();
            attempt.call.is_repeatable = true;
            if !may_pass || !retry.pause().await {
                return Err(error);
            }
        }
    }

    async fn ask_all(&self, attempt: &mut Attempt<'_>) -> Result<Jobs> {
        let routes = self.leaders.routes().await?;
        let mut leaders = self.in_turn(&routes, attempt.take.leader);
        if leaders.is_empty() {
            return Err(Rejection::from(ErrorCode::LeaderNotAvailable).into());
        }

        let mut is_repeat = attempt.call.is_repeatable;
        if is_repeat && routes.partition_count > 1 {
            let (holders, with_jobs) = self.find_held(&routes, &attempt.call).await?;
            is_repeat = !holders.is_empty();
            leaders.retain(|leader| with_jobs.contains(leader));
            if is_repeat {
                leaders = holders;
            }
        }

        let mut jobs = Jobs::default();
        for leader in leaders {
            let (more, lock_duration) = self.ask(&routes, leader, attempt, is_repeat).await?;
            jobs.0.extend(more);
            jobs.1 = lock_duration;
            if !jobs.0.is_empty() && !is_repeat {
                break;
            }
        }
        Ok(jobs)
    }

    /// The leaders in the order in which they are asked. Silent ones are left out, unless there is no other.
    fn in_turn(&self, routes: &Routes, first: Option<BrokerId>) -> Vec<BrokerId> {
        let mut leaders = Vec::from_iter(routes.by_leader.keys().copied());
        if leaders.iter().any(|leader| !self.leaders.is_silent(*leader)) {
            leaders.retain(|leader| !self.leaders.is_silent(*leader));
        }
        let preferred = leaders.iter().position(|leader| Some(*leader) == first);
        let start =
            preferred.or_else(|| self.trouble.rotation.fetch_add(1, Ordering::Relaxed).checked_rem(leaders.len()));
        leaders.rotate_left(start.unwrap_or(0));
        leaders
    }

    /// Returns the leaders at which the take of `call` holds jobs, and those that may have others.
    async fn find_held(&self, routes: &Routes, call: &WorkerCall) -> Result<(Vec<BrokerId>, Vec<BrokerId>)> {
        let call = &WorkerCall { is_probe: true, ..call.clone() };
        let probes = routes.by_leader.iter().map(|(leader, partitions)| async move {
            let fetch = Fetch { partitions: partitions.clone(), ..Fetch::default() };
            let probed = timer::timeout(PATIENCE, self.leaders.call(*leader, call, fetch)).await;
            (*leader, probed.unwrap_or(Err(Error::TimedOut { awaited: "the leader of a queue" })))
        });

        let (mut holders, mut with_jobs, mut has_response) = (Vec::new(), Vec::new(), false);
        let mut failure = (!routes.has_all_leaders()).then(|| Rejection::from(ErrorCode::LeaderNotAvailable).into());
        for (leader, probed) in join_all(probes).await {
            match probed {
                Ok((response, reply)) => {
                    has_response = true;
                    holders.extend(reply.holds_jobs.then_some(leader));
                    with_jobs.extend(reply.has_jobs.then_some(leader));
                    failure = failure_in(&response).map(Error::from).or(failure);
                }
                Err(error) => failure = Some(error),
            }
        }

        let mut since = self.trouble.unavailable_since.lock();
        match failure {
            None => *since = None,
            Some(error) if !has_response || !error.is_retriable() => return Err(error),
            Some(error) if timer::now() < *since.get_or_insert_with(timer::now) + DOUBT_MAX => return Err(error),
            Some(_) => (),
        }
        Ok((holders, with_jobs))
    }

    async fn ask(
        &self,
        routes: &Routes,
        leader: BrokerId,
        attempt: &mut Attempt<'_>,
        is_repeatable: bool,
    ) -> Result<Jobs> {
        let carried = attempt.carried.take();
        let indexes = carried.and_then(|it| it.open_by_leader(routes).remove(&Some(leader))).unwrap_or_default();
        let verdicts = carried.map(|it| it.verdicts_at(&indexes)).unwrap_or_default();
        let call = WorkerCall { verdicts, is_repeatable, ..attempt.call.clone() };
        let partitions = routes.by_leader[&leader].clone();
        let fetch =
            Fetch { partitions, records_max: attempt.take.count, bytes_max: FETCH_BYTES_MAX, ..Fetch::default() };

        let called = self.leaders.call(leader, &call, fetch).await;
        let (response, reply) = called.inspect_err(|error| self.note(error))?;
        carried.inspect(|it| it.on_response(&indexes, &response, &reply));

        let lock_duration = lock_duration(&response);
        let acquired = self.read(response, routes).await;
        self.give_back_others(routes, call.take, acquired.others).await;
        acquired.failure.iter().for_each(|error| self.note(error));

        // The take may hold jobs in the partition that has failed too. Its repeat gets them all.
        let may_wait = !reply.holds_jobs || timer::now() < attempt.began_at + DOUBT_MAX;
        match acquired.failure {
            Some(error) if acquired.records.is_empty() || (error.is_retriable() && may_wait) => Err(error),
            _ => Ok((acquired.records, lock_duration)),
        }
    }

    async fn read(&self, response: ShareFetchResponse, routes: &Routes) -> Acquired {
        let room = Room { bytes_max: JOBS_BYTES_MAX, record_bytes_max: memory::scaled(JOB_BYTES_MAX) };
        if !acquired::is_compressed(&response) {
            return acquired::read(response, &routes.names, room);
        }
        let names = routes.names.clone();
        offload(&*self.workers, Lane::ColdRead, move || acquired::read(response, &names, room)).await
    }

    fn note(&self, error: &Error) {
        self.trouble.lacks_queue.fetch_or(error.code() == Some(ErrorCode::GroupIdNotFound), Ordering::Relaxed);
    }

    /// Ends the deliveries that are no jobs, or that there was no room to read. If that fails, their locks end.
    async fn give_back_others(&self, routes: &Routes, take: u64, others: Leftovers) {
        let mut verdicts = Vec::new();
        for ((id, index), ranges) in others {
            let (topic_id, partition) = (TopicId(ottla_base::Uuid(id.into_bytes())), PartitionIndex(index));
            for (offsets, leftover) in ranges {
                let (kind, note) = leftover.verdict();
                let delivery = |offset| Delivery { topic_id, partition, offset: Offset(offset), take, attempt: None };
                let verdict = |offset| Verdict { delivery: delivery(offset), kind, note: note.clone() };
                verdicts.extend(
                    offsets.map(|offset| JobVerdict { topic: routes.names[&id].clone(), verdict: verdict(offset) }),
                );
            }
        }
        let _ = timer::timeout(PATIENCE, self.leaders.deliver(&Outcomes::new(&verdicts), None, None)).await;
    }

    /// Returns true if the group reads all topics, and false if its coordinator does not tell. A misspelt group must not get a
    /// queue, which would hold up retention unseen. Errors: GROUP_ID_NOT_FOUND.
    async fn check_queues(&self) -> Result<bool> {
        let leaders = &self.leaders;
        let wanted =
            DescribeShareGroupOffsetsRequestGroup::default().with_group_id(group_id(&leaders.group)).with_topics(None);
        let request = DescribeShareGroupOffsetsRequest::default().with_groups(vec![wanted]);
        let describe = async {
            let coordinator = leaders.cluster.coordinator(&leaders.group, PATIENCE).await?;
            Ok::<_, Error>(leaders.cluster.connection(&coordinator).await?.call(0..=1, &request).await?)
        };
        let described = timer::timeout(PATIENCE, describe).await.ok().and_then(Result::ok);
        let is_told = |code| code == ErrorCode::None.code() || code == ErrorCode::GroupIdNotFound.code();
        let Some(group) = described.and_then(|it| it.groups.into_iter().next()).filter(|it| is_told(it.error_code))
        else {
            timer::sleep(super::super::PAUSE).await;
            return Ok(false);
        };

        for name in &leaders.topics {
            let mut partitions =
                group.topics.iter().filter(|it| it.topic_name.as_str() == name).flat_map(|it| &it.partitions);
            if !partitions.any(|it| it.start_offset >= 0 || it.error_code != ErrorCode::None.code()) {
                return Err(Error::Topic { topic: name.clone(), source: ErrorCode::GroupIdNotFound.into() });
            }
        }
        Ok(true)
    }
}
