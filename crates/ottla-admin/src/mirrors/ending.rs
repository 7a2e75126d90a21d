//! [`Obstacle`]: a reason why a promotion could lose or repeat records. **The names of fields and variants are on the
//! wire.**

use std::fmt;

use ottla_metadata::CopyFailure;
use serde::{Deserialize, Serialize};

use super::status::{Problem, ProblemKind};

/// A reason why a promotion has not begun. Its text may quote the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Obstacle {
    /// The mirror is paused.
    Paused,
    /// A check or a last copy has failed.
    Problem(Problem),
    /// A topic differs from that of the source.
    Topic {
        /// The topic.
        topic: String,
        /// The difference.
        cause: TopicObstacle,
    },
    /// A partition may lack records of the source.
    Partition {
        /// The topic.
        topic: String,
        /// The partition's index.
        partition: i32,
        /// The facts.
        cause: PartitionObstacle,
    },
    /// A group might not resume where it has stopped. A caller that ignores active groups gets none of these.
    Group {
        /// The group's id.
        group: String,
        /// The facts.
        cause: GroupObstacle,
    },
    /// This number of further obstacles is left out. They are like those that are listed.
    More(usize),
}

/// See [`Obstacle::Topic`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TopicObstacle {
    /// The source no longer has the topic, or hides it from the mirror.
    Missing,
    /// The source's topic has another id.
    Recreated,
    /// The topic has appeared during the checks.
    New,
    /// The numbers of partitions differ.
    PartitionCount {
        /// The number here.
        here: usize,
        /// The number in the source.
        source: usize,
    },
}

/// See [`Obstacle::Partition`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PartitionObstacle {
    /// The copy has failed.
    Failed(CopyFailure),
    /// The copy has not begun.
    NotBegun,
    /// The leader here has not told the high watermark.
    UnknownEnd,
    /// The leader in the source has not told the high watermark.
    UnknownSourceEnd,
    /// The source has more records.
    Lag {
        /// The high watermark here.
        end: i64,
        /// The high watermark in the source.
        source_end: i64,
    },
    /// The source has lost records that are here.
    Diverged {
        /// An offset from which on the logs differ.
        offset: i64,
    },
    /// A transaction is open in the source.
    OpenTransaction {
        /// The last stable offset there.
        first_offset: i64,
    },
    /// The first copy of a compacted partition is not known to have all tombstones yet.
    Unconfirmed,
    /// The source has got records during the checks.
    Growing {
        /// Its high watermark at their start.
        from: i64,
        /// Its high watermark at their end.
        to: i64,
    },
}

/// See [`Obstacle::Group`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupObstacle {
    /// The group has members in the source.
    Active {
        /// One of the topics that they read.
        topic: String,
    },
    /// The group's offsets have changed during the checks.
    Committing,
    /// The group has been used here, so its offsets are not copied, and it is behind the source in this partition.
    Behind {
        /// The topic.
        topic: String,
        /// The partition's index.
        partition: i32,
        /// The offset here, if there is one.
        offset: Option<i64>,
        /// The offset in the source.
        source_offset: i64,
        /// True if it has members here, which may catch up.
        has_members: bool,
    },
    /// The group would skip records in this partition: it has been used here, or its offset was deleted in the source.
    Ahead {
        /// The topic.
        topic: String,
        /// The partition's index.
        partition: i32,
        /// The offset here.
        offset: i64,
        /// The offset in the source, if there is one.
        source_offset: Option<i64>,
    },
}

impl Obstacle {
    /// True if waiting does not help: an operator must change the mirror, a setting or a group.
    pub fn is_permanent(&self) -> bool {
        match self {
            Obstacle::Paused => true,
            Obstacle::Problem(problem) => is_permanent(problem.kind),
            Obstacle::Topic { cause, .. } => matches!(cause, TopicObstacle::Missing | TopicObstacle::Recreated),
            Obstacle::Partition { cause, .. } => matches!(cause, PartitionObstacle::Failed(_)),
            Obstacle::Group { cause, .. } => {
                matches!(cause, GroupObstacle::Behind { has_members: false, .. } | GroupObstacle::Ahead { .. })
            }
            Obstacle::More(_) => false,
        }
    }
}

