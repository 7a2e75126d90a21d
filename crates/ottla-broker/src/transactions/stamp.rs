//! [`Stamp`]: the tagged field that a broker adds to each partition in its requests about transactions. Kafka has no
//! such field.
//!
//! It says which topic of that name the sender means, and in which leader epoch. It also proves, as the Fetch of a
//! follower does, that the sender is a broker of the cluster. Format, big endian: topic id, leader epoch i32, broker id
//! i32, broker epoch i64, round u64, proof.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes};
use ottla_base::{BrokerEpoch, BrokerId, LeaderEpoch, TopicId, TopicPartition, Uuid};
use ottla_protocol::{follower_proof, is_follower_proof, tags};
use ottla_replica::MarkerRound;

use crate::ClusterView;

/// The tagged fields of a part of a message.
type Fields = BTreeMap<i32, Bytes>;

/// A partition, as one broker knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The topic's name and the partition's index.
    pub name: TopicPartition,
    /// The topic's id.
    pub topic_id: TopicId,
    /// The leader epoch in the sender's metadata.
    pub leader_epoch: LeaderEpoch,
}

/// The facts that another broker has added to a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// The id of the topic that the sender means.
    pub topic_id: TopicId,
    /// The leader epoch in the sender's metadata.
    pub leader_epoch: LeaderEpoch,
    /// The sender, and the place of the request among its others.
    pub sender: (BrokerId, MarkerRound),
}

impl Stamp {
    /// The stamp among `fields`, if a broker of this cluster has made one.
    pub fn of(cluster: &ClusterView, fields: &Fields) -> Option<Stamp> {
        let (topic_id, mut rest) = fields.get(&tags::TRANSACTION_STAMP)?.split_first_chunk()?;
        let leader_epoch = rest.try_get_i32().ok()?;
        let broker_id = rest.try_get_i32().ok()?;
        let broker_epoch = rest.try_get_i64().ok()?;
        let number = rest.try_get_u64().ok()?;
        let generation = cluster.image().generation.clone()?;
        is_follower_proof(&generation.secret.0, broker_id, broker_epoch, rest).then_some(Stamp {
            topic_id: TopicId(Uuid(*topic_id)),
            leader_epoch: LeaderEpoch(leader_epoch),
            sender: (BrokerId(broker_id), MarkerRound { broker_epoch: BrokerEpoch(broker_epoch), number }),
        })
    }
}

/// Makes the stamps of one request.
#[derive(Debug)]
pub struct Stamper {
    /// The end of each stamp, which is about the sender.
    sender: Vec<u8>,
}

impl Stamper {
    /// The stamper of this broker in its round `number`; `None` if it is no registered member of a cluster.
    pub fn new(cluster: &ClusterView, number: u64) -> Option<Stamper> {
        let broker_id = cluster.broker_id().0;
        let broker_epoch = cluster.broker_epoch().ok()?.0;
        let proof = follower_proof(&cluster.image().generation.as_ref()?.secret.0, broker_id, broker_epoch);
        let sender =
            [&broker_id.to_be_bytes()[..], &broker_epoch.to_be_bytes(), &number.to_be_bytes(), &proof].concat();
        Some(Stamper { sender })
    }

    /// The tagged fields of the entry for `target`.
    pub(super) fn fields(&self, target: &Target) -> Fields {
        let mut stamp = target.topic_id.0.0.to_vec();
        stamp.put_i32(target.leader_epoch.0);
        stamp.put_slice(&self.sender);
        Fields::from([(tags::TRANSACTION_STAMP, stamp.into())])
    }
}
