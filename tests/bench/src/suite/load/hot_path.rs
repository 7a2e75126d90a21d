//! [`HotPath`]: the cases of the hot-path benchmark, with its replayer and its floor.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Result;
use tempfile::TempDir;

use super::bulk::Log;
use super::{ACK_LATENCY, Driver};
use crate::case::{Case, Load};
use crate::process::ChildGuard;
use crate::replay::Replayer;
use crate::suite::SECONDS;
use crate::suite::meter::Meter;
use crate::suite::metric::{Metric, Round};
use crate::suite::topic::Topic;
use crate::workload::Workload;
use crate::{batches, disk, floor};

pub(super) struct HotPath {
    case: &'static Case,
    replayer: Replayer,
    bytes_per_request: u64,
    pid: u32,
    floor: Option<(ChildGuard, TempDir)>,
}

impl HotPath {
    pub(super) fn on_broker(case: &'static Case, topic: &Topic<'_>) -> Result<HotPath> {
        if let Load::Fetch { batch, working_set, .. } = case.load {
            let mut log = Log::connect(topic, batch, false)?;
            log.fill((working_set / log.batch_bytes()) as u64)?;
        }
        let node = &topic.cluster.nodes[0];
        HotPath::connect(case, &Workload::on_topic(case, &topic.name)?, node.address, node.pid)
    }

    pub(super) fn on_floor(case: &'static Case, parent: &Path) -> Result<HotPath> {
        let (directory, workload) = (disk::temporary_directory(parent)?, Workload::new(case, 0)?);
        let served = directory.path().join("served");
        if let Load::Fetch { batch, working_set, .. } = case.load {
            let batch = batches::build(batch)?;
            disk::write_repeated(&served, &batch, working_set / batch.len())?;
        }
        let (process, address) = floor::start(case, &workload, directory.path(), &served)?;
        let hot_path = HotPath::connect(case, &workload, address, process.pid())?;
        Ok(HotPath { floor: Some((process, directory)), ..hot_path })
    }

    fn connect(case: &'static Case, workload: &Workload, address: SocketAddr, pid: u32) -> Result<HotPath> {
        let replayer = Replayer::connect(address, case.connections, case.in_flight, &workload.requests)?;
        Ok(HotPath { case, replayer, bytes_per_request: workload.bytes_per_request, pid, floor: None })
    }
}

impl Driver for HotPath {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let count = requests(self.case, seconds);
        if let Load::Produce { .. } = self.case.load {
            meter.level_memory(count * self.bytes_per_request)?;
        }
        self.replayer.run(count / 10)?;
        let (replayed, mut usage) = meter.measure(&[self.pid], || self.replayer.run(count))?;
        usage.add_count(Metric::RequestsPerS, Metric::CpuUsPerRequest, count);
        usage.add_bytes(count * self.bytes_per_request);
        usage.add_latency(ACK_LATENCY, &replayed.latency);
        if self.floor.is_some() {
            // Its mapped file would count, which says nothing about a broker.
            usage.round.remove(&Metric::ResidentMb);
        }
        Ok(usage.round)
    }
}

/// The number of requests in a window of nominally `seconds`. One of the default length has the case's own number.
pub(super) fn requests(case: &Case, seconds: f64) -> u64 {
    (case.requests as f64 * seconds / SECONDS).ceil() as u64
}
