//! The broker's part in `ottla mirror verify`. It reads both clusters as a consumer, and replies with offsets, counts
//! and hashes of keys, never with records. The caller carries a partition's state from step to step, so any broker can
//! serve the next one. A leader also compares a first copy by itself: see `copy/first_copy.rs`.
//!
//! - `comparison.rs`: the comparison of one partition, without I/O. `keys.rs`: its check of compacted keys.
//! - `reader.rs`: reads a partition on one side. `window.rs`: the records of one fetch.
//! - `losses.rs`: the check of a promotion, which looks only where a side has lost records. `holes.rs`: its search.

mod comparison;
mod holes;
mod keys;
mod losses;
mod reader;
mod splices;
#[cfg(test)]
mod tests;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{join_all, try_join, try_join3};
use ottla_admin::Admin;
use ottla_admin::mirrors::{
    CallError, Difference, Problem, ProblemKind, Reply, StepFindings, TopicPair, VERIFY_STEPS_MAX, VerifyCall,
    VerifyReply, VerifyStep,
};
use ottla_admin::offsets::OffsetSpec;
use ottla_base::{CollectMap as _, Lane, Offset, PartitionIndex, TopicName};
use ottla_broker::wire;
use ottla_client::Topics;
use ottla_metadata::{CopyFailure, Image, Mirror, MirrorError, Topic, TopicState};
use ottla_net::offload;
use ottla_net::timer::{self, Instant};
use ottla_protocol::messages::metadata_response::MetadataResponseTopic;

use self::comparison::{Comparison, Stage};
pub(crate) use self::losses::check_losses;
use self::reader::{Reader, WINDOW_BYTES};
pub(crate) use self::splices::check_beginnings;
use self::window::{Side, Window};
use crate::context::Context;
use crate::{problem, topics};

/// The time after which a step begins no further fetch.
const STEP_TIME: Duration = Duration::from_secs(2);

/// The time after which a step fails. Clients wait for 30 s.
const STEP_TIME_MAX: Duration = Duration::from_secs(15);

/// The time beyond [`STEP_TIME`] for which a step waits for a quota. By default, Kafka forgets all use after 11 s.
const THROTTLED_WAIT_MAX: Duration = Duration::from_secs(12);

/// The reason why a topic or partition cannot be compared.
type Fault = String;

/// Counts so many bytes of the source against a rate limit, and returns the time from which more may be read.
type Throttle<'a> = &'a (dyn Fn(usize) -> Instant + Sync);

/// The terms on which a broker reads the source for a comparison of its own.
#[derive(Clone, Copy)]
struct Terms<'a> {
    throttle: Throttle<'a>,
    /// Replicas compact independently, so all records must come from the leader of this epoch.
    leader_epoch: i32,
}

/// Serves one part of a comparison.
pub(crate) async fn serve(context: &Arc<Context>, call: VerifyCall) -> Result<Reply, CallError> {
    let reply = match call {
        VerifyCall::Topics { name, topics } => {
            let mirror = context.mirror(&name)?;
            let unmirrored = match topics.is_empty() {
                true => topics::unmirrored(context, &mirror).await.map_err(CallError::Source)?,
                false => BTreeMap::new(),
            };
            let topics = select(&context.cluster.image(), &mirror, topics)?;
            let clusters = Clusters::look_up(context, &mirror, &topics).await.map_err(CallError::Source)?;
            // A topic that has been created meanwhile replaces its earlier entry.
            let pairs = unmirrored.into_iter().map(|(name, cause)| TopicPair::unmirrored(name, &cause));
            VerifyReply::Topics(pairs.chain(topics.iter().map(|topic| clusters.pair(topic))).collect())
        }
        VerifyCall::Compare { name, steps } => {
            let mirror = context.mirror(&name)?;
            VerifyReply::Compared(compare(context, &mirror, &steps).await?)
        }
    };
    Ok(Reply::Verify(reply))
}

