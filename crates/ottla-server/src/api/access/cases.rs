//! A request of each API, with the rights that it needs. `tests/table.rs` runs them, and generates `docs/reference/permissions.md`.

use std::any::Any;

use futures_util::future::LocalBoxFuture;
use ottla_base::{Offset, PartitionIndex};
use ottla_broker::wire::{named_topic_id, text, topic_name};
use ottla_metadata::AclOperation::*;
use ottla_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_protocol::messages::offset_fetch_request::{OffsetFetchRequestTopic, OffsetFetchRequestTopics};
use ottla_protocol::messages::*;
use ottla_protocol::queue::{self, QueueAction, QueueCommand};
use ottla_protocol::{ApiKey, ErrorCode, Request, ResourceType, Response};
use ottla_security::acl::Resource;

use super::testing::{
    GROUP, MEMBER, OWNER, Right, TOKEN, TOPIC, TRANSACTION, World, batch, group, message, topic, transactional_batch,
};

const CLUSTER: Resource<'_> = Resource::CLUSTER;
const NEW_TOPIC: Resource<'_> = Resource::topic("new");

/// Sends a request as a user in a version, and returns the response as text.
type SendFn = dyn for<'a> Fn(&'a World, &'a str, i16) -> LocalBoxFuture<'a, String>;

/// One row of the table.
pub(super) struct Case {
    pub(super) api: ApiKey,
    pub(super) remark: &'static str,
    /// The client needs all of these.
    pub(super) needs: Vec<Right>,
    /// The answer to a client that lacks the last of them, unless it is the error of that right's resource.
    pub(super) refusal: Option<Denial>,
    pub(super) first_version: i16,
    pub(super) last_version: i16,
    pub(super) send: Box<SendFn>,
}

/// The answer to a client that lacks a right.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Denial {
    Error(ErrorCode),
    /// A listing does not have this text, such as a name.
    LeftOut(&'static str),
}

impl Case {
    fn new<R: Request>(needs: &[Right], request: impl Fn(i16, Uuid) -> R + 'static) -> Case {
        let send: Box<SendFn> = Box::new(move |world, user, version| {
            let response = world.call(user, version, request(version, world.topic_id));
            Box::pin(async { text_of(&response.await) })
        });
        Case {
            api: R::KEY,
            remark: "",
            needs: needs.to_vec(),
            refusal: None,
            first_version: 0,
            last_version: i16::MAX,
            send,
        }
    }

    fn of(self, remark: &'static str) -> Case {
        Case { remark, ..self }
    }

    fn since(self, first_version: i16) -> Case {
        Case { first_version, ..self }
    }

    fn until(self, last_version: i16) -> Case {
        Case { last_version, ..self }
    }

    /// The request is sent in a new share session of [`MEMBER`].
    fn in_share_session(self) -> Case {
        let request = self.send;
        let send: Box<SendFn> = Box::new(move |world, user, version| {
            let response = request(world, user, version);
            Box::pin(async move {
                let _connection = world.open_share_session().await;
                response.await
            })
        });
        Case { send, ..self }
    }

    fn refused_for(self, resource: Resource<'_>) -> Case {
        Case { refusal: Some(Denial::Error(resource.error_code())), ..self }
    }

    fn hiding(self, resource: Resource<'static>) -> Case {
        self.leaving_out(resource.name)
    }

    fn leaving_out(self, text: &'static str) -> Case {
        Case { refusal: Some(Denial::LeftOut(text)), ..self }
    }
}

/// A response as text, with the errors of the queue commands that it answers.
fn text_of<R: Response>(response: &R) -> String {
    let results = (response as &dyn Any).downcast_ref().and_then(queue::results_of).into_iter().flatten();
    results.filter_map(Result::err).fold(format!("{response:?}"), |text, code| format!("{text} error_code: {code},"))
}

/// A [`Case`] from its rights and its request, which may depend on the version and the topic's id.
macro_rules! case {
    ($needs:expr, |$version:pat_param, $id:pat_param| $($message:tt)+) => { Case::new(&$needs, move |$version, $id| message!($($message)+)) };
    ($needs:expr, $($message:tt)+) => { case!($needs, |_, _| $($message)+) };
}

