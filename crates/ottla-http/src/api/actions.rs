//! The routes that change something. With `?dry_run=true` each returns its result without the change.

use ottla_admin::groups::{GroupDescription, SkippedRecord};

use crate::actions::{
    self, AlterTopic, AlteredTopic, CreateTopic, CreatedTopic, DeletedTopic, DryRun, OffsetReset, Rebalance,
    RebalancePlan, Resend, Resent, ResetOffsets, SkipRecord,
};
use crate::call::Call;
use crate::error::{Error, Result};

pub(crate) async fn create_topic(call: Call) -> Result<CreatedTopic> {
    call.json::<CreateTopic>()?.run(&call, is_dry_run(&call)?).await
}

pub(crate) async fn alter_topic(call: Call) -> Result<AlteredTopic> {
    call.json::<AlterTopic>()?.run(&call, call.param("topic"), is_dry_run(&call)?).await
}

pub(crate) async fn delete_topic(call: Call) -> Result<DeletedTopic> {
    call.check_no_body()?;
    actions::delete_topic(&call, call.param("topic"), None, is_dry_run(&call)?).await
}

pub(crate) async fn resend(call: Call) -> Result<Resent> {
    Ok(call.json::<Resend>()?.run(&call, is_dry_run(&call)?).await?.1)
}

pub(crate) async fn reset_offsets(call: Call) -> Result<OffsetReset> {
    call.json::<ResetOffsets>()?.run(&call, call.param("group"), is_dry_run(&call)?).await
}

pub(crate) async fn skip_record(call: Call) -> Result<SkippedRecord> {
    Ok(call.json::<SkipRecord>()?.run(&call, call.param("group"), is_dry_run(&call)?).await?.1)
}

pub(crate) async fn delete_group(call: Call) -> Result<GroupDescription> {
    call.check_no_body()?;
    actions::delete_group(&call, call.param("group"), is_dry_run(&call)?).await
}

pub(crate) async fn rebalance(call: Call) -> Result<RebalancePlan> {
    call.json::<Rebalance>()?.run(&call, is_dry_run(&call)?).await
}

/// A request for a dry run that is misspelt, or has no value, must not make the change.
fn is_dry_run(call: &Call) -> Result<bool> {
    let parameters = serde_urlencoded::from_str::<DryRun>(call.query_string());
    parameters
        .map(|it| it.dry_run)
        .map_err(|error| Error::invalid(format_args!("the only parameter is dry_run=true: {error}")))
}
