//! The parts that the handlers of consumer, share and streams groups have in common.

use ottla_broker::coordinators::Query;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_coordinator::{DescribedConsumerGroup, Error};
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{GroupId, TopicName};
use ottla_security::acl::{Resource, Rights};

/// Checks that the broker serves groups of `protocol`.
pub(crate) fn check_protocol(broker: &Broker, protocol: &str) -> Result<(), Failure> {
    if broker.settings().groups.group_coordinator_rebalance_protocols.iter().any(|it| it == protocol) {
        return Ok(());
    }
    let message = format!("the {protocol} protocol is disabled: group.coordinator.rebalance.protocols lacks it");
    Err(Failure::new(ErrorCode::UnsupportedVersion, message))
}

/// Errors: TOPIC_AUTHORIZATION_FAILED if a heartbeat subscribes to a topic that the client may not describe.
pub(crate) fn check_subscribed(rights: &Rights, topics: Option<&[TopicName]>) -> Result<(), Failure> {
    for topic in topics.unwrap_or_default() {
        rights.check(AclOperation::Describe, Resource::topic(topic))?;
    }
    Ok(())
}

/// Returns the distinct `group_ids`, and a query for each. Only those that are served and that the client may describe reach `describe`.
pub(crate) fn query_each<R>(
    group_ids: &[GroupId],
    rights: &Rights,
    check_served: impl Fn(&str) -> Result<(), Failure>,
    describe: impl Fn(&str) -> Query<R>,
) -> (Vec<String>, Vec<Query<R>>) {
    let group_ids = wire::distinct(group_ids.iter().map(|group_id| group_id.to_string()));
    let query = |group_id: &String| {
        let served = check_served(group_id).map_err(|failure| failure.code);
        match served.and_then(|()| rights.check(AclOperation::Describe, Resource::group(group_id))) {
            Ok(()) if group_id.is_empty() => Query::rejected(ErrorCode::InvalidGroupId),
            Ok(()) => describe(group_id),
            Err(code) => Query::rejected(code),
        }
    };
    let queries = group_ids.iter().map(query).collect();
    (group_ids, queries)
}

/// The result of a query about a group of `group_type`, for a client that administers it. The messages are Kafka's.
pub(crate) fn result_of<R>(
    group_type: &str,
    group_id: &str,
    reply: Result<Result<R, Error>, ErrorCode>,
) -> Result<R, Failure> {
    reply?.map_err(|error| {
        let message = match error {
            Error::GroupNotFound => format!("Group {group_id} not found."),
            Error::OtherGroupType => format!("Group {group_id} is not a {group_type} group."),
            Error::NonEmptyGroup => "The group is not empty.".to_owned(),
            Error::EmptyGroupId => "The group id is invalid.".to_owned(),
            _ => return error.into(),
        };
        Failure::new(Failure::from(error).code, message)
    })
}

/// Errors: TOPIC_AUTHORIZATION_FAILED if the group has partitions of a topic that the client may not describe.
pub(crate) fn check_assigned<M>(rights: &Rights, group: &DescribedConsumerGroup<M>) -> Result<(), Failure> {
    let assigned = group.members.iter().flat_map(|member| member.assignment.iter().chain(&member.target));
    for topic in wire::distinct(assigned.map(|partitions| &*partitions.topic)) {
        let message = "The group has described topic(s) that the client is not authorized to describe.";
        rights.check(AclOperation::Describe, Resource::topic(topic)).map_err(|code| Failure::new(code, message))?;
    }
    Ok(())
}
