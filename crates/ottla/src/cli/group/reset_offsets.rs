//! `ottla group reset-offsets`.

use std::fmt;

use anyhow::{bail, ensure};
use ottla_admin::Error;
use ottla_admin::groups::{Member, OffsetChange, ResetTarget, Selection};
use ottla_admin::offsets::OffsetSpec;
use serde::Serialize;

use super::selection;
use crate::cli::args::offset_spec;
use crate::cli::connect::Connect;
use crate::cli::terminal::output::{Output, note};
use crate::cli::terminal::table::{Table, or_dash};

/// The arguments of `ottla group reset-offsets`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Without --execute this is a dry run. A group that does not exist is created. An offset before the log start is
raised to it. --to rejects an offset beyond the end of a log, and --by stops there.

--to takes `beginning`, `end`, an offset, a time, or an age:
    beginning    end    42    2026-11-24T10:00:00Z    15m    @1797545431445
A date alone, such as 2026-11-24, means midnight UTC; @ marks a timestamp in milliseconds.

Examples:
    ottla group reset-offsets email-service --to 1h
    ottla group reset-offsets email-service --topic orders:0,1 --by -10 --execute"
)]
pub(super) struct ResetOffsets {
    /// The group id
    group: String,

    /// A topic, or some of its partitions; may be repeated [default: all with a committed offset]
    #[arg(short, long, value_name = "TOPIC[:0,1]", value_parser = selection::parse)]
    topic: Vec<Selection>,

    /// The position to reset to
    #[arg(
        long,
        value_name = "WHERE",
        allow_hyphen_values = true,
        value_parser = offset_spec::parse,
        required_unless_present = "by"
    )]
    to: Option<OffsetSpec>,

    /// Shift the committed offsets by this number, which may be negative
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true, conflicts_with = "to")]
    by: Option<i64>,

    /// Commit the new offsets
    #[arg(long)]
    execute: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `ottla group reset-offsets`.
#[derive(Debug, Serialize)]
struct Report {
    group: String,
    executed: bool,
    changes: Vec<OffsetChange>,
}

pub(super) fn run(reset: &ResetOffsets) -> anyhow::Result<()> {
    let group = &reset.group;
    let target = reset.to.map_or(ResetTarget::ShiftBy(reset.by.unwrap_or_default()), ResetTarget::To);
    reset.connect.run(async |admin| {
        if let Some(warning) = active_members(group, &admin.group_membership(group).await?.members) {
            ensure!(!reset.execute, warning);
            note(format_args!("{warning}; this would change now:"));
        }
        let plan = match admin.plan_offset_reset(group, &reset.topic, target).await {
            Err(error @ Error::NoCommittedOffset(_)) => bail!("{error}: use --to"),
            planned => planned?,
        };
        ensure!(!plan.changes.is_empty(), "group {group} has no committed offsets: name topics with --topic");
        if let Some(OffsetSpec::Offset(_)) = reset.to {
            plan.changes.iter().try_for_each(check_not_beyond_end)?;
        }
        if reset.execute {
            admin.execute_offset_reset(&plan).await?;
        }
        let report = Report { group: plan.group, executed: reset.execute, changes: plan.changes };
        reset.output.show(&report, &report)
    })
}

/// The warning for a group with members, which would continue from their own positions and overwrite the new offsets.
fn active_members(group: &str, members: &[Member]) -> Option<String> {
    let (first, others) = members.split_first()?;
    let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    Some(format!("group {group} has active members ({} at {}{others}): stop them first", first.client_id, first.host))
}

/// Rejects an offset beyond the end of a log. A user who gives one most likely means something else, such as a timestamp.
fn check_not_beyond_end(change: &OffsetChange) -> anyhow::Result<()> {
    let (offset, end) = (change.requested_offset, change.new_offset);
    if offset > end {
        let error = Error::OffsetBeyondEnd { partition: change.name.clone(), offset, end };
        bail!("{error}: a time in milliseconds is written @{offset}");
    }
    Ok(())
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut table = Table::new(["topic", "partition", "committed", "new", "change"]);
        for OffsetChange { name, committed_offset, new_offset, .. } in &self.changes {
            let change = committed_offset.map(|offset| format!("{:+}", new_offset - offset));
            table.row([
                name.topic.clone(),
                name.partition.to_string(),
                or_dash(*committed_offset),
                new_offset.to_string(),
                or_dash(change),
            ]);
        }
        table.fmt(f)?;
        match self.executed {
            true => writeln!(f, "\nreset the offsets of group {}", self.group),
            false => writeln!(f, "\nnothing was changed: add --execute to reset the offsets of group {}", self.group),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_admin::TopicPartition;

    fn change(partition: i32, committed_offset: Option<i64>, new_offset: i64) -> OffsetChange {
        let name = TopicPartition::new("orders", partition);
        OffsetChange { name, committed_offset, new_offset, requested_offset: new_offset }
    }

    #[test]
    fn an_offset_beyond_the_end_of_a_log_is_rejected() {
        let check = |requested_offset| check_not_beyond_end(&OffsetChange { requested_offset, ..change(1, None, 4) });
        assert!(check(3).is_ok() && check(4).is_ok());
        let expected = "partition 1 of orders ends at offset 4, before 5: a time in milliseconds is written @5";
        assert_eq!(check(5).unwrap_err().to_string(), expected);
    }

    #[test]
    fn a_plan_that_is_not_executed_says_so() {
        let changes = vec![change(0, Some(12), 2), change(1, None, 7)];
        let report = Report { group: "g".to_owned(), executed: false, changes };
        let expected = "\
TOPIC   PARTITION  COMMITTED  NEW  CHANGE
orders          0         12    2     -10
orders          1          -    7       -

nothing was changed: add --execute to reset the offsets of group g
";
        assert_eq!(report.to_string(), expected);
    }
}
