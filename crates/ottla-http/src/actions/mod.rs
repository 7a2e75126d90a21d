//! The changes that the console and the API share. Each can run as a preview, which has the same result and changes nothing.

mod groups;
mod jobs;
mod queues;
mod rebalance;
mod records;
mod schedules;
mod topics;

use schemars::JsonSchema;
use serde::Deserialize;

pub(crate) use self::groups::{OffsetReset, ResetOffsets, SkipRecord, delete_group};
pub(crate) use self::jobs::JobChange;
pub(crate) use self::queues::{CreateQueue, JobChoice, Pause, Redrive, Retry, remove_dead_job, set_paused};
pub(crate) use self::rebalance::{Rebalance, RebalancePlan, RebalanceStatus, Rebalancer};
pub(crate) use self::records::{Resend, Resent};
pub(crate) use self::schedules::{SetSchedule, TextHeader, delete_schedule};
pub(crate) use self::topics::{AlterTopic, AlteredTopic, CreateTopic, CreatedTopic, DeletedTopic, delete_topic};

/// The choice between a preview and the change.
#[derive(Clone, Copy, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DryRun {
    /// True to check the request and return what it would do, without doing it.
    #[serde(default)]
    pub(crate) dry_run: bool,
}
