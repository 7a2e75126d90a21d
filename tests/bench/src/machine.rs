//! The machine that runs the benchmark: its description, its disk space, and the CPU time of all its processes.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};

/// The facts that a reader needs to compare figures between machines, with the file system that contains `data`.
pub(crate) fn describe(data: &Path) -> Result<String> {
    Ok(format!(
        "{} cores ({}), {:.0} GiB of memory, Linux {}, {}",
        std::thread::available_parallelism().context("count the cores")?,
        field(&read("/proc/cpuinfo")?, "model name").unwrap_or("unknown"),
        memory_bytes("MemTotal")? as f64 / f64::from(1 << 30),
        rustix::system::uname().release().to_string_lossy(),
        file_system_of(data)?,
    ))
}

/// The number of bytes that an unprivileged process may still write below `directory`.
pub(crate) fn free_bytes(directory: &Path) -> Result<u64> {
    let stat =
        rustix::fs::statvfs(directory).with_context(|| format!("ask for the free space of {}", directory.display()))?;
    Ok(stat.f_bavail * stat.f_frsize)
}

/// CPU time since boot in which the machine was busy, and in which its host ran something else.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MachineTime {
    busy: Duration,
    stolen: Duration,
}

impl MachineTime {
    /// Reads the first line of `/proc/stat`, whose unit is the kernel's tick of 10 ms.
    pub(crate) fn now() -> Result<MachineTime> {
        let stat = read("/proc/stat")?;
        let ticks: Vec<u64> = stat
            .lines()
            .next()
            .context("read the first line of /proc/stat")?
            .split_whitespace()
            .skip(1)
            .map(str::parse)
            .collect::<Result<_, _>>()
            .context("parse /proc/stat")?;
        let [user, nice, system, _idle, _iowait, irq, softirq, steal, ..] = ticks[..] else {
            anyhow::bail!("/proc/stat has fewer columns than expected");
        };
        let tick = Duration::from_millis(10);
        let times = |count: u64| tick * u32::try_from(count).unwrap_or(u32::MAX);
        Ok(MachineTime { busy: times(user + nice + system + irq + softirq), stolen: times(steal) })
    }

    /// The busy and stolen time since `earlier`.
    pub(crate) fn since(self, earlier: MachineTime) -> Duration {
        self.busy.saturating_sub(earlier.busy) + self.stolen.saturating_sub(earlier.stolen)
    }
}

/// A field of `/proc/meminfo`.
pub(crate) fn memory_bytes(name: &str) -> Result<u64> {
    let meminfo = read("/proc/meminfo")?;
    let kib =
        field(&meminfo, name).and_then(|value| value.strip_suffix(" kB")).and_then(|value| value.parse::<u64>().ok());
    Ok(kib.with_context(|| format!("read {name} from /proc/meminfo"))? * 1024)
}

/// The type and the device, such as `ext4 on /dev/vda`.
pub(crate) fn file_system_of(path: &Path) -> Result<String> {
    let path = std::fs::canonicalize(path).with_context(|| format!("resolve {}", path.display()))?;
    let mounts = read("/proc/mounts")?;
    let mount = mounts
        .lines()
        .filter_map(|line| {
            let mut columns = line.split(' ');
            Some((columns.next()?, columns.next()?, columns.next()?))
        })
        .filter(|(_, mount_point, _)| path.starts_with(mount_point))
        .max_by_key(|(_, mount_point, _)| mount_point.len());
    let (device, _, kind) = mount.context("find the file system in /proc/mounts")?;
    Ok(format!("{kind} on {device}"))
}

fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let line = text.lines().find(|line| line.starts_with(name))?;
    Some(line.split_once(':')?.1.trim())
}

fn read(path: &str) -> Result<String> {
    std::fs::read_to_string(path).with_context(|| format!("read {path}"))
}
