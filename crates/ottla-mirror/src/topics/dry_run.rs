//! The dry run of a mirror's creation. It only reads from both clusters, and shows what it cannot read as unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{OptionFuture, join_all};
use ottla_admin::mirrors::{CallError, Caveat, CaveatKind, Plan, PlannedTopic, Problem, Reply};
use ottla_admin::offsets::OffsetSpec;
use ottla_admin::{Admin, ByPartition, Partitions, TopicPartition};
use ottla_base::CollectMap as _;
use ottla_metadata::{CreateTopics, MirrorSpec, NewTopic};
use ottla_net::timer;
use ottla_settings::TopicSettings;

use super::caveats::{self, Facts, TopicFacts};
use super::configs::{self, Described};
use super::creation::{Proposal, is_ottla};
use super::problems::TopicProblems;
use super::settings::Configs;
use super::source_topics::{SourceTopic, SourceTopics};
use super::{acls, changes, schemas};
use crate::context::Context;
use crate::{groups, selection, state};

/// The longest wait for offsets, sizes and the controller, so that one broker that hangs does not fail the call.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// The start and end offsets of partitions, and the sizes of their replicas on each broker.
struct Extents {
    starts: ByPartition<i64>,
    ends: ByPartition<i64>,
    bytes: BTreeMap<i32, ByPartition<u64>>,
}

/// Says what [`create`](super::create) would copy, and what would not carry over.
pub(crate) async fn plan(context: &Arc<Context>, name: String, spec: MirrorSpec) -> Result<Reply, CallError> {
    let Proposal { request, source, source_topics, blockers } = Proposal::check(context, name, spec).await?;
    let mut plan = Plan {
        name: request.name,
        source: request.spec.source.clone(),
        source_cluster_id: request.source_cluster_id,
        topics: Vec::new(),
        consumer_groups: Vec::new(),
        share_groups: Vec::new(),
        acls: None,
        schema_subjects: None,
        caveats: Vec::new(),
        blockers,
        problems: Vec::new(),
    };
    let spec = &request.spec;
    let names = BTreeSet::from_iter(source_topics.topics().map(|topic| topic.name.to_string()));
    let copies_state = state::is_copied(&source).await.map_err(CallError::Source)?;
    let (topics, groups, acls, subjects) = tokio::join!(
        biased;
        plan_topics(context, &source, spec, &source_topics, copies_state, &mut plan),
        groups::plan(&source, spec, &names, copies_state),
        OptionFuture::from(spec.copies_acls.then(|| acls::read(context, &source, spec))),
        OptionFuture::from(spec.copies_schemas.then(|| schemas::subjects(&source))),
    );
    topics.map_err(CallError::Source)?;
    if let Some(groups) = tolerate(&mut plan, Some(groups)) {
        plan.consumer_groups = groups.consumer_groups;
        plan.share_groups = groups.share_groups;
        plan.caveats.extend(groups.caveats.into_iter().map(|message| Caveat::new(CaveatKind::Groups, message)));
    }
    plan.acls = tolerate(&mut plan, acls).map(|acls| acls.len());
    if let Some(subjects) = tolerate(&mut plan, subjects) {
        plan.schema_subjects = Some(subjects.len());
        let caveat = schemas::collision_caveat(&context.local(&plan.name), &subjects).await;
        let caveat = tolerate(&mut plan, caveat.transpose());
        plan.caveats.extend(caveat);
    }
    plan.caveats.extend(unmatched(spec, &source_topics, &plan));
    if let Some(topic) = source_topics.audit_topic {
        let message = "a topic with the name of this cluster's audit topic is not copied";
        plan.caveats.push(Caveat { topics: vec![topic], ..Caveat::new(CaveatKind::Other, message) });
    }
    plan.caveats.sort_by_key(|caveat| caveat.kind);
    Ok(Reply::Plan(Box::new(plan)))
}

/// A caveat for each option that selects nothing.
fn unmatched(spec: &MirrorSpec, source_topics: &SourceTopics, plan: &Plan) -> Vec<Caveat> {
    let blocked = source_topics.problems.iter().map(|(name, _)| name);
    let topics = Vec::from_iter(source_topics.topics().map(|topic| topic.name.as_str()).chain(blocked));
    let groups = Vec::from_iter(plan.consumer_groups.iter().chain(&plan.share_groups).map(String::as_str));
    let of_topics = selection::unmatched(&spec.topics, &topics)
        .into_iter()
        .map(|text| Caveat::new(CaveatKind::Other, format!("no topic matches '{text}'")));
    let of_groups = selection::unmatched(&spec.groups, &groups)
        .into_iter()
        .map(|text| Caveat::new(CaveatKind::Groups, format!("no group with offsets in these topics matches '{text}'")));
    of_topics.chain(of_groups).collect()
}

/// Adds the topics, their problems and the caveats to `plan`.
async fn plan_topics(
    context: &Context,
    source: &Admin,
    spec: &MirrorSpec,
    source_topics: &SourceTopics,
    copies_state: bool,
    plan: &mut Plan,
) -> Result<(), Problem> {
    let mut problems = TopicProblems::default();
    let asked = Vec::from_iter(source_topics.topics().map(|topic| (topic, Arc::default())));
    let (described, extents, is_ottla, replicas) = tokio::join!(
        biased;
        configs::describe(context, spec, &asked, &mut problems),
        Extents::read(source, source_topics),
        is_ottla(source),
        replication_factor(context, spec, source_topics),
    );
    let layers = context.config.layers();
    let facts = |described: Described<'_>| TopicFacts {
        planned: extents.of(described.topic, described.is_tiered),
        replication_factor: described.topic.replication_factor,
        settings: TopicSettings::of_existing(&layers, described.configs()).0,
        has_old_format: described.has_old_format,
        has_deleted: extents.has_deleted(described.topic),
        deviations: described.translation.deviations,
    };
    let mut topics = Vec::from_iter(described?.into_iter().map(facts));
    topics.sort_by(|one, other| one.planned.name.cmp(&other.planned.name));
    plan.problems = problems.summary();
    let replication_factor = tolerate(plan, replicas);
    plan.caveats =
        caveats::find(&Facts { spec, is_ottla: is_ottla?, copies_state, replication_factor, topics: &topics });
    plan.topics = topics.into_iter().map(|topic| topic.planned).collect();
    Ok(())
}