/// Compares a whole partition on this broker, and returns its first differences.
pub(crate) async fn compare_partition(
    context: &Context,
    mirror: &Mirror,
    topic: &Arc<Topic>,
    partition: PartitionIndex,
    throttle: Throttle<'_>,
) -> Result<Vec<Difference>, Problem> {
    let clusters = Clusters::look_up(context, mirror, std::slice::from_ref(topic)).await?;
    let problem = |fault| Problem::new(ProblemKind::Other, fault);
    let found =
        clusters.source_topic(topic).map_err(problem)?.partitions.iter().find(|it| it.partition_index == partition.0);
    let terms = Terms { throttle, leader_epoch: found.map_or(-1, |it| it.leader_epoch) };
    Clusters { terms: Some(terms), ..clusters }.run_to_end(topic, partition).await.map_err(problem)
}

/// The mirror's topics with these `names`, or all of them.
fn select(image: &Image, mirror: &Mirror, names: Vec<String>) -> Result<Vec<Arc<Topic>>, MirrorError> {
    if names.is_empty() {
        return Ok(image.topics_of_mirror(mirror.mirror_id).map(|(topic, _)| topic.clone()).collect());
    }
    let find = |name: String| {
        let name =
            TopicName::new(&name).map_err(|error| MirrorError::Invalid(format!("invalid topic name: {error}")))?;
        let topic = image.topics.by_name(name.as_str()).filter(|topic| belongs_to(topic, mirror));
        topic.cloned().ok_or(MirrorError::ForeignTopic(name))
    };
    BTreeSet::from_iter(names).into_iter().map(find).collect()
}

fn belongs_to(topic: &Topic, mirror: &Mirror) -> bool {
    topic.mirror.as_ref().is_some_and(|copy| copy.topic.mirror_id == mirror.mirror_id)
}

async fn compare(context: &Context, mirror: &Mirror, steps: &[VerifyStep]) -> Result<Vec<StepFindings>, CallError> {
    if steps.len() > VERIFY_STEPS_MAX {
        return Err(MirrorError::Invalid(format!("a call compares at most {VERIFY_STEPS_MAX} partitions")).into());
    }
    let image = context.cluster.image();
    let find = |step: &VerifyStep| image.topics.by_id(step.topic_id).filter(|it| belongs_to(it, mirror)).cloned();
    let topics = Vec::from_iter(steps.iter().map(find));
    let existing = Vec::from_iter(topics.iter().flatten().cloned());
    let clusters = Clusters::look_up(context, mirror, &existing).await.map_err(CallError::Source)?;
    let mut runs = Vec::new();
    for (step, topic) in steps.iter().zip(&topics) {
        runs.push(clusters.run(step, topic.as_deref()));
    }
    Ok(join_all(runs).await)
}

/// Both clusters, for the time of one call.
struct Clusters<'a> {
    context: &'a Context,
    here: Arc<Admin>,
    source: Arc<Admin>,
    /// The source's metadata of the call's topics.
    source_topics: BTreeMap<String, MetadataResponseTopic>,
    terms: Option<Terms<'a>>,
    /// See [`Reader::is_throttled`].
    is_throttled: AtomicBool,
}

/// The outcome of the requests for a [`Stage`].
enum Fetched {
    Both { here: Window, source: Box<Window> },
    End(Side, i64),
    Window(Side, Window),
}

