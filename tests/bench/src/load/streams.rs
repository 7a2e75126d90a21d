//! [`Streams`]: many clients of the stream `events` on one thread, which leaves the other cores to the server.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::event::{PollFd, PollFlags, poll};
use testkit::{Resp, RespClient, wait};

use super::Driver;
use crate::case::Stream;
use crate::cluster::Cluster;
use crate::meter::Meter;
use crate::metric::{Metric, Round};

const CLIENTS: usize = 50;

/// The most entries for each second of a window, since Redis has them all in memory. A faster window ends early.
const ENTRIES_PER_SECOND_MAX: f64 = 1e6;

#[derive(Debug)]
pub(super) struct Streams {
    load: Stream,
    pid: u32,
    clients: Vec<Client>,
}

#[derive(Debug)]
struct Client {
    connection: RespClient,
    /// The replies that are due in its current turn.
    awaited: u64,
}

/// What each client does again and again.
struct Turn<Begin, OnReply> {
    entries: u64,
    replies: u64,
    /// Sends the first commands for the client with this index.
    begin: Begin,
    /// Checks a reply, and may send a further command.
    on_reply: OnReply,
}

impl Driver for Streams {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let span = Duration::from_secs_f64(seconds);
        let entries_max = (seconds * ENTRIES_PER_SECOND_MAX) as u64;
        let (entries, mut usage) = match self.load {
            Stream::Add { pipelined } => meter.measure(&[self.pid], || self.add(pipelined, entries_max, span))?,
            Stream::Work { count } => {
                // Adding is several times faster than working, so this backlog lasts.
                let backlog = self.add(100, entries_max * count.min(5) / 10, span)?;
                meter.measure(&[self.pid], || self.work(count, backlog, span))?
            }
        };
        usage.add_count(Metric::RecordsPerS, Metric::CpuUsPerRecord, entries);
        Ok(usage.round)
    }
}

impl Streams {
    pub(super) fn connect(cluster: &Cluster, load: Stream) -> Result<Streams> {
        let address = cluster.redis_address.context("the node does not serve Redis' protocol")?;
        RespClient::connect(address)?.run("XGROUP CREATE events workers 0 MKSTREAM")?;
        let connect = |_| Ok(Client { connection: RespClient::connect(address)?, awaited: 0 });
        Ok(Streams { load, pid: cluster.nodes[0].pid, clients: (0..CLIENTS).map(connect).collect::<Result<_>>()? })
    }

    /// Adds up to `entries_max` entries with two fields and 100 bytes of values, for `span`. Returns their number.
    fn add(&mut self, pipelined: u64, entries_max: u64, span: Duration) -> Result<u64> {
        let command = RespClient::encode(["XADD", "events", "*", "type", "user.created", "data", &"x".repeat(88)]);
        let pipeline = command.repeat(pipelined as usize);
        let begin = |_, connection: &mut RespClient| connection.send_bytes(&pipeline);
        let on_reply = |reply: Resp, _: &mut RespClient| reply.id().map(drop);
        self.repeat(Turn { entries: pipelined, replies: pipelined, begin, on_reply }, entries_max, span)
    }

    /// Takes and acknowledges up to `entries_max` entries, which must be there, for `span`. Returns their number.
    fn work(&mut self, count: u64, entries_max: u64, span: Duration) -> Result<u64> {
        let line = |index| format!("XREADGROUP GROUP workers worker-{index} COUNT {count} BLOCK 5000 STREAMS events >");
        let reads: Vec<_> = (0..self.clients.len()).map(|index| RespClient::encode(line(index).split(' '))).collect();
        let begin = |index: usize, connection: &mut RespClient| connection.send_bytes(&reads[index]);
        let on_reply = |reply: Resp, connection: &mut RespClient| {
            if let Resp::Integer(acknowledged) = reply {
                ensure!(acknowledged as u64 == count, "XACK counts {acknowledged} of {count} entries");
                return Ok(());
            }
            let ids: Vec<String> = reply.entries_read()?.iter().map(|entry| entry.id.to_string()).collect();
            connection.send(["XACK", "events", "workers"].into_iter().chain(ids.iter().map(String::as_str)))
        };
        self.repeat(Turn { entries: count, replies: 2, begin, on_reply }, entries_max, span)
    }

    /// Each client has a turn at once, and the next as soon as it has its replies. No turn is left half done.
    fn repeat(
        &mut self,
        turn: Turn<impl Fn(usize, &mut RespClient) -> Result<()>, impl Fn(Resp, &mut RespClient) -> Result<()>>,
        entries_max: u64,
        span: Duration,
    ) -> Result<u64> {
        let end = wait::now() + span;
        let mut entries = 0;
        let mut ready: Vec<usize> = (0..self.clients.len()).collect();
        while !ready.is_empty() {
            let has_time = entries == 0 || wait::now() < end;
            for index in ready {
                let Client { connection, awaited } = &mut self.clients[index];
                while *awaited > 0 {
                    (turn.on_reply)(connection.receive()?, connection)?;
                    *awaited -= 1;
                    if !connection.has_unread_bytes() {
                        break;
                    }
                }
                if *awaited == 0 && has_time && entries + turn.entries <= entries_max {
                    (turn.begin)(index, connection)?;
                    (*awaited, entries) = (turn.replies, entries + turn.entries);
                }
            }
            ready = self.wait_for_replies()?;
        }
        Ok(entries)
    }

    /// Returns the indexes of the clients that have a reply; none if no client awaits one.
    fn wait_for_replies(&self) -> Result<Vec<usize>> {
        if self.clients.iter().all(|client| client.awaited == 0) {
            return Ok(Vec::new());
        }
        let mut sockets: Vec<_> = self.clients.iter().map(|it| PollFd::new(&it.connection, PollFlags::IN)).collect();
        ensure!(poll(&mut sockets, Some(&wait::TIMEOUT.try_into()?))? > 0, "the server does not reply");
        Ok((0..sockets.len()).filter(|index| !sockets[*index].revents().is_empty()).collect())
    }
}
