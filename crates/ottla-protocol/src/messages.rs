//! The messages of all APIs in [`ApiKey`](crate::ApiKey), and the types of their fields.
//!
//! All are `non_exhaustive`: build them with `Default` and the `with_` methods. Strings and record data in a decoded message are slices of
//! the frame and keep it alive: copy those that outlive the request.

pub use crate::api::table_messages::*;
pub use kafka_protocol::messages::{BrokerId, GroupId, ProducerId, TopicName, TransactionalId};
pub use kafka_protocol::protocol::StrBytes;
/// The type of 16-byte ids in messages; `from_bytes` and `into_bytes` convert from and to `ottla_base::Uuid`.
pub use uuid::Uuid;

pub use kafka_protocol::messages::{
    add_partitions_to_txn_request, add_partitions_to_txn_response, add_raft_voter_request, add_raft_voter_response,
    alter_client_quotas_request, alter_client_quotas_response, alter_configs_request, alter_configs_response,
    alter_partition_reassignments_request, alter_partition_reassignments_response, alter_replica_log_dirs_request,
    alter_replica_log_dirs_response, alter_share_group_offsets_request, alter_share_group_offsets_response,
    alter_user_scram_credentials_request, alter_user_scram_credentials_response, api_versions_request,
    api_versions_response, consumer_group_describe_response, consumer_group_heartbeat_request,
    consumer_group_heartbeat_response, create_acls_request, create_acls_response, create_delegation_token_request,
    create_partitions_request, create_partitions_response, create_topics_request, create_topics_response,
    delete_acls_request, delete_acls_response, delete_groups_request, delete_groups_response, delete_records_request,
    delete_records_response, delete_share_group_offsets_request, delete_share_group_offsets_response,
    delete_topics_request, delete_topics_response, describe_acls_response, describe_client_quotas_request,
    describe_client_quotas_response, describe_cluster_request, describe_cluster_response, describe_configs_request,
    describe_configs_response, describe_delegation_token_request, describe_delegation_token_response,
    describe_groups_request, describe_groups_response, describe_log_dirs_request, describe_log_dirs_response,
    describe_producers_request, describe_producers_response, describe_quorum_request, describe_quorum_response,
    describe_share_group_offsets_request, describe_share_group_offsets_response, describe_topic_partitions_request,
    describe_topic_partitions_response, describe_transactions_response, describe_user_scram_credentials_response,
    elect_leaders_request, elect_leaders_response, fetch_request, fetch_response, find_coordinator_request,
    find_coordinator_response, heartbeat_request, heartbeat_response, incremental_alter_configs_request,
    incremental_alter_configs_response, init_producer_id_request, init_producer_id_response, join_group_request,
    join_group_response, leave_group_request, leave_group_response, list_config_resources_request,
    list_config_resources_response, list_groups_request, list_groups_response, list_offsets_request,
    list_offsets_response, list_partition_reassignments_request, list_partition_reassignments_response,
    list_transactions_response, metadata_request, metadata_response, offset_commit_request, offset_commit_response,
    offset_delete_request, offset_delete_response, offset_fetch_request, offset_fetch_response,
    offset_for_leader_epoch_request, offset_for_leader_epoch_response, produce_request, produce_response,
    remove_raft_voter_request, remove_raft_voter_response, share_acknowledge_request, share_acknowledge_response,
    share_fetch_request, share_fetch_response, share_group_describe_response, share_group_heartbeat_response,
    streams_group_describe_response, streams_group_heartbeat_request, streams_group_heartbeat_response,
    sync_group_request, sync_group_response, txn_offset_commit_request, txn_offset_commit_response,
    unregister_broker_request, unregister_broker_response, update_features_request, update_features_response,
    write_txn_markers_request, write_txn_markers_response,
};
