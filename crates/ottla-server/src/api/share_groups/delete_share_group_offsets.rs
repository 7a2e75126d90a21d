//! DeleteShareGroupOffsets (key 92): deletes the queues in some topics of a share group that has no members (KIP-932).
//!
//! Version 0. The coordinator records the deletion, and the response waits until the leaders have carried it out.

use std::sync::Arc;

use ottla_base::TopicId;
use ottla_broker::audit::Attempts;
use ottla_broker::error::Failure;
use ottla_broker::groups::queues_deleted;
use ottla_broker::queues::check_group;
use ottla_broker::{Broker, wire};
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic as Topic;
use ottla_protocol::messages::{DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse};
use ottla_security::acl::Resource;
use ottla_security::audit::Change;

use crate::api::access::Access;
use crate::api::common::assigned_groups::result_of;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for DeleteShareGroupOffsetsRequest {
    const ACCESS: Access<Self> =
        Access::Group(AclOperation::Delete, |request| &request.group_id, |_, failure, _| refusal(failure));
    const HANDLE: HandleFn<Self> = handle;
}

/// The name of a topic in the request, and its id.
type Named = (String, Result<TopicId, Failure>);

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: DeleteShareGroupOffsetsRequest,
) -> Outcome<DeleteShareGroupOffsetsResponse> {
    if let Err(failure) = check_group(&request.group_id) {
        return Outcome::Done(refusal(failure));
    }
    let (group_id, image) = (request.group_id.to_string(), broker.image());
    let find = |name: String| -> Named {
        let allowed = call.rights.check(AclOperation::Read, Resource::topic(&name)).map_err(Failure::unauthorized);
        let found = allowed.and_then(|()| image.topics.by_name(&name).ok_or_else(Failure::unknown_topic));
        (name, found.map(|topic| topic.topic_id))
    };
    let names = wire::distinct(request.topics.iter().map(|topic| topic.topic_name.to_string()));
    let named = Vec::from_iter(names.into_iter().map(find));
    let topic_ids = Vec::from_iter(named.iter().filter_map(|(_, found)| found.as_ref().ok().copied()));
    if topic_ids.is_empty() {
        return Outcome::Done(response(named, &[]));
    }

    let mut attempts = Attempts::new(&broker.authorization, call.connection);
    for (name, _) in named.iter().filter(|(_, found)| found.is_ok()) {
        attempts.add(name.clone(), Change::OffsetsDeleted { group: group_id.clone(), topics: vec![name.clone()] });
    }

    let query = broker.query_group(&group_id, |shard, now| shard.delete_queues(&group_id, &topic_ids, now));
    let (broker, memory) = (broker.clone(), call.memory);
    Outcome::later(async move {
        let _memory = memory;
        let deleted = async {
            let topic_ids = result_of("share", &group_id, query.acknowledged().await)?;
            queues_deleted(&broker.share_groups, &group_id, &topic_ids).await?;
            Ok(topic_ids)
        };
        let names = Vec::from_iter(named.iter().map(|(name, _)| name.clone()));
        let response = deleted.await.map_or_else(refusal, |topic_ids| response(named, &topic_ids));

        let codes = response.responses.iter().map(|it| it.error_code).chain(std::iter::repeat(response.error_code));
        let codes = names.into_iter().zip(codes).collect();
        attempts.settle(codes).await;
        response
    })
}

fn response(named: Vec<Named>, deleted: &[TopicId]) -> DeleteShareGroupOffsetsResponse {
    let topics = named.into_iter().map(|(name, found)| {
        let topic = Topic::default().with_topic_name(wire::topic_name(name));
        let failure = match found {
            Ok(topic_id) if deleted.contains(&topic_id) => return topic.with_topic_id(wire::topic_id(topic_id)),
            // The message is Kafka's.
            Ok(_) => Failure::new(ErrorCode::UnknownTopicOrPartition, "There is no offset information to delete."),
            Err(failure) => failure,
        };
        topic.with_error_code(failure.code.code()).with_error_message(failure.message.map(wire::text))
    });
    DeleteShareGroupOffsetsResponse::default().with_responses(topics.collect())
}

fn refusal(failure: Failure) -> DeleteShareGroupOffsetsResponse {
    DeleteShareGroupOffsetsResponse::default()
        .with_error_code(failure.code.code())
        .with_error_message(failure.message.map(wire::text))
}
