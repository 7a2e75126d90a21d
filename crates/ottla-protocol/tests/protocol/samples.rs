//! Sample requests, one for every API and version. Each array has an element and each string a character.

use bytes::Bytes;
use ottla_protocol::messages::add_raft_voter_request::Listener;
use ottla_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use ottla_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use ottla_protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use ottla_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use ottla_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use ottla_protocol::messages::delete_topics_request::DeleteTopicState;
use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use ottla_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use ottla_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use ottla_protocol::messages::elect_leaders_request::TopicPartitions;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use ottla_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use ottla_protocol::messages::leave_group_request::MemberIdentity;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use ottla_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use ottla_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use ottla_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use ottla_protocol::messages::update_features_request::FeatureUpdateKey;
use ottla_protocol::messages::*;
use ottla_protocol::{ApiKey, Request, RequestHeader};

/// An encoded request.
#[derive(Clone, Debug)]
pub(crate) struct Sample {
    pub(crate) api: ApiKey,
    pub(crate) version: i16,
    /// Header and body.
    pub(crate) frame: Bytes,
    /// The body without the header.
    pub(crate) body: Bytes,
    /// The number of array lengths in the body.
    pub(crate) arrays: usize,
}

/// Samples of all APIs in all versions.
pub(crate) fn samples() -> Vec<Sample> {
    let versions = |api: &ApiKey| api.codec_versions().map(|version| (*api, version)).collect::<Vec<_>>();
    ApiKey::ALL.iter().flat_map(versions).map(|(api, version)| sample(api, version)).collect()
}

