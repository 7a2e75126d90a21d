//! Redis' protocol over the simulated network. A client connects to any node, as through a load balancer.

use std::time::Duration;

use history::streams::Span;
use ottla_base::Entropy;
use ottla_net::timer;
use ottla_net::transport::{Endpoint, Stream, Transport};
use testkit::{Resp, RespClient};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{BLOCK_MS, StreamClient};
use crate::node::RESP_PORT;

/// Time limit for connecting.
const CONNECT_MAX: Duration = Duration::from_secs(1);

/// The beginnings of the errors that faults or other clients explain.
const EXPECTED_ERRORS: [&str; 4] =
    ["TRYAGAIN", "NOREPLICAS", "MISCONF", "ERR The ID specified in XADD is equal or smaller"];

impl StreamClient {
    /// Sends one command, and decodes its reply.
    pub(super) async fn call<T>(&mut self, line: String, decode: fn(Resp) -> anyhow::Result<T>) -> Option<(T, Span)> {
        let (mut replies, span) = self.pipeline(&[line]).await?;
        Some((self.decode(replies.remove(0)?, decode)?, span))
    }

    /// Sends commands in one write, and returns the reply to each, if one came. Returns `None` if nothing was sent.
    pub(super) async fn pipeline(&mut self, lines: &[String]) -> Option<(Vec<Option<Resp>>, Span)> {
        let mut connection = self.connect().await?;
        let journal = self.context.journal.clone();
        journal.trace(format_args!("{} sends to {}: {lines:?}", self.context.name, connection.peer_address()));
        let begun_ns = journal.now_ns();
        let mut replies = Vec::new();
        let within = self.plan.response_timeout + Duration::from_millis(BLOCK_MS);
        if let Ok(Some(())) = timer::timeout(within, exchange(&mut connection, lines, &mut replies)).await {
            self.connection = Some(connection);
        }
        journal.trace(format_args!("{} receives {replies:?}", self.context.name));
        let mut replies = replies.into_iter();
        Some((lines.iter().map(|_| replies.next()).collect(), Span { begun_ns, ended_ns: journal.now_ns() }))
    }

    /// Decodes a reply. An unexpected error or shape is a violation.
    pub(super) fn decode<T>(&self, reply: Resp, decode: fn(Resp) -> anyhow::Result<T>) -> Option<T> {
        if matches!(&reply, Resp::Error(text) if EXPECTED_ERRORS.iter().any(|expected| text.starts_with(expected))) {
            return None;
        }
        self.or_violation(reply.ok().and_then(decode))
    }

    pub(super) fn or_violation<T>(&self, decoded: anyhow::Result<T>) -> Option<T> {
        let name = &self.context.name;
        decoded.map_err(|error| self.context.journal.violation(format_args!("{name} has a bad reply: {error}"))).ok()
    }

    /// Takes the open connection, or opens one. Clients sometimes change nodes without a failure, to meet a deposed leader.
    async fn connect(&mut self) -> Option<Box<dyn Stream>> {
        if self.connection.is_some() && !self.context.entropy.one_in(8) {
            return self.connection.take();
        }
        self.connection = None;
        let nodes = self.context.cluster.nodes();
        let node = &nodes[self.context.entropy.below(nodes.len() as u64) as usize];
        let connecting = node.host().connect(&Endpoint { port: RESP_PORT, ..node.peer() });
        timer::timeout(CONNECT_MAX, connecting).await.ok()?.ok()
    }
}

/// Returns `None` if the connection ends before the last reply.
async fn exchange(connection: &mut Box<dyn Stream>, lines: &[String], replies: &mut Vec<Resp>) -> Option<()> {
    let commands: Vec<_> = lines.iter().map(|line| RespClient::encode(line.split(' '))).collect();
    connection.write_all(&commands.concat()).await.ok()?;
    let mut input = Vec::with_capacity(16 << 10);
    while replies.len() < lines.len() {
        let mut rest: &[u8] = &input;
        if !rest.is_empty()
            && let Ok(reply) = Resp::read(&mut rest)
        {
            replies.push(reply);
            let length = input.len() - rest.len();
            input.drain(..length);
        } else if connection.read_buf(&mut input).await.ok()? == 0 {
            return None;
        }
    }
    Some(())
}
