//! [`Copier`]: reads each state that has changed in the source, and stores it once the copy has the records that it refers to.
//!
//! ```text
//!   version differs ──► take the turn ──► read ──► note the source's end ──► the copy reaches it ──► import
//! ```
//!
//! A state is dropped if either leader changes on the way, because its offsets may name other records then.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_admin::{Admin, ByPartition, TopicPartition};
use ottla_base::{CollectMap as _, LeaderEpoch, PartitionIndex, TopicId};
use ottla_broker::state_copy::{EXPORTS_MAX, ExportRequest, Exported, StateKind, StateVersion, Turn};
use ottla_client::Topics;
use ottla_metadata::Mirror;
use ottla_net::timer;
use ottla_protocol::ErrorCode;

use super::source;
use crate::context::Context;
use crate::divergence;
use crate::groups::Local;
use crate::problem;
use crate::selection::Matcher;

/// The most states that are read or stored at a time.
const CONCURRENT_MAX: usize = 32;

/// The time for one step in this cluster.
const STEP_MAX: Duration = Duration::from_secs(10);

/// The knowledge that one round leaves to the next.
#[derive(Default)]
pub(crate) struct Copier {
    /// The version that is stored here.
    copied: BTreeMap<State, StateVersion>,
    waiting: BTreeMap<State, Snapshot>,
}

/// The result of a round.
#[derive(Default)]
pub(crate) struct Outcome {
    /// The partitions whose state here was not known to be the source's.
    pub(crate) changed: BTreeSet<TopicPartition>,
    /// The partitions whose state waits for records, or for the source to list them.
    pub(crate) behind: BTreeSet<TopicPartition>,
    /// The Redis groups that are left alone.
    pub(crate) in_use: Vec<Problem>,
    pub(crate) problems: Vec<Problem>,
}

/// A state of a partition, under one leader on each side.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    partition: TopicPartition,
    kind: StateKind,
    topic_id: TopicId,
    leader_epoch: LeaderEpoch,
    source_topic_id: TopicId,
    source_epoch: LeaderEpoch,
}

/// A state as it was read.
struct Snapshot {
    turn: Turn,
    exported: Exported,
    /// A high watermark of the source from after the read.
    end: Option<i64>,
}

struct Round<'a> {
    context: &'a Context,
    source: &'a Admin,
    local: Local<'a>,
    groups: Matcher,
}

impl Copier {
    /// Makes one round over `topics`. Errors: the source cannot be used.
    pub(crate) async fn round(
        &mut self,
        context: &Context,
        mirror: &Mirror,
        topics: &BTreeSet<String>,
    ) -> Result<Outcome, Problem> {
        let mut outcome = Outcome::default();
        let source = context.sources.admin(&mirror.spec.source)?;
        if topics.is_empty() || !source::is_copied(&source).await? {
            return Ok(outcome);
        }

        let groups = Matcher::new(&mirror.spec.groups).map_err(|error| Problem::new(ProblemKind::Other, error))?;
        let round = Round { context, source: &source, local: Local::now(context, mirror).await?, groups };
        let states = round.states(mirror, topics, &mut outcome).await?;
        self.copied.retain(|state, _| states.contains(state));
        self.waiting.retain(|state, _| states.contains(state));

        self.store_reached(&round, &mut outcome).await;
        let changed = self.find_changed(&round, states, &mut outcome).await?;
        self.read(&round, changed, &mut outcome).await;
        self.store_reached(&round, &mut outcome).await;

        outcome.behind.extend(self.waiting.keys().map(|state| state.partition.clone()));
        Ok(outcome)
    }

    async fn find_changed(
        &self,
        round: &Round<'_>,
        states: BTreeSet<State>,
        outcome: &mut Outcome,
    ) -> Result<Vec<State>, Problem> {
        let states = Vec::from_iter(states.into_iter().filter(|state| !self.waiting.contains_key(state)));
        let mut changed = Vec::new();
        for some in states.chunks(EXPORTS_MAX) {
            let request = ExportRequest::for_versions(some.iter().map(State::in_source));
            for (state, exported) in some.iter().zip(source::export(round.source, &request, some.len()).await?) {
                match exported.map(|exported| exported.version) {
                    Ok(Some(version)) if self.copied.get(state) != Some(&version) => changed.push(state.clone()),
                    Ok(_) => {}
                    Err(problem) => outcome.fail(&state.partition, &problem),
                }
            }
        }
        Ok(changed)
    }

    async fn read(&mut self, round: &Round<'_>, states: Vec<State>, outcome: &mut Outcome) {
        let reads = Vec::from_iter(states.iter().map(|state| round.read(state)));
        let snapshots: Vec<_> = stream::iter(reads).buffered(CONCURRENT_MAX).collect().await;

        for (state, snapshot) in states.into_iter().zip(snapshots) {
            outcome.changed.insert(state.partition.clone());
            match snapshot {
                Ok(snapshot) => drop(self.waiting.insert(state, snapshot)),
                Err(problem) => outcome.fail(&state.partition, &problem),
            }
        }
    }

