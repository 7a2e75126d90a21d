//! [`SourceTopics`]: the topics that a mirror selects in its source, sorted by what this cluster has of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_admin::Admin;
use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_base::{CollectMap as _, TopicId, TopicName};
use ottla_broker::topics::internal::{CLUSTER_METADATA, is_internal};
use ottla_broker::wire;
use ottla_client::Topics;
use ottla_metadata::{Image, Mirror, MirrorSpec, Selection, Topic, TopicState};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::MetadataResponse;
use ottla_protocol::messages::metadata_response::MetadataResponseTopic;

use super::problems::TopicProblems;
use crate::context::Context;
use crate::problem;
use crate::selection::Matcher;

/// The index of Kafka's tiered storage, which Kafka does not mark as internal.
const REMOTE_LOG_METADATA: &str = "__remote_log_metadata";

/// The longest cluster id of a source. Kafka's have 22 characters.
const CLUSTER_ID_BYTES_MAX: usize = 255;

const DESELECTED: &str =
    "it is no longer selected, so its copy is paused: delete it here, fail it over, or select it again";

/// The selected topics at one moment.
#[derive(Debug, Default)]
pub(super) struct SourceTopics {
    /// The id of the source.
    pub(super) cluster_id: String,
    /// The topics that this cluster lacks, by name.
    pub(super) new: Vec<SourceTopic>,
    /// The topics that are being copied, by name, each with its copy.
    pub(super) followed: Vec<(SourceTopic, Arc<Topic>)>,
    /// The topics that cannot be copied.
    pub(super) problems: TopicProblems,
    /// The selected topic that is left out because this cluster's audit topic has its name.
    pub(super) audit_topic: Option<String>,
}

/// A topic of the source.
#[derive(Debug)]
pub(super) struct SourceTopic {
    pub(super) name: TopicName,
    pub(super) topic_id: Option<TopicId>,
    /// The leader of each partition; -1 if it has none.
    pub(super) leaders: BTreeMap<i32, i32>,
    pub(super) replication_factor: usize,
}

/// The names of the topics that a mirror copies.
pub(super) struct Scope {
    matcher: Matcher,
    audit_topic: Option<String>,
}

impl SourceTopics {
    /// Asks the source of `spec`. `mirror` is `None` before it is created.
    pub(super) async fn fetch(
        context: &Context,
        spec: &MirrorSpec,
        mirror: Option<&Mirror>,
    ) -> Result<SourceTopics, Problem> {
        let source = context.sources.admin(&spec.source)?;
        let scope = Scope::new(context, spec)?;
        let named = Vec::from_iter(spec.topics.names.iter().map(String::as_str).filter(|it| scope.matcher.matches(it)));
        let has_only_names = spec.topics.patterns.is_empty() && !spec.topics.names.is_empty();
        let mut response = metadata(&source, if has_only_names { Topics::Named(&named) } else { Topics::All }).await?;
        if let Some(mirror) = mirror {
            problem::check_cluster_id(mirror, &response)?;
        }
        // The list of all topics leaves out those that are missing or denied, and does not say which.
        let unlisted = unlisted(&named, &response);
        if !unlisted.is_empty() {
            response.topics.extend(metadata(&source, Topics::Named(&unlisted)).await?.topics);
        }
        let source_topics = SourceTopics::of(&context.cluster.image(), mirror, &scope, &spec.topics, &response.topics);
        Ok(SourceTopics { cluster_id: cluster_id(&response)?, ..source_topics })
    }

    fn of(
        image: &Image,
        mirror: Option<&Mirror>,
        scope: &Scope,
        selection: &Selection,
        listed: &[MetadataResponseTopic],
    ) -> SourceTopics {
        let mut source_topics = SourceTopics::default();
        let named = BTreeSet::from_iter(selection.names.iter().map(String::as_str));
        let listed = listed.iter().filter_map(|it| Some((it.name.as_ref()?.as_str(), it))).collect_map();
        for (name, topic) in listed {
            if !scope.matcher.matches(name) || mirror.is_some_and(|mirror| mirror.promoted.contains(name)) {
                continue;
            }
            let added = match topic.is_internal || scope.is_reserved(name) {
                false => source_topics.add(image, mirror, name, topic),
                true if named.contains(name) => Err(other("internal topics and the audit topic cannot be mirrored")),
                true => {
                    if scope.audit_topic.as_deref() == Some(name) {
                        source_topics.audit_topic = Some(name.to_owned());
                    }
                    Ok(())
                }
            };
            if let Err(cause) = added {
                source_topics.problems.add(name, cause);
            }
        }

        for (topic, copy) in mirror.iter().flat_map(|mirror| image.topics_of_mirror(mirror.mirror_id)) {
            if copy.topic.state == TopicState::Mirroring && !scope.matcher.matches(topic.name.as_str()) {
                source_topics.problems.add(topic.name.as_str(), other(DESELECTED));
            }
        }
        source_topics
    }

