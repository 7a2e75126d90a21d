//! The administration of queues: the configs of a group, and commands to a partition's leader.

use std::time::Duration;

use history::queues::Group;
use ottla_base::{PartitionIndex, TopicId};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ottla_protocol::messages::{IncrementalAlterConfigsRequest, StrBytes};
use ottla_protocol::queue::{self, QueueAction, QueueCommand, QueueReply, QueueStatus};

use super::{TOPIC, error_code, group_id, partition_id};
use crate::client::ClientContext;
use crate::queue_options::ShareGroupPlan;

/// Time limit for a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(8);

/// The resource type of a group's configs.
const GROUP_RESOURCE: i8 = 32;

// The operations on a config.
const SET: i8 = 0;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// Sets the configs of a group. Retries until that succeeds; the caller sets a deadline.
pub(crate) async fn configure(context: &mut ClientContext, plan: &ShareGroupPlan) {
    alter(context, plan.group, SET, plan.configs()).await;
}

/// Pauses or resumes the queues of a group, in the same way.
pub(crate) async fn set_paused(context: &mut ClientContext, group: Group, is_paused: bool) {
    let operation = if is_paused { APPEND } else { SUBTRACT };
    alter(context, group, operation, vec![("share.paused.topics", TOPIC.to_owned())]).await;
    context.journal.trace(format_args!("{group} is paused: {is_paused}"));
}

async fn alter(context: &mut ClientContext, group: Group, operation: i8, configs: Vec<(&'static str, String)>) {
    let config = |(name, value): (&'static str, String)| {
        AlterableConfig::default()
            .with_name(StrBytes::from_static_str(name))
            .with_config_operation(operation)
            .with_value(Some(StrBytes::from_string(value)))
    };
    let resource = AlterConfigsResource::default()
        .with_resource_type(GROUP_RESOURCE)
        .with_resource_name(StrBytes::from_string(group_id(group)))
        .with_configs(configs.into_iter().map(config).collect());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    loop {
        let response = context.cluster.call(1, &request, RESPONSE_TIMEOUT).await.unwrap_or_default();
        match response.responses.first().map(|result| (error_code(result.error_code), &result.error_message)) {
            Some((ErrorCode::None, _)) => return,
            Some((code, message)) if !code.is_retriable() => {
                return context.journal.violation(format_args!("the configs of a group are refused: {message:?}"));
            }
            _ => context.cluster.back_off().await,
        }
    }
}

/// Asks once for the state of a queue.
pub(crate) async fn describe(context: &mut ClientContext, group: Group, partition: i32) -> Option<QueueStatus> {
    match run(context, group, partition, QueueAction::Describe).await? {
        QueueReply::Status(status) => Some(*status),
        _ => None,
    }
}

/// Sends a command once. Returns `None` if it is not known to have been carried out.
pub(super) async fn run(
    context: &mut ClientContext,
    group: Group,
    partition: i32,
    action: QueueAction,
) -> Option<QueueReply> {
    // This also looks up the topic's id.
    context.cluster.leader(TOPIC, partition).await.ok()??;
    let topic_id = TopicId(ottla_base::Uuid(*context.cluster.topic_id(TOPIC).as_bytes()));
    let command = QueueCommand { group_id: group_id(group), topic_id, partition: PartitionIndex(partition), action };
    let request = queue::request_of(&[command]);
    let response = context.call_leader(partition_id(partition), 1, &request, RESPONSE_TIMEOUT).await.ok()?;
    let result = queue::results_of(&response).and_then(|mut results| results.pop());
    let code = match result.unwrap_or(Err(response.error_code)) {
        Ok(reply) => return Some(reply),
        Err(code) => error_code(code),
    };
    // A queue with `queue.max.open.records` reopens nothing, and cancellations have a limit too.
    if !code.is_retriable() && code != ErrorCode::PolicyViolation {
        context.journal.violation(format_args!("a command for {group} in {partition} is answered {code}"));
    }
    context.doubt_leader(partition_id(partition));
    None
}
