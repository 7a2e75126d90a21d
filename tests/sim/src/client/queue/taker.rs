//! [`Taker`]: a worker without a session, as a node is one for those that use HTTP.
//!
//! Each take is a member of the history. None is ever interrupted, so its locks must outlast connections and leaders.

use std::collections::BTreeSet;
use std::time::Duration;

use history::Outcome;
use history::queues::{Acknowledgement, Delivery, Group, Member, Note, Verb};
use ottla_base::{Entropy, Offset, PartitionIndex, TopicId, Uuid};
use ottla_net::timer;
use ottla_protocol::job::AckNote;
use ottla_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::{GroupId, ShareFetchRequest, ShareFetchResponse, StrBytes};
use ottla_protocol::worker::{self, Verdict, VerdictKind, WorkerCall, WorkerReply};
use ottla_protocol::{ErrorCode, tags};

use super::messages::{self, Acquired};
use super::{Ledger, TOPIC, error_code, group_id, partition_id, place};
use crate::client::ClientContext;
use crate::client::transaction::draw_span;
use crate::queue_options::QueuesPlan;

/// The most requests of one take, or of one verdict.
const ATTEMPTS_MAX: usize = 8;

const JOBS_MAX: i32 = 3;

/// The longest pause between two takes.
const REST_MAX: Duration = Duration::from_millis(600);

pub(crate) struct Taker {
    context: ClientContext,
    ledger: Ledger,
    group: Group,
    lock: Duration,
    response_timeout: Duration,
}

impl Taker {
    pub(crate) fn new(context: ClientContext, ledger: Ledger, queues: &QueuesPlan) -> Taker {
        let first = &queues.groups[0];
        Taker { context, ledger, group: first.group, lock: first.lock, response_timeout: queues.response_timeout }
    }

    /// Works until the last fault is over.
    pub(crate) async fn run(mut self) {
        while !self.context.is_healed() {
            let partition = self.context.entropy.below(self.context.topics[0].partitions.unsigned_abs().into()) as i32;
            let member = self.ledger.new_member();
            let jobs = self.take(member, partition).await;

            // The locks depend on no connection.
            self.context.cluster.close();
            let work_max = if jobs.is_empty() { REST_MAX } else { self.lock / 2 };
            timer::sleep(draw_span(&self.context.entropy, work_max)).await;
            for job in jobs {
                self.end(member, job).await;
            }
        }
    }

    async fn take(&mut self, member: Member, partition: i32) -> Vec<Acquired> {
        let (span, began_at) = (self.ledger.begin(), self.context.journal.elapsed());
        let Some(mut jobs) = self.repeat_take(member, partition).await else { return Vec::new() };

        // The response may have been lost on its way to the worker.
        if !jobs.is_empty()
            && self.context.entropy.one_in(3)
            && let Some(again) = self.repeat_take(member, partition).await
        {
            let is_locked = self.context.journal.elapsed() < began_at + self.lock / 2
                && self.context.journal.with_log(|log| log.clock_settings.is_empty());
            let deliveries = |jobs: &[Acquired]| BTreeSet::from_iter(jobs.iter().map(|job| (job.offset, job.count)));
            if is_locked && deliveries(&again) != deliveries(&jobs) {
                self.context
                    .journal
                    .violation(format_args!("the take of {member} gets {jobs:?}, and its repeat {again:?}"));
            }
            jobs = again;
        }

        let span = self.ledger.end(span);
        self.context.journal.trace(format_args!("the take of {member} gets {jobs:?}"));
        for &Acquired { offset, count, value, .. } in &jobs {
            let (place, Some(value)) = (place(self.group, partition, offset), value) else { continue };
            self.ledger.see_job(place, value);
            self.ledger.write(|history| history.deliveries.push(Delivery { place, value, count, member, span }));
        }
        jobs
    }

