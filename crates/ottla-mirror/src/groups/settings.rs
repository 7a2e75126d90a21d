//! Copies the settings of share and streams groups. Effective values are compared, because the defaults of the clusters may differ.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_admin::Admin;
use ottla_admin::configs::{Operation, Resource, ResourceType};
use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_base::CollectMap as _;
use ottla_client::{ClusterClient, Error, Rejection};
use ottla_metadata::Mirror;
use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_protocol::messages::describe_configs_response::DescribeConfigsResult;
use ottla_protocol::messages::{DescribeConfigsRequest, StrBytes};
use ottla_protocol::{ApiKey, ErrorCode};

use super::about;
use super::listing::{BATCH_MAX, Kind};
use super::local::failure;
use crate::context::Context;
use crate::problem;

const VERSIONS: RangeInclusive<i16> = 1..=4;

/// The source of a value that is set for the group. Source: Kafka `ConfigEntry.ConfigSource`.
const GROUP_OVERRIDE: i8 = 8;

/// The ends of the settings whose defaults suit a cluster and do not change deliveries. They are copied only if the group has them.
const TUNING: [&str; 4] =
    [".session.timeout.ms", ".heartbeat.interval.ms", ".assignment.interval.ms", ".initial.rebalance.delay.ms"];

/// The end of the problem of a dead-letter topic that cannot be set here.
const DROPS_DEAD_JOBS: &str = "; dead jobs would be dropped, so mirror that topic too";

#[derive(Debug)]
struct Value {
    text: String,
    is_override: bool,
}

type Settings = BTreeMap<String, Value>;

/// Copies the settings of `groups`, and returns those that this cluster rejects. Errors: some were not compared.
pub(super) async fn copy(
    context: &Context,
    mirror: &Mirror,
    groups: &BTreeMap<String, Kind>,
) -> Result<Vec<Problem>, Problem> {
    let source = context.sources.admin(&mirror.spec.source)?;
    let local = context.local(&mirror.name);
    let ids = Vec::from_iter(groups.keys().cloned());
    let mut rejected = Vec::new();
    let mut unread = None;
    for batch in ids.chunks(BATCH_MAX) {
        let wanted = describe(source.client(), batch).await.map_err(|error| problem::of_client(&error))?;
        let present = describe(local.client(), batch).await.map_err(|error| failure("read group settings", error))?;
        for (index, group) in batch.iter().enumerate() {
            match (&wanted[index], &present[index]) {
                (Ok(wanted), Ok(present)) => {
                    rejected.extend(alter(&local, group, changes(groups[group], wanted, present)).await?);
                }
                (Ok(_), Err(error)) => unread = Some(failure(&format!("read the settings of group {group}"), error)),
                (Err(error), _) => unread = Some(about(group, problem::of_client(&error.clone().into()))),
            }
        }
    }
    unread.map_or(Ok(rejected), Err)
}

/// True if a `problem` of [`copy`] leaves a group without its dead-letter topic.
pub(super) fn drops_dead_jobs(problem: &Problem) -> bool {
    problem.message.ends_with(DROPS_DEAD_JOBS)
}

/// Returns a result for each of `groups`, in their order.
async fn describe(client: &ClusterClient, groups: &[String]) -> Result<Vec<Result<Settings, Rejection>>, Error> {
    let resource = |group: &String| {
        DescribeConfigsResource::default()
            .with_resource_type(ResourceType::Group.code())
            .with_resource_name(StrBytes::from_string(group.clone()))
            .with_configuration_keys(None)
    };
    let request = DescribeConfigsRequest::default().with_resources(groups.iter().map(resource).collect());
    let response = client.call_any(VERSIONS, &request).await?;
    let results = response.results.iter().map(|result| (result.resource_name.as_str(), result)).collect_map();
    let settings = groups.iter().map(|group| results.get(group.as_str()).map(|result| read(result)));
    settings.collect::<Option<_>>().ok_or(Error::IncompleteResponse { api: ApiKey::DescribeConfigs })
}