/// The number of replicas that the controller would give a new topic; `None` if there is none, or no response.
async fn replication_factor(
    context: &Context,
    spec: &MirrorSpec,
    source_topics: &SourceTopics,
) -> Option<Result<usize, Problem>> {
    let topic = NewTopic { partitions: 1, ..changes::new_topic(spec, source_topics.new.first()?, Configs::new()) };
    let request = CreateTopics { topics: vec![topic], validate_only: true };
    Some(match context.controller.decide(request, WAIT_MAX).await.ok()?.pop()? {
        Ok(topic) => Ok(usize::try_from(topic.replication_factor + topic.missing_replicas).ok()?),
        Err(error) => Err(changes::rejection(&error)),
    })
}

/// The value of `outcome`. Its problem goes to `plan`.
fn tolerate<T>(plan: &mut Plan, outcome: Option<Result<T, Problem>>) -> Option<T> {
    outcome?.map_err(|problem| plan.problems.push(problem)).ok()
}

impl Extents {
    async fn read(source: &Admin, source_topics: &SourceTopics) -> Extents {
        let numbers = |topic: &SourceTopic| (topic.name.to_string(), Vec::from_iter(topic.leaders.keys().copied()));
        let partitions = Partitions::from_iter(source_topics.topics().map(numbers));
        let leaders = BTreeSet::from_iter(source_topics.topics().flat_map(|topic| topic.leaders.values().copied()));
        let sizes = Vec::from_iter(leaders.range(0..).map(|leader| sizes(source, *leader)));
        let (starts, ends, bytes) = tokio::join!(
            biased;
            offsets(source, &partitions, OffsetSpec::Earliest),
            offsets(source, &partitions, OffsetSpec::Latest),
            join_all(sizes),
        );
        Extents { starts, ends, bytes: bytes.into_iter().flatten().collect_map() }
    }

    fn has_deleted(&self, topic: &SourceTopic) -> bool {
        let start = |index: &i32| self.starts.get(&TopicPartition::new(topic.name.as_str(), *index));
        topic.leaders.iter().any(|(index, _)| start(index).is_some_and(|start| *start > 0))
    }

    /// Brokers tell only the size of the local part of a tiered topic.
    fn of(&self, topic: &SourceTopic, is_tiered: bool) -> PlannedTopic {
        let partitions =
            topic.leaders.iter().map(|(it, leader)| (TopicPartition::new(topic.name.as_str(), *it), leader));
        let offsets = partitions.clone().try_fold(0, |sum: u64, (partition, _)| {
            let count = self.ends.get(&partition)?.saturating_sub(*self.starts.get(&partition)?);
            Some(sum.saturating_add(u64::try_from(count).unwrap_or(0)))
        });
        let bytes = partitions.clone().try_fold(0, |sum: u64, (partition, leader)| {
            Some(sum.saturating_add(*self.bytes.get(leader)?.get(&partition)?))
        });
        PlannedTopic {
            name: topic.name.to_string(),
            partitions: topic.leaders.len(),
            offsets,
            bytes: bytes.filter(|_| !is_tiered),
        }
    }
}

async fn offsets(source: &Admin, partitions: &Partitions, spec: OffsetSpec) -> ByPartition<i64> {
    let found = timer::timeout(WAIT_MAX, source.available_offsets(partitions, spec)).await;
    found.ok().and_then(Result::ok).unwrap_or_default()
}

/// The sizes of the replicas on `broker`. They need DESCRIBE on the cluster, which a mirror can do without.
async fn sizes(source: &Admin, broker: i32) -> Option<(i32, ByPartition<u64>)> {
    let log_dirs = timer::timeout(WAIT_MAX, source.describe_log_dirs(broker)).await.ok()?.ok()?;
    let replicas = log_dirs.into_iter().flat_map(|log_dir| log_dir.replicas).filter(|replica| !replica.is_future);
    Some((broker, replicas.map(|replica| (replica.partition, replica.size_bytes)).collect_map()))
}

#[cfg(test)]
mod tests {
    use ottla_base::TopicName;

    use super::*;

    #[test]
    fn a_topic_has_the_size_on_its_leaders_or_an_unknown_one() {
        let [first, second] = [0, 1].map(|partition| TopicPartition::new("t", partition));
        let leaders = BTreeMap::from([(0, 1), (1, 2)]);
        let topic = SourceTopic { name: TopicName::new("t").unwrap(), topic_id: None, leaders, replication_factor: 2 };
        let mut extents = Extents {
            starts: [(first.clone(), 10), (second.clone(), 0)].into(),
            ends: [(first.clone(), 15), (second.clone(), 2)].into(),
            bytes: [(1, [(first.clone(), 100), (second.clone(), 7)].into()), (2, [(second, 20)].into())].into(),
        };
        let size = |extents: &Extents| (extents.of(&topic, false).offsets, extents.of(&topic, false).bytes);
        assert_eq!(extents.of(&topic, true).bytes, None, "a tiered topic");
        assert_eq!(size(&extents), (Some(7), Some(120)));
        extents.starts.remove(&first);
        extents.bytes.remove(&2);
        assert_eq!(size(&extents), (None, None));
    }
}
