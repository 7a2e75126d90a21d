//! Has the controller create, grow and configure the topics of [`SourceTopics`].

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_admin::mirrors::{CallError, Problem, ProblemKind};
use ottla_base::TopicName;
use ottla_metadata::{
    AlterMirroredTopics, ConfigChange, ConfigResource, Error, Mirror, MirrorError, MirrorSpec, NewMirroredTopic,
    NewPartitions, NewTopic, RECORDS_PER_REQUEST_MAX, ResourceChange, Topic, TopicsChange,
};

use super::configs::{self, Described};
use super::problems::TopicProblems;
use super::rollback;
use super::settings::Configs;
use super::source_topics::{SourceTopic, SourceTopics};
use crate::context::Context;

/// The most records of a new topic besides those of its partitions and configs.
const RECORDS_PER_TOPIC: usize = 3;

const HELD_BACK: &str = "its changed settings are not copied while the source is not known to have all copied records";

const PAUSED: &str = "deletion is paused in the source, so the copy keeps all records and follows no change of \
    settings: run `ottla cluster resume-deletion` there";

/// The change of one topic.
struct Change<T> {
    name: TopicName,
    /// The most metadata records that it takes.
    records: usize,
    request: T,
}

/// Creates the new topics, and the new partitions of the others. Returns the problems in `source_topics` too.
pub(super) async fn extend(
    context: &Context,
    mirror: &Mirror,
    source_topics: &SourceTopics,
) -> Result<Vec<Problem>, Problem> {
    let mut problems = TopicProblems::default();
    let growths = Vec::from_iter(source_topics.followed.iter().filter_map(|(source, local)| growth(source, local)));
    submit(context, mirror, growths, TopicsChange::Grow, &mut problems).await?;
    let new = Vec::from_iter(source_topics.new.iter().map(|topic| (topic, Arc::default())));
    let described = configs::describe(context, &mirror.spec, &new, &mut problems).await?;
    let creations = Vec::from_iter(described.iter().map(|topic| creation(&mirror.spec, topic)));
    let created = submit(context, mirror, creations, TopicsChange::Create, &mut problems).await?;
    for Described { topic, translation, .. } in described.iter().filter(|it| created.contains(&it.topic.name)) {
        for deviation in &translation.deviations {
            tracing::info!(mirror = mirror.name, topic = %topic.name, deviation, "a setting differs from the source's");
        }
    }
    Ok([source_topics.problems.summary(), problems.summary()].concat())
}

/// Gives the followed topics the settings of the source.
pub(super) async fn configure(
    context: &Context,
    mirror: &Mirror,
    source_topics: &SourceTopics,
) -> Result<Vec<Problem>, Problem> {
    let mut problems = TopicProblems::default();
    let followed = Vec::from_iter(source_topics.followed.iter().map(|(source, local)| (source, local.configs.clone())));
    let described = configs::describe(context, &mirror.spec, &followed, &mut problems).await?;
    let (paused, described): (Vec<_>, Vec<_>) = described.into_iter().partition(|it| it.is_deletion_paused);
    let mut changes =
        Vec::from_iter(described.iter().filter_map(|it| alteration(&it.topic.name, &it.current, it.configs())));

    let decides_deletion = |change: &ConfigChange| rollback::decides_deletion(&change.name);
    let deleting = changes.iter().filter(|change| change.request.changes.iter().any(decides_deletion));
    let suspects = rollback::suspects(context, mirror, deleting.map(|change| change.name.clone()).collect()).await?;
    changes.retain(|change| !suspects.contains(&change.name));
    for name in &suspects {
        problems.add(name.as_str(), Problem::new(ProblemKind::Other, HELD_BACK));
    }

    for Described { topic, current, .. } in &paused {
        changes.extend(alteration(&topic.name, current, &rollback::keeping_all(current)));
        problems.add(topic.name.as_str(), Problem::new(ProblemKind::Other, PAUSED));
    }

    submit(context, mirror, changes, TopicsChange::Configure, &mut problems).await?;
    Ok(problems.summary())
}

/// The request for the copy of `topic`.
pub(super) fn new_topic(spec: &MirrorSpec, topic: &SourceTopic, configs: Configs) -> NewTopic {
    NewTopic {
        name: topic.name.clone(),
        partitions: topic.partition_count(),
        replication_factor: spec.replication_factor.unwrap_or(-1),
        assignments: Vec::new(),
        configs,
    }
}

fn creation(spec: &MirrorSpec, described: &Described<'_>) -> Change<NewMirroredTopic> {
    let source = described.topic;
    let topic = new_topic(spec, source, described.configs().clone());
    Change {
        name: source.name.clone(),
        records: RECORDS_PER_TOPIC + source.leaders.len() + topic.configs.len(),
        request: NewMirroredTopic { topic, source_topic_id: source.topic_id },
    }
}

