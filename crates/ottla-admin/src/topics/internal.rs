//! [`Hazard`]: the changes that break an internal topic. Brokers allow them, as Kafka's do, so the fronts guard them.

use crate::configs::Operation;

/// A change that loses the state in an internal topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hazard {
    /// Deleting the topic.
    Delete,
    /// Deleting its records.
    DeleteRecords,
    /// Adding partitions, after which the state of most keys is looked for in the wrong one.
    AddPartitions,
    /// Any `cleanup.policy` but `compact`.
    EndCompaction,
}

impl Hazard {
    /// The hazard in changes to a topic's configs, if there is one.
    pub fn of_configs(operations: &[(String, Operation)]) -> Option<Hazard> {
        let is_compact = |policy: &str| policy.trim() == "compact";
        let ends_compaction = |operation: &Operation| match operation {
            Operation::Set(policies) | Operation::Append(policies) => !policies.split(',').all(is_compact),
            Operation::Subtract(policies) => policies.split(',').any(is_compact),
            Operation::Delete => true,
        };
        let is_hazard = operations.iter().any(|(name, it)| name == "cleanup.policy" && ends_compaction(it));
        is_hazard.then_some(Hazard::EndCompaction)
    }

    /// The consequence for `topic` in a sentence; `None` unless the topic is internal.
    pub fn consequence(self, topic: &str) -> Option<String> {
        let state = match topic {
            "__consumer_offsets" => {
                "the committed offsets of groups, so consumers repeat or skip records, and idle queues are not listed"
            }
            "__transaction_state" => "the state of transactions, so open ones hang and block read_committed consumers",
            "__queue_state" => {
                "the progress of queues and the groups of Redis streams, so finished jobs run again or waiting ones \
                 are skipped"
            }
            "__schemas" if self == Hazard::Delete => "all schemas, so their records cannot be decoded",
            "__share_group_state" => "the progress of share groups, so consumers repeat or skip records",
            _ => return None,
        };
        let change = match self {
            Hazard::Delete => "deleting it loses",
            Hazard::DeleteRecords => "deleting its records loses",
            Hazard::AddPartitions => "adding partitions loses",
            Hazard::EndCompaction => "any cleanup.policy but compact can lose",
        };
        Some(format!("topic {topic} is internal: {change} {state}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_policy_other_than_compact_is_a_hazard() {
        for (operation, is_hazard) in [
            (Operation::Set("compact".into()), false),
            (Operation::Append("compact".into()), false),
            (Operation::Subtract("delete".into()), false),
            (Operation::Set("compact, delete".into()), true),
            (Operation::Set(String::new()), true),
            (Operation::Append("delete".into()), true),
            (Operation::Subtract("compact".into()), true),
            (Operation::Delete, true),
        ] {
            let operations = [("cleanup.policy".to_owned(), operation)];
            assert_eq!(Hazard::of_configs(&operations).is_some(), is_hazard, "{operations:?}");
        }
        assert_eq!(Hazard::of_configs(&[("segment.bytes".to_owned(), Operation::Delete)]), None);
    }
}