/// All cases, by the keys of their APIs.
pub(super) fn cases() -> Vec<Case> {
    let mut cases: Vec<_> = [
        of_records(),
        of_topics(),
        of_groups(),
        of_share_groups(),
        of_transactions(),
        of_settings(),
        of_cluster(),
        of_security(),
    ]
    .into_iter()
    .flatten()
    .collect();
    cases.sort_by_key(|case| case.api);
    cases
}

#[rustfmt::skip]
fn of_records() -> Vec<Case> {
    let epoch_end = |needs: Right| case!([needs], OffsetForLeaderEpochRequest { topics [topic = topic(); partitions []] });
    let markers = |needs: Right| case!([needs], WriteTxnMarkersRequest { markers [topics [name = topic(); partition_indexes []]] });
    let producer_id = |needs: Right| case!([needs], InitProducerIdRequest { transactional_id = None });
    vec![
        case!([(Write, TOPIC)], |_, id| ProduceRequest {
            acks = 1; topic_data [name = topic(); topic_id = id; partition_data [records = batch()]]
        }),
        case!([(Write, TOPIC), (Write, TRANSACTION)], |_, id| ProduceRequest {
            acks = 1; transactional_id = Some(text("payments").into());
            topic_data [name = topic(); topic_id = id; partition_data [records = transactional_batch()]]
        }).of("in a transaction"),
        markers((ClusterAction, CLUSTER)),
        markers((Alter, CLUSTER)),
        case!([(Read, TOPIC)], |_, id| FetchRequest { topics [topic = topic(); topic_id = id; partitions []] }),
        case!([(ClusterAction, CLUSTER)], |version, id| FetchRequest {
            topics [topic = topic(); topic_id = id; partitions []]
            if (version < 15) { replica_id = BrokerId(2) }
            else { replica_state = message!(fetch_request::ReplicaState { replica_id = BrokerId(2) }) }
        }).of("of a follower").refused_for(TOPIC),
        case!([(Describe, TOPIC)], ListOffsetsRequest { topics [name = topic(); partitions []] }),
        case!([(Delete, TOPIC)], DeleteRecordsRequest { topics [name = topic(); partitions []] }),
        case!([(Read, TOPIC)], DescribeProducersRequest { topics [name = topic(); partition_indexes []] }),
        epoch_end((Describe, TOPIC)),
        epoch_end((ClusterAction, CLUSTER)).refused_for(TOPIC),
        producer_id((Write, TOPIC)).refused_for(CLUSTER),
        producer_id((IdempotentWrite, CLUSTER)),
    ]
}

#[rustfmt::skip]
fn of_topics() -> Vec<Case> {
    let named = |topic: Resource<'_>| Some(vec![message!(MetadataRequestTopic { name = Some(topic_name(topic.name)) })]);
    let with_id = |id| Some(vec![message!(MetadataRequestTopic { name = None; topic_id = id })]);
    let mut cases = vec![
        case!([(Describe, TOPIC)], MetadataRequest { topics = named(TOPIC) }),
        case!([(Describe, TOPIC)], |_, id| MetadataRequest { topics = with_id(id) }).of("by id").since(12),
        case!([(Describe, TOPIC)], |version, _| MetadataRequest { topics = (version == 0).then(Vec::new) })
            .of("of all topics").hiding(TOPIC),
        case!([(Describe, TOPIC)], DescribeTopicPartitionsRequest { topics [name = topic()] }),
        case!([(Describe, TOPIC)], DescribeTopicPartitionsRequest {}).of("of all topics").hiding(TOPIC),
        case!([(Alter, TOPIC)], CreatePartitionsRequest { topics [name = topic(); count = 2; assignments = None] }),
    ];
    for (new, old) in [(NEW_TOPIC, TOPIC), (CLUSTER, CLUSTER)] {
        cases.extend([
            case!([(Describe, NEW_TOPIC), (Create, new)], MetadataRequest { topics = named(NEW_TOPIC) }).of("that creates a topic"),
            case!([(Create, new)], CreateTopicsRequest {
                topics [name = topic_name(NEW_TOPIC.name); num_partitions = 1; replication_factor = 1]
            }),
            case!([(Delete, old)], |version, _| DeleteTopicsRequest {
                if (version < 6) { topic_names = vec![topic()] } else { topics [name = Some(topic())] }
            }),
        ].map(|case| case.refused_for(TOPIC)));
    }
    cases.push(case!([(Delete, TOPIC)], |_, id| DeleteTopicsRequest { topics [topic_id = id] }).of("by id").since(6));
    cases
}

