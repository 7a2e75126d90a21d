//! The table of served APIs.
//!
//! To add an API, write its [`Handler`] in a file of its own beside this one, and give it a row in [`TABLE`]. Dispatch, the response to
//! ApiVersions, the times of requests by API and the table in the documentation all derive from the rows.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use ottla_broker::Broker;
use ottla_net::ServiceOutcome;
use ottla_protocol::{ApiKey, Request};

use super::cluster::{
    add_raft_voter, alter_replica_log_dirs, api_versions, describe_cluster, describe_log_dirs, describe_quorum,
    remove_raft_voter, unregister_broker, unregister_controller, update_features,
};
use super::configs::{
    alter_client_quotas, alter_configs, describe_client_quotas, describe_configs, incremental_alter_configs,
    list_config_resources,
};
use super::groups::{
    consumer_group_describe, consumer_group_heartbeat, delete_groups, describe_groups, find_coordinator, heartbeat,
    join_group, leave_group, list_groups, offset_commit, offset_delete, offset_fetch, sync_group,
};
use super::handler::{Call, Handler, serve};
use super::queues::{share_acknowledge, share_fetch};
use super::records::{delete_records, fetch, list_offsets, offset_for_leader_epoch, produce};
use super::security::{
    alter_user_scram_credentials, create_acls, create_delegation_token, delete_acls, describe_acls,
    describe_delegation_token, describe_user_scram_credentials, expire_delegation_token, renew_delegation_token, sasl,
};
use super::share_groups::{
    alter_share_group_offsets, delete_share_group_offsets, describe_share_group_offsets, share_group_describe,
    share_group_heartbeat,
};
use super::streams_groups::{streams_group_describe, streams_group_heartbeat};
use super::telemetry::{get_telemetry_subscriptions, push_telemetry};
use super::topics::{
    alter_partition_reassignments, create_partitions, create_topics, delete_topics, describe_topic_partitions,
    elect_leaders, list_partition_reassignments, metadata,
};
use super::transactions::{
    add_offsets_to_txn, add_partitions_to_txn, describe_producers, describe_transactions, end_txn, init_producer_id,
    list_transactions, txn_offset_commit, write_txn_markers,
};

/// The served APIs, sorted by key: each row names the handler and the versions that it serves. An API without a row is not advertised.
// As a `const`, it would have all handlers compiled again in each crate into which a use of it is inlined.
pub(crate) static TABLE: &[Api] = &[
    Api::new::<produce::Produce>(3..=13).advertised_from(0),
    Api::new::<fetch::Fetch>(4..=18),
    Api::new::<list_offsets::ListOffsets>(1..=11),
    Api::new::<metadata::Metadata>(0..=13),
    Api::new::<offset_commit::OffsetCommit>(2..=10),
    Api::new::<offset_fetch::OffsetFetch>(1..=10),
    Api::new::<find_coordinator::FindCoordinator>(0..=6),
    Api::new::<join_group::Join>(0..=9),
    Api::new::<heartbeat::Heartbeat>(0..=4),
    Api::new::<leave_group::Leave>(0..=5),
    Api::new::<sync_group::Sync>(0..=5),
    Api::new::<describe_groups::DescribeGroups>(0..=6),
    Api::new::<list_groups::ListGroups>(0..=5),
    Api::new::<sasl::SaslHandshake>(0..=1),
    Api::new::<api_versions::ApiVersions>(0..=5),
    Api::new::<create_topics::CreateTopics>(2..=7),
    Api::new::<delete_topics::DeleteTopics>(1..=6),
    Api::new::<delete_records::DeleteRecords>(0..=2),
    Api::new::<init_producer_id::InitProducerId>(0..=5),
    Api::new::<offset_for_leader_epoch::OffsetForLeaderEpoch>(2..=4),
    Api::new::<add_partitions_to_txn::AddPartitionsToTxn>(0..=5),
    Api::new::<add_offsets_to_txn::AddOffsetsToTxn>(0..=4),
    Api::new::<end_txn::EndTxn>(0..=5),
    Api::new::<write_txn_markers::WriteTxnMarkers>(1..=2),
    Api::new::<txn_offset_commit::TxnOffsetCommit>(0..=6),
    Api::new::<describe_acls::DescribeAcls>(1..=3),
    Api::new::<create_acls::CreateAcls>(1..=3),
    Api::new::<delete_acls::DeleteAcls>(1..=3),
    Api::new::<describe_configs::DescribeConfigs>(1..=4),
    Api::new::<alter_configs::AlterConfigs>(0..=2),
    Api::new::<alter_replica_log_dirs::AlterReplicaLogDirs>(1..=2),
    Api::new::<describe_log_dirs::DescribeLogDirs>(1..=5),
    Api::new::<sasl::SaslAuthenticate>(0..=2),
    Api::new::<create_partitions::CreatePartitions>(0..=3),
    Api::new::<create_delegation_token::CreateDelegationToken>(1..=3),
    Api::new::<renew_delegation_token::RenewDelegationToken>(1..=2),
    Api::new::<expire_delegation_token::ExpireDelegationToken>(1..=2),
    Api::new::<describe_delegation_token::DescribeDelegationToken>(1..=3),
    Api::new::<delete_groups::DeleteGroups>(0..=3),
    Api::new::<elect_leaders::ElectLeaders>(0..=2),
    Api::new::<incremental_alter_configs::IncrementalAlterConfigs>(0..=1),
    Api::new::<alter_partition_reassignments::AlterPartitionReassignments>(0..=1),
    Api::new::<list_partition_reassignments::ListPartitionReassignments>(0..=0),
    Api::new::<offset_delete::OffsetDelete>(0..=0),
    Api::new::<describe_client_quotas::DescribeClientQuotas>(0..=1),
    Api::new::<alter_client_quotas::AlterClientQuotas>(0..=1),
    Api::new::<describe_user_scram_credentials::DescribeUserScramCredentials>(0..=0),
    Api::new::<alter_user_scram_credentials::AlterUserScramCredentials>(0..=0),
    Api::new::<describe_quorum::DescribeQuorum>(0..=2),
    Api::new::<update_features::UpdateFeatures>(0..=2),
    Api::new::<describe_cluster::DescribeCluster>(0..=2),
    Api::new::<describe_producers::DescribeProducers>(0..=0),
    Api::new::<unregister_broker::UnregisterBroker>(0..=0),
    Api::new::<describe_transactions::DescribeTransactions>(0..=0),
    Api::new::<list_transactions::ListTransactions>(0..=2),
    Api::new::<consumer_group_heartbeat::ConsumerGroupHeartbeat>(0..=1),
    Api::new::<consumer_group_describe::ConsumerGroupDescribe>(0..=1),
    Api::new::<get_telemetry_subscriptions::GetTelemetrySubscriptions>(0..=0),
    Api::new::<push_telemetry::PushTelemetry>(0..=0),
    Api::new::<list_config_resources::ListConfigResources>(0..=1),
    Api::new::<describe_topic_partitions::DescribeTopicPartitions>(0..=0),
    Api::new::<share_group_heartbeat::ShareGroupHeartbeat>(1..=1),
    Api::new::<share_group_describe::ShareGroupDescribe>(1..=1),
    Api::new::<share_fetch::ShareFetch>(1..=2),
    Api::new::<share_acknowledge::ShareAcknowledge>(1..=2),
    Api::new::<add_raft_voter::AddRaftVoter>(0..=1),
    Api::new::<remove_raft_voter::RemoveRaftVoter>(0..=0),
    Api::new::<streams_group_heartbeat::StreamsGroupHeartbeat>(0..=1),
    Api::new::<streams_group_describe::StreamsGroupDescribe>(0..=1),
    Api::new::<describe_share_group_offsets::DescribeShareGroupOffsets>(0..=1),
    Api::new::<alter_share_group_offsets::AlterShareGroupOffsets>(0..=0),
    Api::new::<delete_share_group_offsets::DeleteShareGroupOffsets>(0..=0),
    Api::new::<unregister_controller::UnregisterController>(0..=0),
];

