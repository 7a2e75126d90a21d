//! `ottla mirror describe`.

use ottla_admin::mirrors::{CopyState, ExtraAcls, MirrorDescription, MirrorSummary};
use ottla_admin::text::{counted, first_few, list};
use ottla_metadata::{MirrorSpec, Selection};

use super::selection::ALL_NAMES;
use super::{Target, millis, printable, problem_lines};
use crate::cli::terminal::table::{Table, or_dash};

/// The arguments of `ottla mirror describe`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "LAG counts the records that remain to be copied, and BEHIND is the age of the oldest at most. The lag is unknown while the
source does not respond or the mirror is paused. The JSON always has all partitions.

Examples:
    ottla mirror describe old
    ottla mirror describe old --partitions"
)]
pub(super) struct Describe {
    /// Show each partition
    #[arg(long)]
    partitions: bool,

    #[command(flatten)]
    mirror: Target,
}

pub(super) fn run(describe: &Describe) -> anyhow::Result<()> {
    describe.mirror.run(async |admin| {
        let mirror = admin.describe_mirror(&describe.mirror.name).await?;
        describe.mirror.output.show(&mirror, &render(&mirror, describe.partitions))
    })
}

/// The problems come last, where a long table does not push them off the screen.
fn render(mirror: &MirrorDescription, shows_partitions: bool) -> String {
    let MirrorSummary { name, source, source_cluster_id, state, problems, .. } = &mirror.summary;
    let mut text = format!("mirror {name} of source {source} (cluster {}): {state}\n", printable(source_cluster_id));
    text.extend(facts(mirror).iter().map(|(label, value)| format!("  {label:<10} {}\n", printable(value))));
    if !mirror.topics.is_empty() {
        text += &format!("\n{}", if shows_partitions { partitions_table(mirror) } else { topics_table(mirror) });
    }
    text += &extra_acls(&mirror.extra_acls);
    let mut end: String = problems.iter().map(|problem| problem_lines("problem", problem)).collect();
    if !mirror.unresponsive_brokers.is_empty() {
        end += &format!("no response from broker {}\n", list(&mirror.unresponsive_brokers));
    }
    end.extend(next_step(&mirror.summary).map(|step| step + "\n"));
    if end.is_empty() { text } else { format!("{text}\n{end}") }
}

fn extra_acls(ExtraAcls { count, first }: &ExtraAcls) -> String {
    if *count == 0 {
        return String::new();
    }
    let acls = counted(*count, "ACL", "ACLs");
    let mut text = format!("\nthe source lacks {acls} of this cluster, which only `ottla acl delete` removes:\n");
    text.extend(first.iter().map(|acl| format!("  {}\n", printable(acl))));
    if *count > first.len() {
        text += &format!("  and {} more\n", count - first.len());
    }
    text
}

fn facts(mirror: &MirrorDescription) -> Vec<(&'static str, String)> {
    let MirrorDescription { summary, options, .. } = mirror;
    let mut facts = Vec::new();
    if mirror.topics.iter().any(|topic| !topic.state.has_ended()) {
        let state = summary.state;
        facts.extend([
            ("copied", state.show(summary.progress_percent, |percent| format!("{percent}%"))),
            ("lag", state.show(summary.lag, |lag| counted(lag, "record", "records"))),
            ("behind", state.show(summary.lag_ms, millis)),
            ("time left", state.show(summary.time_left_ms, millis)),
        ]);
    }
    let partitions = counted(summary.partition_count, "partition", "partitions");
    let topics = format!("{} with {partitions} (selected: {})", summary.topic_count, selection(&options.topics));
    let copied = mirror.group_count.zip(mirror.groups_age_ms);
    let copied = copied.map(|(count, age_ms)| format!("{count}, copied {} ago ", millis(age_ms))).unwrap_or_default();
    facts.extend([("topics", topics), ("groups", format!("{copied}(selected: {})", selection(&options.groups)))]);
    facts.extend(Some(("options", other_options(options))).filter(|(_, options)| !options.is_empty()));
    facts
}

fn selection(Selection { names, patterns, excluded }: &Selection) -> String {
    let chosen = Vec::from_iter(names.iter().chain(patterns));
    let chosen = if chosen.is_empty() { "all".to_owned() } else { first_few(&chosen) };
    match excluded.as_slice() {
        [] => chosen,
        [only] if only == ALL_NAMES => "none".to_owned(),
        _ => format!("{chosen} except {}", first_few(excluded)),
    }
}

/// The options of `ottla mirror create` that do not have their defaults, selections aside.
fn other_options(spec: &MirrorSpec) -> String {
    let options = [
        spec.copies_acls.then(|| "--acls".to_owned()),
        spec.copies_schemas.then(|| "--schemas".to_owned()),
        spec.keep_ms.map(|keep_ms| format!("--keep {}", millis(keep_ms).replace(' ', ""))),
        spec.replication_factor.map(|factor| format!("--replication-factor {factor}")),
        spec.rate_max.map(|rate| format!("--rate {rate}")),
        (spec.connections != MirrorSpec::CONNECTIONS).then(|| format!("--connections {}", spec.connections)),
    ];
    Vec::from_iter(options.into_iter().flatten()).join(" ")
}

fn topics_table(mirror: &MirrorDescription) -> Table {
    let mut table = Table::new(["topic", "state", "partitions", "copied", "lag", "behind"]);
    for topic in &mirror.topics {
        table.row([
            topic.name.clone(),
            topic.state.to_string(),
            topic.partitions.len().to_string(),
            topic.state.show(topic.progress_percent, |percent| format!("{percent}%")),
            topic.state.show(topic.lag, |lag| lag.to_string()),
            topic.state.show(topic.lag_ms, millis),
        ]);
    }
    table
}

fn partitions_table(mirror: &MirrorDescription) -> Table {
    let mut table = Table::new(["topic", "partition", "state", "copied to", "source end", "lag", "behind", "problem"]);
    for (topic, partition) in mirror.partitions() {
        table.row([
            topic.name.clone(),
            partition.partition.to_string(),
            partition.state.to_string(),
            or_dash(partition.copied_end()),
            or_dash(partition.source_end),
            partition.state.show(partition.lag, |lag| lag.to_string()),
            partition.state.show(partition.lag_ms, millis),
            partition.problem.as_ref().map(|problem| printable(&problem.message)).unwrap_or_default(),
        ]);
    }
    table
}

fn next_step(MirrorSummary { name, state, lag, problems, .. }: &MirrorSummary) -> Option<String> {
    match state {
        CopyState::Mirroring if *lag == Some(0) && problems.is_empty() => Some(format!(
            "the mirror has caught up: to move here, stop the source's clients and run `ottla mirror promote {name}`"
        )),
        CopyState::Paused => Some(format!("continue with `ottla mirror resume {name}`")),
        CopyState::Stopping => Some("the promotion goes on by itself".to_owned()),
        CopyState::Promoted => Some(format!(
            "the mirror only watches the source for later writes, while it can reach it, until `ottla mirror delete {name}`"
        )),
        CopyState::Mirroring | CopyState::Failed => None,
    }
}
