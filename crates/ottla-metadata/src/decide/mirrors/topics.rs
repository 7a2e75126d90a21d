//! AlterMirroredTopics. Its changes are the usual ones, but a request that comes late cannot touch a promoted topic.

use ottla_base::{TopicId, TopicName, Uuid};
use serde::{Deserialize, Serialize};

use super::{MirrorError, find, topic_record};
use crate::{
    AlterConfigs, ConfigResource, Context, CreatePartitions, CreateTopics, Decide, Decision, Error, Image, Mirror,
    MirroredTopic, NewPartitions, NewTopic, ResourceChange, TopicState,
};

/// Makes the topics of a mirror follow those of its source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterMirroredTopics {
    /// The mirror.
    pub mirror_id: Uuid,
    /// The change.
    pub change: TopicsChange,
}

/// See [`AlterMirroredTopics`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TopicsChange {
    /// As [`CreateTopics`]. The topics are read-only from the start.
    Create(Vec<NewMirroredTopic>),
    /// As [`CreatePartitions`].
    Grow(Vec<NewPartitions>),
    /// As [`AlterConfigs`].
    Configure(Vec<ResourceChange>),
}

/// One topic of [`TopicsChange::Create`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewMirroredTopic {
    /// The topic.
    pub topic: NewTopic,
    /// [`MirroredTopic::source_topic_id`].
    pub source_topic_id: Option<TopicId>,
}

type Outcomes = Vec<Result<(), Error>>;

impl Decide for AlterMirroredTopics {
    /// One result for each topic, in the order of the request.
    type Response = Result<Outcomes, MirrorError>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        match find(context.image, self.mirror_id).and_then(|mirror| self.change.decide_for(mirror, context)) {
            Ok(Decision { records, response }) => Decision { records, response: Ok(response) },
            Err(error) => Decision::unchanged(Err(error)),
        }
    }
}

impl TopicsChange {
    fn decide_for(&self, mirror: &Mirror, context: &Context<'_>) -> Result<Decision<Outcomes>, MirrorError> {
        if !mirror.state.is_open() {
            return Err(MirrorError::Ended);
        }
        let check = |name: &TopicName| check_mirroring(context.image, mirror, name);
        match self {
            TopicsChange::Create(topics) => create(context, mirror, topics),
            TopicsChange::Grow(topics) => {
                topics.iter().try_for_each(|topic| check(&topic.name))?;
                Ok(CreatePartitions { topics: topics.clone(), validate_only: false }.decide_for_mirror(context))
            }
            TopicsChange::Configure(resources) => {
                resources.iter().try_for_each(|change| match &change.resource {
                    ConfigResource::Topic(name) => check(name),
                    _ => Err(MirrorError::Invalid("a mirror can only change the configs of topics".to_owned())),
                })?;
                Ok(AlterConfigs { resources: resources.clone(), validate_only: false }.decide(context))
            }
        }
    }
}

fn create(
    context: &Context<'_>,
    mirror: &Mirror,
    topics: &[NewMirroredTopic],
) -> Result<Decision<Outcomes>, MirrorError> {
    if let Some(promoted) = topics.iter().find(|new| mirror.promoted.contains(&new.topic.name)) {
        return Err(MirrorError::ForeignTopic(promoted.topic.name.clone()));
    }
    let request = CreateTopics { topics: topics.iter().map(|new| new.topic.clone()).collect(), validate_only: false };
    let Decision { mut records, response } = request.decide(context);
    for (new, created) in topics.iter().zip(&response) {
        let topic = MirroredTopic {
            mirror_id: mirror.mirror_id,
            source_topic_id: new.source_topic_id,
            keep_ms: mirror.spec.keep_ms,
            state: TopicState::Mirroring,
        };
        records.extend(created.iter().map(|created| topic_record(created.topic_id, topic, topic.state)));
    }
    Ok(Decision { records, response: response.into_iter().map(|created| created.map(drop)).collect() })
}

fn check_mirroring(image: &Image, mirror: &Mirror, name: &TopicName) -> Result<(), MirrorError> {
    match image.topics.by_name(name.as_str()).and_then(|topic| topic.mirror.as_ref()) {
        Some(copy) if copy.topic.mirror_id == mirror.mirror_id && copy.topic.state == TopicState::Mirroring => Ok(()),
        _ => Err(MirrorError::ForeignTopic(name.clone())),
    }
}
