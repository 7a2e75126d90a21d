//! The generated parts of `docs/benchmarks.md` and of the README, and the files of their plots.
//!
//! A part stands between the markers `<!-- NAME -->` and `<!-- /NAME -->`. The text around the markers is written by hand.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use testkit::build::workspace_dir;

use super::cases::{self, Case, OFFERED, PARTITIONS, Site, Table};
use super::limits;
use super::metric::{Metric, number};
use super::plot::Plot;
use super::results::{Results, Run, Series};
use crate::report::Subject;

const PAGE: &str = "docs/benchmarks.md";
const README: &str = "README.md";

/// The marker and the columns of each table.
const TABLES: [(Table, &str, &[Metric]); 16] = {
    use Metric::*;
    [
        (Table::Keyed, "keyed", &[P50Ms, P99Ms, P999Ms, EndToEndP99Ms, Cores, CpuUsPerBatch, ResidentMb]),
        (Table::Sustained, "sustained", &[DiskWritesPerS, DiskBytesPerByte, P50Ms, P99Ms, P999Ms, Cores]),
        (Table::LikeForLike, "like-for-like", &[P50Ms, P99Ms, P999Ms, EndToEndP99Ms, Cores, DiskWritesPerS]),
        (Table::Offered, "offered", &[RecordsPerS, EndToEndP50Ms, EndToEndP99Ms, EndToEndP999Ms, Cores, ClientCores]),
        (Table::Flood, "flood", &[RecordsPerS, Cores, CpuUsPerRecord, ClientCores, ResidentMb]),
        (Table::Neighbour, "neighbour", &[P50Ms, P99Ms, P999Ms, EndToEndP99Ms]),
        (Table::Scaling, "scaling", &[P99Ms, EndToEndP99Ms, Cores, CpuUsPerBatch, ResidentMb]),
        (Table::PerfTest, "perf-test", &[RecordsPerS, P50Ms, P99Ms, P999Ms]),
        (Table::Replay, "replay", &[MbPerS, P50Ms, P99Ms, CpuUsPerRequest, DiskBytesPerByte]),
        (Table::Fetch, "fetch", &[MbPerS, CpuSPerGb, ResidentMb, DiskReadsPerByte]),
        (Table::CatchUp, "catch-up", &[MbPerS, DiskReadsPerByte, P50Ms, P99Ms, EndToEndP99Ms, Cores]),
        (Table::Distance, "distance", &[MbPerS, CpuSPerGb, ResidentMb]),
        (Table::Transactions, "transactions", &[RecordsPerS, P50Ms, P99Ms, CpuUsPerRecord]),
        (Table::Compaction, "compaction", &[CpuSPerGb, ResidentMb]),
        (Table::HotPath, "hot-path", &[RequestsPerS, P50Ms, P99Ms, CpuUsPerRequest, CpuSPerGb]),
        (Table::Http, "http", &[RequestsPerS, P50Ms, P99Ms, CpuUsPerRequest]),
    ]
};

/// The rows of the README: a title, a case, a metric and its unit.
const HIGHLIGHTS: [(&str, &str, Metric, &str); 6] = [
    ("1 node, 100 partitions: p99 of an acknowledgement", "keyed-1x100", Metric::P99Ms, "ms"),
    ("1 node, 100 partitions: CPU", "keyed-1x100", Metric::Cores, "cores"),
    ("1 node, 100 partitions: resident memory", "keyed-1x100", Metric::ResidentMb, "MB"),
    ("3 nodes, 1,000 partitions: p99 of an acknowledgement", "keyed-3x1000", Metric::P99Ms, "ms"),
    ("3 nodes, 1,000 partitions: CPU", "keyed-3x1000", Metric::Cores, "cores"),
    ("1 node: CPU time to serve 1 GB from the page cache", "fetch-1-cache", Metric::CpuSPerGb, "s"),
];

/// Updates the documents and their plots.
pub(super) fn write(results: &Results) -> Result<()> {
    for (path, text) in files(results)? {
        let path = workspace_dir().join(path);
        let outcome = match text {
            Some(text) => {
                path.parent().map_or(Ok(()), std::fs::create_dir_all).and_then(|()| std::fs::write(&path, text))
            }
            None if path.exists() => std::fs::remove_file(&path),
            None => Ok(()),
        };
        outcome.with_context(|| format!("write {}", path.display()))?;
    }
    Ok(())
}

