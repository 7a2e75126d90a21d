//! [`Session`]: the identity of a transactional producer, and the requests that it sends.

use std::time::Duration;

use bytes::Bytes;
use ottla_base::{Entropy, ProducerEpoch, Timestamp};
use ottla_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ottla_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, GroupId, InitProducerIdRequest, ProduceRequest,
    ProducerId, StrBytes, TransactionalId, TxnOffsetCommitRequest, Uuid,
};
use ottla_records::{BatchBuilder, Compression};
use testkit::requests::topic_name;

/// The time for which a broker may wait for its followers.
const PRODUCE_TIMEOUT_MS: i32 = 1500;

/// The versions of a producer's requests. They tell the broker which generation of the protocol it speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Protocol {
    /// The version of Produce.
    pub produce: i16,
    /// The version of TxnOffsetCommit.
    pub offset_commit: i16,
    /// The version of EndTxn.
    pub end: i16,
}

impl Protocol {
    /// The older generation (KIP-98): the producer registers partitions, and keeps its epoch.
    pub const OLDER: Protocol = Protocol { produce: 11, offset_commit: 4, end: 4 };
    /// The newer generation (KIP-890): the brokers register partitions, and each transaction has an epoch of its own.
    pub const NEWER: Protocol = Protocol { produce: 12, offset_commit: 5, end: 5 };
    /// The version of InitProducerId in both generations.
    pub const INIT: i16 = 4;
    /// The version of AddPartitionsToTxn and AddOffsetsToTxn, which only the older generation sends.
    pub const ADD: i16 = 3;

    /// True for the newer generation.
    pub fn is_newer(self) -> bool {
        self.end >= Protocol::NEWER.end
    }

    /// Draws one of two sets of versions of a generation.
    pub(crate) fn draw(entropy: &dyn Entropy, is_newer: bool) -> Protocol {
        match (is_newer, entropy.one_in(2)) {
            (false, false) => Protocol { offset_commit: 3, end: 3, ..Protocol::OLDER },
            (false, true) => Protocol::OLDER,
            (true, false) => Protocol::NEWER,
            (true, true) => Protocol { produce: 13, ..Protocol::NEWER },
        }
    }
}

/// A transactional id, with the producer id and epoch that its coordinator has given it.
#[derive(Clone, Debug)]
pub struct Session {
    /// The transactional id.
    pub transactional_id: String,
    /// The producer id; -1 before the first InitProducerId.
    pub producer_id: i64,
    /// The epoch; -1 likewise.
    pub producer_epoch: i16,
}

impl Session {
    /// Creates the session of a producer that has just started.
    pub fn new(transactional_id: &str) -> Session {
        Session { transactional_id: transactional_id.to_owned(), producer_id: -1, producer_epoch: -1 }
    }

    /// An InitProducerId. The first fences all earlier producers, and a later one asks for the next epoch (KIP-360).
    pub fn init(&self, timeout: Duration) -> InitProducerIdRequest {
        InitProducerIdRequest::default()
            .with_transactional_id(Some(self.id()))
            .with_transaction_timeout_ms(i32::try_from(timeout.as_millis()).expect("a short time"))
            .with_producer_id(ProducerId(self.producer_id))
            .with_producer_epoch(self.producer_epoch)
    }

    /// An AddPartitionsToTxn.
    pub fn add_partitions(&self, topic: &str, partitions: Vec<i32>) -> AddPartitionsToTxnRequest {
        let topic = AddPartitionsToTxnTopic::default().with_name(topic_name(topic)).with_partitions(partitions);
        AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.id())
            .with_v3_and_below_producer_id(ProducerId(self.producer_id))
            .with_v3_and_below_producer_epoch(self.producer_epoch)
            .with_v3_and_below_topics(vec![topic])
    }

    /// A transactional batch with a record for each of `numbers`.
    pub fn batch(&self, base_sequence: i32, time: Timestamp, numbers: impl IntoIterator<Item = u64>) -> Bytes {
        let (producer_id, epoch) = (ottla_base::ProducerId(self.producer_id), ProducerEpoch(self.producer_epoch));
        let mut builder =
            BatchBuilder::new(Compression::None).producer(producer_id, epoch, base_sequence).transactional();
        numbers.into_iter().for_each(|number| builder.append(time, None, Some(&number.to_be_bytes())));
        builder.build().bytes()
    }

    /// A Produce of `batches`, each with its partition. Its version decides whether the topic goes by its name or by its id.
    pub fn produce(&self, (topic, topic_id): (&str, Uuid), batches: Vec<(i32, Bytes)>) -> ProduceRequest {
        let data = |(partition, batch)| PartitionProduceData::default().with_index(partition).with_records(Some(batch));
        let topic = TopicProduceData::default()
            .with_name(topic_name(topic))
            .with_topic_id(topic_id)
            .with_partition_data(batches.into_iter().map(data).collect());
        ProduceRequest::default()
            .with_transactional_id(Some(self.id()))
            .with_acks(-1)
            .with_timeout_ms(PRODUCE_TIMEOUT_MS)
            .with_topic_data(vec![topic])
    }

    /// An AddOffsetsToTxn.
    pub fn add_offsets(&self, group: &str) -> AddOffsetsToTxnRequest {
        AddOffsetsToTxnRequest::default()
            .with_transactional_id(self.id())
            .with_producer_id(ProducerId(self.producer_id))
            .with_producer_epoch(self.producer_epoch)
            .with_group_id(GroupId(text(group)))
    }

    /// A TxnOffsetCommit of one offset, for a group without members.
    pub fn commit_offset(&self, group: &str, (topic, partition): (&str, i32), offset: i64) -> TxnOffsetCommitRequest {
        let partition =
            TxnOffsetCommitRequestPartition::default().with_partition_index(partition).with_committed_offset(offset);
        let topic =
            TxnOffsetCommitRequestTopic::default().with_name(topic_name(topic)).with_partitions(vec![partition]);
        TxnOffsetCommitRequest::default()
            .with_transactional_id(self.id())
            .with_group_id(GroupId(text(group)))
            .with_producer_id(ProducerId(self.producer_id))
            .with_producer_epoch(self.producer_epoch)
            .with_topics(vec![topic])
    }

    /// An EndTxn.
    pub fn end(&self, commits: bool) -> EndTxnRequest {
        EndTxnRequest::default()
            .with_transactional_id(self.id())
            .with_producer_id(ProducerId(self.producer_id))
            .with_producer_epoch(self.producer_epoch)
            .with_committed(commits)
    }

    fn id(&self) -> TransactionalId {
        TransactionalId(text(&self.transactional_id))
    }
}

pub(super) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
