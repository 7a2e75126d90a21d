//! [`Posting`]: small records over HTTP, one plain POST each.

use anyhow::{Context, Result, ensure};

use super::http_clients::{HttpClients, request};
use super::{ACK_LATENCY, Driver};
use crate::case::ONE_RECORD;
use crate::meter::Meter;
use crate::metric::{Metric, Round};
use crate::topic::Topic;

/// The requests for each second of a window's nominal length.
const REQUESTS_PER_SECOND: f64 = 10_000.0;

pub(super) struct Posting<'c> {
    topic: Topic<'c>,
    clients: HttpClients,
    /// The requests of all turns so far.
    sent: u64,
}

impl<'c> Posting<'c> {
    pub(super) fn new(topic: &Topic<'c>, connections: usize) -> Result<Posting<'c>> {
        let address = topic.cluster.http_address.context("the node does not serve HTTP")?;
        Ok(Posting { topic: topic.clone(), clients: HttpClients::connect(address, connections)?, sent: 0 })
    }
}

impl Driver for Posting<'_> {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let count = (seconds * REQUESTS_PER_SECOND).ceil() as u64;
        let path = format!("/api/v1/topics/{}/records", self.topic.name);
        let request = request("POST", &path, "text/plain", &"x".repeat(ONE_RECORD.value_bytes));
        let post = || self.clients.run(count, |_| request.clone());
        let (latency, mut usage) = meter.measure(&self.topic.cluster.pids(), post)?;
        self.sent += count;
        let stored: i64 = self.topic.positions()?.iter().map(|position| position.end_offset).sum();
        ensure!(stored as u64 == self.sent, "the topic has {stored} records after {} requests", self.sent);
        usage.add_count(Metric::RequestsPerS, Metric::CpuUsPerRequest, count);
        usage.add_latency(ACK_LATENCY, &latency);
        Ok(usage.round)
    }
}