fn sample(api: ApiKey, version: i16) -> Sample {
    let (frame, arrays) = match api {
        ApiKey::Produce => (encoded(version, produce(version)), 2),
        ApiKey::Fetch => (encoded(version, fetch(version)), if version >= 7 { 4 } else { 2 }),
        ApiKey::ListOffsets => (encoded(version, list_offsets()), 2),
        ApiKey::Metadata => (encoded(version, metadata()), 1),
        ApiKey::OffsetCommit => (encoded(version, offset_commit(version)), 2),
        ApiKey::OffsetFetch => (encoded(version, offset_fetch(version)), if version >= 8 { 3 } else { 2 }),
        ApiKey::FindCoordinator => (encoded(version, find_coordinator(version)), if version >= 4 { 1 } else { 0 }),
        ApiKey::JoinGroup => (encoded(version, join_group()), 1),
        ApiKey::Heartbeat => (encoded(version, heartbeat()), 0),
        ApiKey::LeaveGroup => (encoded(version, leave_group(version)), if version >= 3 { 1 } else { 0 }),
        ApiKey::SyncGroup => (encoded(version, sync_group()), 1),
        ApiKey::DescribeGroups => (encoded(version, describe_groups()), 1),
        ApiKey::ListGroups => (encoded(version, list_groups(version)), usize::try_from(version - 3).unwrap_or(0)),
        ApiKey::SaslHandshake => (encoded(version, SaslHandshakeRequest::default().with_mechanism(text("PLAIN"))), 0),
        ApiKey::SaslAuthenticate => (encoded(version, SaslAuthenticateRequest::default()), 0),
        ApiKey::ApiVersions => (encoded(version, api_versions(version)), 0),
        ApiKey::CreateTopics => (encoded(version, create_topics()), 4),
        ApiKey::DeleteTopics => (encoded(version, delete_topics(version)), 1),
        ApiKey::DeleteRecords => (encoded(version, delete_records()), 2),
        ApiKey::InitProducerId => (encoded(version, init_producer_id()), 0),
        ApiKey::OffsetForLeaderEpoch => (encoded(version, offset_for_leader_epoch()), 2),
        ApiKey::AddPartitionsToTxn => (encoded(version, add_partitions_to_txn(version)), 2 + usize::from(version >= 4)),
        ApiKey::AddOffsetsToTxn => (encoded(version, AddOffsetsToTxnRequest::default().with_group_id(group())), 0),
        ApiKey::EndTxn => (encoded(version, EndTxnRequest::default().with_transactional_id(transaction())), 0),
        ApiKey::WriteTxnMarkers => (encoded(version, write_txn_markers(version)), 3),
        ApiKey::TxnOffsetCommit => (encoded(version, txn_offset_commit(version)), 2),
        ApiKey::DescribeAcls => (encoded(version, DescribeAclsRequest::default()), 0),
        ApiKey::CreateAcls => {
            (encoded(version, CreateAclsRequest::default().with_creations(vec![Default::default()])), 1)
        }
        ApiKey::DeleteAcls => {
            (encoded(version, DeleteAclsRequest::default().with_filters(vec![Default::default()])), 1)
        }
        ApiKey::DescribeConfigs => (encoded(version, describe_configs()), 2),
        ApiKey::AlterConfigs => (encoded(version, alter_configs()), 2),
        ApiKey::AlterReplicaLogDirs => (encoded(version, alter_replica_log_dirs()), 3),
        ApiKey::DescribeLogDirs => (encoded(version, describe_log_dirs()), 2),
        ApiKey::CreatePartitions => (encoded(version, create_partitions()), 3),
        ApiKey::CreateDelegationToken => (encoded(version, CreateDelegationTokenRequest::default()), 1),
        ApiKey::RenewDelegationToken => (encoded(version, RenewDelegationTokenRequest::default()), 0),
        ApiKey::ExpireDelegationToken => (encoded(version, ExpireDelegationTokenRequest::default()), 0),
        ApiKey::DescribeDelegationToken => (encoded(version, DescribeDelegationTokenRequest::default()), 1),
        ApiKey::DeleteGroups => (encoded(version, delete_groups()), 1),
        ApiKey::ElectLeaders => (encoded(version, elect_leaders()), 2),
        ApiKey::IncrementalAlterConfigs => (encoded(version, incremental_alter_configs()), 2),
        ApiKey::AlterPartitionReassignments => (encoded(version, alter_partition_reassignments()), 3),
        ApiKey::ListPartitionReassignments => (encoded(version, list_partition_reassignments()), 2),
        ApiKey::OffsetDelete => (encoded(version, offset_delete()), 2),
        ApiKey::DescribeClientQuotas => (encoded(version, describe_client_quotas()), 1),
        ApiKey::AlterClientQuotas => (encoded(version, alter_client_quotas()), 3),
        ApiKey::DescribeUserScramCredentials => (encoded(version, DescribeUserScramCredentialsRequest::default()), 1),
        ApiKey::AlterUserScramCredentials => (encoded(version, AlterUserScramCredentialsRequest::default()), 2),
        ApiKey::DescribeQuorum => (encoded(version, describe_quorum()), 2),
        ApiKey::UpdateFeatures => (encoded(version, update_features()), 1),
        ApiKey::DescribeCluster => (encoded(version, DescribeClusterRequest::default()), 0),
        ApiKey::DescribeProducers => (encoded(version, describe_producers()), 2),
        ApiKey::UnregisterBroker => (encoded(version, UnregisterBrokerRequest::default()), 0),
        ApiKey::DescribeTransactions => (encoded(version, describe_transactions()), 1),
        ApiKey::ListTransactions => (encoded(version, list_transactions()), 2),
        ApiKey::ConsumerGroupHeartbeat => (encoded(version, consumer_group_heartbeat()), 3),
        ApiKey::ConsumerGroupDescribe => (encoded(version, consumer_group_describe()), 1),
        ApiKey::ListConfigResources => (encoded(version, list_config_resources(version)), usize::from(version >= 1)),
        ApiKey::GetTelemetrySubscriptions => (encoded(version, GetTelemetrySubscriptionsRequest::default()), 0),
        ApiKey::PushTelemetry => (encoded(version, PushTelemetryRequest::default().with_metrics("m".into())), 0),
        ApiKey::DescribeTopicPartitions => (encoded(version, describe_topic_partitions()), 1),
        ApiKey::AddRaftVoter => (encoded(version, add_raft_voter()), 1),
        ApiKey::RemoveRaftVoter => (encoded(version, RemoveRaftVoterRequest::default()), 0),
        ApiKey::ShareGroupHeartbeat => (encoded(version, share_group_heartbeat()), 1),
        ApiKey::ShareGroupDescribe => {
            (encoded(version, ShareGroupDescribeRequest::default().with_group_ids(vec![group()])), 1)
        }
        ApiKey::ShareFetch => (encoded(version, share_fetch(version)), 6),
        ApiKey::ShareAcknowledge => (encoded(version, share_acknowledge(version)), 4),
        ApiKey::StreamsGroupHeartbeat => (encoded(version, streams_group_heartbeat()), 13),
        ApiKey::StreamsGroupDescribe => {
            (encoded(version, StreamsGroupDescribeRequest::default().with_group_ids(vec![group()])), 1)
        }
        ApiKey::DescribeShareGroupOffsets => (encoded(version, describe_share_group_offsets()), 3),
        ApiKey::AlterShareGroupOffsets => (encoded(version, alter_share_group_offsets()), 2),
        ApiKey::DeleteShareGroupOffsets => (encoded(version, delete_share_group_offsets()), 1),
        ApiKey::UnregisterController => (encoded(version, UnregisterControllerRequest::default()), 0),
    };
    let mut body = frame.clone();
    RequestHeader::decode(&mut body).expect("the sample begins with one");
    Sample { api, version, frame, body, arrays }
}

