//! CreatePartitions (key 37): adds partitions to topics (KIP-195), or only validates that.
//!
//! Versions 0 to 3; 2 is flexible, 3 has its own quota error (KIP-599). The response comes when the brokers
//! serve the new partitions. Results are in the order of the request, one for each name.
//!
//! Unlike in Kafka, `__consumer_offsets` cannot get more partitions. The number of partitions decides which of them a group belongs to, so
//! groups and their offsets would be looked up in the wrong partition. Nor can a new partition replace one that a recovery has forgotten.

use std::sync::Arc;

use ottla_base::{BrokerId, TopicName};
use ottla_broker::error::Failure;
use ottla_broker::topics::internal::{CONSUMER_OFFSETS, QUEUE_STATE, TRANSACTION_STATE};
use ottla_broker::{Broker, streams, wire};
use ottla_metadata::{AclOperation, CreatePartitions, Error, Image, NewPartitions};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use ottla_protocol::messages::{CreatePartitionsRequest, CreatePartitionsResponse};
use ottla_security::acl::{Resource, Rights};

use crate::api::access::Access;
use crate::api::common::by_topic::{TopicChange, outcomes, read_by_name, valid_changes};
use crate::api::common::mutations::Mutations;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The first version that knows THROTTLING_QUOTA_EXCEEDED (KIP-599).
const QUOTA_ERROR_FROM: i16 = 3;

impl Handler for CreatePartitionsRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: CreatePartitionsRequest) -> Outcome<CreatePartitionsResponse> {
    let mut changes = read_by_name(
        &request.topics,
        |topic| topic.name.as_str(),
        |topic| new_partitions(&call.rights, topic).and_then(|new| check_not_a_stream(&broker.image(), new)),
    );
    let mut mutations = Mutations::new(&broker.quotas, &call, QUOTA_ERROR_FROM);
    let broker = broker.clone();
    let (timeout, validate_only, memory) = (wire::millis(request.timeout_ms), request.validate_only, call.memory);
    Outcome::later(async move {
        // The changes were read from the request and live until the response, so its memory stays charged as long.
        let _memory = memory;
        for TopicChange { change, .. } in &mut changes {
            if let Ok(new) = change
                && added_partitions(&broker.image(), new) > 0
                && let Err(failure) = broker.strays.check_growth(&new.name).await
            {
                *change = Err(failure);
            }
        }
        if !validate_only {
            mutations.charge(&mut changes, |new| added_partitions(&broker.image(), new));
        }

        let topics = valid_changes(&changes);
        let decided = if topics.is_empty() {
            Ok(Vec::new())
        } else {
            broker.topic_creator.add_partitions(CreatePartitions { topics, validate_only }, timeout).await
        };
        mutations.settle(decided.as_deref().unwrap_or_default());
        response(changes, decided)
    })
}

fn added_partitions(image: &Image, new: &NewPartitions) -> usize {
    let count = usize::try_from(new.count).unwrap_or(0);
    image.topics.by_name(new.name.as_str()).map_or(0, |topic| count.saturating_sub(topic.partitions.len()))
}

fn new_partitions(rights: &Rights, topic: &CreatePartitionsTopic) -> Result<NewPartitions, Failure> {
    rights.check(AclOperation::Alter, Resource::topic(&topic.name))?;
    // A topic with an invalid name cannot exist.
    let name = TopicName::new(topic.name.as_str()).map_err(|_| Failure::unknown_topic())?;
    if name.as_str() == CONSUMER_OFFSETS {
        return Err(Failure::new(ErrorCode::InvalidRequest, "Groups would lose their offsets with more partitions"));
    }
    if name.as_str() == TRANSACTION_STATE {
        return Err(Failure::new(ErrorCode::InvalidRequest, "Transactions would be lost with more partitions"));
    }
    if name.as_str() == QUEUE_STATE {
        return Err(Failure::new(
            ErrorCode::InvalidRequest,
            "Share groups would lose their progress with more partitions",
        ));
    }
    let assignments = topic.assignments.as_ref().map(|assignments| {
        let replicas = assignments.iter().map(|assignment| assignment.broker_ids.iter().map(|id| BrokerId(id.0)));
        replicas.map(Iterator::collect).collect()
    });
    Ok(NewPartitions { name, count: topic.count, assignments })
}

/// With more partitions, the key that Redis clients use would no longer name a stream.
fn check_not_a_stream(image: &Image, new: NewPartitions) -> Result<NewPartitions, Failure> {
    let topic = image.topics.by_name(new.name.as_str());
    if new.count > 1 && topic.is_some_and(|topic| topic.partitions.len() == 1 && streams::is_marked(topic)) {
        let message = "A Redis stream has one partition; set redis.stream=false once no Redis client uses its key";
        return Err(Failure::new(ErrorCode::InvalidPartitions, message));
    }
    Ok(new)
}

fn response(
    changes: Vec<TopicChange<String, NewPartitions>>,
    decided: Result<Vec<Result<(), Error>>, Failure>,
) -> CreatePartitionsResponse {
    let result = |(name, outcome): (String, Result<_, Failure>)| {
        let result = CreatePartitionsTopicResult::default().with_name(wire::topic_name(name));
        match outcome {
            Ok(_) => result.with_error_message(None),
            Err(failure) => {
                result.with_error_code(failure.code.code()).with_error_message(failure.message.map(wire::text))
            }
        }
    };
    CreatePartitionsResponse::default().with_results(outcomes(changes, decided).map(result).collect())
}

#[cfg(test)]
mod tests {
    use ottla_protocol::messages::create_partitions_request::CreatePartitionsAssignment;

    use super::*;

    fn topic(name: &'static str) -> CreatePartitionsTopic {
        CreatePartitionsTopic::default().with_name(wire::topic_name(name)).with_count(3).with_assignments(None)
    }

    #[test]
    fn consumer_offsets_gets_no_more_partitions() {
        let refused = new_partitions(&Rights::UNLIMITED, &topic(CONSUMER_OFFSETS)).unwrap_err();
        assert_eq!(refused.code, ErrorCode::InvalidRequest);
    }

    #[test]
    fn a_null_assignment_differs_from_an_empty_one() {
        let assigned = |assignments: Option<Vec<Vec<i32>>>| {
            let wire = assignments.map(|assignments| {
                let assignment = |ids: Vec<i32>| {
                    let ids = ids.into_iter().map(ottla_protocol::messages::BrokerId).collect();
                    CreatePartitionsAssignment::default().with_broker_ids(ids)
                };
                assignments.into_iter().map(assignment).collect()
            });
            new_partitions(&Rights::UNLIMITED, &topic("a").with_assignments(wire)).unwrap().assignments
        };
        assert_eq!(assigned(None), None);
        assert_eq!(assigned(Some(vec![])), Some(vec![]));
        assert_eq!(assigned(Some(vec![vec![1, 2]])), Some(vec![vec![BrokerId(1), BrokerId(2)]]));
    }
}
