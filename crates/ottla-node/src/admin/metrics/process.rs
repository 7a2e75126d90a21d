//! Metrics of the process, under the names that Prometheus' own clients use. They come from Linux's `/proc`; metrics that it does not have
//! are left out.
#![expect(clippy::disallowed_methods, reason = "reads the kernel's own words under /proc, no file of a log")]

use std::fs;

use ottla_http::monitoring::Exposition;

/// The kernel's metrics of this process.
#[derive(Debug, PartialEq)]
struct ProcessUsage {
    cpu_seconds: f64,
    start_time_seconds: f64,
    resident_bytes: u64,
}

pub(super) fn write(text: &mut Exposition, open_files_max: u64) {
    if let Some(usage) = ProcessUsage::read() {
        let ProcessUsage { cpu_seconds, start_time_seconds, resident_bytes } = usage;
        text.counter("process_cpu_seconds_total", "User and system CPU time.", cpu_seconds);
        text.gauge(
            "process_start_time_seconds",
            "Start time of the process, in seconds since the Unix epoch.",
            start_time_seconds,
        );
        text.gauge("process_resident_memory_bytes", "Resident memory, including mapped log files.", resident_bytes);
    }
    if let Ok(open) = fs::read_dir("/proc/self/fd") {
        // One of them is the directory that is read.
        text.gauge("process_open_fds", "Open file descriptors.", open.count().saturating_sub(1));
    }
    text.gauge("process_max_fds", "Maximum number of open file descriptors.", open_files_max);
}

impl ProcessUsage {
    fn read() -> Option<ProcessUsage> {
        let stat = fs::read_to_string("/proc/self/stat").ok()?;
        let boot = fs::read_to_string("/proc/stat").ok()?;
        let ticks_per_second = rustix::param::clock_ticks_per_second();
        ProcessUsage::parse(&stat, &boot, ticks_per_second, rustix::param::page_size() as u64)
    }

    /// Parses `/proc/self/stat` and `/proc/stat` (proc(5)). The second field of the former is the program's name, which may contain any
    /// character.
    fn parse(stat: &str, boot: &str, ticks_per_second: u64, page_bytes: u64) -> Option<ProcessUsage> {
        let (_, after_name) = stat.rsplit_once(')')?;
        let fields: Vec<&str> = after_name.split_whitespace().collect();
        // proc(5) numbers the fields from 1, and the first of `fields` is the third.
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        let seconds = |ticks: u64| ticks as f64 / ticks_per_second as f64;
        let booted_at: f64 = boot.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()?;
        Some(ProcessUsage {
            cpu_seconds: seconds(field(14)? + field(15)?),
            start_time_seconds: booted_at + seconds(field(22)?),
            resident_bytes: field(24)? * page_bytes,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_parsed_for_any_program_name() {
        let stat =
            "17 (a) b (c) S 1 17 17 0 -1 4194304 100 0 0 0 250 50 0 0 20 0 5 0 12345 1000000 300 18446744073709551615";
        let boot = "cpu 1 2 3\nbtime 1700000000\nprocesses 5\n";
        let usage = ProcessUsage { cpu_seconds: 3.0, start_time_seconds: 1_700_000_123.45, resident_bytes: 300 * 4096 };
        assert_eq!(ProcessUsage::parse(stat, boot, 100, 4096), Some(usage));
        assert_eq!(ProcessUsage::parse("17 (cut", boot, 100, 4096), None);
        assert_eq!(ProcessUsage::parse(stat, "", 100, 4096), None);
    }

    #[test]
    fn this_process_has_all_its_metrics() {
        let mut text = Exposition::default();
        write(&mut text, 1024);
        let text = text.finish();
        for name in [
            "process_cpu_seconds_total",
            "process_start_time_seconds",
            "process_resident_memory_bytes",
            "process_open_fds",
            "process_max_fds",
        ] {
            let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            let value: f64 = value.unwrap_or_else(|| panic!("{name} in\n{text}")).parse().unwrap();
            assert!(value > 0.0 || name == "process_cpu_seconds_total", "{name} is {value}");
        }
    }
}
