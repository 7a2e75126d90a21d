//! A queue whose jobs are finished out of order in the source. The destination must run all others that it has, and
//! after a promotion only those.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_admin::{Admin, TopicPartition};
use ottla_base::Entropy;
use ottla_metadata::Ending;
use ottla_net::timer;
use ottla_protocol::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use ottla_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::{GroupId, ShareAcknowledgeRequest, ShareFetchRequest, StrBytes, Uuid};

use super::Run;
use super::client::{Client, RESPONSE_TIMEOUT};
use super::plan::{Course, JOBS};
use super::site::INTERVAL;

pub(super) const HOLES: &str = "jobs finished out of order that did not run again";

const GROUP: &str = "workers";

/// The version of ShareFetch and ShareAcknowledge.
const VERSION: i16 = 1;

/// The session epoch that releases all jobs without an acknowledgement.
const CLOSE: i32 = -1;
const ACCEPT: i8 = 1;

/// The number of sessions among faults. Each may cost a job one of its ten attempts.
const SESSIONS_MAX: usize = 6;

/// The time after which a job counts as skipped.
const DELIVERY_MAX: Duration = Duration::from_secs(40);

/// The state of a job that was delivered, as its worker knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Released,
    /// It was accepted without a confirmation.
    Unknown,
    Finished,
}

/// Adds jobs and finishes some, for the last time after the last fault.
pub(super) async fn work(mut client: Client) {
    let mut sessions = 0..SESSIONS_MAX;
    while !client.context.is_healed() {
        client.send_plain(JOBS).await;
        if client.context.entropy.one_in(2) && sessions.next().is_some() {
            run_session(&mut client, 3).await;
        }
        client.rest(2500).await;
    }
    client.write(JOBS, 1).await;
    run_session(&mut client, 2).await;
}

impl Run {
    /// Has the group begin at the first job in the cluster of `admin`, unless it has begun.
    pub(super) async fn create_queue(&self, admin: &Admin) {
        let name = TopicPartition::new(self.source.client.context.topic_of(JOBS), JOBS.partition);
        let offsets = BTreeMap::from([(name, 0)]);
        self.operator.retry("create the queue", || admin.begin_share_offsets(GROUP, &offsets)).await;
    }

    /// Waits until the destination has some state of the queue.
    pub(super) async fn await_queue(&self) {
        let describe = || self.operator.admin.share_offsets(GROUP);
        while self.operator.retry("describe the queue", describe).await.iter().all(|it| it.start_offset.is_none()) {
            timer::sleep(5 * INTERVAL).await;
        }
    }

    /// Works off the destination's queue, and compares its jobs with the source's.
    pub(super) async fn judge_jobs(&mut self) -> Result<(), String> {
        let Some(mirrored_end) = self.mirrored_end(JOBS)? else { return Ok(()) };
        if self.plan.course == Course::EarlyFailover {
            // The failover may have come before the first copy of the state.
            self.create_queue(&self.operator.admin).await;
        }
        let source = self.source.client.ledger.lock().jobs.clone();
        let is_open = |offset: &i64| source.get(offset).is_none_or(|it| *it == Progress::Released);
        let open = BTreeSet::from_iter((0..mirrored_end).filter(is_open));
        let delivered = drain(&mut self.operator.copy, &open).await?;

        let finished = source.iter().filter(|(_, it)| **it == Progress::Finished).map(|(offset, _)| *offset);
        let (repeated, spared): (Vec<_>, Vec<_>) = finished.partition(|offset| delivered.contains(offset));
        if self.plan.ending(JOBS) == Ending::Promote && !repeated.is_empty() {
            return Err(format!("the finished jobs {repeated:?} run again after a promotion"));
        }
        for offset in spared {
            self.count(HOLES, offset < mirrored_end && open.first().is_some_and(|first| *first < offset));
        }
        Ok(())
    }
}

