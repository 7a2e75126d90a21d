//! [`Obstacle`]: a reason why a promotion could lose or repeat records. **The names of fields and variants are on the
//! wire.**

use std::fmt;

use ottla_metadata::CopyFailure;
use serde::{Deserialize, Serialize};

use super::status::{Problem, ProblemKind};

/// A reason why a promotion has not begun. Its text may quote the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
pub enum Obstacle {
    /// The mirror is paused.
    #[display("the mirror is paused")]
    Paused,
    /// A check or a last copy has failed.
    #[display("{}", _0.message)]
    Problem(Problem),
    /// A topic differs from that of the source.
    #[display("topic {topic} {cause}")]
    Topic {
        /// The topic.
        topic: String,
        /// The difference.
        cause: TopicObstacle,
    },
    /// A partition may lack records of the source.
    #[display("partition {partition} of {topic} {cause}")]
    Partition {
        /// The topic.
        topic: String,
        /// The partition's index.
        partition: i32,
        /// The facts.
        cause: PartitionObstacle,
    },
    /// A group might not resume where it has stopped. A caller that ignores active groups gets none of these.
    #[display("group {group} {cause}")]
    Group {
        /// The group's id.
        group: String,
        /// The facts.
        cause: GroupObstacle,
    },
    /// This number of further obstacles is left out. They are like those that are listed.
    #[display("and {_0} more like these")]
    More(usize),
}

/// See [`Obstacle::Topic`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
pub enum TopicObstacle {
    /// The source no longer has the topic, or hides it from the mirror.
    #[display("was deleted in the source, or the mirror may not describe it")]
    Missing,
    /// The source's topic has another id.
    #[display("was deleted in the source and created again")]
    Recreated,
    /// The topic has appeared during the checks.
    #[display("has just been created")]
    New,
    /// The numbers of partitions differ.
    #[display("has a partition count of {source} in the source, and of {here} here")]
    PartitionCount {
        /// The number here.
        here: usize,
        /// The number in the source.
        source: usize,
    },
}

/// See [`Obstacle::Partition`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
pub enum PartitionObstacle {
    /// The copy has failed.
    #[display("has failed: {_0}")]
    Failed(CopyFailure),
    /// The copy has not begun.
    #[display("is not being copied yet")]
    NotBegun,
    /// The leader here has not told the high watermark.
    #[display("has an unknown lag: its leader here is unavailable")]
    UnknownEnd,
    /// The leader in the source has not told the high watermark.
    #[display("has an unknown lag: its leader in the source is unavailable")]
    UnknownSourceEnd,
    /// The source has more records.
    #[display("has a lag of {}: it ends at offset {end} here, and at {source_end} in the source", source_end.saturating_sub(*end))]
    Lag {
        /// The high watermark here.
        end: i64,
        /// The high watermark in the source.
        source_end: i64,
    },
    /// The source has lost records that are here.
    #[display("differs from the source from offset {offset} on")]
    Diverged {
        /// An offset from which on the logs differ.
        offset: i64,
    },
    /// A transaction is open in the source.
    #[display("has an open transaction in the source, from offset {first_offset} on")]
    OpenTransaction {
        /// The last stable offset there.
        first_offset: i64,
    },
    /// The first copy of a compacted partition is not known to have all tombstones yet.
    #[display("is still being checked for missing tombstones")]
    Unconfirmed,
    /// The source has got records during the checks.
    #[display("is still written in the source: its end has moved from offset {from} to {to}")]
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
