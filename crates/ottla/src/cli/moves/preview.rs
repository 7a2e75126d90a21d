//! [`Preview`]: a reassignment plan as text.

use std::fmt;
use std::time::Duration;

use ottla_admin::reassignments::{BrokerImpact, Plan, TopicImpact, Warning};
use ottla_admin::text::size;

use super::partitions;
use crate::cli::terminal::table::Table;

/// A table of topics, a table of brokers, and the totals.
pub(super) struct Preview<'a> {
    pub(super) plan: &'a Plan,
    pub(super) throttle: Option<u64>,
}

impl fmt::Display for Preview<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Preview { plan, throttle } = self;
        if plan.moves.is_empty() {
            return writeln!(f, "no partition has to move");
        }
        write!(f, "{}\n{}\n{} to move", topics(&plan.topics), brokers(&plan.brokers), partitions(plan.moves.len()))?;
        if let in_progress @ 1.. = plan.moves_in_progress() {
            write!(f, " ({in_progress} in progress)")?;
        }
        write!(f, ", {} to copy", size(plan.bytes_to_copy))?;
        if let Some(rate) = *throttle
            && let Some(time) = plan.duration_at(rate)
        {
            write!(f, ": about {} at {}/s per broker", estimate(time), size(rate))?;
        }
        writeln!(f)
    }
}

pub(super) fn warning(warning: &Warning) -> String {
    match warning {
        Warning::UnknownSizes(broker) => {
            format!("broker {broker} did not report its replica sizes: there may be more to copy")
        }
        Warning::SeparatesPriorities(group) => format!(
            "the priorities of queue {group} hold only while one broker leads its topics: reassign them together afterwards"
        ),
        Warning::NotEnoughDiskSpace { broker, needed_bytes, free_bytes } => {
            format!(
                "broker {broker} would receive {}, but has only {} of free disk space",
                size(*needed_bytes),
                size(*free_bytes)
            )
        }
    }
}

/// An estimated time, rounded down to one unit.
pub(super) fn estimate(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    }
}

fn topics(topics: &[TopicImpact]) -> Table {
    let mut table = Table::new(["topic", "partitions", "replicas added", "removed", "to copy"]);
    for TopicImpact { topic, partitions, replicas_added: added, replicas_removed: removed, bytes_to_copy } in topics {
        table.row([
            topic.clone(),
            partitions.to_string(),
            added.to_string(),
            removed.to_string(),
            size(*bytes_to_copy),
        ]);
    }
    table
}

fn brokers(brokers: &[BrokerImpact]) -> Table {
    let mut table = Table::new(["broker", "replicas", "leaders", "size"]);
    for BrokerImpact { broker, before, after, .. } in brokers {
        table.row([
            broker.to_string(),
            change(before.replicas, after.replicas),
            change(before.preferred_leaders, after.preferred_leaders),
            change(size(before.bytes), size(after.bytes)),
        ]);
    }
    table
}

fn change<T: PartialEq + fmt::Display>(before: T, after: T) -> String {
    if before == after { before.to_string() } else { format!("{before} -> {after}") }
}

#[cfg(test)]
mod tests {
    use ottla_admin::reassignments::Load;

    use super::*;

    #[test]
    fn only_changed_loads_get_an_arrow() {
        let load = |replicas, bytes| Load { replicas, preferred_leaders: 1, bytes };
        let impact = BrokerImpact { broker: 1, before: load(2, 600), after: load(1, 100), ..BrokerImpact::default() };
        let expected = "\
BROKER  REPLICAS  LEADERS  SIZE
     1  2 -> 1          1  600 B -> 100 B
";
        assert_eq!(brokers(&[impact]).to_string(), expected);
    }

    #[test]
    fn an_estimate_has_one_unit() {
        assert_eq!([119, 200, 7200].map(|seconds| estimate(Duration::from_secs(seconds))), ["119 s", "3 min", "2 h"]);
    }
}