fn read(result: &DescribeConfigsResult) -> Result<Settings, Rejection> {
    Rejection::check(result.error_code, result.error_message.as_ref())?;
    let values = result.configs.iter().filter_map(|config| {
        let text = config.value.as_ref()?.to_string();
        Some((config.name.to_string(), Value { text, is_override: config.config_source == GROUP_OVERRIDE }))
    });
    Ok(values.collect_map())
}

/// An override that this cluster does not know is among them, so that its rejection is reported.
fn changes(kind: Kind, wanted: &Settings, present: &Settings) -> Vec<(String, Operation)> {
    let prefixes: &[&str] = if kind == Kind::Streams { &["streams."] } else { &["share.", "errors.deadletterqueue."] };
    let relevant = wanted.iter().filter(|(name, _)| prefixes.iter().any(|prefix| name.starts_with(prefix)));

    let differing = relevant.filter(|(name, value)| match present.get(*name) {
        Some(present) if present.text == value.text => false,
        Some(present) if present.is_override || !TUNING.iter().any(|end| name.ends_with(end)) => true,
        Some(_) | None => value.is_override,
    });
    differing.map(|(name, value)| (name.clone(), Operation::Set(value.text.clone()))).collect()
}

/// Makes the valid ones of `changes`, and returns the problems of the others.
async fn alter(local: &Admin, group: &str, changes: Vec<(String, Operation)>) -> Result<Vec<Problem>, Problem> {
    let resource = Resource::Group(group.to_owned());
    if changes.is_empty() || (changes.len() > 1 && try_alter(local, &resource, &changes).await?.is_none()) {
        return Ok(Vec::new());
    }
    let mut problems = Vec::new();
    for change in changes.chunks(1) {
        if let Some(rejection) = try_alter(local, &resource, change).await? {
            let name = &change[0].0;
            let advice = if name == "errors.deadletterqueue.topic.name" { DROPS_DEAD_JOBS } else { "" };
            let message = format!("the setting {name} of group {group} is not copied: {rejection}{advice}");
            problems.push(Problem::new(ProblemKind::Other, message));
        }
    }
    Ok(problems)
}

/// Returns the rejection if `changes` are not valid here.
async fn try_alter(
    local: &Admin,
    resource: &Resource,
    changes: &[(String, Operation)],
) -> Result<Option<Rejection>, Problem> {
    let Err(error) = local.alter_configs(resource, changes, false).await else { return Ok(None) };
    match error.code() {
        Some(ErrorCode::InvalidConfig | ErrorCode::InvalidRequest) => Ok(error.rejection().cloned()),
        _ => Err(failure("change group settings", error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(values: &[(&str, &str, bool)]) -> Settings {
        let value = |text: &str, is_override| Value { text: text.to_owned(), is_override };
        values.iter().map(|(name, text, is_override)| ((*name).to_owned(), value(text, *is_override))).collect()
    }

    #[test]
    fn overrides_and_the_defaults_that_change_deliveries_are_copied() {
        let wanted = settings(&[
            ("share.auto.offset.reset", "earliest", true),
            ("share.delivery.count.limit", "9", false),
            ("share.isolation.level", "read_committed", true),
            ("share.new.default", "1", false),
            ("share.new.override", "1", true),
            ("share.session.timeout.ms", "50000", false),
            ("streams.num.standby.replicas", "1", false),
            ("streams.session.timeout.ms", "50000", false),
        ]);
        let present = settings(&[
            ("share.auto.offset.reset", "latest", false),
            ("share.delivery.count.limit", "5", false),
            ("share.isolation.level", "read_committed", true),
            ("share.session.timeout.ms", "45000", false),
            ("streams.num.standby.replicas", "0", false),
            ("streams.session.timeout.ms", "45000", false),
        ]);
        let names = |kind| Vec::from_iter(changes(kind, &wanted, &present).into_iter().map(|(name, _)| name));
        assert_eq!(names(Kind::Share), ["share.auto.offset.reset", "share.delivery.count.limit", "share.new.override"]);
        assert_eq!(names(Kind::Streams), ["streams.num.standby.replicas"]);
    }
}
