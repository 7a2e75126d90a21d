//! The common form of AlterConfigs and IncrementalAlterConfigs. Source of the messages: Kafka `ConfigAdminManager`.

use std::collections::BTreeMap;

use ottla_base::{BrokerId, TopicName};
use ottla_metadata::ConfigResource;
use ottla_protocol::messages::StrBytes;
use ottla_protocol::{ErrorCode, ResourceType};
use ottla_settings::Operation;

use super::invalid;
use crate::error::Failure;
use crate::wire;

// The codes of operations. Source: Kafka `AlterConfigOp.OpType`.
/// Sets a value.
pub const SET: i8 = 0;
/// Returns a setting to its default.
pub const DELETE: i8 = 1;
/// Adds items to a list.
pub const APPEND: i8 = 2;
/// Removes items from a list.
pub const SUBTRACT: i8 = 3;

/// The most characters of an error's message. It may repeat a value, and early versions cannot carry a text of any
/// length.
const MESSAGE_CHARS_MAX: usize = 2000;

/// The operations on one resource, by the names of the settings.
pub type Operations = BTreeMap<String, Operation>;

/// The treatment of the settings that a request does not name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// They stay.
    Incremental,
    /// They are deleted.
    Replace,
}

/// One resource of a request.
pub struct ResourceRequest {
    /// The code of the resource's type.
    pub type_code: i8,
    /// The resource's name.
    pub name: String,
    /// The name, the operation's code and the value of each config.
    pub configs: Vec<(StrBytes, i8, Option<StrBytes>)>,
}

/// The place of the settings that a request changes.
pub(super) enum Target {
    Metadata(ConfigResource),
    Loggers,
}

impl ResourceRequest {
    /// Reads the configs. Errors: INVALID_REQUEST.
    pub fn operations(&self) -> Result<Operations, Failure> {
        let mut operations = Operations::new();
        for (name, code, value) in self.configs.iter().cloned() {
            let operation = match (code, value.map(|value| value.to_string())) {
                (DELETE, _) => Operation::Delete,
                (_, None) => return invalid(format!("Null value not supported for : {name}")),
                (SET, Some(value)) => Operation::Set(value),
                (APPEND, Some(value)) => Operation::Append(value),
                (SUBTRACT, Some(value)) => Operation::Subtract(value),
                _ => return invalid(format!("Unknown operation type {code}")),
            };
            if operations.insert(name.to_string(), operation).is_some() {
                return invalid("Error due to duplicate config keys");
            }
        }
        Ok(operations)
    }

    /// The resource that is named. A broker alters only itself, because it alone can check the result against its
    /// static settings.
    pub(super) fn target(&self, own_id: BrokerId, mode: Mode) -> Result<Target, Failure> {
        let resource = match (ResourceType::of(self.type_code), self.name.as_str()) {
            (Some(ResourceType::Topic), "") => return invalid("Default topic resources are not allowed."),
            (Some(ResourceType::Topic), name) => {
                ConfigResource::Topic(TopicName::new(name).map_err(|cause| Failure::invalid_topic_name(name, &cause))?)
            }
            (Some(ResourceType::Broker), "") => ConfigResource::ClusterDefault,
            (Some(ResourceType::Broker), name) => ConfigResource::Broker(check_id(own_id, name)?),
            (Some(ResourceType::Group), "") => return invalid("Default group resources are not allowed."),
            (Some(ResourceType::ClientMetrics), "") => return invalid("Subscription name can't be empty"),
            (_, name) if i16::try_from(name.len()).is_err() => return invalid("The resource's name is too long."),
            (Some(ResourceType::Group), name) => ConfigResource::Group(name.to_owned()),
            (Some(ResourceType::ClientMetrics), name) => ConfigResource::ClientMetrics(name.to_owned()),
            (Some(ResourceType::BrokerLogger), name) if mode == Mode::Incremental => {
                return check_id(own_id, name).map(|_| Target::Loggers);
            }
            (Some(ResourceType::BrokerLogger) | None, _) => {
                return invalid(format!("Unknown resource type {}", self.type_code));
            }
        };
        Ok(Target::Metadata(resource))
    }
}

fn check_id(own_id: BrokerId, name: &str) -> Result<BrokerId, Failure> {
    match name.parse::<i32>() {
        Ok(id) if id == own_id.0 => Ok(own_id),
        Ok(_) => invalid(format!("Unexpected broker id, expected {own_id}, but received {name}")),
        Err(_) => invalid(format!("Node id must be an integer, but it is: {name}")),
    }
}

/// The outcome for a resource as the response carries it.
pub fn code_and_message(outcome: Result<(), Failure>) -> (i16, Option<StrBytes>) {
    let Failure { code, message, .. } = outcome.err().unwrap_or_else(|| ErrorCode::None.into());
    (code.code(), message.map(|message| wire::text(format_args!("{message:.MESSAGE_CHARS_MAX$}"))))
}