/// Replaces the part of the page between the markers for `name`.
pub(crate) fn write_part(name: &str, text: String) -> Result<()> {
    std::fs::write(workspace_dir().join(PAGE), with_parts(PAGE, &[(name, text)])?)
        .with_context(|| format!("write {PAGE}"))
}

/// The content of each file by its path in the workspace; `None` for a plot without data.
fn files(results: &Results) -> Result<BTreeMap<String, Option<String>>> {
    let mut files = BTreeMap::new();
    let mut parts = vec![("machine", machines(results)), ("limits", verdicts(results))];
    parts.extend(TABLES.map(|(table, marker, columns)| (marker, self::table(results, table, columns))));
    let mut readme = highlights(results);
    for (index, plot) in plots().into_iter().enumerate() {
        let svg = plot.svg(results);
        let image = |from| svg.as_ref().map(|_| format!("![{}]({from}plots/{}.svg)\n", plot.title, plot.name));
        parts.push((plot.name, image("").unwrap_or_default()));
        if let Some(image) = image("docs/").filter(|_| index == 0) {
            readme = format!("{image}\n{readme}");
        }
        files.insert(format!("docs/plots/{}.svg", plot.name), svg);
    }
    files.insert(PAGE.to_owned(), Some(with_parts(PAGE, &parts)?));
    files.insert(README.to_owned(), Some(with_parts(README, &[("benchmarks", readme)])?));
    Ok(files)
}

fn with_parts(path: &str, parts: &[(&str, String)]) -> Result<String> {
    let mut page = std::fs::read_to_string(workspace_dir().join(path)).with_context(|| format!("read {path}"))?;
    for (name, text) in parts {
        let (begin, end) = (format!("<!-- {name} -->\n"), format!("<!-- /{name} -->"));
        let around = page.split_once(&begin).and_then(|(before, rest)| Some((before, rest.split_once(&end)?.1)));
        let (before, after) = around.with_context(|| format!("{path} has no markers for {name}"))?;
        page = format!("{before}{begin}{text}\n{end}{after}");
    }
    Ok(page)
}

/// The first is also the README's.
fn plots() -> [Plot; 3] {
    let by_partitions = |name, site: Site| Plot {
        name,
        title: format!("{}, 5,000 keyed records/s, default settings", site.title()),
        x_title: "partitions",
        cases: PARTITIONS.map(|count| (count as f64, cases::name("keyed", site, count))).into(),
        metrics: [
            (Metric::P50Ms, "p50 to the ack, ms"),
            (Metric::P99Ms, "p99 to the ack, ms"),
            (Metric::Cores, "broker CPU, cores"),
        ],
    };
    let by_load = Plot {
        name: "offered-load",
        title: "End-to-end latency, 1 node, 100 partitions, default settings".to_owned(),
        x_title: "offered records/s",
        cases: OFFERED.map(|rate| (rate.into(), cases::offered_name(rate))).into(),
        metrics: [
            (Metric::EndToEndP50Ms, "p50, ms"),
            (Metric::EndToEndP99Ms, "p99, ms"),
            (Metric::EndToEndP999Ms, "p99.9, ms"),
        ],
    };
    [by_partitions("one-node", Site::OneNode), by_partitions("three-nodes", Site::ThreeNodes), by_load]
}

fn machines(results: &Results) -> String {
    let describe = |run: &Run| {
        let machine = &run.machine;
        let warm_up = run.kafka_warm_up_s.map(|seconds| format!(" Kafka was warmed up for {seconds} s per node."));
        format!(
            "- {} cores ({}), {:.0} GiB of memory, Linux {}, {}; load average {:.1} at the start.{}{}\n",
            machine.cores,
            machine.processor,
            machine.memory_gib,
            machine.kernel,
            machine.file_system,
            machine.load_average,
            warm_up.unwrap_or_default(),
            if run.can_drop_page_cache { "" } else { " The page cache could not be dropped." },
        )
    };
    match results.runs.len() {
        0 => "No results are published.\n".to_owned(),
        count => {
            let runs: String = results.runs.values().map(describe).collect();
            format!("The results come from {count} run{}:\n\n{runs}", if count == 1 { "" } else { "s" })
        }
    }
}

fn verdicts(results: &Results) -> String {
    let row = |limit: limits::Limit| {
        let (word, evidence) = match limit.verdict(results) {
            Some(verdict) => (if verdict.is_met { "met" } else { "**missed**" }, verdict.evidence),
            None => ("not measured", String::new()),
        };
        format!("| `{}` | {} | {limit} | {word} | {evidence} |\n", limit.case, limit.metric.title())
    };
    let rows: String = limits::all().into_iter().map(row).collect();
    format!("| case | metric | limit | verdict | measured |\n|---|---|---|---|---|\n{rows}")
}

