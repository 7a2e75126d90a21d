//! AddPartitionsToTxn (key 24): adds partitions to a transaction, all of them or none.
//!
//! Versions 0 to 5. Clients of the older generation send 0 to 3: 2 knows PRODUCER_FENCED, 3 is flexible. From 4 on the leaders of
//! partitions send it, for several transactions at once: they add a partition for a client of the newer generation, or verify that one of
//! the older has done so (KIP-890).

use std::sync::Arc;

use futures_util::future::join_all;
use ottla_base::{PartitionIndex, TopicPartition};
use ottla_broker::topics::internal::is_internal_in;
use ottla_broker::transactions::{AddPartitions, Stamp, add_partitions, add_partitions_of_client};
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, Image, TopicState};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use ottla_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use ottla_protocol::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, TransactionalId};
use ottla_security::acl::{Resource, Rights};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The first version that brokers send.
const OF_BROKERS_FROM: i16 = 4;

impl Handler for AddPartitionsToTxnRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut AddPartitionsToTxnResponse) -> impl Iterator<Item = &mut i16> {
        let batched = response.results_by_transaction.iter_mut().flat_map(|result| &mut result.topic_results);
        let topics = batched.chain(&mut response.results_by_topic_v3_and_below);
        let partitions = topics.flat_map(|topic| &mut topic.results_by_partition);
        partitions.map(|partition| &mut partition.partition_error_code).chain([&mut response.error_code])
    }

    fn is_from_broker(broker: &Broker, request: &AddPartitionsToTxnRequest) -> bool {
        let first = request.transactions.first().and_then(|transaction| transaction.topics.first());
        first.is_some_and(|topic| Stamp::of(&broker.cluster, &topic.unknown_tagged_fields).is_some())
    }
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: AddPartitionsToTxnRequest,
) -> Outcome<AddPartitionsToTxnResponse> {
    let Call { version, rights, memory, .. } = call;
    let (broker, response) = (broker.clone(), AddPartitionsToTxnResponse::default());
    Outcome::begun(async move {
        let _memory = memory;
        if version < OF_BROKERS_FROM {
            let codes = add_for_client(&broker, &rights, &request).await;
            return response.with_results_by_topic_v3_and_below(results(&request.v3_and_below_topics, codes));
        }
        if let Err(code) = rights.check(AclOperation::ClusterAction, Resource::CLUSTER) {
            return response.with_error_code(code.code());
        }
        let results = request.transactions.iter().map(|transaction| add_for_broker(&broker, transaction));
        response.with_results_by_transaction(join_all(results).await)
    })
}

async fn add_for_client(broker: &Broker, rights: &Rights, request: &AddPartitionsToTxnRequest) -> Vec<ErrorCode> {
    let (id, topics) = (&request.v3_and_below_transactional_id, &request.v3_and_below_topics);
    let for_all = |code| vec![code; topics.iter().map(|topic| topic.partitions.len()).sum()];
    if let Err(code) = rights.check(AclOperation::Write, Resource::transactional_id(id)) {
        return for_all(code);
    }
    let image = broker.image();
    let may_write = |topic: &AddPartitionsToTxnTopic| match is_internal_in(&image, &topic.name) {
        true => Err(ErrorCode::TopicAuthorizationFailed),
        false => {
            rights.check(AclOperation::Write, Resource::topic(&topic.name))?;
            check_writable(&image, &topic.name)
        }
    };
    let partitions = match find(&image, topics, may_write) {
        Ok(partitions) => partitions,
        Err(codes) => return codes,
    };
    let producer = wire::producer(request.v3_and_below_producer_id, request.v3_and_below_producer_epoch);
    for_all(
        add_partitions_of_client(&broker.transactions, id, producer, &partitions)
            .await
            .err()
            .unwrap_or(ErrorCode::None),
    )
}

async fn add_for_broker(broker: &Broker, transaction: &AddPartitionsToTxnTransaction) -> AddPartitionsToTxnResult {
    // Markers go to the topic that has the name here, so the sender must mean the same one. A mirrored one gets none: the
    // sender knows of its promotion, and asks again.
    let is_same = |topic: &AddPartitionsToTxnTopic| {
        let image = broker.image();
        check_writable(&image, &topic.name).map_err(|_| ErrorCode::UnknownTopicOrPartition)?;
        let known = image.topics.by_name(&topic.name).map(|known| known.topic_id);
        let differs =
            Stamp::of(&broker.cluster, &topic.unknown_tagged_fields).is_some_and(|it| Some(it.topic_id) != known);
        if differs { Err(ErrorCode::UnknownTopicOrPartition) } else { Ok(()) }
    };
    let found = find(&broker.image(), &transaction.topics, is_same);
    let codes = match found {
        Ok(partitions) => {
            let producer = wire::producer(transaction.producer_id, transaction.producer_epoch);
            let request = AddPartitions {
                transactional_id: transaction.transactional_id.to_string(),
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                partitions,
                verify_only: transaction.verify_only,
            };
            add_partitions(&broker.transactions, &request).await
        }
        Err(codes) => codes,
    };
    AddPartitionsToTxnResult::default()
        .with_transactional_id(TransactionalId(wire::text(transaction.transactional_id.as_str())))
        .with_topic_results(results(&transaction.topics, codes))
}

/// Errors: POLICY_VIOLATION for a mirrored topic, and during its promotion a code at which all producers retry.
fn check_writable(image: &Image, topic: &str) -> Result<(), ErrorCode> {
    match image.topics.by_name(topic).and_then(|topic| topic.mirror_state()) {
        Some(TopicState::Mirroring) => Err(ErrorCode::PolicyViolation),
        Some(TopicState::Stopping(_)) => Err(ErrorCode::ConcurrentTransactions),
        Some(TopicState::Promoted(_)) | None => Ok(()),
    }
}

/// The partitions of `topics`, if all exist and pass `check`. Otherwise a code for each, OPERATION_NOT_ATTEMPTED for those that do.
fn find(
    image: &Image,
    topics: &[AddPartitionsToTxnTopic],
    check: impl Fn(&AddPartitionsToTxnTopic) -> Result<(), ErrorCode>,
) -> Result<Vec<TopicPartition>, Vec<ErrorCode>> {
    let mut found = Vec::new();
    for topic in topics {
        let checked = check(topic);
        let existing = |index| wire::existing_partition(image, &topic.name, PartitionIndex(index));
        found.extend(topic.partitions.iter().map(|index| checked.and_then(|()| existing(*index))));
    }
    if found.iter().all(Result::is_ok) {
        return Ok(found.into_iter().flatten().collect());
    }
    Err(found.into_iter().map(|found| found.err().unwrap_or(ErrorCode::OperationNotAttempted)).collect())
}

/// The results that have `codes` for the partitions, in the order of `topics`.
fn results(topics: &[AddPartitionsToTxnTopic], codes: Vec<ErrorCode>) -> Vec<AddPartitionsToTxnTopicResult> {
    let mut codes = codes.into_iter();
    let result = |topic: &AddPartitionsToTxnTopic| {
        let partitions = topic.partitions.iter().zip(&mut codes).map(|(index, code)| {
            AddPartitionsToTxnPartitionResult::default()
                .with_partition_index(*index)
                .with_partition_error_code(code.code())
        });
        AddPartitionsToTxnTopicResult::default()
            .with_name(wire::topic_name(topic.name.as_str()))
            .with_results_by_partition(partitions.collect())
    };
    topics.iter().map(result).collect()
}
