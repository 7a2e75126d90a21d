//! The table of served APIs.
//!
//! To add an API, implement [`Handler`] for its request in a file of its own, and give it a row in [`TABLE`]. Dispatch, the response to
//! ApiVersions, the times of requests by API and the table in the documentation all derive from the rows.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use ottla_broker::Broker;
use ottla_net::ServiceOutcome;
use ottla_protocol::{ApiKey, messages};

use super::handler::{Call, Handler, serve};

/// The served APIs, sorted by key: each row names the handler and the versions that it serves. An API without a row is not advertised.
// As a `const`, it would have all handlers compiled again in each crate into which a use of it is inlined.
pub(crate) static TABLE: &[Api] = &[
    Api::new::<messages::ProduceRequest>(3..=13).advertised_from(0),
    Api::new::<messages::FetchRequest>(4..=18),
    Api::new::<messages::ListOffsetsRequest>(1..=11),
    Api::new::<messages::MetadataRequest>(0..=13),
    Api::new::<messages::OffsetCommitRequest>(2..=10),
    Api::new::<messages::OffsetFetchRequest>(1..=10),
    Api::new::<messages::FindCoordinatorRequest>(0..=6),
    Api::new::<messages::JoinGroupRequest>(0..=9),
    Api::new::<messages::HeartbeatRequest>(0..=4),
    Api::new::<messages::LeaveGroupRequest>(0..=5),
    Api::new::<messages::SyncGroupRequest>(0..=5),
    Api::new::<messages::DescribeGroupsRequest>(0..=6),
    Api::new::<messages::ListGroupsRequest>(0..=5),
    Api::new::<messages::SaslHandshakeRequest>(0..=1),
    Api::new::<messages::ApiVersionsRequest>(0..=5),
    Api::new::<messages::CreateTopicsRequest>(2..=7),
    Api::new::<messages::DeleteTopicsRequest>(1..=6),
    Api::new::<messages::DeleteRecordsRequest>(0..=2),
    Api::new::<messages::InitProducerIdRequest>(0..=5),
    Api::new::<messages::OffsetForLeaderEpochRequest>(2..=4),
    Api::new::<messages::AddPartitionsToTxnRequest>(0..=5),
    Api::new::<messages::AddOffsetsToTxnRequest>(0..=4),
    Api::new::<messages::EndTxnRequest>(0..=5),
    Api::new::<messages::WriteTxnMarkersRequest>(1..=2),
    Api::new::<messages::TxnOffsetCommitRequest>(0..=6),
    Api::new::<messages::DescribeAclsRequest>(1..=3),
    Api::new::<messages::CreateAclsRequest>(1..=3),
    Api::new::<messages::DeleteAclsRequest>(1..=3),
    Api::new::<messages::DescribeConfigsRequest>(1..=4),
    Api::new::<messages::AlterConfigsRequest>(0..=2),
    Api::new::<messages::AlterReplicaLogDirsRequest>(1..=2),
    Api::new::<messages::DescribeLogDirsRequest>(1..=5),
    Api::new::<messages::SaslAuthenticateRequest>(0..=2),
    Api::new::<messages::CreatePartitionsRequest>(0..=3),
    Api::new::<messages::CreateDelegationTokenRequest>(1..=3),
    Api::new::<messages::RenewDelegationTokenRequest>(1..=2),
    Api::new::<messages::ExpireDelegationTokenRequest>(1..=2),
    Api::new::<messages::DescribeDelegationTokenRequest>(1..=3),
    Api::new::<messages::DeleteGroupsRequest>(0..=3),
    Api::new::<messages::ElectLeadersRequest>(0..=2),
    Api::new::<messages::IncrementalAlterConfigsRequest>(0..=1),
    Api::new::<messages::AlterPartitionReassignmentsRequest>(0..=1),
    Api::new::<messages::ListPartitionReassignmentsRequest>(0..=0),
    Api::new::<messages::OffsetDeleteRequest>(0..=0),
    Api::new::<messages::DescribeClientQuotasRequest>(0..=1),
    Api::new::<messages::AlterClientQuotasRequest>(0..=1),
    Api::new::<messages::DescribeUserScramCredentialsRequest>(0..=0),
    Api::new::<messages::AlterUserScramCredentialsRequest>(0..=0),
    Api::new::<messages::DescribeQuorumRequest>(0..=2),
    Api::new::<messages::UpdateFeaturesRequest>(0..=2),
    Api::new::<messages::DescribeClusterRequest>(0..=2),
    Api::new::<messages::DescribeProducersRequest>(0..=0),
    Api::new::<messages::UnregisterBrokerRequest>(0..=0),
    Api::new::<messages::DescribeTransactionsRequest>(0..=0),
    Api::new::<messages::ListTransactionsRequest>(0..=2),
    Api::new::<messages::ConsumerGroupHeartbeatRequest>(0..=1),
    Api::new::<messages::ConsumerGroupDescribeRequest>(0..=1),
    Api::new::<messages::GetTelemetrySubscriptionsRequest>(0..=0),
    Api::new::<messages::PushTelemetryRequest>(0..=0),
    Api::new::<messages::ListConfigResourcesRequest>(0..=1),
    Api::new::<messages::DescribeTopicPartitionsRequest>(0..=0),
    Api::new::<messages::ShareGroupHeartbeatRequest>(1..=1),
    Api::new::<messages::ShareGroupDescribeRequest>(1..=1),
    Api::new::<messages::ShareFetchRequest>(1..=2),
    Api::new::<messages::ShareAcknowledgeRequest>(1..=2),
    Api::new::<messages::AddRaftVoterRequest>(0..=1),
    Api::new::<messages::RemoveRaftVoterRequest>(0..=0),
    Api::new::<messages::StreamsGroupHeartbeatRequest>(0..=1),
    Api::new::<messages::StreamsGroupDescribeRequest>(0..=1),
    Api::new::<messages::DescribeShareGroupOffsetsRequest>(0..=1),
    Api::new::<messages::AlterShareGroupOffsetsRequest>(0..=0),
    Api::new::<messages::DeleteShareGroupOffsetsRequest>(0..=0),
    Api::new::<messages::UnregisterControllerRequest>(0..=0),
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
    /// The row of the request `R`, which serves the versions `served` and advertises the same.
    const fn new<R: Handler>(served: RangeInclusive<i16>) -> Api {
        let advertised_from = *served.start();
        Api { key: R::KEY, served, advertised_from, serve: serve::<R> }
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
