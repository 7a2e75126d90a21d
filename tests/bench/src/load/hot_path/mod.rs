//! [`Replaying`]: the cost of a single request to one node, from a client that does next to nothing.

mod alternating;
mod prebuilt;
mod replay;

use anyhow::Result;
use ottla_base::Offset;

pub(super) use self::alternating::Alternating;
use self::prebuilt::PrebuiltRequest;
use self::replay::Replayer;
use super::bulk::Log;
use super::{ACK_LATENCY, Driver};
use crate::batches;
use crate::case::{Case, HotPath};
use crate::cluster::Server;
use crate::meter::Meter;
use crate::metric::{Metric, Round};
use crate::topic::Topic;

/// Fetches cycle through so many cached bytes.
pub(crate) const WORKING_SET_BYTES: usize = 64 << 20;

pub(super) struct Replaying {
    load: HotPath,
    replayer: Replayer,
    batch_bytes: u64,
    pid: u32,
}

/// The requests that are sent in turn.
pub(crate) struct Requests {
    all: Vec<PrebuiltRequest>,
    /// The bytes of batches that each of them moves.
    pub(crate) batch_bytes: usize,
}

impl Replaying {
    pub(super) fn new(case: &Case, load: HotPath, topic: &Topic<'_>) -> Result<Replaying> {
        if load.is_fetch && topic.cluster.server != Server::Floor {
            let mut log = Log::connect(topic, load.batch, false)?;
            log.fill((WORKING_SET_BYTES / log.batch_bytes()) as u64)?;
        }
        let node = &topic.cluster.nodes[0];
        let requests = Requests::new(case, load, &topic.name)?;
        let replayer = Replayer::connect(node.address, load.connections, load.in_flight, &requests.all)?;
        Ok(Replaying { load, replayer, batch_bytes: requests.batch_bytes as u64, pid: node.pid })
    }

    /// The number of requests in a window of nominally `seconds`.
    fn requests_in(&self, seconds: f64) -> u64 {
        (seconds * f64::from(self.load.requests_per_second)).ceil() as u64
    }
}

impl Driver for Replaying {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let count = self.requests_in(seconds);
        if !self.load.is_fetch {
            meter.level_memory(count * self.batch_bytes)?;
        }
        self.replayer.run(count / 10)?;
        let (latency, mut usage) = meter.measure(&[self.pid], || self.replayer.run(count))?;
        usage.add_count(Metric::RequestsPerS, Metric::CpuUsPerRequest, count);
        usage.add_bytes(count * self.batch_bytes);
        usage.add_latency(ACK_LATENCY, &latency);
        Ok(usage.round)
    }
}

impl Requests {
    pub(crate) fn new(case: &Case, load: HotPath, topic: &str) -> Result<Requests> {
        let batch = batches::build(load.batch)?;
        let all: Result<_> = if load.is_fetch {
            let offsets = (0..WORKING_SET_BYTES / batch.len()).map(|index| Offset((index * load.batch.records) as i64));
            offsets.map(|offset| prebuilt::fetch(topic, offset, batch.len())).collect()
        } else {
            (0..case.partitions as i32).map(|index| prebuilt::produce(topic, index, batch.clone())).collect()
        };
        Ok(Requests { all: all?, batch_bytes: batch.len() })
    }

    /// The length of each response, without its prefix.
    pub(crate) fn response_bytes(&self) -> usize {
        self.all[0].expected.length
    }
}
