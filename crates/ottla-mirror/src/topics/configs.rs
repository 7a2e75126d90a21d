//! Reads the settings of the source's topics, many in one request.

use std::ops::RangeInclusive;

use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_base::CollectMap as _;
use ottla_broker::wire;
use ottla_metadata::MirrorSpec;
use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_protocol::messages::describe_configs_response::DescribeConfigsResult;
use ottla_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use ottla_protocol::{ErrorCode, ResourceType, tags};

use super::problems::{TopicProblems, about};
use super::rollback;
use super::settings::{Configs, SourceSettings, SourceValue, Translation, Translator};
use super::source_topics::SourceTopic;
use crate::context::Context;
use crate::problem;

/// Begins with the first version that has the source of each value.
const VERSIONS: RangeInclusive<i16> = 1..=4;

/// The number of topics in a request, whose response has about 2 kB for each.
const TOPICS_PER_REQUEST: usize = 250;

/// Kafka's code of a value that is set on the topic.
const SET_ON_TOPIC: i8 = 1;

/// The beginnings of the values of `message.format.version` that stand for the formats 0 and 1.
const OLD_FORMATS: [&str; 3] = ["0.8", "0.9", "0.10"];

const UNREADABLE: &str = "cannot read the settings in the source";

/// A topic of the source with its settings.
pub(super) struct Described<'a> {
    pub(super) topic: &'a SourceTopic,
    /// The configs of its copy now.
    pub(super) current: ottla_metadata::Configs,
    pub(super) translation: Translation,
    /// True if it stores new records in message format 0 or 1.
    pub(super) has_old_format: bool,
    /// True if the source keeps older records in tiered storage.
    pub(super) is_tiered: bool,
    /// True if the source does not apply its retention and compaction for now.
    pub(super) is_deletion_paused: bool,
}

/// Describes `topics`. Those for which the source has an error go to `problems` instead.
pub(super) async fn describe<'a>(
    context: &Context,
    spec: &MirrorSpec,
    topics: &[(&'a SourceTopic, ottla_metadata::Configs)],
    problems: &mut TopicProblems,
) -> Result<Vec<Described<'a>>, Problem> {
    let source = context.sources.admin(&spec.source)?;
    let mut described = Vec::new();
    for chunk in topics.chunks(TOPICS_PER_REQUEST) {
        let request = request(chunk);
        let response = source.client().call_any(VERSIONS, &request).await;
        let response = response.map_err(|error| about(UNREADABLE, problem::of_cluster(&error)))?;
        let translator = Translator::new(context.config.layers(), spec.copies_schemas);
        described.extend(read(&translator, chunk, &response, problems));
    }
    Ok(described)
}

fn request(topics: &[(&SourceTopic, ottla_metadata::Configs)]) -> DescribeConfigsRequest {
    let resource = DescribeConfigsResource::default().with_resource_type(ResourceType::Topic.code());
    let resource = resource.with_configuration_keys(None);
    let resources = topics.iter().map(|(topic, _)| resource.clone().with_resource_name(wire::text(&topic.name)));
    DescribeConfigsRequest::default().with_resources(resources.collect())
}

fn read<'a>(
    translator: &Translator,
    topics: &[(&'a SourceTopic, ottla_metadata::Configs)],
    response: &DescribeConfigsResponse,
    problems: &mut TopicProblems,
) -> Vec<Described<'a>> {
    let results = response.results.iter().map(|result| (result.resource_name.as_str(), result)).collect_map();
    let mut described = Vec::new();
    for (topic, current) in topics {
        let name = topic.name.as_str();
        match results.get(name) {
            Some(result) if result.error_code != ErrorCode::None.code() => {
                problems.add(name, about(UNREADABLE, problem::of_code(result.error_code)));
            }
            Some(result) if !result.configs.is_empty() => {
                described.push(Described::of(translator, topic, current.clone(), result));
            }
            _ => problems.add(name, about(UNREADABLE, Problem::new(ProblemKind::Other, "its response has none"))),
        }
    }
    described
}

impl<'a> Described<'a> {
    fn of(
        translator: &Translator,
        topic: &'a SourceTopic,
        current: ottla_metadata::Configs,
        result: &DescribeConfigsResult,
    ) -> Described<'a> {
        let settings = SourceSettings::from_iter(result.configs.iter().filter_map(|config| {
            let text = config.value.as_ref()?.as_str();
            Some((config.name.as_str(), SourceValue { text, is_own: config.config_source == SET_ON_TOPIC }))
        }));
        let format = settings.get("message.format.version");
        let has_old_format = format.is_some_and(|format| OLD_FORMATS.iter().any(|old| format.text.starts_with(old)));
        let is_on = |name: &&str| settings.get(name).is_some_and(|value| value.text.eq_ignore_ascii_case("true"));
        let is_tiered = ["remote.storage.enable", "confluent.tier.enable"].iter().any(is_on);

        let mut translation = translator.translate(settings, &current);
        let is_deletion_paused = result.unknown_tagged_fields.contains_key(&tags::DELETION_PAUSED);
        if is_deletion_paused {
            translation.configs = rollback::keeping_all(&translation.configs);
        }
        Described { topic, current, translation, has_old_format, is_tiered, is_deletion_paused }
    }

    /// The configs that its copy is to have.
    pub(super) fn configs(&self) -> &Configs {
        &self.translation.configs
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use std::sync::Arc;

    use ottla_base::TopicName;
    use ottla_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;

    use super::*;

    #[test]
    fn a_topic_is_described_or_has_a_problem() {
        let topics = ["plain", "denied", "left-out"].map(|name| SourceTopic {
            name: TopicName::new(name).unwrap(),
            topic_id: None,
            leaders: BTreeMap::new(),
            replication_factor: 1,
        });
        let format = DescribeConfigsResourceResult::default()
            .with_name(wire::text("message.format.version"))
            .with_value(Some(wire::text("0.10.2-IV0")));
        let result = |name: &str| {
            DescribeConfigsResult::default().with_resource_name(wire::text(name)).with_configs(vec![format.clone()])
        };
        let response = DescribeConfigsResponse::default().with_results(vec![
            result("denied").with_error_code(ErrorCode::TopicAuthorizationFailed.code()),
            result("plain"),
        ]);

        let mut problems = TopicProblems::default();
        let asked = topics.each_ref().map(|topic| (topic, Arc::default()));
        let described = read(&Translator::new(Arc::default(), false), &asked, &response, &mut problems);

        let found = Vec::from_iter(described.iter().map(|it| (it.topic.name.as_str(), it.has_old_format)));
        assert_eq!(found, [("plain", true)]);
        let kinds = Vec::from_iter(problems.summary().into_iter().map(|problem| problem.kind));
        assert_eq!(kinds, [ProblemKind::AccessDenied, ProblemKind::Other]);
    }
}