#[rustfmt::skip]
fn of_groups() -> Vec<Case> {
    vec![
        case!([(Read, GROUP), (Read, TOPIC)], |_, id| OffsetCommitRequest {
            group_id = group(); topics [name = topic(); topic_id = id; partitions []]
        }),
        case!([(Write, Resource::transactional_id("payments")), (Read, GROUP), (Read, TOPIC)], |_, id| TxnOffsetCommitRequest {
            transactional_id = text("payments").into(); group_id = group(); topics [name = topic(); topic_id = id; partitions []]
        }),
        case!([(Delete, GROUP), (Read, TOPIC)], OffsetDeleteRequest { group_id = group(); topics [name = topic(); partitions []] }),
        case!([(Describe, GROUP), (Describe, TOPIC)], |version, id| OffsetFetchRequest {
            if (version < 8) {
                group_id = group(); topics = Some(vec![message!(OffsetFetchRequestTopic { name = topic(); partition_indexes [] })])
            } else { groups [
                group_id = group();
                topics = Some(vec![message!(OffsetFetchRequestTopics { name = topic(); topic_id = id; partition_indexes [] })])
            ] }
        }),
        case!([(Describe, GROUP), (Describe, TOPIC)], |version, _| OffsetFetchRequest {
            if (version < 8) { group_id = group(); topics = None } else { groups [group_id = group(); topics = None] }
        }).of("of all topics").since(2).leaving_out("committed_offset"),
        case!([(Describe, GROUP)], |version, _| FindCoordinatorRequest {
            if (version < 4) { key = group().0 } else { coordinator_keys = vec![group().0] }
        }),
        case!([(Read, GROUP)], JoinGroupRequest { group_id = group() }),
        case!([(Read, GROUP)], HeartbeatRequest { group_id = group() }),
        case!([(Read, GROUP)], LeaveGroupRequest { group_id = group() }),
        case!([(Read, GROUP)], SyncGroupRequest { group_id = group() }),
        case!([(Describe, GROUP)], DescribeGroupsRequest { groups = vec![group()] }),
        case!([(Read, GROUP), (Describe, TOPIC)], ConsumerGroupHeartbeatRequest {
            group_id = group(); subscribed_topic_names = Some(vec![topic()])
        }),
        case!([(Describe, GROUP)], ConsumerGroupDescribeRequest { group_ids = vec![group()] }),
        case!([(Read, GROUP), (Describe, TOPIC)], StreamsGroupHeartbeatRequest {
            group_id = group();
            topology = Some(message!(streams_group_heartbeat_request::Topology { subtopologies [source_topics = vec![topic()]] }))
        }),
        case!([(Describe, GROUP)], StreamsGroupDescribeRequest { group_ids = vec![group()] }),
        case!([(Describe, GROUP)], ListGroupsRequest {}).hiding(GROUP),
        case!([(Describe, CLUSTER)], ListGroupsRequest {}).hiding(GROUP),
        case!([(Delete, GROUP)], DeleteGroupsRequest { groups_names = vec![group()] }),
    ]
}

