//! ElectLeaders (key 43): elects the preferred leaders of partitions, or any leader where there is none (KIP-183, KIP-460).
//!
//! Versions 0 to 2. 1 adds the type of election and an error for the whole response, 2 is flexible.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{CollectMap as _, PartitionIndex, TopicId};
use ottla_broker::audit::Attempts;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, ElectLeaders, ElectionReason, Error, RECORDS_PER_REQUEST_MAX};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use ottla_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse};
use ottla_security::audit::Change;

use crate::api::access::Access;
use crate::api::common::named_partitions::{NamedPartitions, by_topic};
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// Kafka's `ElectionType.PREFERRED`.
const PREFERRED: i8 = 0;
/// Kafka's `ElectionType.UNCLEAN`.
const UNCLEAN: i8 = 1;

impl Handler for ElectLeadersRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::Alter, refusal);
    const HANDLE: HandleFn<Self> = handle;
}

/// The outcome for each partition, by topic name and number.
type Results = Vec<((String, i32), Result<(), Failure>)>;

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: ElectLeadersRequest) -> Outcome<ElectLeadersResponse> {
    let reason = match request.election_type {
        PREFERRED => Ok(ElectionReason::Preferred),
        UNCLEAN => Ok(ElectionReason::Unclean),
        other => Err(Failure::new(ErrorCode::InvalidRequest, format!("Unknown election type {other}"))),
    };
    let named = request.topic_partitions.as_ref().map(|topics| {
        let named = topics.iter().flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic.as_str(), *index)));
        NamedPartitions::find(&broker.image(), named.map(|partition| (partition, ())))
    });

    let mut attempts = Attempts::new(&broker.authorization, call.connection);
    if request.election_type == UNCLEAN {
        let topics = request.topic_partitions.as_ref().map(|all| all.iter().map(|it| it.topic.to_string()).collect());
        attempts.add((), Change::UncleanElection { topics });
    }

    let (version, memory) = (call.version, call.memory);
    let (broker, timeout) = (broker.clone(), wire::millis(request.timeout_ms));
    Outcome::later(async move {
        // The partitions were read from the request and live until the response, so its memory stays charged as long.
        let _memory = memory;
        let elected = match (reason, named) {
            (Ok(reason), Some(named)) => Ok(elect_named(&broker, reason, named, timeout).await),
            (Ok(reason), None) => elect_all(&broker, reason, timeout).await,
            (Err(failure), named) => {
                let refused = named.map_or_else(Vec::new, |named| named.outcomes(Err(failure.clone())));
                return response(refused).with_error_code(failure.code.code());
            }
        };

        let code = match &elected {
            Ok(results) if results.iter().any(|(_, result)| result.is_ok()) => ErrorCode::None,
            Ok(results) => {
                results.iter().find_map(|(_, it)| Some(it.as_ref().err()?.code)).unwrap_or(ErrorCode::ElectionNotNeeded)
            }
            Err(failure) => failure.code,
        };
        attempts.settle(vec![((), code.code())]).await;

        match elected {
            Ok(results) => response(results),
            // Version 0 has no place for the error.
            Err(_) if version == 0 => response(Vec::new()),
            Err(failure) => response(Vec::new()).with_error_code(failure.code.code()),
        }
    })
}

async fn elect_named(
    broker: &Broker,
    reason: ElectionReason,
    named: NamedPartitions<()>,
    timeout: Duration,
) -> Results {
    let partitions: Vec<_> = named.found().map(|(topic_id, index, ())| (topic_id, index)).collect();
    let decided = match partitions.is_empty() {
        true => Ok(Vec::new()),
        false => broker.controller.decide(ElectLeaders { reason, partitions: Some(partitions) }, timeout).await,
    };
    named.outcomes(decided.map(|results| results.into_iter().map(|(_, _, result)| result).collect()))
}

/// Elects the leaders of all partitions that need it. The response leaves out the others, as in Kafka.
async fn elect_all(broker: &Broker, reason: ElectionReason, timeout: Duration) -> Result<Results, Failure> {
    let mut results: BTreeMap<(TopicId, PartitionIndex), Result<(), Error>> = BTreeMap::new();
    loop {
        let decided = broker.controller.decide(ElectLeaders { reason, partitions: None }, timeout).await?;
        let elected = decided.iter().filter(|(_, _, result)| result.is_ok()).count();
        results.extend(decided.into_iter().map(|(topic_id, index, result)| ((topic_id, index), result)));
        // One decision has room for so many. If it was full, there may be more to elect.
        if elected < RECORDS_PER_REQUEST_MAX {
            break;
        }
    }
    let image = broker.image();
    let named = results.into_iter().filter_map(|((topic_id, index), result)| {
        let topic = image.topics.by_id(topic_id)?;
        Some(((topic.name.to_string(), index.0), result.map_err(Failure::from)))
    });
    let by_name = named.collect_map();
    Ok(by_name.into_iter().collect())
}

fn response(results: Results) -> ElectLeadersResponse {
    let partition = |(index, result): (i32, Result<(), Failure>)| {
        let partition = PartitionResult::default().with_partition_id(index).with_error_message(None);
        match result {
            Ok(()) => partition,
            Err(Failure { code, message, .. }) => {
                partition.with_error_code(code.code()).with_error_message(message.map(wire::text))
            }
        }
    };
    let topics = by_topic(results).into_iter().map(|(topic, partitions)| {
        ReplicaElectionResult::default()
            .with_topic(wire::topic_name(topic))
            .with_partition_result(partitions.into_iter().map(partition).collect())
    });
    ElectLeadersResponse::default().with_replica_election_results(topics.collect())
}

fn refusal(request: &ElectLeadersRequest, failure: Failure, version: i16) -> ElectLeadersResponse {
    let refused = PartitionResult::default()
        .with_error_code(failure.code.code())
        .with_error_message(failure.message.map(wire::text));
    let topics = request.topic_partitions.iter().flatten().map(|topic| {
        let partitions = topic.partitions.iter().map(|index| refused.clone().with_partition_id(*index));
        ReplicaElectionResult::default().with_topic(topic.topic.clone()).with_partition_result(partitions.collect())
    });
    let response = ElectLeadersResponse::default().with_replica_election_results(topics.collect());
    if version == 0 { response } else { response.with_error_code(refused.error_code) }
}
