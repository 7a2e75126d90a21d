//! AlterShareGroupOffsets (key 91): makes a share group without members begin anew at other offsets, and creates it if need be (KIP-932).
//!
//! Version 0. The coordinator records the topics, and then has the leaders replace the queues. At offset -1 the group has no queue, and
//! begins where `share.auto.offset.reset` says. Of repeated topics and partitions the first counts.
//!
//! With [`tags::ONLY_MISSING_OFFSETS`], which `ottla queue create` sends, existing queues stay as they are.
//! The group may then have members, as it may if all the topics are mirrored, since those deliver nothing.

use std::sync::Arc;

use ottla_base::{Offset, PartitionIndex};
use ottla_broker::audit::Attempts;
use ottla_broker::error::Failure;
use ottla_broker::groups::{CHANGE_WAIT_MAX, command_leaders};
use ottla_broker::queues::{change_of, check_group};
use ottla_broker::{Broker, wire};
use ottla_coordinator::GroupState;
use ottla_metadata::{AclOperation, Image};
use ottla_protocol::messages::alter_share_group_offsets_request::AlterShareGroupOffsetsRequestTopic as RequestedTopic;
use ottla_protocol::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition as Partition, AlterShareGroupOffsetsResponseTopic as Topic,
};
use ottla_protocol::messages::{AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse};
use ottla_protocol::queue::{QueueAction, QueueCommand};
use ottla_protocol::{ErrorCode, tags};
use ottla_security::acl::{Resource, Rights};

use crate::api::access::Access;
use crate::api::common::assigned_groups::result_of;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for AlterShareGroupOffsetsRequest {
    const ACCESS: Access<Self> =
        Access::Group(AclOperation::Read, |request| &request.group_id, |_, failure, _| refusal(failure));
    const HANDLE: HandleFn<Self> = handle;
}

/// A request that is checked, and not carried out yet.
#[derive(Default)]
struct Plan {
    /// The topics of the response. Each partition without an error has a command, in the same order.
    topics: Vec<Topic>,
    commands: Vec<QueueCommand>,
    /// The names of the topics that have commands.
    names: Vec<String>,
    only_missing: bool,
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: AlterShareGroupOffsetsRequest,
) -> Outcome<AlterShareGroupOffsetsResponse> {
    if let Err(failure) = check_group(&request.group_id) {
        return Outcome::Done(refusal(failure));
    }
    let only_missing = request.unknown_tagged_fields.contains_key(&tags::ONLY_MISSING_OFFSETS);
    let (group_id, image) = (request.group_id.to_string(), broker.image());
    let mut plan = Plan { only_missing, ..Plan::default() };
    for topic in wire::distinct_by(&request.topics, |topic| topic.topic_name.clone()) {
        plan.add(&group_id, topic, &image, &call.rights);
    }
    if plan.commands.is_empty() {
        return Outcome::Done(AlterShareGroupOffsetsResponse::default().with_responses(plan.topics));
    }

    let mut attempts = Attempts::new(&broker.authorization, call.connection);
    // A mirror does this every few seconds.
    if !call.connection.session.is_mirror() {
        for (position, command) in plan.commands.iter().enumerate() {
            change_of(&image, command).into_iter().for_each(|change| attempts.add(position, change));
        }
    }

    let query = broker.query_group(&group_id, |shard, now| match plan.disturbs_no_member(&image) {
        true => shard.admit_new_queues(&group_id, &plan.names, now),
        false => shard.admit_queue_reset(&group_id, &plan.names, now),
    });
    let (broker, memory) = (broker.clone(), call.memory);
    Outcome::later(async move {
        let _memory = memory;
        match result_of("share", &group_id, query.acknowledged().await) {
            Ok(()) => plan.carry_out(&broker, &group_id, attempts).await,
            Err(failure) => {
                attempts
                    .settle((0..plan.commands.len()).map(|position| (position, failure.code.code())).collect())
                    .await;
                refusal(failure)
            }
        }
    })
}