fn is_permanent(kind: ProblemKind) -> bool {
    use ProblemKind::{
        AccessDenied, AuthenticationFailed, RecordsMissing, SourceLoss, SourceNotConfigured, SourceTooOld, TopicExists,
        WrongCluster,
    };
    matches!(
        kind,
        SourceNotConfigured
            | AuthenticationFailed
            | AccessDenied
            | WrongCluster
            | SourceTooOld
            | TopicExists
            | RecordsMissing
            | SourceLoss
    )
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::Paused => f.write_str("the mirror is paused"),
            Obstacle::Problem(problem) => f.write_str(&problem.message),
            Obstacle::Topic { topic, cause } => write!(f, "topic {topic} {cause}"),
            Obstacle::Partition { topic, partition, cause } => write!(f, "partition {partition} of {topic} {cause}"),
            Obstacle::Group { group, cause } => write!(f, "group {group} {cause}"),
            Obstacle::More(count) => write!(f, "and {count} more like these"),
        }
    }
}

impl fmt::Display for TopicObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TopicObstacle::Missing => f.write_str("was deleted in the source, or the mirror may not describe it"),
            TopicObstacle::Recreated => f.write_str("was deleted in the source and created again"),
            TopicObstacle::New => f.write_str("has just been created"),
            TopicObstacle::PartitionCount { here, source } => {
                write!(f, "has a partition count of {source} in the source, and of {here} here")
            }
        }
    }
}

impl fmt::Display for PartitionObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PartitionObstacle::Failed(failure) => write!(f, "has failed: {failure}"),
            PartitionObstacle::NotBegun => f.write_str("is not being copied yet"),
            PartitionObstacle::UnknownEnd => f.write_str("has an unknown lag: its leader here is unavailable"),
            PartitionObstacle::UnknownSourceEnd => {
                f.write_str("has an unknown lag: its leader in the source is unavailable")
            }
            PartitionObstacle::Lag { end, source_end } => {
                let lag = source_end.saturating_sub(*end);
                write!(f, "has a lag of {lag}: it ends at offset {end} here, and at {source_end} in the source")
            }
            PartitionObstacle::Diverged { offset } => write!(f, "differs from the source from offset {offset} on"),
            PartitionObstacle::OpenTransaction { first_offset } => {
                write!(f, "has an open transaction in the source, from offset {first_offset} on")
            }
            PartitionObstacle::Unconfirmed => f.write_str("is still being checked for missing tombstones"),
            PartitionObstacle::Growing { from, to } => {
                write!(f, "is still written in the source: its end has moved from offset {from} to {to}")
            }
        }
    }
}

impl fmt::Display for GroupObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GroupObstacle::Active { topic } => write!(f, "still has members in the source that read {topic}"),
            GroupObstacle::Committing => f.write_str("still commits offsets in the source"),
            GroupObstacle::Ahead { topic, partition, offset, source_offset } => {
                let source = source_offset.map_or_else(|| "none".to_owned(), |offset| offset.to_string());
                write!(
                    f,
                    "would skip records: in partition {partition} of {topic} it has offset {offset} here, and {source} \
                     in the source"
                )
            }
            GroupObstacle::Behind { topic, partition, offset, source_offset, .. } => {
                let here = offset.map_or_else(|| "no offset".to_owned(), |offset| format!("offset {offset}"));
                write!(
                    f,
                    "has been used here, so its offsets are not copied: in partition {partition} of {topic} it has \
                     {here} here, and {source_offset} in the source"
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lag_names_both_ends_and_passes_by_waiting() {
        let cause = PartitionObstacle::Lag { end: 90, source_end: 100 };
        let lag = Obstacle::Partition { topic: "orders".to_owned(), partition: 3, cause };
        let text = "partition 3 of orders has a lag of 10: it ends at offset 90 here, and at 100 in the source";
        assert_eq!(lag.to_string(), text);
        assert!(!lag.is_permanent());
    }

    #[test]
    fn a_source_that_denies_access_is_not_waited_for_but_one_that_is_down_is() {
        let is_permanent = |kind| Obstacle::Problem(Problem::new(kind, "")).is_permanent();
        assert!(is_permanent(ProblemKind::AccessDenied));
        assert!(!is_permanent(ProblemKind::SourceUnreachable));
    }
}
