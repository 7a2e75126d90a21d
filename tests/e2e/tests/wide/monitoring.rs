//! The alert rules and the dashboard in `config`, checked with Prometheus' `promtool` and against the series that a node exports.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use testkit::build::workspace_dir;
use testkit::{Launcher, OttlaCli, Page, wait};

const ALERTS: &str = include_str!("../../../../config/alerts.yml");
const ALERT_TESTS: &str = include_str!("../../data/alerts-test.yml");
const DASHBOARD: &str = include_str!("../../../../config/grafana.json");
/// `tests/tidy` checks that this page lists exactly the metrics that exist.
const REFERENCE: &str = include_str!("../../../../docs/reference/metrics.md");

/// The functions and keywords that the queries use. Any other word must be a series or a label.
const PROMQL: &str =
    "and by histogram_quantile increase label_values last_over_time max max_over_time min on or rate sum topk";

/// The labels that Prometheus adds to each series of a target.
const TARGET_LABELS: [&str; 3] = ["job", "instance", "namespace"];

/// An expression, and the labels that its legend or its annotations show.
struct Query {
    expression: String,
    shown_labels: Vec<String>,
}

/// Runs `promtool` in the project's directory, and asserts that it succeeds.
fn promtool(arguments: &[&str], input: &str) {
    let mut command = Command::new("promtool");
    command.args(arguments).current_dir(workspace_dir());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("promtool is installed");
    child.stdin.take().expect("it is piped").write_all(input.as_bytes()).expect("promtool reads its input");
    let output = child.wait_with_output().expect("promtool ends");
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "promtool {arguments:?}:\n{stdout}{stderr}");
}

fn is_in_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// The name after each `prefix` in `text`.
fn names_after(text: &str, prefix: &str) -> Vec<String> {
    text.split(prefix).skip(1).map(|rest| rest.chars().take_while(|c| is_in_name(*c)).collect()).collect()
}

fn alert_queries() -> Vec<Query> {
    let query = |rule: &str| {
        let expression = rule.lines().find_map(|line| line.trim().strip_prefix("expr: ")).expect("a rule has one");
        Query { expression: expression.to_owned(), shown_labels: names_after(rule, "$labels.") }
    };
    ALERTS.split("- alert: ").skip(1).map(query).collect()
}

fn panel_queries() -> Vec<Query> {
    let dashboard: Value = DASHBOARD.parse().expect("the dashboard is JSON");
    let panels = dashboard["panels"].as_array().expect("it has panels");
    let targets = panels.iter().filter_map(|panel| panel["targets"].as_array()).flatten();
    let queries = Vec::from_iter(targets.map(|target| Query {
        expression: target["expr"].as_str().expect("a target has one").replace("$__rate_interval", "1m"),
        shown_labels: names_after(target["legendFormat"].as_str().unwrap_or_default(), "{{"),
    }));
    assert_eq!(queries.len(), DASHBOARD.matches("\"expr\"").count(), "a collapsed row hides its panels from this test");
    queries
}

/// The queries of the dashboard's variables, which are in Grafana's own syntax.
fn variable_queries() -> Vec<Query> {
    let dashboard: Value = DASHBOARD.parse().expect("the dashboard is JSON");
    let variables = dashboard["templating"]["list"].as_array().expect("it has variables");
    let query = |variable: &Value| Query {
        expression: variable["query"].as_str().expect("it is a string").to_owned(),
        shown_labels: Vec::new(),
    };
    variables.iter().filter(|variable| variable["type"] == "query").map(query).collect()
}

/// The series and labels in `expression`.
fn names_in(expression: &str) -> BTreeSet<&str> {
    let words = expression.split('"').step_by(2).flat_map(|code| code.split(|c| !is_in_name(c)));
    let names = words.filter(|word| word.starts_with(|c: char| !c.is_ascii_digit()));
    names.filter(|name| !PROMQL.split(' ').any(|word| word == *name)).collect()
}

fn code_spans(cell: &'static str) -> Vec<&'static str> {
    cell.split('`').skip(1).step_by(2).collect()
}

/// The labels of each series in the reference, and of Prometheus' own `up`.
fn documented_series() -> BTreeMap<String, Vec<&'static str>> {
    let mut series = BTreeMap::from([("up".to_owned(), Vec::new())]);
    for row in REFERENCE.lines().filter(|line| line.starts_with("| `")) {
        let cells = Vec::from_iter(row.split('|'));
        let labels = code_spans(cells[2]);
        for name in code_spans(cells[1]) {
            if name.ends_with("_duration_seconds") {
                series.insert(format!("{name}_bucket"), labels.iter().copied().chain(["le"]).collect());
                series.extend(["sum", "count"].map(|suffix| (format!("{name}_{suffix}"), labels.clone())));
            } else {
                series.insert(name.to_owned(), labels.clone());
            }
        }
    }
    series
}

fn all_queries() -> Vec<Query> {
    [alert_queries(), panel_queries(), variable_queries()].into_iter().flatten().collect()
}

#[test]
fn each_alert_fires_only_when_it_should() {
    promtool(&["check", "rules", "--lint-fatal", "config/alerts.yml"], "");
    promtool(&["test", "rules", "tests/e2e/data/alerts-test.yml"], "");
    let alerts = BTreeSet::from_iter(names_after(ALERTS, "- alert: "));
    let fired = BTreeSet::from_iter(names_after(ALERT_TESTS, "labels: '{alertname=\""));
    assert_eq!(alerts, fired, "the rules on the left, those that fire in a test on the right");
}

