//! The messages between nodes as bytes. **This shapes bytes between nodes.**
//!
//! Frames are Kafka's (length, key, version, correlation id, body), with keys that no client uses. The handshake is JSON; a message of the
//! quorum has the bytes of `ottla-controller` after a few of its own:
//!
//! ```text
//! call:   node id i32, directory id 16 bytes, call
//! reply:  outcome u8: 0 answered (reply), 1 another voter (directory id 16 bytes), 2 failed (reason)
//! ```
//!
//! A follower's report of its progress names each partition, and the reply has their high watermarks in the same order, -1 for one that
//! this node does not lead:
//!
//! ```text
//! report: broker epoch i64, proof to be a follower 32 bytes, for each partition:
//!         topic id 16 bytes, partition i32, leader epoch i32, log generation u64, durable offset i64
//! reply:  for each partition: high watermark i64
//! ```
//!
//! A replica asks for sound copies of its corrupt batches in JSON. The reply is a zero byte and the batches. A node that does not know the
//! message replies otherwise, or closes the connection.
//!
//! A node without a controller asks for metadata in JSON. The reply has a piece of an update:
//!
//! ```text
//! reply:  length u32, head (JSON: the update and the number of its bytes before the piece, or null if nothing is new), piece
//! ```
//!
//! All of this is version 0 of the protocol. Each frame names the version that the handshake has found, and a change of a message is a new
//! version.

use std::ops::Range;

use bytes::{Buf, BufMut, Bytes};
use ottla_base::{BrokerEpoch, BrokerId, DirectoryId, LeaderEpoch, Offset, PartitionIndex, TopicId, Uuid};
use ottla_controller::{Call, CallError, Error, Reply, Target, Update, UpdatePiece};
use serde::{Deserialize, Serialize};

use crate::Identity;

/// The versions of the protocol between nodes that this release speaks. They have the same messages.
pub const VERSIONS: std::ops::RangeInclusive<i16> = 0..=1;

/// The version that no earlier release speaks. A node that offers only this one keeps them out.
pub const OWN_VERSION: std::ops::RangeInclusive<i16> = 1..=1;

/// The key of the first message of each connection. Its version is always 0, so that nodes of all releases can read it.
pub(crate) const GREETING: i16 = 1000;
/// The key of a call between voters.
pub(crate) const QUORUM_CALL: i16 = 1001;
/// The key of a request to the active controller: JSON, answered by a [`Decided`].
pub(crate) const SUBMISSION: i16 = 1002;
/// The key of a request about the quorum itself to the active controller: JSON, answered by a [`Decided`].
pub(crate) const QUORUM_REQUEST: i16 = 1005;
/// The key of a broker's heartbeat: JSON, answered by the controller's answer if it is the active one, and else by `null`.
pub(crate) const HEARTBEAT: i16 = 1003;
/// The key of a follower's report of its progress.
pub(crate) const REPLICA_PROGRESS: i16 = 1004;
/// The key of a request for newer metadata, from a node without a controller.
pub(crate) const METADATA: i16 = 1006;
/// The key of a [`BatchesRequest`].
pub(crate) const REPLICA_BATCHES: i16 = 1007;
/// The key of a part of a long [`SUBMISSION`] (`quorum/parts.rs`). Version 0.6 does not know it.
pub(crate) const SUBMISSION_PART: i16 = 1008;

/// The reply to a handshake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "there is one for each connection, and it is not kept")]
pub(crate) enum HandshakeResponse {
    /// The nodes may talk, in this version of the protocol.
    Accepted { version: i16, identity: Identity },
    /// They may not, for this reason.
    Refused { reason: String },
}

/// The answer to a request to the active controller. `A` answers one that was carried out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Decided<A> {
    /// It was decided.
    Answered(A),
    /// Nothing was recorded, because another controller is active.
    NotActive { active: Option<BrokerId> },
    /// Nothing was recorded, because the disk is full.
    DiskFull,
    /// The request may have been carried out, or may still be.
    Unknown,
    /// A part of the request has arrived, and the next may follow.
    Received,
    /// The called node does not know the message, as when it runs the previous release. This answers messages with unknown keys too.
    Unsupported,
}