    async fn store_reached(&mut self, round: &Round<'_>, outcome: &mut Outcome) {
        // The source comes last: if its leader is still the same, the records here are those that the state means.
        let epochs: ByPartition<_> =
            self.waiting.keys().map(|it| (it.partition.clone(), it.source_epoch)).collect_map();
        let own_ends = round.local.high_watermarks(&Vec::from_iter(epochs.keys().cloned())).await;
        let followable = divergence::check_for_readers(round.context, round.source, &own_ends).await;
        outcome.problems.extend(followable.loss.filter(|loss| !outcome.problems.contains(loss)));
        let source_ends = source::high_watermarks(round.source, &epochs).await;

        let is_reached = |State { partition, .. }: &State, snapshot: &mut Snapshot| {
            let Some(source_end) = source_ends.get(partition) else { return false };
            let end = *snapshot.end.get_or_insert(*source_end);
            own_ends.get(partition) >= Some(&end) && followable.partitions.contains(partition)
        };
        let (mut states, mut imports) = (Vec::new(), Vec::new());
        for (state, snapshot) in self.waiting.extract_if(.., is_reached) {
            states.push((state, snapshot.exported.version));
            imports.push(round.import(snapshot));
        }

        let results: Vec<_> = stream::iter(imports).buffered(CONCURRENT_MAX).collect().await;
        for ((state, version), result) in states.into_iter().zip(results) {
            match result {
                Ok(in_use) if in_use.is_empty() => self.copied.extend(version.map(|version| (state, version))),
                Ok(in_use) => outcome.in_use.extend(in_use.iter().map(|group| is_in_use(group, &state.partition))),
                Err(problem) => outcome.fail(&state.partition, &problem),
            }
        }
    }
}

impl Round<'_> {
    /// The states of the partitions of `topics` that are being copied.
    async fn states(
        &self,
        mirror: &Mirror,
        topics: &BTreeSet<String>,
        outcome: &mut Outcome,
    ) -> Result<BTreeSet<State>, Problem> {
        let names = Vec::from_iter(topics.iter().map(String::as_str));
        let metadata =
            self.source.client().metadata(Topics::Named(&names)).await.map_err(|error| problem::of_cluster(&error))?;
        problem::check_cluster_id(mirror, &metadata)?;

        let mut states = BTreeSet::new();
        for listed in &metadata.topics {
            let Some((topic, copy)) = listed.name.as_ref().and_then(|name| self.local.topic(name)) else { continue };
            let Some(source_topic_id) = copy.topic.source_topic_id else { continue };
            let epochs =
                listed.partitions.iter().map(|it| (it.partition_index, LeaderEpoch(it.leader_epoch))).collect_map();

            for (index, own) in topic.indexed_partitions().filter(|(index, _)| copy.partition(*index).failure.is_none())
            {
                let partition = TopicPartition::new(topic.name.as_str(), index.0);
                let Some(&source_epoch) = epochs.get(&index.0) else {
                    outcome.behind.insert(partition);
                    continue;
                };
                let state = State {
                    partition,
                    kind: StateKind::Queues,
                    topic_id: topic.topic_id,
                    leader_epoch: own.leader_epoch,
                    source_topic_id,
                    source_epoch,
                };
                states.extend([State { kind: StateKind::Stream, ..state.clone() }, state]);
            }
        }
        Ok(states)
    }

    async fn read(&self, state: &State) -> Result<Snapshot, Problem> {
        let (topic, _) = self.local.topic(&state.partition.topic).expect("the state is of this image");
        let index = PartitionIndex(state.partition.partition);
        let turn = in_time(self.context.state_copy.take_turn(topic, index, state.kind)).await?;

        let exported =
            source::export(self.source, &ExportRequest::for_entries(state.in_source()), 1).await?.remove(0)?;
        Ok(Snapshot { turn, exported, end: None })
    }

    async fn import(&self, Snapshot { turn, exported, .. }: Snapshot) -> Result<Vec<String>, Problem> {
        in_time(self.context.state_copy.import(turn, exported, &|group| self.groups.matches(group))).await
    }
}

impl State {
    fn in_source(&self) -> ((TopicId, PartitionIndex), StateKind) {
        ((self.source_topic_id, PartitionIndex(self.partition.partition)), self.kind)
    }
}

impl Outcome {
    /// Reports the first problem of each kind: one shard that is down fails thousands of states.
    fn fail(&mut self, partition: &TopicPartition, Problem { kind, message }: &Problem) {
        if self.problems.iter().all(|known| known.kind != *kind) {
            self.problems.push(Problem::new(
                *kind,
                format!("the queues and Redis groups of {partition} are not copied: {message}"),
            ));
        }
    }
}

async fn in_time<T>(step: impl Future<Output = Result<T, ErrorCode>>) -> Result<T, Problem> {
    let outcome = timer::timeout(STEP_MAX, step).await.unwrap_or(Err(ErrorCode::RequestTimedOut));
    outcome
        .map_err(|code| Problem::new(ProblemKind::Other, format!("this cluster has not stored them ({})", code.name())))
}

fn is_in_use(group: &str, partition: &TopicPartition) -> Problem {
    let message = format!(
        "the Redis group {group} of {partition} has been used here, so it is not copied until XGROUP DESTROY here"
    );
    Problem::new(ProblemKind::Other, message)
}
