//! Both ends of a call to the broker that leads a stream. The broker that the client talks to has checked its rights.
//!
//! It is an internal call in protobuf. It has the commands' arguments, and its
//! response their RESP. **The numbers of the fields are on the wire.**

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::{BrokerId, PartitionIndex, TopicId, Uuid};
use ottla_coordinator::PartitionId;
use ottla_net::timer;
use ottla_protocol::{ErrorCode, tags};
use ottla_stream::{Command, EntryId, Error, Outcome, Protocol};
use prost::Message;

use super::Streams;
use super::driver::ROUND_MAX;
use super::leader::{Done, Fault, LeaderStream, Work};
use super::rights::rejection;
use crate::cluster::inter_broker::{CONNECT_TIMEOUT, INTERNAL_CALL_VERSION, internal_call};

/// The most bytes of commands in a call, which is below the limit of a frame without records.
const CALL_BYTES_MAX: usize = 4_000_000;

#[derive(Clone, PartialEq, Message)]
struct StreamCall {
    #[prost(bytes = "vec", tag = "1")]
    topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    partition: i32,
    #[prost(message, repeated, tag = "3")]
    commands: Vec<Arguments>,
    #[prost(bool, tag = "4")]
    is_resp3: bool,
    #[prost(bool, tag = "5")]
    is_atomic: bool,
    /// If set, the one command is a read that is watched for so long, and not run.
    #[prost(uint64, optional, tag = "6")]
    watch_ms: Option<u64>,
}

#[derive(Clone, PartialEq, Message)]
struct Arguments {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    arguments: Vec<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
struct StreamReply {
    #[prost(message, repeated, tag = "1")]
    outcomes: Vec<SentOutcome>,
    #[prost(uint64, tag = "2")]
    took_nanos: u64,
    /// [`Fault::Unavailable`].
    #[prost(bool, tag = "3")]
    is_unavailable: bool,
    /// [`Fault::Unknown`].
    #[prost(bool, tag = "4")]
    is_unknown: bool,
    /// [`Fault::Rejected`].
    #[prost(string, optional, tag = "5")]
    error: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
struct SentOutcome {
    /// `None` for [`Outcome::Empty`], whose ID is in the other fields.
    #[prost(bytes = "bytes", optional, tag = "1")]
    reply: Option<Bytes>,
    #[prost(uint64, tag = "2")]
    ms: u64,
    #[prost(uint64, tag = "3")]
    seq: u64,
}

/// Runs as much of `work` on `leader` as fits into a call.
pub(super) async fn run(streams: &Streams, leader: BrokerId, id: PartitionId, work: Work) -> Result<Done, Fault> {
    let mut bytes = 0;
    let fits = |arguments: &Arguments| {
        bytes += prost::encoding::message::encoded_len(3, arguments);
        bytes <= CALL_BYTES_MAX
    };
    let commands: Vec<_> = work.commands.iter().map(Arguments::of).take_while(fits).collect();
    if commands.len() < work.commands.len() && (work.is_atomic || commands.is_empty()) {
        let error = Error::new(format!(
            "ERR a command or a MULTI for another node's stream has at most {CALL_BYTES_MAX} bytes"
        ));
        return Ok(Done::at_once(rejection(&work.commands, work.is_atomic, &error)));
    }
    let is_resp3 = work.protocol == Protocol::Resp3;
    let call = StreamCall { commands, is_resp3, is_atomic: work.is_atomic, ..StreamCall::about(id) };
    // The call may wait for the round before its own.
    exchange(streams, leader, id, &call, ROUND_MAX * 2).await
}

/// Waits up to `wait` until `read` may find something on `leader`.
pub(super) async fn watch(
    streams: &Streams,
    leader: BrokerId,
    id: PartitionId,
    read: &Command,
    wait: Duration,
) -> Result<(), Fault> {
    let watch_ms = Some(u64::try_from(wait.as_millis()).unwrap_or(u64::MAX));
    let call = StreamCall { commands: vec![Arguments::of(read)], watch_ms, ..StreamCall::about(id) };
    exchange(streams, leader, id, &call, wait + ROUND_MAX).await.map(drop)
}

/// Serves the encoded call of another broker.
pub async fn serve_call(streams: Arc<Streams>, body: Bytes) -> Result<Bytes, ErrorCode> {
    // Decoding a slice copies the arguments, which the stream may keep, out of the connection's buffer.
    let call = StreamCall::decode(&body[..]).unwrap_or_default();
    drop(body);
    Ok(StreamReply::of(serve(&streams, call).await).encode_to_vec().into())
}

async fn serve(streams: &Arc<Streams>, call: StreamCall) -> Result<Done, Fault> {
    let topic_id = call.topic_id[..].try_into().map_err(|_| Fault::Unavailable)?;
    let leader = LeaderStream::open(streams, (TopicId(Uuid(topic_id)), PartitionIndex(call.partition)))?;
    let commands = call.commands.iter().map(|command| Command::from_args(&command.arguments));
    let mut commands = commands.collect::<Result<Vec<_>, _>>().map_err(Fault::Rejected)?;
    let Some(wait) = call.watch_ms.map(Duration::from_millis) else {
        let protocol = if call.is_resp3 { Protocol::Resp3 } else { Protocol::Resp2 };
        return leader.run(streams, Work { commands, protocol, is_atomic: call.is_atomic }).await;
    };
    let watched = timer::timeout(wait, leader.watch(commands.pop().ok_or(Fault::Unavailable)?)).await;
    watched.unwrap_or(Ok(())).map(|()| Done::at_once(Vec::new()))
}

async fn exchange(
    streams: &Streams,
    leader: BrokerId,
    id: PartitionId,
    call: &StreamCall,
    within: Duration,
) -> Result<Done, Fault> {
    let request =
        internal_call(&streams.cluster, tags::STREAM_CALL, call.encode_to_vec().into()).ok_or(Fault::Unavailable)?;
    let connection = streams.inter_broker.connection(leader, "streams", CONNECT_TIMEOUT).await.map_err(|error| {
        tracing::debug!(broker_id = leader.0, error, "failed to connect to the leader of a stream");
        Fault::Unavailable
    })?;
    let response = tokio::select! {
        biased;
        response = connection.call(INTERNAL_CALL_VERSION, &request, within) => response.map_err(|_| Fault::Unknown)?,
        () = streams.cluster.leader_is_gone(id, leader) => return Err(Fault::Unknown),
    };
    // A broker that does not accept this one's proof yet has run nothing.
    let reply = response.unknown_tagged_fields.get(&tags::STREAM_CALL).ok_or(Fault::Unavailable)?;
    StreamReply::decode(reply.clone()).map_err(|_| Fault::Unknown)?.into_result()
}

impl StreamCall {
    fn about((topic_id, partition): PartitionId) -> StreamCall {
        StreamCall { topic_id: topic_id.0.0.to_vec(), partition: partition.0, ..StreamCall::default() }
    }
}

impl Arguments {
    fn of(command: &Command) -> Arguments {
        Arguments { arguments: command.args().to_vec() }
    }
}

impl StreamReply {
    fn of(result: Result<Done, Fault>) -> StreamReply {
        let sent = |outcome| match outcome {
            Outcome::Reply(reply) => SentOutcome { reply: Some(reply), ms: 0, seq: 0 },
            Outcome::Empty(EntryId { ms, seq }) => SentOutcome { reply: None, ms, seq },
        };
        match result {
            Ok(Done { outcomes, took }) => StreamReply {
                outcomes: outcomes.into_iter().map(sent).collect(),
                took_nanos: u64::try_from(took.as_nanos()).unwrap_or(u64::MAX),
                ..StreamReply::default()
            },
            Err(Fault::Unavailable) => StreamReply { is_unavailable: true, ..StreamReply::default() },
            Err(Fault::Unknown) => StreamReply { is_unknown: true, ..StreamReply::default() },
            Err(Fault::Rejected(error)) => StreamReply { error: Some(error.to_string()), ..StreamReply::default() },
        }
    }

