//! The results as Markdown tables.

use super::results::{Results, Row};
use crate::case::{Case, Table};
use crate::cases;
use crate::metric::Metric::{self, *};
use crate::metric::{number, significant};
use crate::subject::Subject::{Kafka, Ottla};

const ABSENT: &str = "–";

/// Smaller differences are within the spread of the rounds.
const TIE: f64 = 0.1;

/// The rows of the README: what is measured, its case and its metric.
const HIGHLIGHTS: [(&str, &str, Metric); 9] = [
    ("peak records/s", "peak-1x10", RecordsPerS),
    ("peak records/s", "peak-1x1000", RecordsPerS),
    ("peak records/s", "peak-xfs", RecordsPerS),
    ("peak MB/s", "bulk-1-defaults", MbPerS),
    ("p99, ms", "lone-3-defaults", P99Ms),
    ("p99 at 5,000 records/s, ms", "sustained-1x100", P99Ms),
    ("CPU at that rate, cores", "sustained-1x100", Cores),
    ("memory at that rate, MB", "sustained-1x100", ResidentMb),
    ("the longest acknowledgement, ms", "long-life", LongestMs),
];

/// The metrics that matter in a group of cases. The page shows them, if it has such a case.
pub(super) struct Layout {
    /// The name of its markers, and of its cases in other tables.
    pub(super) name: &'static str,
    pub(super) metrics: &'static [Metric],
}

impl Layout {
    /// The metrics in which subjects compete. The probe describes the machine.
    pub(super) fn compared_metrics(&self) -> impl Iterator<Item = Metric> {
        self.metrics.iter().copied().filter(|metric| *metric != ProbeMaxMs)
    }
}

pub(super) fn layout(table: Table) -> Layout {
    let (name, metrics): (_, &[Metric]) = match table {
        Table::Keyed => ("short windows", &[P50Ms, P99Ms, Cores]),
        Table::Offered => ("offered load", &[EndToEndP50Ms, EndToEndP99Ms, Cores]),
        Table::Sustained => ("sustained", &[P99Ms, EndToEndP99Ms, ProbeMaxMs, Cores, ResidentMb]),
        Table::JavaPeak => ("peak", &[RecordsPerS, CpuUsPerRecord]),
        Table::LongLife => ("long life", &[P99Ms, EndToEndP99Ms, LongestMs, BeyondProbeMs, ProbeMaxMs]),
        Table::Rolls => ("rolls", &[CpuUsPerRoll, RollRatio]),
        Table::Lone => ("round trip", &[P50Ms, P99Ms, ProbeMaxMs]),
        Table::Flood => ("no rate limit", &[RecordsPerS, CpuUsPerRecord]),
        Table::Compressed => ("compressed", &[RecordsPerS, CpuUsPerRecord]),
        Table::Java => ("Java producer", &[NewP99Ms, AfterBurstP99Ms]),
        Table::Conditions => ("standard workload", &[P99Ms, Cores]),
        Table::Replay => ("produce", &[MbPerS, P99Ms, CpuUsPerRequest]),
        Table::Fetch => ("fetch", &[MbPerS, CpuSPerGb]),
        Table::Transactions => ("transactions", &[RecordsPerS, CpuUsPerRecord]),
        Table::Compaction => ("compaction", &[CpuSPerGb]),
        Table::HotPath => ("small requests", &[RequestsPerS, CpuUsPerRequest]),
        Table::Queues => ("queues", &[RecordsPerS, CpuUsPerRecord, P50Ms]),
        Table::Jobs => ("jobs", &[RecordsPerS, CpuUsPerRecord, Cores, ResidentMb]),
        Table::Streams => ("streams", &[RecordsPerS, CpuUsPerRecord]),
        Table::Registry => ("registry", &[RequestsPerS, CpuUsPerRequest, CpuRatio, FailoverMs]),
        Table::Mirror => ("mirror", &[MbPerS, CpuSPerGb, SourceCpuSPerGb]),
        Table::MirrorPartitions => ("mirrored partitions", &[ResidentMb, Cores]),
        Table::Backup => ("backup", &[P99Ms, Cores, ResidentMb, StallMs, PutsPerMinute]),
        Table::Restore => ("restore", &[MbPerS, DownloadRatio, CpuSPerGb]),
        Table::Tiering => {
            ("tiering", &[MbPerS, DownloadRatio, FirstRecordMs, P99Ms, DiskReplayP99Ms, CacheRatio, ResidentMb])
        }
    };
    Layout { name, metrics }
}

/// A row for each measured case that the page has in `table`, with the figures of Ottla and Kafka side by side.
pub(super) fn table(results: &Results, table: Table) -> String {
    let metrics = layout(table).metrics;
    let mut cases = cases::on_page();
    cases.retain(|case| case.table == table && results.row(&case.name, Ottla).is_some());

    let mut head = vec!["Ottla / Kafka"];
    head.extend(metrics.iter().map(|metric| metric.title()).chain(["rounds"]));
    let line = |case: &Case| {
        let rows = [Ottla, Kafka].map(|subject| results.row(&case.name, subject));
        let mut cells = vec![case.title.clone()];
        cells.extend(metrics.iter().map(|metric| side_by_side(rows.iter().map(|row| figure(*row, *metric)))));
        cells.push(windows(&rows));
        cells
    };
    markdown(&head, cases.iter().map(line))
}