fn encoded<R: Request>(version: i16, request: R) -> Bytes {
    let header = RequestHeader { api_key: R::KEY, api_version: version, correlation_id: 7, client_id: Some(text("c")) };
    let frame = request.encode(&header).expect("the sample exists in this version").into_bytes();
    let mut body = frame.clone();
    assert_eq!(RequestHeader::decode(&mut body), Ok(header));
    assert_eq!(R::decode(version, body), Ok(request), "{:?} version {version} reads back", R::KEY);
    frame
}

fn text(text: &'static str) -> StrBytes {
    StrBytes::from_static_str(text)
}

fn topic() -> TopicName {
    TopicName(text("orders"))
}

fn topic_id() -> Uuid {
    Uuid::from_bytes([7; 16])
}

fn produce(version: i16) -> ProduceRequest {
    let partition =
        PartitionProduceData::default().with_index(3).with_records(Some(Bytes::from_static(b"not decoded here")));
    let topic_data = TopicProduceData::default().with_partition_data(vec![partition]);
    let topic_data = if version >= 13 { topic_data.with_topic_id(topic_id()) } else { topic_data.with_name(topic()) };
    ProduceRequest::default()
        .with_transactional_id(Some(TransactionalId(text("t"))))
        .with_acks(-1)
        .with_timeout_ms(1500)
        .with_topic_data(vec![topic_data])
}

fn fetch(version: i16) -> FetchRequest {
    let partition = FetchPartition::default().with_partition(1).with_fetch_offset(9).with_partition_max_bytes(1 << 20);
    let fetched = FetchTopic::default().with_partitions(vec![partition]);
    let forgotten = ForgottenTopic::default().with_partitions(vec![4]);
    let (fetched, forgotten) = if version >= 13 {
        (fetched.with_topic_id(topic_id()), forgotten.with_topic_id(topic_id()))
    } else {
        (fetched.with_topic(topic()), forgotten.with_topic(topic()))
    };
    let request = FetchRequest::default().with_max_wait_ms(500).with_min_bytes(1).with_topics(vec![fetched]);
    if version >= 7 { request.with_forgotten_topics_data(vec![forgotten]) } else { request }
}

fn list_offsets() -> ListOffsetsRequest {
    let partition = ListOffsetsPartition::default().with_partition_index(1).with_timestamp(-2);
    let topic = ListOffsetsTopic::default().with_name(topic()).with_partitions(vec![partition]);
    ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic])
}

