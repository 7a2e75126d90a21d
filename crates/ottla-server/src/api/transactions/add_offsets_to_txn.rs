//! AddOffsetsToTxn (key 25): adds the partition of `__consumer_offsets` that has a group's offsets to a transaction.
//!
//! Versions 0 to 4. 2 knows PRODUCER_FENCED, 3 is flexible. Only clients of the older generation send it. They look for the group's
//! coordinator afterwards, so this may be the first use of the topic, and creates it.

use std::sync::Arc;

use ottla_base::TopicPartition;
use ottla_broker::coordinators::{create_topic, partition_of};
use ottla_broker::topics::internal::CONSUMER_OFFSETS;
use ottla_broker::transactions::add_partitions_of_client;
use ottla_broker::{Broker, wire};
use ottla_coordinator::Producer;
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use ottla_security::acl::Resource;

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for AddOffsetsToTxnRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut AddOffsetsToTxnResponse) -> impl Iterator<Item = &mut i16> {
        [&mut response.error_code].into_iter()
    }
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: AddOffsetsToTxnRequest) -> Outcome<AddOffsetsToTxnResponse> {
    let (id, group_id) = (request.transactional_id.to_string(), request.group_id.to_string());
    let allowed = call.rights.check(AclOperation::Write, Resource::transactional_id(&id));
    if let Err(code) = allowed.and_then(|()| call.rights.check(AclOperation::Read, Resource::group(&group_id))) {
        return Outcome::Done(response(Err(code)));
    }
    let (broker, producer) = (broker.clone(), wire::producer(request.producer_id, request.producer_epoch));
    Outcome::begun(async move { response(add(&broker, &id, producer, &group_id).await) })
}

async fn add(broker: &Broker, id: &str, producer: Producer, group_id: &str) -> Result<(), ErrorCode> {
    create_topic(&broker.topic_creator, broker.settings(), CONSUMER_OFFSETS)
        .await
        .map_err(|_| ErrorCode::CoordinatorNotAvailable)?;
    let partition = partition_of_group(broker, group_id).ok_or(ErrorCode::CoordinatorNotAvailable)?;
    add_partitions_of_client(&broker.transactions, id, producer, &[partition]).await
}

fn partition_of_group(broker: &Broker, group_id: &str) -> Option<TopicPartition> {
    let image = broker.image();
    wire::existing_partition(&image, CONSUMER_OFFSETS, partition_of(CONSUMER_OFFSETS, group_id, &image)?).ok()
}

fn response(added: Result<(), ErrorCode>) -> AddOffsetsToTxnResponse {
    AddOffsetsToTxnResponse::default().with_error_code(added.err().unwrap_or(ErrorCode::None).code())
}
