//! The APIs that this crate can encode and decode: one line each in the table at the end.
//!
//! Each line defines an [`ApiKey`] and implements [`Request`] and [`Response`] for its two messages. The methods of these traits are not
//! generic, so that the codec is compiled once, in this crate, and not in each crate that calls it.

use std::fmt;
use std::ops::RangeInclusive;

use bytes::{Buf, BufMut, Bytes};
use kafka_protocol::messages as wire;
use kafka_protocol::protocol::buf::ByteBuf;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Message};

use crate::charge::PRODUCE_OVERHEAD_MAX;
use crate::header::decode_response_header;
use crate::metered::Metered;
use crate::splice::Splicer;
use crate::{Encoded, Malformed, RequestHeader, Unencodable};

/// An API key that Kafka does not have, or that this crate cannot decode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no API with key {key}")]
pub struct UnknownApi {
    /// The key.
    pub key: i16,
}

/// A message that a client, or another broker, sends.
pub trait Request: fmt::Debug + Clone + PartialEq + Default + Send + Sync + Sized + 'static {
    /// The message's API.
    const KEY: ApiKey;

    /// The response to this request.
    type Response: Response;

    /// Decodes `body`, the part of the frame that [`RequestHeader::decode`] leaves. Bytes after the message are ignored, as in Kafka:
    /// librdkafka sends three too many when it asks for all topics (Metadata, from version 9).
    ///
    /// Never panics. For an array with a forged length, the codec *reserves* (and does not touch) up to one element for each byte that is
    /// left, before it notices that bytes are missing.
    fn decode(version: i16, body: Bytes) -> Result<Self, Malformed>;

    /// Encodes header and message, in the version of the header. Panics if the header is of another API.
    fn encode(&self, header: &RequestHeader) -> Result<Encoded, Unencodable>;
}

/// A message that answers a [`Request`].
pub trait Response: fmt::Debug + Clone + PartialEq + Default + Send + Sync + Sized + 'static {
    /// The message's API.
    const KEY: ApiKey;

    /// Encodes header and message in `version`, which is that of the request. Record data is not copied.
    ///
    /// ApiVersions differs from the other APIs (KIP-511): its response always has the oldest header, and a request in a version that is not
    /// served gets a response in version 0, so the caller passes 0 for it.
    fn encode(&self, version: i16, correlation_id: i32) -> Result<Encoded, Unencodable>;

    /// Decodes a whole response frame; returns the correlation id and the message. Never panics; see [`Request::decode`] for forged
    /// lengths.
    fn decode(version: i16, frame: Bytes) -> Result<(i32, Self), Malformed>;

    /// Tells the client how long it is to pause for a quota (KIP-219). Versions and APIs without the field leave it out.
    fn set_throttle_time_ms(&mut self, millis: i32);
}

impl ApiKey {
    /// The number on the wire.
    pub const fn code(self) -> i16 {
        self as i16
    }

    /// True if requests of this API carry record data. They may have larger frames than others, and record data is not charged for
    /// decoding.
    pub const fn carries_records(self) -> bool {
        matches!(self, ApiKey::Produce)
    }

    /// True if a short request of this API can have a long response, which is not made of record data.
    pub const fn has_long_responses(self) -> bool {
        use ApiKey::*;
        let is_of_groups = matches!(self, OffsetFetch | JoinGroup | SyncGroup | DescribeGroups | ListGroups);
        let is_of_settings =
            matches!(self, DescribeConfigs | ListConfigResources | DescribeClientQuotas | DescribeAcls | DeleteAcls);
        let is_of_transactions = matches!(self, DescribeProducers | DescribeTransactions | ListTransactions);
        let is_other =
            matches!(self, Metadata | CreateTopics | DescribeLogDirs | ConsumerGroupDescribe | StreamsGroupDescribe);
        let is_of_shares = matches!(self, ShareGroupDescribe | DescribeShareGroupOffsets);
        is_of_groups || is_of_shares || is_of_settings || is_of_transactions || is_other
    }
}

impl fmt::Display for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