fn metadata() -> MetadataRequest {
    let topic = MetadataRequestTopic::default().with_name(Some(topic()));
    MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(true)
}

fn api_versions(version: i16) -> ApiVersionsRequest {
    let request = ApiVersionsRequest::default();
    if version >= 3 {
        request.with_client_software_name(text("n")).with_client_software_version(text("1"))
    } else {
        request
    }
}

fn create_topics() -> CreateTopicsRequest {
    let assignment = CreatableReplicaAssignment::default().with_broker_ids(vec![BrokerId(1)]);
    let config = CreatableTopicConfig::default().with_name(text("retention.ms")).with_value(Some(text("1")));
    let topic =
        CreatableTopic::default().with_name(topic()).with_assignments(vec![assignment]).with_configs(vec![config]);
    CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(9)
}

fn delete_topics(version: i16) -> DeleteTopicsRequest {
    let request = DeleteTopicsRequest::default().with_timeout_ms(9);
    if version >= 6 {
        request.with_topics(vec![DeleteTopicState::default().with_name(Some(topic()))])
    } else {
        request.with_topic_names(vec![topic()])
    }
}

fn init_producer_id() -> InitProducerIdRequest {
    InitProducerIdRequest::default().with_transactional_id(Some(TransactionalId(text("t"))))
}

fn offset_for_leader_epoch() -> OffsetForLeaderEpochRequest {
    let partition = OffsetForLeaderPartition::default().with_partition(1).with_leader_epoch(2);
    let topic = OffsetForLeaderTopic::default().with_topic(topic()).with_partitions(vec![partition]);
    OffsetForLeaderEpochRequest::default().with_topics(vec![topic])
}

fn describe_configs() -> DescribeConfigsRequest {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text("orders"))
        .with_configuration_keys(Some(vec![text("retention.ms")]));
    DescribeConfigsRequest::default().with_resources(vec![resource])
}

fn alter_configs() -> AlterConfigsRequest {
    use alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let config = AlterableConfig::default().with_name(text("n")).with_value(Some(text("v")));
    let resource = AlterConfigsResource::default().with_resource_name(text("r")).with_configs(vec![config]);
    AlterConfigsRequest::default().with_resources(vec![resource])
}

fn incremental_alter_configs() -> IncrementalAlterConfigsRequest {
    use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let config = AlterableConfig::default().with_name(text("n")).with_value(Some(text("v")));
    let resource = AlterConfigsResource::default().with_resource_name(text("r")).with_configs(vec![config]);
    IncrementalAlterConfigsRequest::default().with_resources(vec![resource])
}

fn list_config_resources(version: i16) -> ListConfigResourcesRequest {
    ListConfigResourcesRequest::default().with_resource_types(if version >= 1 { vec![2] } else { Vec::new() })
}

fn create_partitions() -> CreatePartitionsRequest {
    let assignment = CreatePartitionsAssignment::default().with_broker_ids(vec![BrokerId(1)]);
    let topic = CreatePartitionsTopic::default().with_name(topic()).with_assignments(Some(vec![assignment]));
    CreatePartitionsRequest::default().with_topics(vec![topic])
}

fn group() -> GroupId {
    GroupId(text("readers"))
}

fn offset_commit(version: i16) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition::default()
        .with_partition_index(1)
        .with_committed_offset(7)
        .with_committed_metadata(Some(text("m")));
    let committed = OffsetCommitRequestTopic::default().with_partitions(vec![partition]);
    let topic = if version >= 10 { committed.with_topic_id(topic_id()) } else { committed.with_name(topic()) };
    OffsetCommitRequest::default().with_group_id(group()).with_member_id(text("i")).with_topics(vec![topic])
}

fn offset_fetch(version: i16) -> OffsetFetchRequest {
    let request = OffsetFetchRequest::default();
    if version >= 8 {
        let fetched = OffsetFetchRequestTopics::default().with_partition_indexes(vec![1]);
        let topic = if version >= 10 { fetched.with_topic_id(topic_id()) } else { fetched.with_name(topic()) };
        let group = OffsetFetchRequestGroup::default().with_group_id(group()).with_topics(Some(vec![topic]));
        request.with_groups(vec![group])
    } else {
        let topic = OffsetFetchRequestTopic::default().with_name(topic()).with_partition_indexes(vec![1]);
        request.with_group_id(group()).with_topics(Some(vec![topic]))
    }
}