impl Plan {
    fn add(&mut self, group_id: &str, requested: &RequestedTopic, image: &Image, rights: &Rights) {
        let name = requested.topic_name.as_str();
        let allowed = rights.check(AclOperation::Read, Resource::topic(name)).map_err(Failure::unauthorized);
        let found = allowed.and_then(|()| image.topics.by_name(name).ok_or_else(Failure::unknown_topic));
        let topic_id = found.as_ref().map(|topic| wire::topic_id(topic.topic_id)).unwrap_or_default();
        let mut topic = Topic::default().with_topic_name(wire::topic_name(name)).with_topic_id(topic_id);
        let command_count = self.commands.len();
        for requested in wire::distinct_by(&requested.partitions, |partition| partition.partition_index) {
            let partition = PartitionIndex(requested.partition_index);
            let command = found.clone().and_then(|topic| {
                topic.partition(partition).ok_or_else(Failure::unknown_topic)?;
                let (group_id, action) = (group_id.to_owned(), action(requested.start_offset, self.only_missing)?);
                Ok(QueueCommand { group_id, topic_id: topic.topic_id, partition, action })
            });
            let result = Partition::default().with_partition_index(partition.0);
            topic.partitions.push(match command.map(|command| self.commands.push(command)) {
                Ok(()) => result,
                Err(failure) => {
                    result.with_error_code(failure.code.code()).with_error_message(failure.message.map(wire::text))
                }
            });
        }
        self.names.extend((self.commands.len() > command_count).then(|| name.to_owned()));
        self.topics.push(topic);
    }

    fn disturbs_no_member(&self, image: &Image) -> bool {
        let is_mirrored = |name: &String| image.topics.by_name(name).is_some_and(|topic| topic.is_mirrored());
        self.only_missing || self.names.iter().all(is_mirrored)
    }

    async fn carry_out(
        mut self,
        broker: &Arc<Broker>,
        group_id: &str,
        attempts: Attempts<usize>,
    ) -> AlterShareGroupOffsetsResponse {
        let commands = std::mem::take(&mut self.commands);
        let is_wanted = || match state_of(broker, group_id) {
            Some(GroupState::Empty) => true,
            Some(GroupState::Dead) | None => false,
            Some(_) => self.disturbs_no_member(&broker.image()),
        };
        let results = command_leaders(&broker.queues, commands, CHANGE_WAIT_MAX, is_wanted).await;
        attempts.settle(results.iter().map(|it| it.as_ref().err().copied().unwrap_or(0)).enumerate().collect()).await;

        let commanded = self.topics.iter_mut().flat_map(|topic| &mut topic.partitions).filter(|it| it.error_code == 0);
        for (partition, result) in commanded.zip(results) {
            partition.error_code = result.err().unwrap_or_default();
        }
        AlterShareGroupOffsetsResponse::default().with_responses(self.topics)
    }
}

fn action(start_offset: i64, only_missing: bool) -> Result<QueueAction, Failure> {
    match start_offset {
        0.. if only_missing => Ok(QueueAction::Create(Offset(start_offset))),
        _ if only_missing => Err(Failure::new(ErrorCode::InvalidRequest, "the start offset is negative")),
        0.. => Ok(QueueAction::Reset(Offset(start_offset))),
        -1 => Ok(QueueAction::Delete),
        _ => Err(Failure::new(ErrorCode::InvalidRequest, "the start offset is below -1")),
    }
}

/// The state of the group, if it exists and this node still coordinates it.
fn state_of(broker: &Broker, group_id: &str) -> Option<GroupState> {
    let shard = broker.coordinators.groups.of_key(&broker.cluster, group_id);
    let described = shard.and_then(|shard| shard.execute(|shard, _| shard.describe_share_group(group_id)));
    Some(described.ok()?.into_inner().ok()?.state)
}

fn refusal(failure: Failure) -> AlterShareGroupOffsetsResponse {
    AlterShareGroupOffsetsResponse::default()
        .with_error_code(failure.code.code())
        .with_error_message(failure.message.map(wire::text))
}
