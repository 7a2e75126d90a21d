//! A node that has nothing to do but to wait for the ticks of many schedules.

use anyhow::{Context as _, Result, ensure};
use ottla_base::{TopicId, Uuid};
use ottla_protocol::ErrorCode;
use ottla_protocol::queue::{self, QueueAction, QueueCommand, QueueReply};
use ottla_protocol::schedule::{SCHEDULE_PARTITION, Schedule, ScheduleAction, Timing};
use testkit::{Client, requests};

use super::create_on_ottla;
use crate::batches;
use crate::cluster::{Cluster, wait_for};
use crate::load::Idle;

/// A window of less than a second has its share of them.
const SCHEDULES: f64 = 10_000.0;
const COMMANDS_PER_REQUEST: usize = 100;
const SHARE_ACKNOWLEDGE_VERSION: i16 = 2;

/// Gives one queue daily schedules whose next ticks are about half a day away.
pub(in crate::load) fn with_schedules(cluster: &Cluster, seconds: f64) -> Result<Idle<'_>> {
    let queue = create_on_ottla(cluster)?;
    let mut client = cluster.connect(0)?;
    let topic_id = TopicId(Uuid(requests::topic_id(&mut client, &queue)?.into_bytes()));
    let hour = (batches::now()?.0 / 3_600_000 + 12) % 24;
    let command = |number| QueueCommand {
        group_id: queue.clone(),
        topic_id,
        partition: SCHEDULE_PARTITION,
        action: QueueAction::Schedules(ScheduleAction::Set(Box::new(daily(number, hour)))),
    };
    let commands = Vec::from_iter((0..(seconds.min(1.0) * SCHEDULES).ceil() as u64).map(command));
    for commands in commands.chunks(COMMANDS_PER_REQUEST) {
        wait_for("the schedules to be stored", || Ok(set(&mut client, commands)?.then_some(())))?;
    }
    Ok(Idle(cluster))
}

fn daily(number: u64, hour: i64) -> Schedule {
    let timing = Timing::Cron { expression: format!("{} {hour} * * *", number % 60), zone: "Europe/Berlin".to_owned() };
    Schedule {
        name: format!("schedule-{number}"),
        timing,
        value: "x".repeat(100),
        headers: Vec::new(),
        skip_if_waiting: false,
    }
}

/// Returns false if a command is to be repeated, as while a new queue loads.
fn set(client: &mut Client, commands: &[QueueCommand]) -> Result<bool> {
    let response = client.call(SHARE_ACKNOWLEDGE_VERSION, &queue::request_of(commands))?;
    for result in queue::results_of(&response).context("the response has no results")? {
        if result.as_ref().is_err_and(|code| ErrorCode::from_code(*code).is_some_and(ErrorCode::is_retriable)) {
            return Ok(false);
        }
        ensure!(matches!(result, Ok(QueueReply::Schedules(_))), "set a schedule: {result:?}");
    }
    Ok(true)
}
