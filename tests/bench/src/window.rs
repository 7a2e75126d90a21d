//! A window: the requests of one case, and the CPU time that servers take for them.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use testkit::CpuTime;

use crate::case::Case;
use crate::machine::MachineTime;
use crate::measurement::Measurement;
use crate::replay::{ReplayResult, Replayer};
use crate::workload::Workload;

/// The turns of each server, where several share a window. The speed of a virtual machine changes by tens of percent from one second to
/// the next, so only turns of milliseconds can tell two builds apart.
const TURNS: u64 = 50;

/// Sends the requests of `case` to each of `servers`, which are given by address and process id.
pub(crate) fn measure(case: &Case, servers: &[(SocketAddr, u32)], workload: &Workload) -> Result<Vec<Measurement>> {
    let mut replayers = Vec::new();
    for (address, _) in servers {
        let mut replayer = Replayer::connect(*address, case.connections, case.in_flight, &workload.requests)?;
        replayer.run(case.warm_up_requests())?;
        replayers.push((replayer, ReplayResult::empty()));
    }
    let turns = if servers.len() > 1 { TURNS } else { 1 };
    let pids = || servers.iter().map(|(_, pid)| *pid).chain([std::process::id()]);
    let (machine, before) = (MachineTime::now()?, pids().map(CpuTime::of).collect::<Result<Vec<_>>>()?);
    for _ in 0..turns {
        for (replayer, replayed) in &mut replayers {
            replayed.add(&replayer.run(case.requests / turns)?);
        }
    }
    let used = pids().zip(&before).map(|(pid, before)| Ok(CpuTime::of(pid)?.since(before)));
    let used = used.collect::<Result<Vec<Duration>>>()?;
    let others = MachineTime::now()?.since(machine).saturating_sub(used.iter().sum()) / servers.len() as u32;
    let measurements = replayers.iter().zip(used);
    Ok(measurements
        .map(|((_, replayed), cpu)| Measurement::new(replayed, cpu, others, workload.bytes_per_request))
        .collect())
}