fn find_coordinator(version: i16) -> FindCoordinatorRequest {
    let request = FindCoordinatorRequest::default();
    if version >= 4 { request.with_coordinator_keys(vec![text("k")]) } else { request.with_key(text("k")) }
}

fn join_group() -> JoinGroupRequest {
    let protocol =
        JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(Bytes::from_static(b"topics"));
    JoinGroupRequest::default()
        .with_group_id(group())
        .with_session_timeout_ms(9)
        .with_member_id(text("i"))
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol])
}

fn heartbeat() -> HeartbeatRequest {
    HeartbeatRequest::default().with_group_id(group()).with_generation_id(3).with_member_id(text("i"))
}

fn leave_group(version: i16) -> LeaveGroupRequest {
    let request = LeaveGroupRequest::default().with_group_id(group());
    if version >= 3 {
        request.with_members(vec![MemberIdentity::default().with_member_id(text("i"))])
    } else {
        request.with_member_id(text("i"))
    }
}

fn sync_group() -> SyncGroupRequest {
    let assignment =
        SyncGroupRequestAssignment::default().with_member_id(text("i")).with_assignment(Bytes::from_static(b"all"));
    SyncGroupRequest::default().with_group_id(group()).with_member_id(text("i")).with_assignments(vec![assignment])
}

fn describe_groups() -> DescribeGroupsRequest {
    DescribeGroupsRequest::default().with_groups(vec![group()])
}

fn list_groups(version: i16) -> ListGroupsRequest {
    let filter = |from: i16| if version >= from { vec![text("f")] } else { Vec::new() };
    ListGroupsRequest::default().with_states_filter(filter(4)).with_types_filter(filter(5))
}

fn delete_groups() -> DeleteGroupsRequest {
    DeleteGroupsRequest::default().with_groups_names(vec![group()])
}

fn offset_delete() -> OffsetDeleteRequest {
    let partition = OffsetDeleteRequestPartition::default().with_partition_index(1);
    let topic = OffsetDeleteRequestTopic::default().with_name(topic()).with_partitions(vec![partition]);
    OffsetDeleteRequest::default().with_group_id(group()).with_topics(vec![topic])
}

fn describe_topic_partitions() -> DescribeTopicPartitionsRequest {
    let topics = vec![TopicRequest::default().with_name(topic())];
    DescribeTopicPartitionsRequest::default()
        .with_topics(topics)
        .with_cursor(Some(Cursor::default().with_topic_name(topic())))
}

fn delete_records() -> DeleteRecordsRequest {
    let topic = DeleteRecordsTopic::default().with_name(topic());
    DeleteRecordsRequest::default().with_topics(vec![topic.with_partitions(vec![DeleteRecordsPartition::default()])])
}

fn alter_replica_log_dirs() -> AlterReplicaLogDirsRequest {
    let topic = AlterReplicaLogDirTopic::default().with_name(topic()).with_partitions(vec![1]);
    let directory = AlterReplicaLogDir::default().with_path(text("/d")).with_topics(vec![topic]);
    AlterReplicaLogDirsRequest::default().with_dirs(vec![directory])
}

fn describe_log_dirs() -> DescribeLogDirsRequest {
    let topic = DescribableLogDirTopic::default().with_topic(topic()).with_partitions(vec![1]);
    DescribeLogDirsRequest::default().with_topics(Some(vec![topic]))
}

fn describe_producers() -> DescribeProducersRequest {
    let topic = describe_producers_request::TopicRequest::default().with_name(topic()).with_partition_indexes(vec![1]);
    DescribeProducersRequest::default().with_topics(vec![topic])
}