/// Finishes jobs until none is left, and returns their offsets. Errors: some of `open` are not among them.
async fn drain(client: &mut Client, open: &BTreeSet<i64>) -> Result<BTreeSet<i64>, String> {
    let began_at = timer::now();
    loop {
        let acquired = run_session(client, 1).await;
        let delivered = BTreeSet::from_iter(client.ledger.lock().jobs.keys().copied());
        if acquired == Some(0) && open.is_subset(&delivered) {
            return Ok(delivered);
        }
        if began_at.elapsed() > DELIVERY_MAX {
            return Err(format!("the jobs {:?} do not run; the last fetch got {acquired:?}", open - &delivered));
        }
        timer::sleep(INTERVAL).await;
    }
}

/// Acquires all jobs, finishes one in `one_in`, and releases the others. Returns their number, or `None` after an error.
async fn run_session(client: &mut Client, one_in: u64) -> Option<usize> {
    let topic = client.context.topic_of(JOBS).to_owned();
    client.context.doubt_leader(JOBS);
    let node = client.context.cluster.leader(&topic, JOBS.partition).await.ok()??.node;
    let member_id = StrBytes::from_string(format!("member-{}", client.context.journal.new_number()));
    let session = Session { node, topic_id: client.context.cluster.topic_id(&topic), member_id };

    let acquired = session.acquire(client).await?;
    let (accepted, released): (Vec<_>, Vec<_>) = acquired.iter().partition(|_| client.context.entropy.one_in(one_in));
    note(client, &released, Progress::Released);
    note(client, &accepted, Progress::Unknown);
    session.close(client, &accepted).await?;
    note(client, &accepted, Progress::Finished);
    Some(acquired.len())
}

fn note(client: &Client, offsets: &[i64], progress: Progress) {
    client.context.journal.trace(format_args!("{}: the jobs {offsets:?} are {progress:?}", client.context.name));
    client.ledger.lock().jobs.extend(offsets.iter().map(|offset| (*offset, progress)));
}

/// A share session of two requests. Leaders do not check that its member has joined the group.
struct Session {
    node: usize,
    topic_id: Uuid,
    member_id: StrBytes,
}

impl Session {
    async fn acquire(&self, client: &mut Client) -> Option<Vec<i64>> {
        let topic = FetchTopic::default().with_topic_id(self.topic_id).with_partitions(vec![FetchPartition::default()]);
        let request = ShareFetchRequest::default()
            .with_group_id(Some(GroupId(StrBytes::from_static_str(GROUP))))
            .with_member_id(Some(self.member_id.clone()))
            .with_max_wait_ms(1000)
            .with_min_bytes(1)
            .with_max_bytes(1 << 20)
            .with_max_records(500)
            .with_batch_size(500)
            .with_topics(vec![topic]);
        let response = client.context.cluster.call_node(self.node, VERSION, &request, RESPONSE_TIMEOUT).await.ok()?;
        let partitions = || response.responses.iter().flat_map(|topic| &topic.partitions);
        let offsets = partitions().flat_map(|it| &it.acquired_records).flat_map(|it| it.first_offset..=it.last_offset);
        (response.error_code == 0 && partitions().all(|it| it.error_code == 0)).then(|| offsets.collect())
    }

    async fn close(self, client: &mut Client, accepted: &[i64]) -> Option<()> {
        let accept = |offset: &i64| {
            let batch = AcknowledgementBatch::default().with_acknowledge_types(vec![ACCEPT]);
            batch.with_first_offset(*offset).with_last_offset(*offset)
        };
        let partition =
            AcknowledgePartition::default().with_acknowledgement_batches(accepted.iter().map(accept).collect());
        let topic = AcknowledgeTopic::default().with_topic_id(self.topic_id).with_partitions(vec![partition]);
        let request = ShareAcknowledgeRequest::default()
            .with_group_id(Some(GroupId(StrBytes::from_static_str(GROUP))))
            .with_member_id(Some(self.member_id))
            .with_share_session_epoch(CLOSE)
            .with_topics(if accepted.is_empty() { Vec::new() } else { vec![topic] });
        let response = client.context.cluster.call_node(self.node, VERSION, &request, RESPONSE_TIMEOUT).await.ok()?;
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        (response.error_code == 0 && partitions.all(|it| it.error_code == 0)).then_some(())
    }
}
