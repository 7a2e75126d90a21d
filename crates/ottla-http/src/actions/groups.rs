//! Resets the offsets of a group, skips a record for it, and deletes it.

use hyper::StatusCode;
use ottla_admin::TopicPartition;
use ottla_admin::groups::{GroupDescription, GroupType, OffsetChange, ResetTarget, Selection, SkipPlan, SkippedRecord};
use ottla_admin::offsets::OffsetSpec;
use ottla_protocol::ErrorCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::call::Call;
use crate::error::{Error, Result};
use crate::records::query::position;

/// A reset of committed offsets.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ResetOffsets {
    /// `beginning`, `end`, an offset, a time such as `2026-11-24T10:00:00Z` or `15m` (ago), or a shift such as `+10` or `-10`.
    pub(crate) to: String,
    /// The topic. By default all in which the group has committed offsets.
    pub(crate) topic: Option<String>,
    /// The partition of `topic`. By default all.
    pub(crate) partition: Option<i32>,
}

/// The offsets before and after a reset.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct OffsetReset {
    pub(crate) changes: Vec<OffsetChange>,
}

/// The partition in which a group skips its next record.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SkipRecord {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    /// The offset of the record, as a dry run returns it. With it, a repeated request does not skip a second record.
    pub(crate) offset: Option<i64>,
    /// The topic for the copy, which is created if necessary. By default `TOPIC.skipped`.
    pub(crate) copy_topic: Option<String>,
}

impl ResetOffsets {
    pub(crate) async fn run(self, call: &Call, group: &str, dry_run: bool) -> Result<OffsetReset> {
        let to = self.to.trim();
        let target = match to.parse() {
            Ok(count) if to.starts_with(['+', '-']) => ResetTarget::ShiftBy(count),
            _ => ResetTarget::To(position(call, "to", to)?),
        };
        if self.topic.is_none() && self.partition.is_some() {
            return Err(Error::invalid("a partition needs a topic"));
        }
        let selection = self.topic.map(|topic| Selection { topic, partitions: self.partition.into_iter().collect() });
        check_empty(call, group).await?;
        let plan = call.changes().plan_offset_reset(group, selection.as_slice(), target).await?;
        if plan.changes.is_empty() {
            return Err(Error::invalid("the group has no committed offsets: name a topic"));
        }
        // A number beyond the end most likely means something else, such as a timestamp.
        let beyond = plan.changes.iter().find(|change| change.requested_offset > change.new_offset);
        if let Some(change) = beyond.filter(|_| matches!(target, ResetTarget::To(OffsetSpec::Offset(_)))) {
            let (partition, offset, end) = (change.name.clone(), change.requested_offset, change.new_offset);
            return Err(ottla_admin::Error::OffsetBeyondEnd { partition, offset, end }.into());
        }
        if !dry_run {
            call.changes().execute_offset_reset(&plan).await?;
        }
        Ok(OffsetReset { changes: plan.changes })
    }
}

impl SkipRecord {
    pub(crate) async fn run(self, call: &Call, group: &str, dry_run: bool) -> Result<(SkipPlan, SkippedRecord)> {
        let (limits, partition) = (&call.console.read_limits, TopicPartition::new(self.topic, self.partition));
        check_empty(call, group).await?;
        let plan = call.changes().plan_skip(group, partition, self.copy_topic, limits).await?;
        if let Some(offset) = self.offset.filter(|offset| *offset != plan.record.offset) {
            let message = format_args!("the group is at offset {} now, and not at {offset}", plan.record.offset);
            return Err(Error::new(StatusCode::CONFLICT, message));
        }
        let skipped = if dry_run {
            plan.outcome()
        } else {
            call.changes().execute_skip(&plan, limits, call.console.now()).await?
        };
        Ok((plan, skipped))
    }
}

/// Deletes an empty group of any type, and returns it as it was.
pub(crate) async fn delete_group(call: &Call, group: &str, dry_run: bool) -> Result<GroupDescription> {
    let description = call.changes().describe_group(group).await?;
    if !description.members.is_empty() {
        return Err(ottla_admin::Error::ActiveGroup(group.to_owned()).into());
    }
    if !dry_run && let Some(rejection) = call.changes().delete_group(group).await? {
        return Err(Error::from(match rejection.code() {
            Some(ErrorCode::GroupIdNotFound) => ottla_admin::Error::UnknownGroup(group.to_owned()),
            _ => ottla_admin::Error::from(rejection),
        }));
    }
    Ok(description)
}

/// Fails a preview as the change would fail.
async fn check_empty(call: &Call, group: &str) -> Result<()> {
    let membership = call.changes().group_membership(group).await?;
    if membership.group_type == GroupType::Share {
        let message = format_args!("group {group} is a share group, which has queues instead of committed offsets");
        return Err(Error::new(StatusCode::CONFLICT, message));
    }
    match membership.members.is_empty() {
        true => Ok(()),
        false => Err(ottla_admin::Error::ActiveGroup(group.to_owned()).into()),
    }
}
