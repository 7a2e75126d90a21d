//! Sets and deletes the schedules of a queue.

use ottla_admin::queues::{DEFAULT_ZONE, QueueName, Schedule, ScheduleDescription, Timing, check_schedule};
use ottla_base::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::call::Call;
use crate::error::{Error, Result};

/// A schedule. It has either `cron` or `every_ms`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SetSchedule {
    /// A cron expression, such as `0 8 * * *`.
    pub(crate) cron: Option<String>,
    /// The IANA name of the time zone of `cron`. The default is UTC.
    pub(crate) zone: Option<String>,
    /// The milliseconds between two ticks.
    pub(crate) every_ms: Option<u64>,
    /// The value of its jobs. By default it is empty.
    pub(crate) value: Option<String>,
    /// The headers of its jobs.
    pub(crate) headers: Option<Vec<TextHeader>>,
    /// True to add no job while the last one is waiting or delayed.
    pub(crate) skip_if_waiting: Option<bool>,
}

/// A header of a schedule's jobs.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TextHeader {
    pub(crate) key: String,
    pub(crate) value: String,
}

impl SetSchedule {
    /// Creates or replaces the schedule `name`.
    pub(crate) async fn run(
        self,
        call: &Call,
        queue: &QueueName,
        name: &str,
        dry_run: bool,
    ) -> Result<ScheduleDescription> {
        let schedule = self.named(name)?;
        if dry_run {
            call.views().describe_queue(queue).await?;
            return preview(schedule, call.console.now());
        }
        Ok(call.changes().set_schedule(queue, schedule).await?)
    }

    fn named(self, name: &str) -> Result<Schedule> {
        let timing = match (self.cron, self.zone, self.every_ms) {
            (Some(expression), zone, None) => {
                Timing::Cron { expression, zone: zone.unwrap_or_else(|| DEFAULT_ZONE.to_owned()) }
            }
            (None, None, Some(millis)) => Timing::Every { millis },
            (None, Some(_), Some(_)) => return Err(Error::invalid("only a cron expression has a time zone")),
            _ => return Err(Error::invalid("a schedule has either a cron expression or an interval")),
        };
        let headers = self.headers.into_iter().flatten().map(|header| (header.key, header.value)).collect();
        let (value, skip_if_waiting) = (self.value.unwrap_or_default(), self.skip_if_waiting.unwrap_or(false));
        Ok(Schedule { name: name.to_owned(), timing, value, headers, skip_if_waiting })
    }
}

/// Deletes the schedule `name`, and returns it.
pub(crate) async fn delete_schedule(
    call: &Call,
    queue: &QueueName,
    name: &str,
    dry_run: bool,
) -> Result<ScheduleDescription> {
    Ok(match dry_run {
        true => call.views().describe_schedule(queue, name).await?,
        false => call.changes().delete_schedule(queue, name).await?,
    })
}

/// `schedule` as it would be if it were set at `now`.
fn preview(schedule: Schedule, now: Timestamp) -> Result<ScheduleDescription> {
    let first_tick = check_schedule(&schedule, now)?;
    Ok(ScheduleDescription { next_tick: Some(first_tick.0), ..ScheduleDescription::of(schedule) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::from_json;

    #[test]
    fn a_schedule_has_exactly_one_timing() {
        let timing =
            |body: &str| from_json::<SetSchedule>(body.as_bytes()).unwrap().named("a").ok().map(|it| it.timing);
        let daily = Timing::Cron { expression: "0 8 * * *".to_owned(), zone: "UTC".to_owned() };
        assert_eq!(timing(r#"{"cron": "0 8 * * *"}"#), Some(daily));
        assert_eq!(timing(r#"{"every_ms": 5000, "zone": null}"#), Some(Timing::Every { millis: 5000 }));
        for wrong in ["{}", r#"{"cron": "* * * * *", "every_ms": 5000}"#, r#"{"every_ms": 5000, "zone": "UTC"}"#] {
            assert_eq!(timing(wrong), None, "{wrong}");
        }
    }
}
