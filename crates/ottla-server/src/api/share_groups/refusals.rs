//! The refusals of a share group's coordinator, in Kafka's words.

use ottla_broker::error::Failure;
use ottla_coordinator::Error;
use ottla_protocol::ErrorCode;

/// The result of a query about the group `group_id`, for a client that administers it.
pub(super) fn result_of<R>(group_id: &str, reply: Result<Result<R, Error>, ErrorCode>) -> Result<R, Failure> {
    reply?.map_err(|error| {
        let message = match error {
            Error::GroupNotFound => format!("Group {group_id} not found."),
            Error::OtherGroupType => format!("Group {group_id} is not a share group."),
            Error::NonEmptyGroup => "The group is not empty.".to_owned(),
            Error::EmptyGroupId => "The group id is invalid.".to_owned(),
            _ => return error.into(),
        };
        Failure::new(Failure::from(error).code, message)
    })
}