/// Every figure of the page's tables in which Kafka is ahead.
pub(super) fn losses(results: &Results) -> String {
    let mut lines = Vec::new();
    for case in cases::on_page() {
        let Some(ottla) = results.row(&case.name, Ottla) else { continue };
        let layout = layout(case.table);
        let mut title = format!("{}: {}", layout.name, case.title);
        for metric in layout.compared_metrics() {
            let Some(kafka) = results.median(&case.name, Kafka, metric) else { continue };
            if ottla.median(metric).is_none_or(|own| metric.deficit(own, kafka) > TIE) {
                let title = std::mem::take(&mut title);
                lines.push(vec![title, metric.title().to_owned(), figure(Some(ottla), metric), number(kafka)]);
            }
        }
    }
    markdown(&["", "", "Ottla", "Kafka"], lines)
}

/// The table of the README, as far as it was measured. Its rows are fixed, whoever wins them.
pub(super) fn highlights(results: &Results) -> String {
    let measured = HIGHLIGHTS.into_iter().filter(|(_, name, _)| results.row(name, Kafka).is_some());
    let lines = measured.map(|(what, name, metric)| {
        let case = cases::named(name).expect("a highlight names a case");
        let rows = [Ottla, Kafka].map(|subject| results.row(name, subject));
        vec![format!("{}: {what}", case.title), figure(rows[0], metric), figure(rows[1], metric), windows(&rows)]
    });
    markdown(&["", "Ottla", "Kafka", "rounds"], lines)
}

pub(super) fn figure(row: Option<&Row>, metric: Metric) -> String {
    if row.is_some_and(Row::is_overloaded) {
        return "overloaded".to_owned();
    }
    row.and_then(|row| row.median(metric)).map_or(ABSENT.to_owned(), number)
}

/// The number and length of the rounds; for each subject if they differ.
fn windows(rows: &[Option<&Row>]) -> String {
    let describe = |row: &Row| {
        // A window overruns while its last records are acknowledged.
        let seconds = row.median(Seconds).map(|it| if it < 3.0 { significant(it, 1) } else { it.floor() })?;
        Some(format!("{} × {seconds} s", row.rounds))
    };
    let mut windows = Vec::from_iter(rows.iter().map(|row| row.and_then(describe)));
    if windows.iter().all(|window| window.is_none() || *window == windows[0]) {
        windows.truncate(1);
    }
    side_by_side(windows.into_iter().map(|window| window.unwrap_or(ABSENT.to_owned())))
}

fn side_by_side(figures: impl Iterator<Item = String>) -> String {
    Vec::from_iter(figures).join(" / ").trim_end_matches(&format!(" / {ABSENT}")).to_owned()
}

fn markdown(head: &[&str], lines: impl IntoIterator<Item = Vec<String>>) -> String {
    let body = lines.into_iter().fold(String::new(), |body, cells| format!("{body}| {} |\n", cells.join(" | ")));
    format!("| {} |\n|---|{}\n{body}", head.join(" | "), "--:|".repeat(head.len() - 1))
}

#[cfg(test)]
mod tests {
    use testkit::build::workspace_dir;

    use super::*;
    use crate::load::RECORDS_PER_BATCH;
    use crate::report::RESULTS;
    use crate::report::results::tests::measured;
    use crate::runner::QUIET_JIT_CORES;

    #[test]
    fn subject_that_does_not_keep_up_has_no_figure() {
        for (metric, slow) in [(RecordsPerS, 4_000.0), (P50Ms, 1_500.0)] {
            let results = measured("sustained-1x100", metric, &[(Kafka, slow)]);
            assert!(highlights(&results).contains("| – | overloaded |"), "{metric:?}");
        }
    }

    #[test]
    fn no_highlight_rests_on_a_compiling_kafka_or_on_batches_that_did_not_fill() {
        let results = Results::read(&workspace_dir().join(RESULTS)).unwrap();
        // The rare events of a long life are new to any JVM.
        let is_checked = |case: &str| case != "long-life" && results.row(case, Kafka).is_some();

        for (_, case, metric) in HIGHLIGHTS.into_iter().filter(|(_, case, _)| is_checked(case)) {
            let jit_cores = results.median(case, Kafka, JitCores).unwrap();
            assert!(jit_cores <= QUIET_JIT_CORES, "{case}: Kafka's compilers took {jit_cores} cores");

            // Java's producer sends a batch that is not quite full whenever the broker is ready for it.
            for subject in [Ottla, Kafka].into_iter().filter(|_| metric == RecordsPerS) {
                let records = results.median(case, subject, RecordsPerBatch).unwrap();
                assert!(records >= 0.5 * RECORDS_PER_BATCH as f64, "{case}: {subject} got {records} records a batch");
            }
        }
    }

    #[test]
    fn losses_have_neither_ties_nor_wins() {
        let loss = |own| {
            let table = losses(&measured("peak-1x10", RecordsPerS, &[(Ottla, own), (Kafka, 100.0)]));
            table.lines().nth(2).map(str::to_owned)
        };
        assert_eq!(loss(80.0).unwrap(), "| peak: 1 node, 10 partitions | records/s | 80 | 100 |");
        assert_eq!([loss(95.0), loss(200.0)], [None, None]);
    }
}
