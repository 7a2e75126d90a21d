//! [`ProcessUsage`]: the kernel's figures of a process.

use std::fs;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result};

/// Figures of one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProcessUsage {
    /// Resident memory without files, in bytes: what the process itself uses.
    pub anonymous_bytes: u64,
    /// The maximum of resident memory, including files, since the process began or since [`reset_peak`](Self::reset_peak).
    pub peak_bytes: u64,
    /// The number of voluntary context switches of all threads that are alive.
    pub wake_ups: u64,
    /// CPU time of the process, including threads that have ended, to the nearest 10 ms.
    pub cpu_time: Duration,
    /// The number of threads.
    pub threads: usize,
    /// The number of open descriptors.
    pub open_files: usize,
}

impl ProcessUsage {
    /// Reads the figures from `/proc`.
    #[expect(clippy::disallowed_methods, reason = "the kernel's figures of the process under test")]
    pub fn of(pid: u32) -> Result<Self> {
        let process = Path::new("/proc").join(pid.to_string());
        let mut wake_ups = 0;
        let mut threads = 0;
        for task in fs::read_dir(process.join("task")).context("list threads")? {
            // A thread may end between the listing and the read.
            if let Ok(status) = fs::read_to_string(task?.path().join("status")) {
                wake_ups += field(&status, "voluntary_ctxt_switches")?;
                threads += 1;
            }
        }
        let stat = fs::read_to_string(process.join("stat")).context("read the process's times")?;
        let cpu_time = cpu_time(&stat).with_context(|| format!("parse {stat:?}"))?;
        let status = fs::read_to_string(process.join("status")).context("read the process's status")?;
        let anonymous_bytes = field(&status, "RssAnon")? * 1024;
        let peak_bytes = field(&status, "VmHWM")? * 1024;
        let open_files = fs::read_dir(process.join("fd")).context("list descriptors")?.count();
        Ok(Self { anonymous_bytes, peak_bytes, wake_ups, cpu_time, threads, open_files })
    }

    /// The most anonymous memory that the process `pid` is seen to have during `work`.
    pub fn peak_anonymous_bytes(pid: u32, work: impl FnOnce() -> Result<()>) -> Result<u64> {
        let (running, ended) = mpsc::sync_channel::<()>(0);
        thread::scope(|scope| {
            let sampler = scope.spawn(move || {
                let mut peak = Self::of(pid)?.anonymous_bytes;
                while ended.recv_timeout(Duration::from_millis(50)) == Err(RecvTimeoutError::Timeout) {
                    peak = peak.max(Self::of(pid)?.anonymous_bytes);
                }
                Ok(peak)
            });
            let outcome = work();
            drop(running);
            outcome.and(sampler.join().expect("it ends with a result"))
        })
    }

    /// Resets the kernel's maximum of resident memory.
    #[expect(clippy::disallowed_methods, reason = "the kernel's figures of the process under test")]
    pub fn reset_peak(pid: u32) -> Result<()> {
        fs::write(format!("/proc/{pid}/clear_refs"), "5").context("reset the peak")
    }

    /// Runs `work`, and returns the bytes by which the process's resident memory has risen at the most.
    pub fn growth_during(pid: u32, work: impl FnOnce()) -> Result<u64> {
        ProcessUsage::reset_peak(pid)?;
        let before = ProcessUsage::of(pid)?.peak_bytes;
        work();
        Ok(ProcessUsage::of(pid)?.peak_bytes.saturating_sub(before))
    }
}

/// Parses user and system time, which `/proc` counts in hundredths of a second.
fn cpu_time(stat: &str) -> Option<Duration> {
    // The process name before these fields may contain anything, including spaces and brackets.
    let (_, fields) = stat.rsplit_once(')')?;
    let ticks: u64 =
        fields.split_whitespace().skip(11).take(2).map(|ticks| ticks.parse::<u64>().ok()).sum::<Option<u64>>()?;
    Some(Duration::from_millis(10 * ticks))
}

/// The number after `name:` in a status file.
fn field(status: &str, name: &str) -> Result<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    let number = line.and_then(|line| line.split_whitespace().next());
    number.with_context(|| format!("find {name}"))?.parse().with_context(|| format!("parse {name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_of_this_process_can_be_read() {
        let figures = ProcessUsage::of(std::process::id()).unwrap();
        assert!(figures.anonymous_bytes > 0 && figures.threads > 0 && figures.open_files > 0, "{figures:?}");
    }

    #[test]
    fn cpu_time_is_user_and_system_time() {
        let stat = "1 (a) b) S 1 1 1 0 -1 0 1 2 3 4 150 25 9 9 20 0 1";
        assert_eq!(cpu_time(stat), Some(Duration::from_millis(1_750)));
        assert_eq!(cpu_time("1 (a"), None);
    }

    #[test]
    fn a_missing_field_is_named() {
        assert!(field("RssAnon: 3 kB\n", "RssFile").unwrap_err().to_string().contains("RssFile"));
    }
}