impl<A> From<Result<A, Error>> for Decided<A> {
    fn from(answer: Result<A, Error>) -> Decided<A> {
        match answer {
            Ok(answer) => Decided::Answered(answer),
            Err(Error::NotActive { active }) => Decided::NotActive { active },
            Err(Error::DiskFull) => Decided::DiskFull,
            Err(Error::Unsupported) => Decided::Unsupported,
            Err(Error::TimedOut { .. } | Error::Stopped) => Decided::Unknown,
        }
    }
}

/// The records of one partition that have become durable on a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PartitionProgress {
    pub(crate) topic_id: TopicId,
    pub(crate) partition: PartitionIndex,
    pub(crate) leader_epoch: LeaderEpoch,
    /// The generation of the follower's log.
    pub(crate) generation: u64,
    pub(crate) durable_offset: Offset,
}

/// A replica's request for the batches of another one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BatchesRequest {
    pub(crate) broker_epoch: BrokerEpoch,
    /// The proof to be a broker of the cluster in that epoch.
    pub(crate) proof: [u8; 32],
    pub(crate) topic_id: TopicId,
    pub(crate) partition: PartitionIndex,
    pub(crate) from: Offset,
    /// Asks for an [`ottla_replica::Inventory`] instead.
    #[serde(default)]
    pub(crate) wants_inventory: bool,
    /// Tells of offsets whose records the partition has lost, and asks for nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) losses: Vec<Range<Offset>>,
}

/// The cause for which a message cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("malformed message from another node: {0}")]
pub(crate) struct Malformed(pub(crate) String);

impl Malformed {
    fn new(error: impl std::fmt::Display) -> Malformed {
        Malformed(error.to_string())
    }
}

/// The header of a request's frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) key: i16,
    pub(crate) version: i16,
    pub(crate) correlation_id: i32,
}

/// Splits a request's frame into header and body. `None` if it is too short to be one.
pub(crate) fn split_frame(mut frame: Bytes) -> Option<(Header, Bytes)> {
    let (key, version, correlation_id) =
        (frame.try_get_i16().ok()?, frame.try_get_i16().ok()?, frame.try_get_i32().ok()?);
    Some((Header { key, version, correlation_id }, frame))
}

/// The frame of the reply to the request with `correlation_id`.
pub(crate) fn reply_frame(correlation_id: i32, body: &[u8]) -> Bytes {
    [&correlation_id.to_be_bytes()[..], body].concat().into()
}

pub(crate) fn to_json(message: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(message).expect("a message of plain data has a text")
}

pub(crate) fn from_json<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Malformed> {
    serde_json::from_slice(bytes).map_err(Malformed::new)
}

pub(crate) fn encode_call(target: Target, call: &Call) -> Vec<u8> {
    let mut out = target.node_id.0.to_be_bytes().to_vec();
    out.put_slice(&target.directory_id.0.0);
    out.append(&mut call.encode());
    out
}

pub(crate) fn decode_call(mut body: Bytes) -> Result<(Target, Call), Malformed> {
    let node_id = BrokerId(body.try_get_i32().map_err(Malformed::new)?);
    let directory_id = get_directory(&mut body)?;
    Ok((Target { node_id, directory_id }, Call::decode(&body).map_err(Malformed::new)?))
}

pub(crate) fn encode_answer(answer: &Result<Reply, CallError>) -> Vec<u8> {
    let (outcome, rest): (u8, _) = match answer {
        Ok(reply) => (0, reply.encode()),
        Err(CallError::OtherVoter { found, .. }) => (1, found.0.0.to_vec()),
        Err(CallError::Failed { reason, .. }) => (2, reason.clone().into_bytes()),
        Err(error @ CallError::Unreachable { .. }) => (2, error.to_string().into_bytes()),
    };
    [&[outcome][..], &rest].concat()
}

/// Decodes the answer of the voter `node_id`.
pub(crate) fn decode_answer(node_id: BrokerId, mut body: Bytes) -> Result<Reply, CallError> {
    let failed = |reason: String| CallError::Failed { node_id, reason };
    match body.try_get_u8() {
        Ok(0) => Reply::decode(&body).map_err(|error| failed(error.to_string())),
        Ok(1) => match get_directory(&mut body) {
            Ok(found) => Err(CallError::OtherVoter { node_id, found }),
            Err(error) => Err(failed(error.to_string())),
        },
        Ok(2) => Err(failed(String::from_utf8_lossy(&body).into_owned())),
        Ok(outcome) => Err(failed(format!("unknown outcome {outcome}"))),
        Err(_) => Err(failed("the response is empty".to_owned())),
    }
}

