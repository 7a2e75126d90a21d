//! [`Meter`]: the CPU time, memory and disk traffic of a window.

use std::cell::Cell;
use std::fs::File;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use hdrhistogram::Histogram;
use testkit::{CpuTime, ProcessUsage, page_cache};

use crate::machine::{MachineTime, memory_bytes};
use crate::metric::{Metric, Round, milliseconds};
use crate::probe::{Probe, Stalls};

const SECTOR_BYTES: u64 = 512;

/// The bytes of a window from which on its cost depends on the state of the machine's memory: see [`page_cache`].
const BULK_BYTES: u64 = 100_000_000;

/// A virtual machine hands freed memory back to its host every 2 s, and its disk stalls meanwhile. After a turn that
/// has filled the page cache, that goes on for half a minute, and would count against the next subject that syncs.
const FREED_BYTES_MAX: u64 = 200_000_000;
/// The disk has settled once no sync has stalled for this long.
const SETTLED_AFTER: Duration = Duration::from_millis(2_300);
const STALL: Duration = Duration::from_millis(30);
const SETTLING_MAX: Duration = Duration::from_secs(40);

/// The default meter neither syncs nor counts the disk's traffic, which suits a warm-up.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    disk: Option<Disk>,
    /// True if a [`Probe`] runs beside each window.
    pub(crate) has_probe: bool,
    /// The least free memory at the end of a window since the disk last settled.
    free_bytes_min: Cell<u64>,
}

/// A file system and the block device below it.
#[derive(Debug)]
struct Disk {
    directory: PathBuf,
    /// The major and minor number.
    device: [u64; 2],
}

/// Counters of a block device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Traffic {
    pub(crate) writes: u64,
    pub(crate) written_bytes: u64,
    pub(crate) read_bytes: u64,
}

/// The resources of one window.
#[derive(Debug)]
pub(crate) struct Usage {
    pub(crate) seconds: f64,
    /// The CPU time of all nodes, without JIT compilers.
    pub(crate) cpu_seconds: f64,
    /// The traffic of the whole device, up to the end of a sync after the window.
    pub(crate) disk: Option<Traffic>,
    /// Empty without a probe.
    pub(crate) stalls: Stalls,
    /// The metrics that every load has.
    pub(crate) round: Round,
}

impl Meter {
    /// A meter for nodes whose data is below `directory`. Errors: its file system is not on a block device.
    pub(crate) fn of(directory: &Path) -> Result<Meter> {
        let device = directory.metadata().with_context(|| format!("inspect {}", directory.display()))?.dev();
        let device = [rustix::fs::major(device), rustix::fs::minor(device)].map(u64::from);
        let disk = Disk { directory: directory.to_owned(), device };
        disk.traffic().with_context(|| format!("{} is not on a block device: set --dir", directory.display()))?;
        Ok(Meter { disk: Some(disk), ..Meter::default() })
    }

    /// Brings memory into the same state before each window that brings so many `bytes` into the page cache. It takes a
    /// few seconds.
    pub(crate) fn level_memory(&self, bytes: u64) -> Result<()> {
        let Some(disk) = self.disk.as_ref().filter(|_| bytes >= BULK_BYTES) else { return Ok(()) };
        page_cache::reset();
        page_cache::warm(&disk.directory, bytes)
    }

    /// Calls [`Meter::settle`] if earlier turns have freed much memory.
    pub(crate) fn settle_if_necessary(&self) -> Result<()> {
        if memory_bytes("MemFree")? > self.free_bytes_min.get() + FREED_BYTES_MAX { self.settle() } else { Ok(()) }
    }