    fn add(
        &mut self,
        image: &Image,
        mirror: Option<&Mirror>,
        name: &str,
        listed: &MetadataResponseTopic,
    ) -> Result<(), Problem> {
        let source = SourceTopic::of(name, listed);
        let Some(local) = image.topics.by_name(name) else {
            let source = source?;
            if let Some(existing) = image.topics.collision(&source.name) {
                let message = format!("its name collides with that of the topic {existing} in this cluster");
                return Err(Problem::new(ProblemKind::TopicExists, message));
            }
            self.new.push(source);
            return Ok(());
        };
        let copy = local.mirror.as_ref().filter(|copy| mirror.is_some_and(|it| it.mirror_id == copy.topic.mirror_id));
        let Some(copy) = copy else {
            source?;
            let message = "the name is taken in this cluster by a topic that this mirror has not created";
            return Err(Problem::new(ProblemKind::TopicExists, message));
        };
        // The partitions of a copy report a source topic that is missing, denied or recreated.
        if let Ok(source) = source
            && copy.topic.state == TopicState::Mirroring
            && source.topic_id.zip(copy.topic.source_topic_id).is_none_or(|(found, expected)| found == expected)
        {
            self.followed.push((source, local.clone()));
        }
        Ok(())
    }

    /// The new and the followed topics.
    pub(super) fn topics(&self) -> impl Iterator<Item = &SourceTopic> {
        self.new.iter().chain(self.followed.iter().map(|(source, _)| source))
    }
}

impl SourceTopic {
    fn of(name: &str, topic: &MetadataResponseTopic) -> Result<SourceTopic, Problem> {
        let name = TopicName::new(name).map_err(|_| other("this is not a valid topic name"))?;
        if topic.error_code == ErrorCode::UnknownTopicOrPartition.code() {
            return Err(Problem::new(ProblemKind::TopicMissing, "the source has no such topic"));
        }
        if topic.error_code != ErrorCode::None.code() {
            return Err(problem::of_code(topic.error_code));
        }
        let Some(replication_factor) = topic.partitions.iter().map(|it| it.replica_nodes.len()).min() else {
            return Err(Problem::new(ProblemKind::TopicMissing, "the source lists no partitions"));
        };
        let leaders = topic.partitions.iter().map(|it| (it.partition_index, it.leader_id.0)).collect_map();
        Ok(SourceTopic { name, topic_id: wire::named_topic_id(topic.topic_id), leaders, replication_factor })
    }

    /// The number of partitions, as requests carry it.
    pub(super) fn partition_count(&self) -> i32 {
        i32::try_from(self.leaders.len()).unwrap_or(i32::MAX)
    }
}

impl Scope {
    pub(super) fn new(context: &Context, spec: &MirrorSpec) -> Result<Scope, Problem> {
        let audit_topic = context.config.at_startup().authorization.audit_log_topic.clone();
        Ok(Scope { matcher: Matcher::new(&spec.topics).map_err(other)?, audit_topic })
    }

    /// True if a topic of this name is copied.
    pub(super) fn has(&self, name: &str) -> bool {
        self.matcher.matches(name) && !self.is_reserved(name)
    }

    fn is_reserved(&self, name: &str) -> bool {
        is_internal(name)
            || [CLUSTER_METADATA, REMOTE_LOG_METADATA].contains(&name)
            || self.audit_topic.as_deref() == Some(name)
    }
}

/// Asks `source` for its metadata, which creates no topic.
pub(super) async fn metadata(source: &Admin, topics: Topics<'_>) -> Result<MetadataResponse, Problem> {
    let error = match source.client().metadata(topics).await {
        Ok(response) => return Ok(response),
        Err(error) => ottla_admin::Error::from(error),
    };
    let cause = source.check_authentication(&error).await.err();
    Err(problem::of_admin(&cause.unwrap_or(error)))
}

fn unlisted<'a>(named: &[&'a str], response: &MetadataResponse) -> Vec<&'a str> {
    let listed = BTreeSet::from_iter(response.topics.iter().filter_map(|topic| Some(topic.name.as_ref()?.as_str())));
    named.iter().copied().filter(|name| !listed.contains(name)).collect()
}

fn cluster_id(response: &MetadataResponse) -> Result<String, Problem> {
    let id = response.cluster_id.as_ref().filter(|id| (1..=CLUSTER_ID_BYTES_MAX).contains(&id.len()));
    id.map(|id| id.to_string()).ok_or_else(|| other("the source does not report a valid cluster id"))
}

fn other(message: impl ToString) -> Problem {
    Problem::new(ProblemKind::Other, message)
}

#[cfg(test)]
mod tests {
    use ottla_base::{Offset, Uuid};
    use ottla_metadata::{
        Ending, FeatureLevelRecord, METADATA_FEATURE, METADATA_LEVELS, MirrorState, MirroredTopic, MirroredTopicRecord,
        Record, TopicRecord,
    };
    use ottla_protocol::messages::metadata_response::MetadataResponsePartition;

    use super::*;

    const OURS: Uuid = Uuid([1; 16]);
    const SOURCE_TOPIC_ID: TopicId = TopicId(Uuid([9; 16]));

