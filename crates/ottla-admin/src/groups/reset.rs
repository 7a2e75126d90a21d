//! Resets the committed offsets of a group in two steps: a plan, which changes nothing, and its execution.

use std::collections::BTreeMap;

use ottla_base::CollectMap as _;
use schemars::JsonSchema;
use serde::Serialize;

use super::{GroupType, Selection};
use crate::offsets::OffsetSpec;
use crate::partition::by_topic;
use crate::{Admin, ByPartition, Error, Result, TopicPartition};

/// The position to which offsets are reset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResetTarget {
    /// A position in the log.
    To(OffsetSpec),
    /// The committed offset plus this number. Each partition must have one.
    ShiftBy(i64),
    /// The committed offset, or the high watermark if there is none.
    Current,
}

/// A planned reset of a group's offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResetPlan {
    /// The group's id.
    pub group: String,
    /// The changes, sorted by partition.
    pub changes: Vec<OffsetChange>,
}

/// The planned change of one committed offset.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct OffsetChange {
    /// The partition.
    #[serde(flatten)]
    pub name: TopicPartition,
    /// The offset that is committed now.
    pub committed_offset: Option<i64>,
    /// The offset to commit: the requested one, clamped to the log.
    pub new_offset: i64,
    /// The offset that the target stands for, which may be outside the log.
    #[serde(skip)]
    pub requested_offset: i64,
}

impl Admin {
    /// Plans to reset `group` in the selected partitions, or in all with a committed offset if `selections` is empty. Errors:
    /// [`Error::UnknownTopic`], [`Error::UnknownPartition`], [`Error::NoCommittedOffset`].
    ///
    /// In a share group, the start offsets stand for the committed ones.
    pub async fn plan_offset_reset(
        &self,
        group: &str,
        selections: &[Selection],
        target: ResetTarget,
    ) -> Result<ResetPlan> {
        let committed: ByPartition<i64> = if self.is_share_group(group).await? {
            let offsets = self.share_offsets(group).await?.into_iter();
            offsets.map(|it| Ok((it.name, it.start_offset.ok_or_else(Error::no_leader)?))).collect::<Result<_>>()?
        } else {
            self.committed_offsets(group).await?
        };
        let selected = if selections.is_empty() {
            by_topic(committed.keys())
        } else {
            self.resolve_selections(selections).await?
        };
        let mut changes = Vec::new();
        for (topic, partitions) in &selected {
            let requested = match target {
                ResetTarget::To(spec) => self.list_offsets(topic, partitions, spec).await?,
                ResetTarget::ShiftBy(count) => shift(topic, partitions, &committed, count)?,
                ResetTarget::Current => BTreeMap::new(),
            };
            // A position that the leader has just resolved is within the log.
            let (starts, ends) = match target {
                ResetTarget::To(spec) if !matches!(spec, OffsetSpec::Offset(_)) => {
                    (requested.clone(), requested.clone())
                }
                _ => (
                    self.list_offsets(topic, partitions, OffsetSpec::Earliest).await?,
                    self.list_offsets(topic, partitions, OffsetSpec::Latest).await?,
                ),
            };
            for ((&partition, &start), &end) in starts.iter().zip(ends.values()) {
                let name = TopicPartition::new(topic, partition);
                let committed_offset = committed.get(&name).copied();
                let requested_offset = requested.get(&partition).copied().or(committed_offset).unwrap_or(end);
                let new_offset = clamp(requested_offset, start, end);
                changes.push(OffsetChange { name, committed_offset, new_offset, requested_offset });
            }
        }
        Ok(ResetPlan { group: group.to_owned(), changes })
    }

    /// Commits the offsets of `plan`, which creates the group if necessary. Errors: [`Error::ActiveGroup`].
    pub async fn execute_offset_reset(&self, plan: &ResetPlan) -> Result<()> {
        if plan.changes.is_empty() {
            return Ok(());
        }
        match self.is_share_group(&plan.group).await? {
            true => self.alter_share_offsets(&plan.group, &plan.offsets()).await,
            false => self.commit_offsets(&plan.group, &plan.offsets()).await,
        }
    }

    /// Returns true if `group` exists and is a share group.
    pub async fn is_share_group(&self, group: &str) -> Result<bool> {
        Ok(self.group_membership(group).await?.group_type == GroupType::Share)
    }
}

impl ResetPlan {
    /// The new offset of each partition.
    pub fn offsets(&self) -> ByPartition<i64> {
        self.changes.iter().map(|change| (change.name.clone(), change.new_offset)).collect_map()
    }
}

fn shift(topic: &str, partitions: &[i32], committed: &ByPartition<i64>, count: i64) -> Result<BTreeMap<i32, i64>> {
    let shifted = |&partition: &i32| {
        let name = TopicPartition::new(topic, partition);
        let offset = committed.get(&name).copied().ok_or(Error::NoCommittedOffset(name))?;
        Ok((partition, offset.saturating_add(count)))
    };
    partitions.iter().map(shifted).collect()
}

/// Like [`Ord::clamp`], but `start` wins if it is greater than `end`, as it can be after a leader change between the two lookups.
fn clamp(offset: i64, start: i64, end: i64) -> i64 {
    offset.min(end).max(start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_are_clamped_to_the_log() {
        assert_eq!([9, 10, 15, 20, 21].map(|offset| clamp(offset, 10, 20)), [10, 10, 15, 20, 20]);
        assert_eq!(clamp(5, 30, 20), 30);
    }

    #[test]
    fn a_shift_needs_a_committed_offset() {
        let committed = ByPartition::from([(TopicPartition::new("t", 0), 5), (TopicPartition::new("t", 1), i64::MAX)]);
        assert_eq!(shift("t", &[0, 1], &committed, 3).unwrap(), BTreeMap::from([(0, 8), (1, i64::MAX)]));
        let error = shift("t", &[0, 2], &committed, 3).unwrap_err();
        assert!(matches!(error, Error::NoCommittedOffset(name) if name.partition == 2));
    }
}