#[test]
fn the_prometheus_settings_of_the_compose_profile_are_valid() {
    promtool(&["check", "config", "config/monitoring/prometheus.yml"], "");
}

#[test]
fn the_queries_of_the_dashboard_parse() {
    let queries = panel_queries();
    let rule =
        |(index, query): (usize, &Query)| json!({ "record": format!("query_{index}"), "expr": query.expression });
    let rules = Vec::from_iter(queries.iter().enumerate().map(rule));
    // JSON is valid YAML.
    let file = json!({ "groups": [{ "name": "dashboard", "rules": rules }] });
    promtool(&["check", "rules", "/dev/stdin"], &file.to_string());
}

#[test]
fn queries_use_only_documented_series_and_their_labels() {
    let documented = documented_series();
    for Query { expression, shown_labels } in all_queries() {
        let (series, labels): (Vec<&str>, Vec<&str>) =
            names_in(&expression).into_iter().partition(|name| documented.contains_key(*name));
        assert!(!series.is_empty(), "no documented series in {expression}");
        let known = Vec::from_iter(series.iter().flat_map(|name| documented[*name].clone()).chain(TARGET_LABELS));
        for label in labels.into_iter().chain(shown_labels.iter().map(String::as_str)) {
            assert!(known.contains(&label), "{label} is neither a series nor a label of one in {expression}");
        }
    }
}

#[test]
fn a_node_exports_what_the_queries_use_and_passes_the_lint() {
    let broker = Launcher::default().admin().and_then(Launcher::start).expect("the broker starts");
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&["topic", "create", "orders"], b"").expect("the topic is created");
    cli.run(&["produce", "orders"], b"one\n").expect("the record is produced");
    let reset = ["group", "reset-offsets", "billing", "--topic", "orders", "--to", "beginning", "--execute"];
    cli.run(&reset, b"").expect("the offset is committed");
    cli.run(&["queue", "create", "mail"], b"").expect("the queue is created");
    let metrics = wait::until("the group's lag and the queue are exported", || {
        let page = Page::get(broker.admin_address(), "/metrics").expect("the node responds");
        let series = ["\nottla_group_lag_seconds{", "\nottla_queue_jobs{", "\nottla_queue_dead_jobs{"];
        Some(page.body).filter(|body| series.iter().all(|series| body.contains(series)))
    });
    promtool(&["check", "metrics"], &metrics);

    let (documented, queries) = (documented_series(), all_queries());
    let used = BTreeSet::from_iter(queries.iter().flat_map(|query| names_in(&query.expression)));
    for sample in metrics.lines().filter(|line| !line.starts_with('#')) {
        let (series, _) = sample.rsplit_once(' ').expect("a series and a value");
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        if used.contains(name) {
            assert_eq!(names_in(labels), BTreeSet::from_iter(documented[name].iter().copied()), "{sample}");
        }
    }
}

#[test]
fn metrics_and_the_overview_show_the_troubles_of_queues_streams_and_schedules() -> anyhow::Result<()> {
    let launcher = Launcher::default().admin()?.redis()?.setting("console.access", "open");
    let broker = launcher.start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    let run = |line: &str| cli.run(&Vec::from_iter(line.split(' ')), b"");
    let page = |path: &str| Page::get(broker.admin_address(), path).expect("the node responds").body;

    run("queue create mail --attempts 1")?;
    cli.run(&["queue", "add", "mail"], b"good\nbad\n")?;
    run("queue work mail --exit -- grep good")?;

    run("queue create ticks")?;
    run("queue schedule ticks often --every 1s")?;
    run("topic alter ticks --set max.message.bytes=10")?;

    // The IDs are from 2001.
    let mut redis = broker.redis_client()?;
    for command in [
        "XADD s 1000000000000-1 f v",
        "XADD s 1000000000000-2 f v",
        "XGROUP CREATE s g 0",
        "XREADGROUP GROUP g c STREAMS s >",
        "XACK s g 1000000000000-1",
        "XCLAIM s g d 0 1000000000000-2",
    ] {
        redis.run(command)?;
    }

    for (name, expected) in [
        ("queue_processing_latency_seconds", 0.001..300.0),
        ("queue_skipping_schedules", 1.0..2.0),
        ("redis_group_lag_seconds", 7e8..7e9),
        ("redis_group_processing_latency_seconds", 7e8..7e9),
        ("redis_group_redelivered_entries", 1.0..2.0),
        ("redis_group_deliveries_max", 2.0..3.0),
    ] {
        let value =
            |line: &str| line.strip_prefix("ottla_")?.strip_prefix(name)?.rsplit(' ').next()?.parse::<f64>().ok();
        wait::until(name, || page("/metrics").lines().filter_map(value).find(|value| expected.contains(value)));
    }

    let overview = page("/");
    assert!(
        ["1 schedule skips ticks", "Most dead jobs", "Redis groups"].iter().all(|it| overview.contains(it)),
        "{overview}"
    );

    let retry = wait::until("the dead job can be retried", || {
        page("/queues/mail/job?id=0:1").split('"').find(|link| link.contains("/redrive")).map(str::to_owned)
    });
    assert!(page(&retry).contains("1 job will go back to the queue"));
    Ok(())
}
