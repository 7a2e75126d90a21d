//! The routes that list, set and delete the schedules of a queue.

use ottla_admin::queues::ScheduleDescription;

use super::queues::change;
use super::views::List;
use crate::actions::{SetSchedule, delete_schedule};
use crate::call::Call;
use crate::error::Result;

pub(crate) async fn list(call: Call) -> Result<List<ScheduleDescription>> {
    Ok(call.views().list_schedules(&call.queue()?).await?.into())
}

pub(crate) async fn set(call: Call) -> Result<ScheduleDescription> {
    let (queue, dry_run) = change(&call)?;
    call.json::<SetSchedule>()?.run(&call, &queue, call.param("name"), dry_run).await
}

pub(crate) async fn delete(call: Call) -> Result<ScheduleDescription> {
    let (queue, dry_run) = change(&call)?;
    call.check_no_body()?;
    delete_schedule(&call, &queue, call.param("name"), dry_run).await
}