impl<'a> Clusters<'a> {
    /// Finds the leaders of `topics` on both sides, and checks the source's cluster id.
    async fn look_up(context: &'a Context, mirror: &Mirror, topics: &[Arc<Topic>]) -> Result<Clusters<'a>, Problem> {
        let here = context.local(&mirror.name);
        let source = context.sources.admin(&mirror.spec.source)?;
        let names = wire::distinct(Vec::from_iter(topics.iter().map(|topic| topic.name.as_str())));
        let response = source.client().metadata(Topics::Named(&names)).await;
        let response = response.map_err(|error| problem::of_cluster(&error))?;
        problem::check_cluster_id(mirror, &response)?;
        here.client().refresh(&names).await;
        let named = response.topics.into_iter().filter_map(|topic| Some((topic.name.as_ref()?.to_string(), topic)));
        Ok(Clusters {
            context,
            here,
            source,
            source_topics: named.collect_map(),
            terms: None,
            is_throttled: AtomicBool::new(false),
        })
    }

    fn pair(&self, topic: &Topic) -> TopicPair {
        let is_copied = |index| {
            let copy = topic.mirror.as_ref();
            copy.is_some_and(|it| it.topic.state == TopicState::Mirroring || it.partition(index).stop_epoch.is_some())
        };
        TopicPair {
            name: topic.name.to_string(),
            topic_id: Some(topic.topic_id),
            partition_count: topic.indexed_partitions().filter(|(index, _)| is_copied(*index)).count(),
            source_partition_count: self.source_topic(topic).map(|found| found.partitions.len()),
        }
    }

    /// The topic in the source, if that is still the one that was copied.
    fn source_topic(&self, topic: &Topic) -> Result<&MetadataResponseTopic, Fault> {
        let found = self.source_topics.get(topic.name.as_str()).ok_or("the source's metadata lacks the topic")?;
        if found.error_code != 0 {
            return Err(problem::of_code(found.error_code).message);
        }
        let expected = topic.mirror.as_ref().and_then(|copy| copy.topic.source_topic_id);
        match wire::named_topic_id(found.topic_id).zip(expected) {
            Some((topic_id, expected)) if topic_id != expected => Err(CopyFailure::Recreated.to_string()),
            _ => Ok(found),
        }
    }

    async fn run(&self, step: &VerifyStep, topic: Option<&Topic>) -> StepFindings {
        let mut findings = StepFindings::default();
        let outcome = timer::timeout(STEP_TIME_MAX, self.advance(step, topic, &mut findings)).await;
        match outcome.unwrap_or_else(|_| Err("timed out waiting for its leader, here or in the source".to_owned())) {
            // The rest of such a partition will never be copied.
            Ok(None) => {
                let copy = topic.filter(|topic| topic.is_mirrored()).and_then(|topic| topic.mirror.as_ref());
                let failure = copy.and_then(|copy| copy.partition(PartitionIndex(step.partition)).failure);
                StepFindings { failure: failure.map(|failure| failure.to_string()), ..findings }
            }
            Ok(state) => StepFindings { state, ..findings },
            Err(fault) => StepFindings { failure: Some(fault), ..findings },
        }
    }

    /// Compares for [`STEP_TIME`], and returns the state for the next step unless this was the last.
    async fn advance(
        &self,
        step: &VerifyStep,
        topic: Option<&Topic>,
        findings: &mut StepFindings,
    ) -> Result<Option<String>, Fault> {
        let deadline = timer::now() + STEP_TIME;
        let topic = topic.ok_or("the topic was deleted here")?;
        self.source_topic(topic)?;
        let mut comparison = match &step.state {
            Some(state) => serde_json::from_str::<Comparison>(state).map_err(|_| "the brokers' versions differ")?,
            None => self.begin(topic, step.partition, findings).await?,
        };
        while let Some(stage) = comparison.next_stage(findings)? {
            let fetched = tokio::select! {
                biased;
                fetched = self.fetch(topic, &comparison, stage) => Some(fetched?),
                () = self.stays_throttled(deadline) => None,
            };
            if let Some(fetched) = fetched {
                comparison = self.apply(comparison, fetched, findings).await?;
            }
            if timer::now() >= deadline {
                return serde_json::to_string(&comparison).map(Some).map_err(|error| error.to_string());
            }
        }
        Ok(None)
    }

    /// Ends shortly before the step with this `deadline` would fail, if a quota is the cause. The next step then continues.
    async fn stays_throttled(&self, deadline: Instant) {
        timer::sleep_until(deadline + THROTTLED_WAIT_MAX).await;
        if !self.is_throttled.load(Ordering::Relaxed) {
            std::future::pending().await
        }
    }

    async fn run_to_end(&self, topic: &Topic, partition: PartitionIndex) -> Result<Vec<Difference>, Fault> {
        let mut findings = StepFindings::default();
        let mut comparison = self.begin(topic, partition.0, &mut findings).await?.held_in_memory();
        while let Some(stage) = comparison.next_stage(&mut findings)? {
            let fetched = self.fetch(topic, &comparison, stage).await?;
            comparison = self.apply(comparison, fetched, &mut findings).await?;
        }
        Ok(findings.differences)
    }

    async fn begin(&self, topic: &Topic, partition: i32, findings: &mut StepFindings) -> Result<Comparison, Fault> {
        let here = self.reader(Side::Here, topic, partition);
        let source = self.reader(Side::Source, topic, partition);
        // The source's end is looked up later, so that it cannot be lower by a race.
        let high_watermark = here.find(OffsetSpec::Latest).await?;
        let end = copied_end(&self.context.cluster.image(), topic, PartitionIndex(partition), high_watermark)?;
        let (start, source_start, source_end) = try_join3(
            here.find(OffsetSpec::Earliest),
            source.find(OffsetSpec::Earliest),
            source.find(OffsetSpec::Latest),
        )
        .await?;
        let has_begun = topic.mirror.as_ref().is_some_and(|it| it.partition(PartitionIndex(partition)).start.is_some());
        if has_begun && end < source_start {
            return Err(CopyFailure::Overtaken { position: Offset(end), log_start: Offset(source_start) }.to_string());
        }
        Ok(Comparison::new(partition, start..end, source_start..source_end, self.context.is_compacted(topic), findings))
    }

    /// Reads what `stage` needs next.
    async fn fetch(&self, topic: &Topic, comparison: &Comparison, stage: Stage) -> Result<Fetched, Fault> {
        let partition = comparison.partition();
        let offset = comparison.next_offset();
        let is_compacted = comparison.is_compacted();
        let here = self.reader(Side::Here, topic, partition);
        let source = self.reader(Side::Source, topic, partition);
        let on = |side| if side == Side::Here { &here } else { &source };
        Ok(match stage {
            Stage::Compare => {
                let (here, source) =
                    try_join(here.fetch(offset, is_compacted), source.fetch(offset, is_compacted)).await?;
                Fetched::Both { here, source: Box::new(source) }
            }
            Stage::FindEnd(side) => Fetched::End(side, on(side).find(OffsetSpec::Latest).await?),
            Stage::Search(side) => Fetched::Window(side, on(side).fetch(offset, is_compacted).await?),
        })
    }

    /// Has a worker pass `fetched` to `comparison`.
    async fn apply(
        &self,
        mut comparison: Comparison,
        fetched: Fetched,
        findings: &mut StepFindings,
    ) -> Result<Comparison, Fault> {
        let workers = &*self.context.workers;
        match fetched {
            Fetched::Both { here, source } => {
                let mut found = findings.clone();
                let job = move || (comparison.compare(here, *source, &mut found).map(|()| comparison), found);
                let (compared, found) = offload(workers, Lane::ColdRead, job).await;
                *findings = found;
                compared
            }
            Fetched::End(side, end) => {
                comparison.begin_search(side, end);
                Ok(comparison)
            }
            Fetched::Window(side, window) => {
                offload(workers, Lane::ColdRead, move || comparison.search(side, window).map(|()| comparison)).await
            }
        }
    }

    fn reader<'b>(&'b self, side: Side, topic: &'b Topic, partition: i32) -> Reader<'b> {
        let (admin, terms) = if side == Side::Here { (&self.here, None) } else { (&self.source, self.terms) };
        Reader {
            side,
            admin,
            terms,
            topic: topic.name.as_str(),
            partition,
            window_bytes: WINDOW_BYTES,
            is_throttled: &self.is_throttled,
        }
    }
}

/// The end of the mirrored records in a partition that had this `high_watermark` before `image` was taken.
fn copied_end(image: &Image, topic: &Topic, partition: PartitionIndex, high_watermark: i64) -> Result<i64, Fault> {
    let copy = image.topics.by_id(topic.topic_id).and_then(|topic| topic.mirror.as_ref());
    let copy = copy.ok_or("the topic was deleted here")?.partition(partition);
    match (&copy.end, copy.stop_epoch) {
        (Some(end), _) => Ok(end.mirrored_end.0),
        (None, Some(_)) => Err("its promotion is under way".to_owned()),
        (None, None) => {
            copy.failure.map_or(Ok(high_watermark), |failure| Err(format!("its copy has failed: {failure}")))
        }
    }
}