fn elect_leaders() -> ElectLeadersRequest {
    let partitions = TopicPartitions::default().with_topic(topic()).with_partitions(vec![1]);
    ElectLeadersRequest::default().with_topic_partitions(Some(vec![partitions]))
}

fn alter_partition_reassignments() -> AlterPartitionReassignmentsRequest {
    let partition = ReassignablePartition::default().with_replicas(Some(vec![BrokerId(1)]));
    let topic = ReassignableTopic::default().with_name(topic()).with_partitions(vec![partition]);
    AlterPartitionReassignmentsRequest::default().with_topics(vec![topic])
}

fn list_partition_reassignments() -> ListPartitionReassignmentsRequest {
    let topic = ListPartitionReassignmentsTopics::default().with_name(topic()).with_partition_indexes(vec![1]);
    ListPartitionReassignmentsRequest::default().with_topics(Some(vec![topic]))
}

fn describe_client_quotas() -> DescribeClientQuotasRequest {
    let component = describe_client_quotas_request::ComponentData::default().with_entity_type(text("user"));
    DescribeClientQuotasRequest::default().with_components(vec![component])
}

fn alter_client_quotas() -> AlterClientQuotasRequest {
    use alter_client_quotas_request::{EntityData, EntryData, OpData};
    let entry = EntryData::default().with_entity(vec![EntityData::default().with_entity_type(text("user"))]);
    AlterClientQuotasRequest::default().with_entries(vec![entry.with_ops(vec![OpData::default().with_key(text("k"))])])
}

fn describe_quorum() -> DescribeQuorumRequest {
    let topic = TopicData::default().with_topic_name(topic()).with_partitions(vec![PartitionData::default()]);
    DescribeQuorumRequest::default().with_topics(vec![topic])
}

fn update_features() -> UpdateFeaturesRequest {
    UpdateFeaturesRequest::default().with_feature_updates(vec![FeatureUpdateKey::default().with_feature(text("f"))])
}

fn add_raft_voter() -> AddRaftVoterRequest {
    let listener = Listener::default().with_name(text("CONTROLLER")).with_host(text("c1")).with_port(9093);
    AddRaftVoterRequest::default().with_listeners(vec![listener])
}

fn transaction() -> TransactionalId {
    TransactionalId(text("payments"))
}

fn add_partitions_to_txn(version: i16) -> AddPartitionsToTxnRequest {
    use add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
    let topics = vec![AddPartitionsToTxnTopic::default().with_name(topic()).with_partitions(vec![1])];
    let request = AddPartitionsToTxnRequest::default();
    if version >= 4 {
        let added = AddPartitionsToTxnTransaction::default().with_transactional_id(transaction());
        request.with_transactions(vec![added.with_topics(topics)])
    } else {
        request.with_v3_and_below_transactional_id(transaction()).with_v3_and_below_topics(topics)
    }
}

fn write_txn_markers(version: i16) -> WriteTxnMarkersRequest {
    use write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
    let topic = WritableTxnMarkerTopic::default().with_name(topic()).with_partition_indexes(vec![1]);
    let marker = WritableTxnMarker::default().with_producer_id(ProducerId(7)).with_topics(vec![topic]);
    let marker = if version >= 2 { marker.with_transaction_version(2) } else { marker };
    WriteTxnMarkersRequest::default().with_markers(vec![marker])
}

fn txn_offset_commit(version: i16) -> TxnOffsetCommitRequest {
    use txn_offset_commit_request::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic};
    let partition = TxnOffsetCommitRequestPartition::default().with_committed_metadata(Some(text("m")));
    let topic = TxnOffsetCommitRequestTopic::default().with_partitions(vec![partition]);
    let topic = if version >= 6 { topic.with_topic_id(topic_id()) } else { topic.with_name(self::topic()) };
    let request = TxnOffsetCommitRequest::default().with_transactional_id(transaction());
    request.with_group_id(group()).with_topics(vec![topic])
}

fn describe_transactions() -> DescribeTransactionsRequest {
    DescribeTransactionsRequest::default().with_transactional_ids(vec![transaction()])
}

