//! The registry of the tagged fields that Ottla adds to Kafka's messages.
//!
//! Kafka numbers the tags of each structure from 0, so ours begin at 10,000. Kafka's brokers and clients skip tags that they do not know.
//! A tag is unique within its structure only. Released tags never change, and are never used for another field.

/// Defines a constant for each `NAME = TAG in STRUCTURE, ...;`, and lists them all for the tests.
macro_rules! registry {
    ($($(#[$doc:meta])* $name:ident = $tag:literal in $($structure:ty),+;)*) => {
        $($(#[$doc])* pub const $name: i32 = $tag;)*

        /// The name, the structure and the tag of each field.
        #[cfg(test)]
        fn fields() -> Vec<(&'static str, &'static str, i32)> {
            vec![$($((stringify!($name), std::any::type_name::<$structure>(), $name)),+),*]
        }
    };
}

#[cfg(test)]
use crate::messages::*;

registry! {
    /// The broker's wall clock: [`BrokerClock`](crate::BrokerClock).
    BROKER_CLOCK = 10_000 in DescribeClusterResponse;
    /// The problems of the broker's settings: [`BrokerProblems`](crate::BrokerProblems).
    BROKER_PROBLEMS = 10_001 in DescribeClusterResponse;
    /// The request for a report, and the report: [`report`](crate::report).
    REPORT = 10_002 in DescribeClusterRequest, DescribeClusterResponse;
    /// The status of automatic balancing, as text. Empty while it has nothing to do, and absent while it is off.
    BALANCING = 10_003 in DescribeClusterResponse;
    /// The jump of the broker's clock that retention does not count yet: [`BrokerClockJump`](crate::BrokerClockJump).
    CLOCK_JUMP = 10_004 in DescribeClusterResponse;
    /// A pause of deletion that is no problem yet, as text.
    DELETION_NOTE = 10_005 in DescribeClusterResponse;
    /// The client that a broker's connection acts for, and the confirmation: [`ForwardedClient`](crate::ForwardedClient).
    FORWARDED_CLIENT = 10_001 in ApiVersionsRequest, ApiVersionsResponse;
    /// The metadata offset that the broker is to apply before it responds, as an int64.
    AWAITED_METADATA_OFFSET = 10_000 in MetadataRequest;
    /// The part of the record data that the response is to have: [`FetchWindow`](crate::FetchWindow).
    FETCH_WINDOW = 10_000 in FetchRequest;
    /// An empty field that marks a log directory whose disk is full: [`mark_full_disk`](crate::mark_full_disk).
    FULL_DISK = 10_000 in describe_log_dirs_response::DescribeLogDirsResult;
    /// The request for a log directory's stray directories and corrupt replicas, and those: [`findings`](crate::findings).
    LOG_DIR_FINDINGS = 10_001 in DescribeLogDirsRequest, describe_log_dirs_response::DescribeLogDirsResult;
    /// The acknowledgement of lost records, and its result: [`losses`](crate::losses).
    ACKNOWLEDGE_LOSSES = 10_000 in AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse;
    /// The request for the losses of partitions, and those: [`KnownLosses`](crate::losses::KnownLosses).
    KNOWN_LOSSES = 10_000 in ListOffsetsRequest, ListOffsetsResponse;
    /// The proof that a Fetch comes from a broker of the cluster: [`prove_follower`](crate::prove_follower).
    FOLLOWER_PROOF = 10_000 in fetch_request::ReplicaState;
    /// The generation and the durable offset of a follower's log: [`FollowerLog`](crate::FollowerLog).
    FOLLOWER_LOG = 10_000 in fetch_request::FetchPartition;
    /// With OFFSET_OUT_OF_RANGE for a follower, a snapshot of the producers whose last batches are only in the bucket.
    EVICTED_PRODUCERS = 10_000 in fetch_response::PartitionData;
    /// The digest of a follower's last batch, as a big-endian `u64`: [`FollowerLog`](crate::FollowerLog).
    FOLLOWER_LAST_BATCH = 10_001 in fetch_request::FetchPartition;
    /// The topic id, the leader epoch and the sender of a partition in a transaction request between brokers.
    TRANSACTION_STAMP = 10_000 in
        add_partitions_to_txn_request::AddPartitionsToTxnTopic, write_txn_markers_request::WritableTxnMarkerTopic;
    /// The administration of queues, and its results: [`queue`](crate::queue).
    QUEUE_COMMANDS = 10_000 in ShareAcknowledgeRequest, ShareAcknowledgeResponse;
    /// A call between brokers about queues, and its answer.
    QUEUE_CALLS = 10_001 in ShareAcknowledgeRequest, ShareAcknowledgeResponse;
    /// Redis commands that a broker forwards to the leader of their stream, and their replies.
    STREAM_CALL = 10_003 in ShareAcknowledgeRequest, ShareAcknowledgeResponse;
    /// The proof that a request about queues, or a Produce of dead letters, comes from a broker: [`prove`](crate::queue::prove).
    QUEUE_PROOF = 10_002 in ShareAcknowledgeRequest, ProduceRequest;
    /// An empty field that asks for the group's `share.delivery.count.limit`, and that limit as a big-endian `u16`.
    DELIVERY_LIMIT = 10_000 in ShareFetchRequest, ShareFetchResponse;
    /// An empty field that asks to reject acknowledgements below the queue's start offset, which Kafka ignores.
    STRICT_ACKNOWLEDGEMENT = 10_004 in ShareAcknowledgeRequest, ShareFetchRequest;
    /// The call of a worker without a session, and its reply: [`worker`](crate::worker).
    WORKER_CALL = 10_005 in ShareFetchRequest, ShareFetchResponse;
    /// An empty field that marks records whose previous delivery has ended with an acknowledgement, so that it was no crash.
    WAS_ACKNOWLEDGED = 10_000 in share_fetch_response::AcquiredRecords;
    /// A worker's reason, result or delay: [`AckNote`](crate::job::AckNote).
    ACK_NOTE = 10_000 in share_acknowledge_request::AcknowledgementBatch, share_fetch_request::AcknowledgementBatch;
    /// A call of the schema registry, and its reply: [`registry`](crate::registry).
    REGISTRY_CALL = 10_005 in ShareAcknowledgeRequest, ShareAcknowledgeResponse;
    /// A call that a broker has authorized and forwards to the leader of the schema registry, and its reply.
    REGISTRY_LEADER_CALL = 10_006 in ShareAcknowledgeRequest, ShareAcknowledgeResponse;
    /// A call about mirrors, and its reply, as JSON.
    MIRROR_CALL = 10_007 in ShareAcknowledgeRequest, ShareAcknowledgeResponse;
    /// A mirror's request for the state of queues and streams, and the reply.
    STATE_EXPORT = 10_008 in ShareAcknowledgeRequest, ShareAcknowledgeResponse;
    /// A step of the adoption of set-aside records, and its reply: [`strays`](crate::strays).
    STRAY_CALL = 10_020 in ShareAcknowledgeRequest, ShareAcknowledgeResponse;
    /// An operator's call about the backup, and its reply, as JSON.
    BACKUP_CALL = 10_021 in ShareAcknowledgeRequest, ShareAcknowledgeResponse;
    /// A broker's step of a restore point or a restore, and its reply, as JSON.
    BACKUP_STEP = 10_022 in ShareAcknowledgeRequest, ShareAcknowledgeResponse;
    // The tag 10,000 of this structure is retired.
    /// An empty field that marks a topic whose retention and compaction are paused.
    DELETION_PAUSED = 10_001 in describe_configs_response::DescribeConfigsResult;
    /// An empty field that marks a mirrored partition, whose transactions another cluster coordinates.
    MIRRORED_PRODUCERS = 10_000 in describe_producers_response::PartitionResponse;
    /// An empty field that asks to set only the offsets that the group lacks. The group may then have members.
    ONLY_MISSING_OFFSETS = 10_000 in AlterShareGroupOffsetsRequest;
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::fields;

    #[test]
    fn no_two_fields_of_a_structure_share_a_tag() {
        let mut taken = BTreeMap::new();
        for (name, structure, tag) in fields() {
            assert_eq!(taken.insert((structure, tag), name), None, "{name} reuses tag {tag} of {structure}");
        }
    }

    #[test]
    fn no_tag_is_in_kafkas_range() {
        for (name, _, tag) in fields() {
            assert!(tag >= 10_000, "{name} has tag {tag}");
        }
    }
}