fn growth(source: &SourceTopic, local: &Topic) -> Option<Change<NewPartitions>> {
    let records = source.leaders.len().checked_sub(local.partitions.len()).filter(|added| *added > 0)?;
    let request = NewPartitions { name: source.name.clone(), count: source.partition_count(), assignments: None };
    Some(Change { name: source.name.clone(), records, request })
}

fn alteration(name: &TopicName, current: &Configs, wanted: &Configs) -> Option<Change<ResourceChange>> {
    let names = BTreeSet::from_iter(current.keys().chain(wanted.keys()));
    let differing = names.into_iter().filter(|name| current.get(*name) != wanted.get(*name));
    let changes = Vec::from_iter(differing.map(|it| ConfigChange { name: it.clone(), value: wanted.get(it).cloned() }));
    (!changes.is_empty()).then(|| Change {
        name: name.clone(),
        records: changes.len(),
        request: ResourceChange {
            resource: ConfigResource::Topic(name.clone()),
            changes,
            based_on: Some(current.clone()),
        },
    })
}

/// Submits `changes`, and returns the topics that they have changed. Errors: the controller has decided nothing.
async fn submit<T>(
    context: &Context,
    mirror: &Mirror,
    changes: Vec<Change<T>>,
    wrap: fn(Vec<T>) -> TopicsChange,
    problems: &mut TopicProblems,
) -> Result<BTreeSet<TopicName>, Problem> {
    let mut changed = BTreeSet::new();
    for (names, requests) in batches(changes) {
        let request = AlterMirroredTopics { mirror_id: mirror.mirror_id, change: wrap(requests) };
        let outcomes = match context.decide(request).await {
            Ok(outcomes) => outcomes,
            Err(CallError::Rejected(MirrorError::Ended | MirrorError::Unknown)) => break,
            Err(error) => return Err(Problem::new(ProblemKind::Other, format!("cannot change topics here: {error}"))),
        };
        for (name, outcome) in names.into_iter().zip(outcomes) {
            match outcome {
                Ok(()) => drop(changed.insert(name)),
                // A concurrent pass was faster.
                Err(Error::NoIncrease { .. } | Error::StaleConfigs) => {}
                Err(Error::TopicExists { .. }) if is_copy(context, mirror, &name) => {}
                Err(error) => problems.add(name.as_str(), rejection(&error)),
            }
        }
    }
    Ok(changed)
}

/// Splits `changes` into requests that the controller accepts. A change that is too large by itself fails alone.
fn batches<T>(changes: Vec<Change<T>>) -> Vec<(Vec<TopicName>, Vec<T>)> {
    let mut batches: Vec<(Vec<TopicName>, Vec<T>)> = Vec::new();
    let mut records = 0;
    for change in changes {
        records += change.records;
        match batches.last_mut() {
            Some((names, requests)) if records <= RECORDS_PER_REQUEST_MAX => {
                names.push(change.name);
                requests.push(change.request);
            }
            _ => {
                records = change.records;
                batches.push((vec![change.name], vec![change.request]));
            }
        }
    }
    batches
}

fn is_copy(context: &Context, mirror: &Mirror, name: &TopicName) -> bool {
    let image = context.cluster.image();
    let copy = image.topics.by_name(name.as_str()).and_then(|topic| topic.mirror.as_ref());
    copy.is_some_and(|copy| copy.topic.mirror_id == mirror.mirror_id)
}

/// The problem of a topic whose change the controller rejects.
pub(super) fn rejection(error: &Error) -> Problem {
    let is_taken = matches!(error, Error::TopicExists { .. } | Error::TopicCollision { .. });
    let kind = if is_taken { ProblemKind::TopicExists } else { ProblemKind::Other };
    Problem::new(kind, format!("rejected by this cluster: {}", error.to_string().trim_end_matches('.')))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name() -> TopicName {
        TopicName::new("t").unwrap()
    }

    #[test]
    fn a_request_stays_within_the_controllers_limit() {
        let sizes = [6000, 4000, 1, 20_000, 1, 2];
        let changes = sizes.map(|records| Change { name: name(), records, request: records });
        let requests = Vec::from_iter(batches(changes.into()).into_iter().map(|(_, requests)| requests));
        assert_eq!(requests, [vec![6000, 4000], vec![1], vec![20_000], vec![1, 2]]);
    }

    #[test]
    fn only_configs_that_differ_are_altered() {
        let configs = |pairs: [(&str, &str); 3]| Configs::from(pairs.map(|(name, text)| (name.into(), text.into())));
        let current = configs([("changed", "1"), ("removed", "1"), ("same", "1")]);
        let wanted = configs([("added", "2"), ("changed", "2"), ("same", "1")]);
        let changes = alteration(&name(), &current, &wanted).unwrap().request.changes;
        let changes = Vec::from_iter(changes.iter().map(|it| (it.name.as_str(), it.value.as_deref())));
        assert_eq!(changes, [("added", Some("2")), ("changed", Some("2")), ("removed", None)]);
        assert!(alteration(&name(), &current, &current).is_none());
    }
}
