//! [`Metric`]: the quantities that a round measures.

use std::collections::BTreeMap;
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// The measurements of one round. A metric that was not measured is absent.
pub(crate) type Round = BTreeMap<Metric, f64>;

/// A quantity with its unit. CPU time is that of all nodes together, and a MB is 10^6 bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Metric {
    /// The length of the window.
    Seconds,
    RecordsPerS,
    RequestsPerS,
    MbPerS,
    RecordsPerBatch,
    /// The time to the response; for keyed records, from their intended send time.
    P50Ms,
    P99Ms,
    P999Ms,
    LongestMs,
    /// The longest time to an acknowledgement, less the part of it in which the probe was stalled too.
    BeyondProbeMs,
    /// The slowest write of the probe.
    ProbeMaxMs,
    /// The worst p99 of any 5 s, from a node's first record on.
    NewP99Ms,
    /// The same after a burst.
    AfterBurstP99Ms,
    /// The time from the death of a leader to the first change that its successor acknowledges.
    FailoverMs,
    /// The time from a record's intended send time until a consumer has it.
    EndToEndP50Ms,
    EndToEndP99Ms,
    EndToEndP999Ms,
    Cores,
    /// Batches count once when they are appended, and once for each consumer.
    CpuUsPerBatch,
    CpuUsPerRequest,
    CpuUsPerRecord,
    CpuSPerGb,
    /// With many segments.
    CpuUsPerRoll,
    /// The CPU time of a roll with many segments, divided by that with few.
    RollRatio,
    /// The CPU time for a topic with a setting, divided by that for one without it.
    CpuRatio,
    /// That of the cluster from which a mirror copies.
    SourceCpuSPerGb,
    /// The peak of the largest node.
    ResidentMb,
    /// For each node. Like the next metric, it includes the writes of a probe.
    DiskWritesPerS,
    /// Bytes that the device wrote for each byte that a node received.
    DiskBytesPerByte,
    /// Bytes that the device read for each byte that was fetched.
    DiskReadsPerByte,
    /// The longest time for which a restore point has held the high watermarks of the first node.
    StallMs,
    /// The objects that the first node has written.
    PutsPerMinute,
    /// The rate of a restore or a replay, divided by that of a plain download.
    DownloadRatio,
    DownloadMbPerS,
    /// The time from a consumer's first request until it has a record.
    FirstRecordMs,
    /// The producer's p99 beside a replay from disk, instead of one from the bucket.
    DiskReplayP99Ms,
    /// The peak of `ottla_tiering_cache_bytes`, divided by `tiering.cache.bytes`.
    CacheRatio,
    /// The metric of a limit that refers to another case, divided by that of the same round there.
    PairedRatio,
    /// CPU time of the load generator.
    ClientCores,
    /// CPU time of the nodes' JIT compilers.
    JitCores,
    /// CPU time of everything else: the kernel's threads, JIT compilers, idle subjects, other programs.
    OtherCores,
}

impl Metric {
    pub(crate) fn is_throughput(self) -> bool {
        matches!(self, Metric::RecordsPerS | Metric::RequestsPerS | Metric::MbPerS | Metric::DownloadRatio)
    }

    /// The share of `other` by which `own` is worse; negative if it is better.
    pub(crate) fn deficit(self, own: f64, other: f64) -> f64 {
        if self.is_throughput() { 1.0 - own / other } else { own / other - 1.0 }
    }

    /// The heading of its column.
    pub(crate) fn title(self) -> &'static str {
        match self {
            Metric::Seconds => "window, s",
            Metric::RecordsPerS => "records/s",
            Metric::RequestsPerS => "requests/s",
            Metric::MbPerS => "MB/s",
            Metric::RecordsPerBatch => "records per batch",
            Metric::P50Ms => "p50, ms",
            Metric::P99Ms => "p99, ms",
            Metric::P999Ms => "p99.9, ms",
            Metric::LongestMs => "longest, ms",
            Metric::BeyondProbeMs => "beyond the probe, ms",
            Metric::ProbeMaxMs => "the probe's longest, ms",
            Metric::NewP99Ms => "p99 when new, ms",
            Metric::AfterBurstP99Ms => "p99 after a burst, ms",
            Metric::FailoverMs => "failover, ms",
            Metric::EndToEndP50Ms => "end to end p50, ms",
            Metric::EndToEndP99Ms => "end to end p99, ms",
            Metric::EndToEndP999Ms => "end to end p99.9, ms",
            Metric::Cores => "CPU, cores",
            Metric::CpuUsPerBatch => "CPU per batch, µs",
            Metric::CpuUsPerRequest => "CPU per request, µs",
            Metric::CpuUsPerRecord => "CPU per record, µs",
            Metric::CpuSPerGb => "CPU per GB, s",
            Metric::CpuUsPerRoll => "CPU per roll, µs",
            Metric::RollRatio => "× with 400 segments",
            Metric::CpuRatio => "CPU, × a plain topic's",
            Metric::SourceCpuSPerGb => "the source's CPU per GB, s",
            Metric::ResidentMb => "memory, MB",
            Metric::DiskWritesPerS => "disk writes/s",
            Metric::DiskBytesPerByte => "disk bytes per byte",
            Metric::DiskReadsPerByte => "share read from disk",
            Metric::StallMs => "longest stall, ms",
            Metric::PutsPerMinute => "PUTs a minute",
            Metric::DownloadRatio => "× a plain download",
            Metric::DownloadMbPerS => "a plain download, MB/s",
            Metric::FirstRecordMs => "first record, ms",
            Metric::DiskReplayP99Ms => "p99 beside a replay from disk, ms",
            Metric::CacheRatio => "cache, × its limit",
            Metric::PairedRatio => "ratio to the other case",
            Metric::ClientCores => "client, cores",
            Metric::JitCores => "JIT, cores",
            Metric::OtherCores => "others, cores",
        }
    }
}

/// An empty histogram for latencies in nanoseconds, up to a minute and with three significant digits.
pub(crate) fn latency_histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, 60_000_000_000, 3).expect("the bounds are constants and legal")
}

/// `duration` in whole nanoseconds, the unit of the histograms.
pub(crate) fn nanoseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

pub(crate) fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}

/// Formats `value` with three significant digits but at most three decimals, and with separators between thousands.
pub(crate) fn number(value: f64) -> String {
    let value = significant(value, 3);
    if value >= 1000.0 {
        return format!("{},{:03}", number((value / 1000.0).floor()), value as u64 % 1000);
    }
    let text = format!("{value:.3}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Rounds `value` to so many significant digits.
pub(crate) fn significant(value: f64, digits: usize) -> f64 {
    format!("{value:.0$e}", digits - 1).parse().expect("a float parses as it prints")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_three_digits_and_separators() {
        let numbers = [0.0, 0.012_34, 4.567, 100.0, 999.9, 12_345.0, 2_034_567.0].map(number);
        assert_eq!(numbers, ["0", "0.012", "4.57", "100", "1,000", "12,300", "2,030,000"]);
    }
}