    /// Waits until the disk has stopped stalling.
    pub(crate) fn settle(&self) -> Result<()> {
        let Some(disk) = &self.disk else { return Ok(()) };
        let probe = tempfile::tempfile_in(&disk.directory).context("create a file")?;
        let began_at = Instant::now();
        let mut stalled_at = began_at;
        while stalled_at.elapsed() < SETTLED_AFTER && began_at.elapsed() < SETTLING_MAX {
            std::thread::sleep(STALL / 10);
            let written_at = Instant::now();
            probe.write_all_at(b"probe", 0).and_then(|()| probe.sync_data()).context("probe the disk")?;
            if written_at.elapsed() > STALL {
                stalled_at = Instant::now();
            }
        }
        self.free_bytes_min.set(memory_bytes("MemFree")?);
        Ok(())
    }

    /// Runs `work`, and measures the processes `pids` meanwhile. The window begins with no dirty pages.
    pub(crate) fn measure<T>(&self, pids: &[u32], work: impl FnOnce() -> Result<T>) -> Result<(T, Usage)> {
        let traffic = || self.disk.as_ref().map(Disk::sync_and_count).transpose();
        let read = |time: fn(u32) -> Result<CpuTime>| pids.iter().map(|pid| time(*pid)).collect::<Result<Vec<_>>>();
        let client_time = || Ok::<_, anyhow::Error>(ProcessUsage::of(std::process::id())?.cpu_time);
        let traffic_before = traffic()?;
        let probe = self.start_probe()?;
        pids.iter().try_for_each(|pid| ProcessUsage::reset_peak(*pid))?;
        let client_before = client_time()?;
        let machine_before = MachineTime::now()?;
        let jit_before = read(CpuTime::of_jit)?;
        let cpu_before = read(CpuTime::without_jit)?;
        let began_at = Instant::now();

        let outcome = work()?;

        let seconds = began_at.elapsed().as_secs_f64();
        let cpu = time_between(&cpu_before, &read(CpuTime::without_jit)?);
        let jit = time_between(&jit_before, &read(CpuTime::of_jit)?);
        let machine = MachineTime::now()?.since(machine_before);
        let client = client_time()? - client_before;
        let peaks = pids.iter().map(|pid| Ok(ProcessUsage::of(*pid)?.peak_bytes)).collect::<Result<Vec<_>>>()?;
        self.free_bytes_min.set(self.free_bytes_min.get().min(memory_bytes("MemFree")?));
        let mut round = Round::from([
            (Metric::Seconds, seconds),
            (Metric::Cores, cpu.as_secs_f64() / seconds),
            (Metric::ResidentMb, peaks.into_iter().max().unwrap_or(0) as f64 / 1e6),
            (Metric::ClientCores, client.as_secs_f64() / seconds),
            (Metric::JitCores, jit.as_secs_f64() / seconds),
            (Metric::OtherCores, machine.saturating_sub(cpu + client).as_secs_f64() / seconds),
        ]);

        let stalls = probe.map(Probe::stop).transpose()?;
        round.extend(stalls.as_ref().map(|stalls| (Metric::ProbeMaxMs, milliseconds(stalls.longest))));
        let stalls = stalls.unwrap_or_default();

        let disk = traffic()?.zip(traffic_before).map(|(after, before)| after.since(before));
        Ok((outcome, Usage { seconds, cpu_seconds: cpu.as_secs_f64(), disk, stalls, round }))
    }

    fn start_probe(&self) -> Result<Option<Probe>> {
        match &self.disk {
            Some(disk) if self.has_probe => Probe::start(&disk.directory).map(Some),
            _ => Ok(None),
        }
    }
}

fn time_between(before: &[CpuTime], after: &[CpuTime]) -> Duration {
    after.iter().zip(before).map(|(after, before)| after.since(before)).sum()
}

impl Disk {
    fn sync_and_count(&self) -> Result<Traffic> {
        let directory = File::open(&self.directory).context("open the data directory")?;
        rustix::fs::syncfs(directory).context("sync the file system")?;
        self.traffic()
    }

    fn traffic(&self) -> Result<Traffic> {
        let diskstats = std::fs::read_to_string("/proc/diskstats").context("read /proc/diskstats")?;
        Traffic::parse(&diskstats, self.device).context("find the device in /proc/diskstats")
    }
}