    /// Makes the take of `member` until it has a response without an error.
    async fn repeat_take(&mut self, member: Member, partition: i32) -> Option<Vec<Acquired>> {
        let call = WorkerCall { take: member.0.into(), is_repeatable: true, ..WorkerCall::default() };
        for _ in 0..ATTEMPTS_MAX {
            if let Some(response) = self.call(partition, &call, JOBS_MAX).await {
                let Some(data) = response.responses.first().and_then(|topic| topic.partitions.first()) else {
                    return Some(Vec::new());
                };
                if data.error_code == 0 {
                    let violation =
                        |what| self.context.journal.violation(format_args!("{member} takes {partition}, and {what}"));
                    return messages::acquired(data).map_err(violation).ok();
                }
            }
            self.context.doubt_leader(partition_id(partition));
            self.context.cluster.back_off().await;
        }
        None
    }

    async fn end(&mut self, member: Member, Acquired { partition, offset, count, value }: Acquired) {
        let (verb, kind) = match self.context.entropy.below(6) {
            _ if value.is_none() => (None, VerdictKind::Gap),
            0 => (Some(Verb::Release), VerdictKind::Release),
            _ => (Some(Verb::Accept), VerdictKind::Accept),
        };
        let delivery = worker::Delivery {
            topic_id: TopicId(Uuid(self.context.cluster.topic_id(TOPIC).into_bytes())),
            partition: PartitionIndex(partition),
            offset: Offset(offset),
            take: member.0.into(),
            attempt: Some(count),
        };
        let call = WorkerCall {
            verdicts: vec![Verdict { delivery, kind, note: AckNote::default() }],
            ..WorkerCall::default()
        };

        for _ in 0..ATTEMPTS_MAX {
            // The request is recorded before it is sent, since the run may end before the response.
            let (place, span) = (place(self.group, partition, offset), self.ledger.begin());
            let sent = verb.map(|verb| Acknowledgement {
                place,
                member,
                verb,
                span,
                outcome: Outcome::Info,
                note: Note::default(),
            });
            let index = self.ledger.write(|history| {
                history.acknowledgements.extend(sent);
                sent.map(|_| history.acknowledgements.len() - 1)
            });

            let reply = self.call(partition, &call, 0).await.and_then(|it| WorkerReply::of(&it.unknown_tagged_fields));
            let outcome = match reply.and_then(|reply| reply.outcomes.first().map(|(code, _)| error_code(*code))) {
                Some(ErrorCode::None) => Outcome::Ok,
                Some(ErrorCode::InvalidRecordState) => Outcome::Fail,
                _ => Outcome::Info,
            };
            let span = self.ledger.end(span);
            self.context.journal.trace(format_args!("{member} tells {kind:?} for {partition}:{offset}: {outcome:?}"));
            if let Some((index, sent)) = index.zip(sent) {
                self.ledger
                    .write(|history| history.acknowledgements[index] = Acknowledgement { span, outcome, ..sent });
            }
            if outcome != Outcome::Info {
                return;
            }
            self.context.doubt_leader(partition_id(partition));
            self.context.cluster.back_off().await;
        }
    }

    /// Sends `call` to the leader of `partition`, and takes up to `jobs_max` there.
    async fn call(&mut self, partition: i32, call: &WorkerCall, jobs_max: i32) -> Option<ShareFetchResponse> {
        let topic = FetchTopic::default()
            .with_topic_id(self.context.cluster.topic_id(TOPIC))
            .with_partitions(vec![FetchPartition::default().with_partition_index(partition)]);
        let request = ShareFetchRequest::default()
            .with_group_id(Some(GroupId(StrBytes::from_string(group_id(self.group)))))
            .with_max_bytes(1 << 20)
            .with_max_records(jobs_max)
            .with_topics(Vec::from_iter((jobs_max > 0).then_some(topic)))
            .with_unknown_tagged_field(tags::WORKER_CALL, call.encode());
        let response = self.context.call_leader(partition_id(partition), 2, &request, self.response_timeout).await;
        response.ok().filter(|response| response.error_code == 0)
    }
}