    fn into_result(self) -> Result<Done, Fault> {
        let outcome =
            |SentOutcome { reply, ms, seq }| reply.map_or(Outcome::Empty(EntryId { ms, seq }), Outcome::Reply);
        match self {
            StreamReply { is_unavailable: true, .. } => Err(Fault::Unavailable),
            StreamReply { is_unknown: true, .. } => Err(Fault::Unknown),
            StreamReply { error: Some(error), .. } => Err(Fault::Rejected(Error::new(error))),
            StreamReply { outcomes, took_nanos, .. } => Ok(Done {
                outcomes: outcomes.into_iter().map(outcome).collect(),
                took: Duration::from_nanos(took_nanos),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_is_that_of_released_brokers() {
        let commands = vec![Arguments { arguments: vec!["x".into()] }];
        let call = StreamCall {
            topic_id: vec![1],
            partition: 2,
            commands,
            is_resp3: true,
            is_atomic: true,
            watch_ms: Some(6),
        };
        assert_eq!(call.encode_to_vec(), b"\x0a\x01\x01\x10\x02\x1a\x03\x0a\x01x\x20\x01\x28\x01\x30\x06");
        let outcomes = vec![SentOutcome { reply: Some("r".into()), ms: 2, seq: 3 }];
        let reply =
            StreamReply { outcomes, took_nanos: 2, is_unavailable: true, is_unknown: true, error: Some("x".into()) };
        assert_eq!(reply.encode_to_vec(), b"\x0a\x07\x0a\x01r\x10\x02\x18\x03\x10\x02\x18\x01\x20\x01\x2a\x01x");
    }
}