/// One row of [`TABLE`].
pub(crate) struct Api {
    /// The API key, which also gives the API its name.
    pub(crate) key: ApiKey,
    /// The versions that are served.
    pub(crate) served: RangeInclusive<i16>,
    /// The lowest version that ApiVersions names. It is below `served` only where clients must see it to switch features on.
    pub(crate) advertised_from: i16,
    serve: fn(&Arc<Broker>, Call<'_>, Bytes) -> ServiceOutcome,
}

impl Api {
    /// The row of handler `H`, which serves the versions `served` and advertises the same.
    const fn new<H: Handler>(served: RangeInclusive<i16>) -> Api {
        let advertised_from = *served.start();
        Api { key: H::Request::KEY, served, advertised_from, serve: serve::<H> }
    }

    /// Advertises the API from `version` on, which is lower than the lowest served version.
    const fn advertised_from(mut self, version: i16) -> Api {
        self.advertised_from = version;
        self
    }

    /// Serves the request whose body is `body`.
    pub(crate) fn serve(&self, broker: &Arc<Broker>, call: Call<'_>, body: Bytes) -> ServiceOutcome {
        (self.serve)(broker, call, body)
    }
}

/// The row of `key`, if the API is served.
pub(crate) fn find(key: ApiKey) -> Option<&'static Api> {
    TABLE.get(position(key)?)
}

/// The position of `key`'s row in [`TABLE`], if the API is served.
fn position(key: ApiKey) -> Option<usize> {
    TABLE.binary_search_by_key(&key.code(), |api| api.key.code()).ok()
}

impl fmt::Debug for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.key, self.served)
    }
}

/// The versions of `key` that are served, for tests that go through all of them.
#[cfg(test)]
pub(crate) fn served_versions(key: ApiKey) -> RangeInclusive<i16> {
    find(key).expect("the API is served").served.clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_sorted_by_key_and_within_the_versions_of_the_codec() {
        assert!(TABLE.is_sorted_by(|a, b| a.key.code() < b.key.code()));
        for api in TABLE {
            let codec = api.key.codec_versions();
            assert!(
                codec.contains(api.served.start()) && codec.contains(api.served.end()),
                "{api:?} against {codec:?}"
            );
            assert!(api.advertised_from <= *api.served.start(), "{api:?}");
        }
    }

    #[test]
    fn every_row_is_found_by_its_key() {
        for api in TABLE {
            assert_eq!(find(api.key).map(|found| found.key), Some(api.key));
        }
    }
}