macro_rules! apis {
    ($(
        $(#[$doc:meta])*
        $api:ident = $key:literal, $request:ident $([$sent:ident])? => $response:ident $([$answered:ident])? $(, $exception:ident)?;
    )*) => {
        /// One of Kafka's APIs, by its key.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        pub enum ApiKey {
            $($(#[$doc])* $api = $key,)*
        }

        impl ApiKey {
            /// Every API of the table, by key.
            pub const ALL: &[ApiKey] = &[$(ApiKey::$api,)*];

            /// Kafka's name.
            pub const fn name(self) -> &'static str {
                match self {
                    $(ApiKey::$api => stringify!($api),)*
                }
            }

            /// The versions that the codec can read and write. The server decides which of them it serves.
            pub const fn codec_versions(self) -> RangeInclusive<i16> {
                match self {
                    $(ApiKey::$api => wire::$request::VERSIONS.min..=wire::$request::VERSIONS.max,)*
                }
            }

            /// True if requests of `version` have compact lengths and tagged fields, in the header too (KIP-482).
            pub(crate) fn is_flexible(self, version: i16) -> bool {
                match self {
                    $(ApiKey::$api => wire::$request::header_version(version) >= 2,)*
                }
            }

            /// Decodes a request's body and drops the result. Gives fuzzing a single entry point to every decoder.
            pub fn check_request(self, version: i16, body: Bytes) -> Result<(), Malformed> {
                match self {
                    $(ApiKey::$api => <wire::$request as Request>::decode(version, body).map(drop),)*
                }
            }
        }

        impl TryFrom<i16> for ApiKey {
            type Error = UnknownApi;

            fn try_from(key: i16) -> Result<ApiKey, UnknownApi> {
                match key {
                    $($key => Ok(ApiKey::$api),)*
                    _ => Err(UnknownApi { key }),
                }
            }
        }

        /// The messages of the table, for [`crate::messages`] to export.
        pub(crate) mod table_messages {
            pub use kafka_protocol::messages::{$($request, $response,)*};
        }

        $(
            impl Request for wire::$request {
                const KEY: ApiKey = ApiKey::$api;
                type Response = wire::$response;

                fn decode(version: i16, body: Bytes) -> Result<Self, Malformed> {
                    decode_request(ApiKey::$api, version, body)
                }

                fn encode(&self, header: &RequestHeader) -> Result<Encoded, Unencodable> {
                    assert_eq!(header.api_key, ApiKey::$api, "the header is this request's");
                    let mut out = Splicer::new(apis!(@records self $(, $sent)?));
                    header.encode(&mut out);
                    encode_body(ApiKey::$api, header.api_version, self, out)
                }
            }

            impl Response for wire::$response {
                const KEY: ApiKey = ApiKey::$api;

                fn encode(&self, version: i16, correlation_id: i32) -> Result<Encoded, Unencodable> {
                    let mut out = Splicer::new(apis!(@records self $(, $answered)?));
                    out.put_i32(correlation_id);
                    if wire::$response::header_version(version) >= 1 {
                        out.put_u8(0);
                    }
                    encode_body(ApiKey::$api, version, self, out)
                }

                fn decode(version: i16, mut frame: Bytes) -> Result<(i32, Self), Malformed> {
                    let flexible = wire::$response::header_version(version) >= 1;
                    let correlation_id = decode_response_header(&mut frame, flexible).ok_or(Malformed::Header)?;
                    Ok((correlation_id, decode_response(ApiKey::$api, version, frame)?))
                }

                fn set_throttle_time_ms(&mut self, millis: i32) {
                    apis!(@throttle self, millis $(, $exception)?);
                }
            }
        )*
    };
    (@records $message:expr) => { std::iter::empty() };
    (@records $message:expr, $records:ident) => { $records($message) };
    (@throttle $message:expr, $millis:expr) => { $message.throttle_time_ms = $millis };
    (@throttle $message:expr, $millis:expr, without_throttle_time) => { let _ = $millis; };
}

apis! {
    /// Appends record batches.
    Produce = 0, ProduceRequest [produced_records] => ProduceResponse;
    /// Reads record batches.
    Fetch = 1, FetchRequest => FetchResponse [fetched_records];
    /// Finds offsets by time, and the ends of partitions.
    ListOffsets = 2, ListOffsetsRequest => ListOffsetsResponse;
    /// Lists brokers, topics, partitions and their leaders.
    Metadata = 3, MetadataRequest => MetadataResponse;
    /// Commits a group's offsets.
    OffsetCommit = 8, OffsetCommitRequest => OffsetCommitResponse;
    /// Returns a group's committed offsets.
    OffsetFetch = 9, OffsetFetchRequest => OffsetFetchResponse;
    /// Finds the broker that coordinates a group or a transactional id.
    FindCoordinator = 10, FindCoordinatorRequest => FindCoordinatorResponse;
    /// Makes a client a member of a group, and starts or joins a rebalance.
    JoinGroup = 11, JoinGroupRequest => JoinGroupResponse;
    /// Keeps a member in its group.
    Heartbeat = 12, HeartbeatRequest => HeartbeatResponse;
    /// Removes members from a group.
    LeaveGroup = 13, LeaveGroupRequest => LeaveGroupResponse;
    /// Passes the assignment from the group's leader to the coordinator, and to each member its part.
    SyncGroup = 14, SyncGroupRequest => SyncGroupResponse;
    /// Returns the state and the members of groups.
    DescribeGroups = 15, DescribeGroupsRequest => DescribeGroupsResponse;
    /// Lists the groups that a broker coordinates.
    ListGroups = 16, ListGroupsRequest => ListGroupsResponse;
    /// Chooses the mechanism of an authentication (KIP-43).
    SaslHandshake = 17, SaslHandshakeRequest => SaslHandshakeResponse, without_throttle_time;
    /// Lists the APIs and versions that a broker serves.
    ApiVersions = 18, ApiVersionsRequest => ApiVersionsResponse;
    /// Creates topics.
    CreateTopics = 19, CreateTopicsRequest => CreateTopicsResponse;
    /// Deletes topics.
    DeleteTopics = 20, DeleteTopicsRequest => DeleteTopicsResponse;
    /// Deletes the records before an offset (KIP-107).
    DeleteRecords = 21, DeleteRecordsRequest => DeleteRecordsResponse;
    /// Assigns an id to an idempotent or transactional producer.
    InitProducerId = 22, InitProducerIdRequest => InitProducerIdResponse;
    /// Finds where a leader epoch ended (KIP-101, KIP-320).
    OffsetForLeaderEpoch = 23, OffsetForLeaderEpochRequest => OffsetForLeaderEpochResponse;
    /// Registers partitions in a transaction, or asks whether they are (KIP-98, KIP-890).
    AddPartitionsToTxn = 24, AddPartitionsToTxnRequest => AddPartitionsToTxnResponse;
    /// Registers a group's offsets in a transaction (KIP-98).
    AddOffsetsToTxn = 25, AddOffsetsToTxnRequest => AddOffsetsToTxnResponse;
    /// Commits or aborts a transaction (KIP-98).
    EndTxn = 26, EndTxnRequest => EndTxnResponse;
    /// Appends the markers that end transactions in partitions (KIP-98).
    WriteTxnMarkers = 27, WriteTxnMarkersRequest => WriteTxnMarkersResponse, without_throttle_time;
    /// Commits a group's offsets as part of a transaction (KIP-98, KIP-447).
    TxnOffsetCommit = 28, TxnOffsetCommitRequest => TxnOffsetCommitResponse;
    /// Lists the ACLs that match a filter (KIP-140).
    DescribeAcls = 29, DescribeAclsRequest => DescribeAclsResponse;
    /// Creates ACLs (KIP-140).
    CreateAcls = 30, CreateAclsRequest => CreateAclsResponse;
    /// Deletes the ACLs that match filters (KIP-140).
    DeleteAcls = 31, DeleteAclsRequest => DeleteAclsResponse;
    /// Returns configuration values and their sources.
    DescribeConfigs = 32, DescribeConfigsRequest => DescribeConfigsResponse;
    /// Replaces all dynamic settings of topics, brokers or groups (KIP-133).
    AlterConfigs = 33, AlterConfigsRequest => AlterConfigsResponse;
    /// Moves replicas to other log directories of their broker (KIP-113).
    AlterReplicaLogDirs = 34, AlterReplicaLogDirsRequest => AlterReplicaLogDirsResponse;
    /// Lists the log directories of a broker, with the sizes of their replicas (KIP-113).
    DescribeLogDirs = 35, DescribeLogDirsRequest => DescribeLogDirsResponse;
    /// Carries one step of an authentication (KIP-152).
    SaslAuthenticate = 36, SaslAuthenticateRequest => SaslAuthenticateResponse, without_throttle_time;
    /// Adds partitions to topics.
    CreatePartitions = 37, CreatePartitionsRequest => CreatePartitionsResponse;
    /// Creates a delegation token (KIP-48).
    CreateDelegationToken = 38, CreateDelegationTokenRequest => CreateDelegationTokenResponse;
    /// Puts off the expiry of a delegation token (KIP-48).
    RenewDelegationToken = 39, RenewDelegationTokenRequest => RenewDelegationTokenResponse;
    /// Ends a delegation token (KIP-48).
    ExpireDelegationToken = 40, ExpireDelegationTokenRequest => ExpireDelegationTokenResponse;
    /// Lists delegation tokens (KIP-48).
    DescribeDelegationToken = 41, DescribeDelegationTokenRequest => DescribeDelegationTokenResponse;
    /// Deletes groups that have no members.
    DeleteGroups = 42, DeleteGroupsRequest => DeleteGroupsResponse;
    /// Elects leaders: preferred ones, or any for partitions that have none (KIP-183, KIP-460).
    ElectLeaders = 43, ElectLeadersRequest => ElectLeadersResponse;
    /// Changes single dynamic settings (KIP-339).
    IncrementalAlterConfigs = 44, IncrementalAlterConfigsRequest => IncrementalAlterConfigsResponse;
    /// Moves partitions to other brokers (KIP-455).
    AlterPartitionReassignments = 45, AlterPartitionReassignmentsRequest => AlterPartitionReassignmentsResponse;
    /// Lists the partitions that are being moved (KIP-455).
    ListPartitionReassignments = 46, ListPartitionReassignmentsRequest => ListPartitionReassignmentsResponse;
    /// Deletes a group's committed offsets of topics that it is not subscribed to (KIP-496).
    OffsetDelete = 47, OffsetDeleteRequest => OffsetDeleteResponse;
    /// Lists the quotas of clients (KIP-546).
    DescribeClientQuotas = 48, DescribeClientQuotasRequest => DescribeClientQuotasResponse;
    /// Sets and removes quotas of clients (KIP-546).
    AlterClientQuotas = 49, AlterClientQuotasRequest => AlterClientQuotasResponse;
    /// Lists the users that have SCRAM credentials (KIP-554).
    DescribeUserScramCredentials = 50, DescribeUserScramCredentialsRequest => DescribeUserScramCredentialsResponse;
    /// Sets and removes SCRAM credentials (KIP-554).
    AlterUserScramCredentials = 51, AlterUserScramCredentialsRequest => AlterUserScramCredentialsResponse;
    /// Returns the voters of the metadata quorum and their progress (KIP-595).
    DescribeQuorum = 55, DescribeQuorumRequest => DescribeQuorumResponse, without_throttle_time;
    /// Raises the levels of features (KIP-584).
    UpdateFeatures = 57, UpdateFeaturesRequest => UpdateFeaturesResponse;
    /// Lists the brokers of the cluster (KIP-700).
    DescribeCluster = 60, DescribeClusterRequest => DescribeClusterResponse;
    /// Lists the producers that a partition knows (KIP-664).
    DescribeProducers = 61, DescribeProducersRequest => DescribeProducersResponse;
    /// Removes a broker that is gone for good (KIP-500).
    UnregisterBroker = 64, UnregisterBrokerRequest => UnregisterBrokerResponse;
    /// Returns the state of transactional ids (KIP-664).
    DescribeTransactions = 65, DescribeTransactionsRequest => DescribeTransactionsResponse;
    /// Lists the transactional ids that a broker coordinates (KIP-664).
    ListTransactions = 66, ListTransactionsRequest => ListTransactionsResponse;
    /// Keeps a member in its group, and tells it its partitions (KIP-848).
    ConsumerGroupHeartbeat = 68, ConsumerGroupHeartbeatRequest => ConsumerGroupHeartbeatResponse;
    /// Returns the members of groups whose partitions the coordinator assigns (KIP-848).
    ConsumerGroupDescribe = 69, ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse;
    /// Lists everything that has settings (KIP-1142).
    ListConfigResources = 74, ListConfigResourcesRequest => ListConfigResourcesResponse;
    /// Tells a client which of its metrics to send, and how often (KIP-714).
    GetTelemetrySubscriptions = 71, GetTelemetrySubscriptionsRequest => GetTelemetrySubscriptionsResponse;
    /// Takes a client's metrics (KIP-714).
    PushTelemetry = 72, PushTelemetryRequest => PushTelemetryResponse;
    /// Lists topics and their partitions, page by page (KIP-966).
    DescribeTopicPartitions = 75, DescribeTopicPartitionsRequest => DescribeTopicPartitionsResponse;
    /// Keeps a member in its share group, and tells it its partitions (KIP-932).
    ShareGroupHeartbeat = 76, ShareGroupHeartbeatRequest => ShareGroupHeartbeatResponse;
    /// Returns the members of share groups (KIP-932).
    ShareGroupDescribe = 77, ShareGroupDescribeRequest => ShareGroupDescribeResponse;
    /// Acquires records for a member of a share group, and acknowledges earlier ones (KIP-932).
    ShareFetch = 78, ShareFetchRequest => ShareFetchResponse [acquired_records];
    /// Accepts, releases or rejects acquired records, or renews their locks (KIP-932, KIP-1222).
    ShareAcknowledge = 79, ShareAcknowledgeRequest => ShareAcknowledgeResponse;
    /// Adds a controller to the metadata quorum (KIP-853).
    AddRaftVoter = 80, AddRaftVoterRequest => AddRaftVoterResponse;
    /// Removes a controller from the metadata quorum (KIP-853).
    RemoveRaftVoter = 81, RemoveRaftVoterRequest => RemoveRaftVoterResponse;
    /// Keeps a thread of a Kafka Streams application in its group, and tells it its tasks (KIP-1071).
    StreamsGroupHeartbeat = 88, StreamsGroupHeartbeatRequest => StreamsGroupHeartbeatResponse;
    /// Returns the topologies and the members of streams groups (KIP-1071).
    StreamsGroupDescribe = 89, StreamsGroupDescribeRequest => StreamsGroupDescribeResponse;
    /// Returns the start offsets and the lag of share groups (KIP-932, KIP-1226).
    DescribeShareGroupOffsets = 90, DescribeShareGroupOffsetsRequest => DescribeShareGroupOffsetsResponse;
    /// Sets the start offsets of a share group that has no members (KIP-932).
    AlterShareGroupOffsets = 91, AlterShareGroupOffsetsRequest => AlterShareGroupOffsetsResponse;
    /// Deletes the progress in some topics of a share group that has no members (KIP-932).
    DeleteShareGroupOffsets = 92, DeleteShareGroupOffsetsRequest => DeleteShareGroupOffsetsResponse;
    /// Removes a controller that has no vote and is gone for good.
    UnregisterController = 94, UnregisterControllerRequest => UnregisterControllerResponse;
}

/// The record data of a Produce request, in encoding order.
fn produced_records(request: &wire::ProduceRequest) -> impl Iterator<Item = &Bytes> {
    request.topic_data.iter().flat_map(|topic| &topic.partition_data).filter_map(|partition| partition.records.as_ref())
}

/// The record data of a Fetch response, in encoding order.
fn fetched_records(response: &wire::FetchResponse) -> impl Iterator<Item = &Bytes> {
    response.responses.iter().flat_map(|topic| &topic.partitions).filter_map(|partition| partition.records.as_ref())
}

/// The record data of a ShareFetch response, in encoding order.
fn acquired_records(response: &wire::ShareFetchResponse) -> impl Iterator<Item = &Bytes> {
    response.responses.iter().flat_map(|topic| &topic.partitions).filter_map(|partition| partition.records.as_ref())
}

fn decode_request<M: Message + Decodable>(api: ApiKey, version: i16, body: Bytes) -> Result<M, Malformed> {
    let allowance = if api.carries_records() { PRODUCE_OVERHEAD_MAX } else { usize::MAX };
    let mut body = Metered::new(body, allowance);
    let decoded = decode_message(api, version, &mut body);
    if body.is_spent() {
        let reason = format!("more than {PRODUCE_OVERHEAD_MAX} bytes besides record data");
        return Err(Malformed::Body { api, version, reason });
    }
    decoded
}

fn decode_response<M: Message + Decodable>(api: ApiKey, version: i16, mut body: Bytes) -> Result<M, Malformed> {
    let message = decode_message(api, version, &mut body)?;
    match body.remaining() {
        0 => Ok(message),
        bytes => Err(Malformed::Trailing { api, version, bytes }),
    }
}

fn decode_message<M: Message + Decodable>(api: ApiKey, version: i16, body: &mut impl ByteBuf) -> Result<M, Malformed> {
    if !(M::VERSIONS.min..=M::VERSIONS.max).contains(&version) {
        return Err(Malformed::UnknownVersion { api, version });
    }
    M::decode(body, version).map_err(|e| Malformed::Body { api, version, reason: e.to_string() })
}

fn encode_body<M: Encodable>(api: ApiKey, version: i16, message: &M, mut out: Splicer) -> Result<Encoded, Unencodable> {
    match message.encode(&mut out, version) {
        Ok(()) => Ok(out.finish()),
        Err(e) => Err(Unencodable { api, version, reason: e.to_string() }),
    }
}