    fn listed(name: &str) -> MetadataResponseTopic {
        MetadataResponseTopic::default()
            .with_name(Some(wire::topic_name(name)))
            .with_topic_id(wire::topic_id(SOURCE_TOPIC_ID))
            .with_partitions(vec![MetadataResponsePartition::default()])
    }

    fn copy(mirror_id: Uuid, state: TopicState) -> Option<MirroredTopic> {
        Some(MirroredTopic { mirror_id, source_topic_id: Some(SOURCE_TOPIC_ID), keep_ms: None, state })
    }

    /// The topics of a mirror that has promoted the topic `promoted`, in a cluster whose audit topic is `audit`.
    fn source_topics(
        names: &[&str],
        local: &[(&str, Option<MirroredTopic>)],
        source: &[MetadataResponseTopic],
    ) -> SourceTopics {
        let level = FeatureLevelRecord { name: METADATA_FEATURE.to_owned(), level: METADATA_LEVELS.max };
        let mut records = vec![Record::FeatureLevel(level)];
        for (number, (name, copy)) in (2..).zip(local) {
            let topic_id = TopicId(Uuid([number; 16]));
            records.push(Record::Topic(TopicRecord { name: TopicName::new(name).unwrap(), topic_id }));
            records.extend(copy.map(|state| Record::MirroredTopic(MirroredTopicRecord { topic_id, state })));
        }
        let selection = Selection { names: names.iter().map(ToString::to_string).collect(), ..Selection::default() };
        let mirror = Mirror {
            name: "m".to_owned(),
            mirror_id: OURS,
            source_cluster_id: "c".to_owned(),
            spec: MirrorSpec::of("m"),
            state: MirrorState::Mirroring,
            promoted: BTreeSet::from([TopicName::new("promoted").unwrap()]),
        };
        let scope = Scope { matcher: Matcher::new(&selection).unwrap(), audit_topic: Some("audit".to_owned()) };
        SourceTopics::of(&Image::empty().apply(&records, Offset(1)), Some(&mirror), &scope, &selection, source)
    }

    fn names(source_topics: &SourceTopics) -> Vec<&str> {
        source_topics.topics().map(|topic| topic.name.as_str()).collect()
    }

    fn kinds(source_topics: &SourceTopics) -> Vec<ProblemKind> {
        source_topics.problems.summary().iter().map(|problem| problem.kind).collect()
    }

    #[test]
    fn internal_and_promoted_topics_are_never_created() {
        let all = ["__schemas", "__queue_state", "__remote_log_metadata", "audit", "promoted", "__mine", "_schemas"];
        let source = [&all.map(listed)[..], &[listed("marked").with_is_internal(true)]].concat();
        let of_all = source_topics(&[], &[], &source);
        assert_eq!((names(&of_all), kinds(&of_all)), (vec!["__mine", "_schemas"], vec![]));
        assert_eq!(of_all.audit_topic.as_deref(), Some("audit"));
        let by_name = source_topics(&["audit", "promoted"], &[], &source);
        assert_eq!((names(&by_name), kinds(&by_name)), (vec![], vec![ProblemKind::Other]));
    }

    #[test]
    fn only_a_mirroring_copy_of_the_same_source_topic_is_followed() {
        let mirroring = copy(OURS, TopicState::Mirroring);
        let stopping = copy(OURS, TopicState::Stopping(Ending::Promote));
        let local = [("same", mirroring), ("recreated", mirroring), ("stopping", stopping)];
        let recreated = listed("recreated").with_topic_id(wire::topic_id(TopicId(Uuid([8; 16]))));
        let source_topics = source_topics(&[], &local, &[listed("same"), recreated, listed("stopping")]);
        assert_eq!((names(&source_topics), source_topics.new.len(), kinds(&source_topics)), (vec!["same"], 0, vec![]));
    }

    #[test]
    fn a_name_that_is_taken_here_is_a_problem() {
        let local = [("plain", None), ("other", copy(Uuid([7; 16]), TopicState::Mirroring)), ("a_b", None)];
        let source_topics = source_topics(&[], &local, &["plain", "other", "a.b", "free"].map(listed));
        assert_eq!((names(&source_topics), kinds(&source_topics)), (vec!["free"], vec![ProblemKind::TopicExists; 2]));
        assert!(source_topics.problems.summary()[1].message.starts_with("topics other, plain: "));
    }

    #[test]
    fn a_named_topic_that_is_missing_or_denied_is_a_problem() {
        let missing = listed("missing").with_error_code(ErrorCode::UnknownTopicOrPartition.code());
        let denied = listed("denied").with_error_code(ErrorCode::TopicAuthorizationFailed.code());
        let source_topics = source_topics(&["missing", "denied"], &[], &[missing, denied, listed("unnamed")]);
        assert_eq!(kinds(&source_topics), [ProblemKind::AccessDenied, ProblemKind::TopicMissing]);
        assert!(names(&source_topics).is_empty());
    }
}