#[rustfmt::skip]
fn of_share_groups() -> Vec<Case> {
    use describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestTopic as DescribedTopic;
    let commands = |action: QueueAction| move |_, id: Uuid| {
        let (group_id, topic_id) = (GROUP.name.to_owned(), named_topic_id(id).unwrap());
        queue::request_of(&[QueueCommand { group_id, topic_id, partition: PartitionIndex(0), action: action.clone() }])
    };
    vec![
        case!([(Read, GROUP), (Describe, TOPIC)], ShareGroupHeartbeatRequest {
            group_id = group(); subscribed_topic_names = Some(vec![topic()])
        }),
        case!([(Describe, GROUP)], ShareGroupDescribeRequest { group_ids = vec![group()] }),
        case!([(Read, GROUP), (Read, TOPIC)], |_, id| ShareFetchRequest {
            group_id = Some(group()); member_id = Some(text(MEMBER)); max_records = 1; topics [topic_id = id; partitions []]
        }),
        case!([(Read, GROUP), (Read, TOPIC)], |_, id| ShareAcknowledgeRequest {
            group_id = Some(group()); member_id = Some(text(MEMBER)); share_session_epoch = 1;
            topics [topic_id = id; partitions [acknowledgement_batches [acknowledge_types = vec![1]]]]
        }).in_share_session(),
        Case::new(&[(Describe, GROUP), (Describe, TOPIC)], commands(QueueAction::Describe)).of("that describes a queue"),
        Case::new(&[(Read, GROUP), (Read, TOPIC)], commands(QueueAction::Purge)).of("that retries or purges a queue's jobs"),
        Case::new(&[(Write, TOPIC)], commands(QueueAction::CheckDuplicate(Offset::ZERO))).of("that asks if a job is a duplicate"),
        case!([(Describe, GROUP), (Describe, TOPIC)], DescribeShareGroupOffsetsRequest { groups [
            group_id = group(); topics = Some(vec![message!(DescribedTopic { topic_name = topic(); partitions [] })])
        ] }),
        case!([(Read, GROUP), (Read, TOPIC)], AlterShareGroupOffsetsRequest {
            group_id = group(); topics [topic_name = topic(); partitions []]
        }),
        case!([(Delete, GROUP), (Read, TOPIC)], DeleteShareGroupOffsetsRequest { group_id = group(); topics [topic_name = topic()] }),
    ]
}

#[rustfmt::skip]
fn of_transactions() -> Vec<Case> {
    let id = || TransactionalId(text(TRANSACTION.name));
    let of_id = "of a transactional id";
    vec![
        case!([(Describe, TRANSACTION)], |version, _| FindCoordinatorRequest {
            key_type = 1; if (version < 4) { key = id().0 } else { coordinator_keys = vec![id().0] }
        }).of(of_id).since(1),
        case!([(Write, TRANSACTION)], InitProducerIdRequest { transactional_id = Some(id()); transaction_timeout_ms = 1000 }).of(of_id),
        case!([(Write, TRANSACTION), (Write, TOPIC)], AddPartitionsToTxnRequest {
            v3_and_below_transactional_id = id(); v3_and_below_topics [name = topic(); partitions []]
        }).until(3),
        case!([(ClusterAction, CLUSTER)], AddPartitionsToTxnRequest {
            transactions [transactional_id = id(); topics [name = topic(); partitions []]]
        }).of("of a broker").since(4),
        case!([(Write, TRANSACTION), (Read, GROUP)], AddOffsetsToTxnRequest { transactional_id = id(); group_id = group() }),
        case!([(Write, TRANSACTION)], EndTxnRequest { transactional_id = id() }),
        case!([(Describe, TRANSACTION)], DescribeTransactionsRequest { transactional_ids = vec![id()] }),
        case!([(Describe, TRANSACTION)], ListTransactionsRequest {}).hiding(TRANSACTION),
    ]
}

#[rustfmt::skip]
fn of_settings() -> Vec<Case> {
    let others = "of anything else";
    let owners = [
        ("of a topic", TOPIC, ResourceType::Topic, TOPIC.name, "retention.ms"),
        ("of a group", GROUP, ResourceType::Group, GROUP.name, "consumer.session.timeout.ms"),
        (others, CLUSTER, ResourceType::Broker, "1", "log.retention.ms"),
        (others, CLUSTER, ResourceType::BrokerLogger, "1", "root"),
        (others, CLUSTER, ResourceType::ClientMetrics, "all", "interval.ms"),
    ];
    let cases = owners.into_iter().flat_map(|(remark, resource, kind, owner, setting)| [
        case!([(DescribeConfigs, resource)], DescribeConfigsRequest { resources [
            resource_type = kind.code(); resource_name = text(owner); configuration_keys = Some(vec![text(setting)])
        ] }).of(remark),
        case!([(AlterConfigs, resource)], AlterConfigsRequest { resources [
            resource_type = kind.code(); resource_name = text(owner); configs [name = text(setting); value = Some(text(50_000))]
        ] }).of(remark),
        case!([(AlterConfigs, resource)], IncrementalAlterConfigsRequest { resources [
            resource_type = kind.code(); resource_name = text(owner); configs [name = text(setting); value = Some(text(50_000))]
        ] }).of(remark),
    ]);
    cases.chain([
        case!([(DescribeConfigs, CLUSTER)], ListConfigResourcesRequest {}),
        case!([(DescribeConfigs, CLUSTER)], DescribeClientQuotasRequest {}),
        case!([(AlterConfigs, CLUSTER)], AlterClientQuotasRequest {
            entries [entity [entity_type = text("user"); entity_name = None] ops [key = text("producer_byte_rate"); value = 1e6]]
        }),
    ]).collect()
}

