//! [`CpuTime`]: the CPU time of a process, in nanoseconds.
#![expect(clippy::disallowed_methods, reason = "the kernel's figures of the process under test")]

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};

/// CPU time of every thread of a process at one moment.
///
/// The times come from `/proc/PID/task/*/schedstat`, which counts nanoseconds; `/proc/PID/stat` counts ticks of 10 ms, too coarse for a
/// window of a second. The time of a thread that ends within a window is lost, so a window must begin and end while the process is at rest
/// and keeps its threads.
#[derive(Debug)]
pub struct CpuTime {
    nanoseconds_by_thread: BTreeMap<u32, u64>,
}

impl CpuTime {
    /// Reads the CPU time that the threads of `pid` have used so far.
    pub fn of(pid: u32) -> Result<CpuTime> {
        CpuTime::of_threads(pid, |_| true)
    }

    /// Does the same as [`CpuTime::of`] without the compiler threads of a JVM, which a server that has run for days no longer needs.
    pub fn without_jit(pid: u32) -> Result<CpuTime> {
        CpuTime::of_threads(pid, |thread| !is_compiler(thread))
    }

    /// The time that [`CpuTime::without_jit`] leaves out.
    pub fn of_jit(pid: u32) -> Result<CpuTime> {
        CpuTime::of_threads(pid, is_compiler)
    }

    /// Reads the threads for whose folders in `/proc` `counts` returns true.
    fn of_threads(pid: u32, counts: impl Fn(&Path) -> bool) -> Result<CpuTime> {
        let folder = format!("/proc/{pid}/task");
        let mut nanoseconds_by_thread = BTreeMap::new();
        for entry in std::fs::read_dir(&folder).with_context(|| format!("list {folder}: has the process ended?"))? {
            let entry = entry.with_context(|| format!("list {folder}"))?;
            if !counts(&entry.path()) {
                continue;
            }
            let thread: u32 = entry.file_name().to_string_lossy().parse().context("read a thread's number")?;
            // A thread may end between the listing and the read.
            let Ok(text) = std::fs::read_to_string(entry.path().join("schedstat")) else { continue };
            let on_cpu = text.split(' ').next().unwrap_or_default();
            nanoseconds_by_thread.insert(thread, on_cpu.parse().with_context(|| format!("parse schedstat {text:?}"))?);
        }
        Ok(CpuTime { nanoseconds_by_thread })
    }

    /// CPU time used since `earlier`, by the threads that live now.
    pub fn since(&self, earlier: &CpuTime) -> Duration {
        let nanoseconds = self
            .nanoseconds_by_thread
            .iter()
            .map(|(thread, now)| now - earlier.nanoseconds_by_thread.get(thread).copied().unwrap_or(0))
            .sum();
        Duration::from_nanos(nanoseconds)
    }
}

/// The kernel keeps 15 bytes of names such as "C2 CompilerThread0".
fn is_compiler(thread: &Path) -> bool {
    std::fs::read_to_string(thread.join("comm")).is_ok_and(|name| name.contains("CompilerThre"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wait;

    #[test]
    fn cpu_time_grows_while_a_thread_is_busy() {
        let before = CpuTime::of(std::process::id()).unwrap();
        let begun = wait::now();
        let mut sum = 0_u64;
        while begun.elapsed() < Duration::from_millis(50) {
            sum = std::hint::black_box(sum.wrapping_mul(31).wrapping_add(7));
        }
        let used = CpuTime::of(std::process::id()).unwrap().since(&before);
        assert!(used > Duration::ZERO, "a busy loop must show in schedstat");
    }
}
