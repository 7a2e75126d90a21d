//! The text of `ottla mirror create --dry-run`.

use ottla_admin::mirrors::{Caveat, Plan, PlannedTopic, Problem, ProblemKind};
use ottla_admin::text::{counted, first_few, size};

use super::{printable, problem_lines};
use crate::cli::terminal::table::{Table, or_dash};

pub(super) fn render(plan: &Plan) -> String {
    let (name, source, cluster_id) = (&plan.name, &plan.source, printable(&plan.source_cluster_id));
    let mut text = format!("mirror {name} would copy from source {source} (cluster {cluster_id}):\n");
    text.extend(contents(plan).iter().map(|line| format!("  {}\n", printable(line))));
    if !plan.topics.is_empty() {
        text += &format!("\n{}", topics_table(&plan.topics));
    }
    if !plan.caveats.is_empty() {
        text += "\nwhat will not carry over, and other risks:\n";
        text.extend(plan.caveats.iter().map(caveat_line));
        if text.contains('…') {
            text += "--json lists all topics and groups\n";
        }
    }
    let problems = plan.problems.iter().map(|problem| problem_lines("problem", &problem.with_remedy(source)));
    let problems: String = problems.chain(plan.blockers.iter().map(|it| blocker_lines(it, source))).collect();
    if !problems.is_empty() {
        text += &format!("\n{problems}");
    }
    if plan.blockers.is_empty() {
        text += "\nnothing was changed: run the command without --dry-run to create the mirror\n";
    }
    text
}

/// A line for each kind of thing that would be copied.
fn contents(plan: &Plan) -> Vec<String> {
    let topics = format!(
        "{} with {}, {}",
        counted(plan.topics.len(), "topic", "topics"),
        counted(plan.partitions(), "partition", "partitions"),
        plan.bytes().map_or_else(|| "of unknown size".to_owned(), |bytes| format!("{} for each replica", size(bytes)))
    );
    let groups = |names: &[String], one: &str, more: &str| {
        (!names.is_empty())
            .then(|| format!("the offsets of {} ({})", counted(names.len(), one, more), first_few(names)))
    };
    let lines = [
        Some(topics),
        groups(&plan.consumer_groups, "consumer group", "consumer groups")
            .or_else(|| Some("no consumer group".to_owned())),
        groups(&plan.share_groups, "share group", "share groups"),
        plan.acls.map(|count| counted(count, "ACL", "ACLs")),
        plan.schema_subjects.map(|count| counted(count, "schema subject", "schema subjects")),
    ];
    lines.into_iter().flatten().collect()
}

fn topics_table(topics: &[PlannedTopic]) -> Table {
    let mut table = Table::new(["topic", "partitions", "offsets", "size"]);
    for PlannedTopic { name, partitions, offsets, bytes } in topics {
        table.row([printable(name), partitions.to_string(), or_dash(*offsets), or_dash(bytes.map(size))]);
    }
    table
}

fn caveat_line(Caveat { message, topics, .. }: &Caveat) -> String {
    let line = match topics.len() {
        0 => message.clone(),
        count => format!("{message} ({}: {})", counted(count, "topic", "topics"), first_few(topics)),
    };
    format!("  - {}\n", printable(&line))
}

fn blocker_lines(blocker: &Problem, source: &str) -> String {
    match blocker.kind {
        ProblemKind::TopicExists | ProblemKind::AccessDenied => problem_lines("blocker", &blocker.with_remedy(source)),
        // The other remedies are for a mirror that exists.
        _ => format!("blocker: {}\n", printable(&blocker.message)),
    }
}
