//! [`Load`]: many clients of the stream `events` on one thread, which leaves the other cores to the server.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use rustix::event::{PollFd, PollFlags, poll};
use testkit::{Resp, RespClient, wait};

#[derive(Debug)]
pub(super) struct Load {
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

impl Load {
    pub(super) fn connect(address: SocketAddr, clients: usize) -> Result<Load> {
        let connect = |_| Ok(Client { connection: RespClient::connect(address)?, awaited: 0 });
        Ok(Load { clients: (0..clients).map(connect).collect::<Result<_>>()? })
    }

    /// Adds up to `entries_max` entries with two fields and 100 bytes of values, for `span`. Returns their number.
    pub(super) fn add(&mut self, pipelined: u64, entries_max: u64, span: Duration) -> Result<u64> {
        let command = RespClient::encode(["XADD", "events", "*", "type", "user.created", "data", &"x".repeat(88)]);
        let pipeline = command.repeat(pipelined as usize);
        let begin = |_, connection: &mut RespClient| connection.send_bytes(&pipeline);
        let on_reply = |reply: Resp, _: &mut RespClient| reply.id().map(drop);
        self.repeat(Turn { entries: pipelined, replies: pipelined, begin, on_reply }, entries_max, span)
    }

    /// Takes and acknowledges up to `entries_max` entries, which must be there, for `span`. Returns their number.
    pub(super) fn work(&mut self, count: u64, entries_max: u64, span: Duration) -> Result<u64> {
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
        let (end, mut entries) = (wait::now() + span, 0);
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