fn list_transactions() -> ListTransactionsRequest {
    let request = ListTransactionsRequest::default().with_state_filters(vec![text("Ongoing")]);
    request.with_producer_id_filters(vec![ProducerId(7)])
}

fn consumer_group_heartbeat() -> ConsumerGroupHeartbeatRequest {
    let owned = consumer_group_heartbeat_request::TopicPartitions::default().with_topic_id(topic_id());
    ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group())
        .with_member_id(text("i"))
        .with_subscribed_topic_names(Some(vec![topic()]))
        .with_topic_partitions(Some(vec![owned.with_partitions(vec![1])]))
}

fn consumer_group_describe() -> ConsumerGroupDescribeRequest {
    ConsumerGroupDescribeRequest::default().with_group_ids(vec![group()])
}

fn streams_group_heartbeat() -> StreamsGroupHeartbeatRequest {
    use streams_group_heartbeat_request::{Subtopology, Topology};
    let subtopology = Subtopology::default().with_subtopology_id(text("0")).with_source_topics(vec![topic()]);
    StreamsGroupHeartbeatRequest::default()
        .with_group_id(group())
        .with_member_id(text("i"))
        .with_topology(Some(Topology::default().with_subtopologies(vec![subtopology])))
}

fn share_group_heartbeat() -> ShareGroupHeartbeatRequest {
    let request = ShareGroupHeartbeatRequest::default().with_group_id(group()).with_member_id(text("i"));
    request.with_subscribed_topic_names(Some(vec![topic()]))
}

fn share_fetch(version: i16) -> ShareFetchRequest {
    use share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic, ForgottenTopic};
    let batch = AcknowledgementBatch::default().with_last_offset(9).with_acknowledge_types(vec![1]);
    let partition = FetchPartition::default().with_acknowledgement_batches(vec![batch]);
    ShareFetchRequest::default()
        .with_group_id(Some(group()))
        .with_member_id(Some(text("i")))
        .with_share_acquire_mode(i8::from(version >= 2))
        .with_is_renew_ack(version >= 2)
        .with_topics(vec![FetchTopic::default().with_topic_id(topic_id()).with_partitions(vec![partition])])
        .with_forgotten_topics_data(vec![ForgottenTopic::default().with_partitions(vec![4])])
}

fn share_acknowledge(version: i16) -> ShareAcknowledgeRequest {
    use share_acknowledge_request::{AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch};
    let batch = AcknowledgementBatch::default().with_last_offset(9).with_acknowledge_types(vec![1]);
    let partition = AcknowledgePartition::default().with_acknowledgement_batches(vec![batch]);
    ShareAcknowledgeRequest::default()
        .with_group_id(Some(group()))
        .with_member_id(Some(text("i")))
        .with_is_renew_ack(version >= 2)
        .with_topics(vec![AcknowledgeTopic::default().with_topic_id(topic_id()).with_partitions(vec![partition])])
}

fn describe_share_group_offsets() -> DescribeShareGroupOffsetsRequest {
    use describe_share_group_offsets_request::*;
    let topic = DescribeShareGroupOffsetsRequestTopic::default().with_topic_name(topic()).with_partitions(vec![1]);
    let group = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(group()).with_topics(Some(vec![topic]));
    DescribeShareGroupOffsetsRequest::default().with_groups(vec![group])
}

fn alter_share_group_offsets() -> AlterShareGroupOffsetsRequest {
    let topic =
        alter_share_group_offsets_request::AlterShareGroupOffsetsRequestTopic::default().with_topic_name(topic());
    let topic = topic.with_partitions(vec![Default::default()]);
    AlterShareGroupOffsetsRequest::default().with_group_id(group()).with_topics(vec![topic])
}

fn delete_share_group_offsets() -> DeleteShareGroupOffsetsRequest {
    let topic = delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic::default();
    DeleteShareGroupOffsetsRequest::default()
        .with_group_id(group())
        .with_topics(vec![topic.with_topic_name(self::topic())])
}
