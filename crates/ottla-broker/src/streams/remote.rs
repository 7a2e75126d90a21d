//! Both ends of a call to the broker that leads a stream. The broker that the client talks to has checked its rights.
//!
//! A call travels as protobuf in a tagged field of ShareAcknowledge, alone on its connection. It has the commands' arguments, and its
//! response their RESP. **The numbers of the fields are on the wire.**

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::{BrokerId, PartitionIndex, TopicId, Uuid};
use ottla_coordinator::PartitionId;
use ottla_metadata::Image;
use ottla_net::{Client, timer};
use ottla_protocol::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use ottla_protocol::{queue, tags};
use ottla_stream::{Command, EntryId, Error, Outcome, Protocol};
use prost::Message;

use super::driver::ROUND_MAX;
use super::led::{Done, Fault, LedStream, Work};
use super::rights::rejection;
use crate::Broker;

/// The most bytes of commands in a call, which is below the limit of a frame without records.
const CALL_BYTES_MAX: usize = 4_000_000;

/// The time to connect, with TLS and SASL.
const CONNECTING_MAX: Duration = Duration::from_secs(3);

/// The time for which a broker that no longer leads the stream may still tell what became of a call.
const FAREWELL_MAX: Duration = Duration::from_secs(1);

/// The most idle connections to one broker.
const IDLE_MAX: usize = 256;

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
pub(super) async fn run(broker: &Broker, leader: BrokerId, id: PartitionId, work: Work) -> Result<Done, Fault> {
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
    exchange(broker, leader, id, &call, ROUND_MAX * 2).await
}

/// Waits up to `wait` until `read` may find something on `leader`.
pub(super) async fn watch(
    broker: &Broker,
    leader: BrokerId,
    id: PartitionId,
    read: &Command,
    wait: Duration,
) -> Result<(), Fault> {
    let watch_ms = Some(u64::try_from(wait.as_millis()).unwrap_or(u64::MAX));
    let call = StreamCall { commands: vec![Arguments::of(read)], watch_ms, ..StreamCall::about(id) };
    exchange(broker, leader, id, &call, wait + ROUND_MAX).await.map(drop)
}

/// Serves the `call` in the tagged field of another broker's request.
pub fn serve_call(broker: Arc<Broker>, call: &[u8]) -> impl Future<Output = ShareAcknowledgeResponse> + use<> {
    // Decoding a slice copies the arguments, which the stream may keep, out of the connection's buffer.
    let call = StreamCall::decode(call).unwrap_or_default();
    async move {
        let reply = StreamReply::of(serve(&broker, call).await).encode_to_vec();
        ShareAcknowledgeResponse::default().with_unknown_tagged_field(tags::STREAM_CALL, reply.into())
    }
}

async fn serve(broker: &Arc<Broker>, call: StreamCall) -> Result<Done, Fault> {
    let topic_id = call.topic_id[..].try_into().map_err(|_| Fault::Unavailable)?;
    let led = LedStream::open(broker, (TopicId(Uuid(topic_id)), PartitionIndex(call.partition)))?;
    let commands = call.commands.iter().map(|command| Command::from_args(&command.arguments));
    let mut commands = commands.collect::<Result<Vec<_>, _>>().map_err(Fault::Rejected)?;
    let Some(wait) = call.watch_ms.map(Duration::from_millis) else {
        let protocol = if call.is_resp3 { Protocol::Resp3 } else { Protocol::Resp2 };
        return led.run(Work { commands, protocol, is_atomic: call.is_atomic }).await;
    };
    let watched = timer::timeout(wait, led.watch(commands.pop().ok_or(Fault::Unavailable)?)).await;
    watched.unwrap_or(Ok(())).map(|()| Done::at_once(Vec::new()))
}

async fn exchange(
    broker: &Broker,
    leader: BrokerId,
    id: PartitionId,
    call: &StreamCall,
    within: Duration,
) -> Result<Done, Fault> {
    let call = call.encode_to_vec().into();
    let mut request = ShareAcknowledgeRequest::default().with_unknown_tagged_field(tags::STREAM_CALL, call);
    queue::prove(&mut request.unknown_tagged_fields, &broker.cluster.proof().ok_or(Fault::Unavailable)?);
    let client = connection(broker, leader).await?;
    let has_moved = move |image: &Image| image.partition(id.0, id.1).and_then(|it| it.leader) != Some(leader);
    let is_deposed = async {
        broker.cluster.published().satisfies(has_moved).await;
        timer::sleep(FAREWELL_MAX).await;
    };
    let response = tokio::select! {
        biased;
        response = client.call(1, &request, within) => response.map_err(|_| Fault::Unknown)?,
        () = is_deposed => return Err(Fault::Unknown),
    };
    let mut idle = broker.streams.idle.lock();
    if let Some(idle) = Some(idle.entry(leader).or_default()).filter(|idle| idle.len() < IDLE_MAX) {
        idle.push(client);
    }
    drop(idle);
    // A broker that does not accept this one's proof yet has run nothing.
    let reply = response.unknown_tagged_fields.get(&tags::STREAM_CALL).ok_or(Fault::Unavailable)?;
    StreamReply::decode(reply.clone()).map_err(|_| Fault::Unknown)?.into_result()
}

async fn connection(broker: &Broker, to: BrokerId) -> Result<Client, Fault> {
    let pop_open = |idle: &mut Vec<Client>| std::iter::from_fn(|| idle.pop()).find(|client| !client.is_closed());
    let idle = broker.streams.idle.lock().get_mut(&to).and_then(pop_open);
    match idle {
        Some(client) => Ok(client),
        None => broker.inter_broker.connect(to, "streams", CONNECTING_MAX).await.map_err(|error| {
            tracing::debug!(broker_id = to.0, error, "failed to connect to the leader of a stream");
            Fault::Unavailable
        }),
    }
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