#[rustfmt::skip]
fn of_cluster() -> Vec<Case> {
    vec![
        case!([], ApiVersionsRequest {}),
        case!([], SaslHandshakeRequest {}),
        case!([], SaslAuthenticateRequest {}),
        case!([], DescribeClusterRequest {}),
        case!([], GetTelemetrySubscriptionsRequest {}),
        case!([], PushTelemetryRequest {}),
        case!([(Describe, CLUSTER)], DescribeLogDirsRequest {}),
        case!([(Describe, CLUSTER)], DescribeQuorumRequest {}),
        case!([(Describe, CLUSTER)], ListPartitionReassignmentsRequest {}),
        case!([(Alter, CLUSTER)], AlterPartitionReassignmentsRequest { topics [name = topic(); partitions []] }),
        case!([(Alter, CLUSTER)], AlterReplicaLogDirsRequest { dirs [topics [name = topic(); partitions []]] }),
        case!([(Alter, CLUSTER)], ElectLeadersRequest {
            topic_partitions = Some(vec![message!(elect_leaders_request::TopicPartitions { topic = topic(); partitions [] })])
        }),
        case!([(Alter, CLUSTER)], UpdateFeaturesRequest {}),
        case!([(Alter, CLUSTER)], UnregisterBrokerRequest {}),
        case!([(Alter, CLUSTER)], UnregisterControllerRequest {}),
        case!([(Alter, CLUSTER)], AddRaftVoterRequest {}),
        case!([(Alter, CLUSTER)], RemoveRaftVoterRequest {}),
    ]
}

#[rustfmt::skip]
fn of_security() -> Vec<Case> {
    vec![
        case!([(Describe, CLUSTER)], DescribeAclsRequest { resource_type_filter = 1; operation = 1; permission_type = 1 }),
        case!([(Alter, CLUSTER)], CreateAclsRequest { creations [
            resource_type = 2; resource_name = text("*"); principal = text("User:*"); host = text("*"); operation = 2; permission_type = 3
        ] }),
        case!([(Alter, CLUSTER)], DeleteAclsRequest { filters [
            resource_type_filter = 1; resource_name_filter = None; principal_filter = Some(text("User:allowed")); host_filter = None;
            operation = 1; permission_type = 1
        ] }),
        case!([(Describe, CLUSTER)], DescribeUserScramCredentialsRequest {}),
        case!([(Alter, CLUSTER)], AlterUserScramCredentialsRequest { upsertions [
            name = text("eve"); mechanism = 1; iterations = 4096; salt = "salt".into(); salted_password = "secret".into()
        ] }),
        case!([], CreateDelegationTokenRequest {}),
        case!([(CreateTokens, OWNER)], CreateDelegationTokenRequest {
            owner_principal_type = Some(text("User")); owner_principal_name = Some(text("owner"))
        }).of("for another owner").since(3),
        case!([], RenewDelegationTokenRequest {}).of("as owner or renewer"),
        case!([], ExpireDelegationTokenRequest {}).of("as owner or renewer"),
        case!([(Describe, TOKEN)], DescribeDelegationTokenRequest { owners = None }).of("of others").hiding(TOKEN),
        case!([(DescribeTokens, OWNER)], DescribeDelegationTokenRequest { owners = None }).of("of others").hiding(TOKEN),
    ]
}