fn table(results: &Results, table: Table, columns: &[Metric]) -> String {
    let mut cases: Vec<Case> = cases::all().into_iter().filter(|case| case.table == table).collect();
    cases.sort_by_key(|case| {
        (case.site.nodes(), if matches!(table, Table::HotPath | Table::Http) { 0 } else { case.partitions })
    });
    let (measured, others): (Vec<_>, Vec<_>) =
        cases.iter().partition(|case| results.of_case(&case.name).next().is_some());
    let mut paragraphs = Vec::new();
    if !measured.is_empty() {
        let titles: String = columns.iter().map(|metric| format!(" {} |", metric.title())).collect();
        let rows: String = measured.iter().map(|case| rows(results, case, columns)).collect();
        paragraphs.push(format!("| case | |{titles} rounds |\n|---|---|{}--:|\n{rows}", "--:|".repeat(columns.len())));
    }
    if measured.iter().any(|case| results.is_mixed(&case.name)) {
        paragraphs.push("† These subjects were measured in different runs.\n".to_owned());
    }
    if !others.is_empty() {
        let names = Vec::from_iter(others.iter().map(|case| format!("`{}`", case.name)));
        paragraphs.push(format!("Not measured: {}.\n", names.join(", ")));
    }
    paragraphs.join("\n")
}

fn rows(results: &Results, case: &Case, columns: &[Metric]) -> String {
    let mut title = format!("{} (`{}`){}", case.title, case.name, if results.is_mixed(&case.name) { " †" } else { "" });
    let row = |(subject, series): (Subject, &Series)| {
        let cell = |metric: &Metric| format!(" {} |", series.median(*metric).map_or("–".to_owned(), number));
        let cells: String = columns.iter().map(cell).collect();
        format!("| {} | {subject} |{cells} {} |\n", std::mem::take(&mut title), rounds(case, series))
    };
    results.of_case(&case.name).map(row).collect()
}

fn rounds(case: &Case, series: &Series) -> String {
    match series.rounds.len() {
        0 => "**failed**".to_owned(),
        count => format!("{count} × {}", super::load::size(case, series.seconds)),
    }
}

fn highlights(results: &Results) -> String {
    let row = |(title, case, metric, unit): (&str, &str, Metric, &str)| {
        let [ottla, kafka] = [Subject::Ottla, Subject::Kafka].map(|subject| results.median(case, subject, metric));
        let remark = if results.series(case, Subject::Ottla)?.run == results.series(case, Subject::Kafka)?.run {
            ""
        } else {
            " (from different runs)"
        };
        Some(format!("| {title}{remark} | {} {unit} | {} {unit} |\n", number(ottla?), number(kafka?)))
    };
    let rows: String = HIGHLIGHTS.into_iter().filter_map(row).collect();
    if rows.is_empty() { rows } else { format!("| | Ottla | Kafka |\n|---|--:|--:|\n{rows}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suite::results::{self, tests::put};

    #[test]
    fn documents_show_the_stored_results() {
        for (path, text) in files(&Results::read(&results::path()).unwrap()).unwrap() {
            let found = std::fs::read_to_string(workspace_dir().join(&path)).ok();
            assert!(found == text, "{path} is stale: run `cargo xtask bench render`");
        }
    }

    #[test]
    fn every_case_has_a_table() {
        assert!(cases::all().iter().all(|case| TABLES.iter().any(|table| table.0 == case.table)));
    }

    #[test]
    fn table_has_no_number_that_was_not_measured() {
        let mut results = Results::default();
        put(&mut results, 1, ("catch-up-disk", Subject::Ottla, Metric::Cores), &[0.5]);
        put(&mut results, 1, ("catch-up-disk", Subject::Kafka, Metric::Cores), &[]);
        let expected = "| case | | CPU, cores | MB/s | rounds |\n|---|---|--:|--:|--:|\n\
                        | from disk (`catch-up-disk`) | Ottla | 0.5 | – | 1 × 8 s |\n\
                        |  | Kafka | – | – | **failed** |\n\n\
                        Not measured: `catch-up-disk-cached`, `catch-up-disk-synced`, `catch-up-cache`.\n";
        assert_eq!(table(&results, Table::CatchUp, &[Metric::Cores, Metric::MbPerS]), expected);
    }
}
