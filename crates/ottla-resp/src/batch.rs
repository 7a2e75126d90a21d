//! [`Batch`]: consecutive stream commands of a pipeline or a MULTI.
//!
//! Each stream gets its commands at once, so that they share one write to its log and one sync. Different streams work at the same time.
//! The replies keep the order of the commands.

use std::vec;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_broker::StreamClient;
use ottla_net::End;
use ottla_stream::{Command, Kind, Outcome, Protocol};

use crate::client::Client;
use crate::link::Link;
use crate::step::Step;

/// The most streams of a batch.
const STREAMS_MAX: usize = 128;

/// The same if a command may have a long reply. Each stream returns some megabytes before the client has to read them.
const STREAMS_MAX_WITH_READS: usize = 8;

/// Commands that are not handed over yet.
#[derive(Default)]
pub(crate) struct Batch {
    /// The source of each reply, in order.
    slots: Vec<Slot>,
    streams: Vec<StreamCommands>,
    has_reads: bool,
}

enum Slot {
    Reply(Bytes),
    /// The next outcome of this stream. That of XREAD or XREADGROUP still needs its key around it.
    Outcome {
        stream: usize,
        is_read: bool,
    },
}

/// The commands of one stream, and their progress.
struct StreamCommands {
    commands: Vec<Command>,
    /// The number of commands that have run.
    done: usize,
    /// The outcomes that are not replied with yet.
    outcomes: vec::IntoIter<Outcome>,
    /// True if the remaining commands may or may not have run.
    is_in_doubt: bool,
}

impl Batch {
    pub(crate) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// Returns true if the batch must run before it takes a further command.
    pub(crate) fn is_full(&self) -> bool {
        self.streams.len() >= if self.has_reads { STREAMS_MAX_WITH_READS } else { STREAMS_MAX }
    }

    /// Returns true if `step` names a stream of the batch by its other key, as `orders#0` is for `orders`. The batch must then run first
    /// to keep their order. They cannot be handed over together, because in a topic of several partitions only one of them is a stream.
    pub(crate) fn has_alias_in(&self, step: &Step) -> bool {
        let key = match step {
            Step::Stream(command) => command.key(),
            Step::Read { reads, .. } if reads.len() == 1 => reads[0].key(),
            _ => return false,
        };
        let is_partition_of = |key: &[u8], topic: &[u8]| key.strip_suffix(b"#0") == Some(topic);
        self.streams.iter().any(|stream| is_partition_of(key, stream.key()) || is_partition_of(stream.key(), key))
    }

    /// Adds a reply that is known.
    pub(crate) fn push_reply(&mut self, reply: Bytes) {
        self.slots.push(Slot::Reply(reply));
    }

    /// Adds a command. It `is_read` if it is an XREAD or XREADGROUP of one stream.
    pub(crate) fn push(&mut self, command: Command, is_read: bool) {
        self.has_reads |= matches!(command.kind(), Kind::Read | Kind::Describe | Kind::Consume);
        let stream = self.streams.iter().position(|stream| stream.key() == command.key()).unwrap_or_else(|| {
            let outcomes = vec::IntoIter::default();
            self.streams.push(StreamCommands { commands: Vec::new(), done: 0, outcomes, is_in_doubt: false });
            self.streams.len() - 1
        });
        self.streams[stream].commands.push(command);
        self.slots.push(Slot::Outcome { stream, is_read });
    }

    /// Runs the commands and queues their replies. The batch is empty afterwards. Errors: the connection ends, also because an outcome is
    /// unknown, which no error of Redis could say.
    pub(crate) async fn run(&mut self, link: &mut Link, client: &mut Client<'_>, is_atomic: bool) -> Result<(), End> {
        let mut is_first_round = true;
        for slot in self.slots.drain(..) {
            let (stream, is_read) = match slot {
                Slot::Outcome { stream, is_read } => (stream, is_read),
                Slot::Reply(reply) => {
                    send(link, client, reply);
                    continue;
                }
            };
            if self.streams[stream].is_due() {
                if !std::mem::take(&mut is_first_round) {
                    client.wait_for_turn(link).await?;
                }
                let protocol = client.protocol;
                link.finish(submit(&mut self.streams, client.streams(), protocol, is_atomic)).await?;
            }
            match self.streams[stream].outcomes.next().ok_or(End::ByService)? {
                Outcome::Reply(reply) if !is_read => send(link, client, reply),
                outcome => send_read(link, client, &self.streams[stream].commands[..1], &[outcome]),
            }
        }
        self.slots.shrink_to(64);
        self.streams.clear();
        self.has_reads = false;
        Ok(())
    }
}

impl StreamCommands {
    fn key(&self) -> &Bytes {
        self.commands[0].key()
    }

    /// Returns true if commands are left, and the outcomes of the earlier ones are replied with.
    fn is_due(&self) -> bool {
        self.outcomes.len() == 0 && self.done < self.commands.len() && !self.is_in_doubt
    }

    async fn submit(&mut self, client: &StreamClient, protocol: Protocol, is_atomic: bool) {
        match client.run(&self.commands[self.done..], protocol, is_atomic).await {
            Ok(outcomes) => {
                self.done += outcomes.len();
                self.outcomes = outcomes.into_iter();
            }
            Err(_) => self.is_in_doubt = true,
        }
    }
}

async fn submit(streams: &mut [StreamCommands], client: &StreamClient, protocol: Protocol, is_atomic: bool) {
    if let [only] = streams {
        return only.submit(client, protocol, is_atomic).await;
    }
    let mut submissions = Vec::new();
    for stream in streams {
        if stream.is_due() {
            submissions.push(stream.submit(client, protocol, is_atomic));
        }
    }
    join_all(submissions).await;
}

/// Queues the whole reply to a command.
pub(crate) fn send(link: &mut Link, client: &Client<'_>, reply: Bytes) {
    client.service.counts.count_reply(&reply);
    link.send(reply);
}

/// Queues the reply to an XREAD or XREADGROUP, whose `reads` had these `outcomes`.
pub(crate) fn send_read(link: &mut Link, client: &Client<'_>, reads: &[Command], outcomes: &[Outcome]) {
    let found = reads.iter().zip(outcomes).filter_map(|(read, outcome)| match outcome {
        Outcome::Reply(entries) => Some((read.key(), entries)),
        Outcome::Empty(_) => None,
    });
    if let Some((_, error)) = found.clone().find(|(_, reply)| reply.starts_with(b"-")) {
        return send(link, client, error.clone());
    }
    let is_resp2 = client.protocol == Protocol::Resp2;
    link.send(client.encode(|writer| match found.clone().count() {
        0 => writer.null_array(),
        streams if is_resp2 => writer.array(streams),
        streams => writer.map(streams),
    }));
    for (key, entries) in found {
        link.send(client.encode(|writer| {
            if is_resp2 {
                writer.array(2);
            }
            writer.bulk(key);
        }));
        link.send(entries.clone());
    }
}