pub(crate) fn encode_progress(
    broker_epoch: BrokerEpoch,
    proof: [u8; 32],
    progress: impl IntoIterator<Item = PartitionProgress>,
) -> Vec<u8> {
    let mut out = broker_epoch.0.to_be_bytes().to_vec();
    out.put_slice(&proof);
    for PartitionProgress { topic_id, partition, leader_epoch, generation, durable_offset } in progress {
        out.put_slice(&topic_id.0.0);
        out.put_i32(partition.0);
        out.put_i32(leader_epoch.0);
        out.put_u64(generation);
        out.put_i64(durable_offset.0);
    }
    out
}

/// A report of a follower: its broker epoch, the proof to be a follower in that epoch, and its progress.
pub(crate) type ProgressReport = (BrokerEpoch, [u8; 32], Vec<PartitionProgress>);

pub(crate) fn decode_progress(mut body: Bytes) -> Result<ProgressReport, Malformed> {
    let broker_epoch = BrokerEpoch(body.try_get_i64().map_err(Malformed::new)?);
    let mut proof = [0; 32];
    body.try_copy_to_slice(&mut proof).map_err(Malformed::new)?;
    let mut progress = Vec::new();
    while body.has_remaining() {
        progress.push(PartitionProgress {
            topic_id: TopicId(get_uuid(&mut body)?),
            partition: PartitionIndex(body.try_get_i32().map_err(Malformed::new)?),
            leader_epoch: LeaderEpoch(body.try_get_i32().map_err(Malformed::new)?),
            generation: body.try_get_u64().map_err(Malformed::new)?,
            durable_offset: Offset(body.try_get_i64().map_err(Malformed::new)?),
        });
    }
    Ok((broker_epoch, proof, progress))
}

pub(crate) fn encode_high_watermarks(high_watermarks: &[Option<Offset>]) -> Vec<u8> {
    high_watermarks.iter().flat_map(|offset| offset.map_or(-1, |offset| offset.0).to_be_bytes()).collect()
}

/// Decodes high watermarks up to the first that is cut off.
pub(crate) fn decode_high_watermarks(mut body: Bytes) -> impl Iterator<Item = Option<Offset>> {
    std::iter::from_fn(move || Some(Some(Offset(body.try_get_i64().ok()?)).filter(|offset| offset.0 >= 0)))
}

pub(crate) fn encode_batches(batches: &[u8]) -> Vec<u8> {
    [&[0][..], batches].concat()
}

pub(crate) fn decode_batches(mut body: Bytes) -> Option<Bytes> {
    (body.try_get_u8() == Ok(0)).then_some(body)
}

pub(crate) fn encode_piece(piece: Option<&UpdatePiece>) -> Vec<u8> {
    let head = to_json(&piece.map(|piece| (piece.update, piece.begin)));
    let bytes = piece.map_or(&[][..], |piece| &piece.bytes);
    [&(head.len() as u32).to_be_bytes()[..], &head, bytes].concat()
}

pub(crate) fn decode_piece(mut body: Bytes) -> Result<Option<UpdatePiece>, Malformed> {
    let length = body.try_get_u32().map_err(Malformed::new)? as usize;
    if length > body.len() {
        return Err(Malformed("unexpected end of data".to_owned()));
    }
    let head: Option<(Update, u64)> = from_json(&body.split_to(length))?;
    Ok(head.map(|(update, begin)| UpdatePiece { update, begin, bytes: body }))
}

fn get_directory(body: &mut Bytes) -> Result<DirectoryId, Malformed> {
    get_uuid(body).map(DirectoryId)
}

fn get_uuid(body: &mut Bytes) -> Result<Uuid, Malformed> {
    let mut uuid = [0; 16];
    body.try_copy_to_slice(&mut uuid).map_err(Malformed::new)?;
    Ok(Uuid(uuid))
}