impl Traffic {
    /// Source: the kernel's `Documentation/admin-guide/iostats.rst`.
    fn parse(diskstats: &str, device: [u64; 2]) -> Option<Traffic> {
        diskstats.lines().find_map(|line| {
            let column = |index| line.split_whitespace().nth(index)?.parse::<u64>().ok();
            let read_bytes = column(5)? * SECTOR_BYTES;
            let written_bytes = column(9)? * SECTOR_BYTES;
            ([column(0)?, column(1)?] == device).then_some(Traffic { writes: column(7)?, written_bytes, read_bytes })
        })
    }

    fn since(self, earlier: Traffic) -> Traffic {
        Traffic {
            writes: self.writes - earlier.writes,
            written_bytes: self.written_bytes - earlier.written_bytes,
            read_bytes: self.read_bytes - earlier.read_bytes,
        }
    }
}

impl Usage {
    pub(crate) fn add(&mut self, metric: Metric, value: f64) {
        self.round.insert(metric, value);
    }

    /// Adds the rate of `count` things, and the CPU time for each in µs.
    pub(crate) fn add_count(&mut self, rate: Metric, cpu_us: Metric, count: u64) {
        self.add(rate, count as f64 / self.seconds);
        self.add(cpu_us, self.cpu_seconds * 1e6 / count as f64);
    }

    /// Counts the CPU time of a client in another process as the load generator's.
    pub(crate) fn add_client(&mut self, cpu_seconds: f64) {
        let cores = cpu_seconds / self.seconds;
        self.add(Metric::ClientCores, self.round[&Metric::ClientCores] + cores);
        self.add(Metric::OtherCores, (self.round[&Metric::OtherCores] - cores).max(0.0));
    }

    /// Adds the throughput, and the CPU time for a GB.
    pub(crate) fn add_bytes(&mut self, bytes: u64) {
        self.add(Metric::MbPerS, bytes as f64 / 1e6 / self.seconds);
        self.add(Metric::CpuSPerGb, self.cpu_seconds * 1e9 / bytes as f64);
    }

    /// Adds the disk writes of each of `nodes`, which have all stored `bytes`.
    pub(crate) fn add_disk_writes(&mut self, bytes: u64, nodes: usize) {
        let Some(disk) = self.disk else { return };
        self.add(Metric::DiskWritesPerS, disk.writes as f64 / self.seconds / nodes as f64);
        self.add(Metric::DiskBytesPerByte, disk.written_bytes as f64 / bytes as f64 / nodes as f64);
    }

    /// Adds the share of the fetched `bytes` that came from the disk.
    pub(crate) fn add_disk_reads(&mut self, bytes: u64) {
        self.round.extend(self.disk.map(|disk| (Metric::DiskReadsPerByte, disk.read_bytes as f64 / bytes as f64)));
    }

    /// Adds p50, p99 and p99.9 of `latency`, which is in nanoseconds, unless it is empty.
    pub(crate) fn add_latency(&mut self, metrics: [Metric; 3], latency: &Histogram<u64>) {
        for (metric, quantile) in metrics.into_iter().zip([0.5, 0.99, 0.999]).filter(|_| !latency.is_empty()) {
            self.add(metric, latency.value_at_quantile(quantile) as f64 / 1e6);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traffic_is_that_of_the_device() {
        let diskstats = "   7 0 loop0 1 1 1 1 1 1 1 1 0 0 0\n 254 0 vda 11 12 13 14 15 16 17 18 0 19 20\n";
        let traffic = Traffic { writes: 15, written_bytes: 17 * 512, read_bytes: 13 * 512 };
        assert_eq!(Traffic::parse(diskstats, [254, 0]), Some(traffic));
        assert_eq!(Traffic::parse(diskstats, [254, 1]), None);
    }
}
