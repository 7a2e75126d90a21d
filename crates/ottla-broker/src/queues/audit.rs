//! The commands on queues that the audit log reports.

use ottla_metadata::Image;
use ottla_protocol::dead::DeadAction;
use ottla_protocol::queue::{QueueAction, QueueCommand};
use ottla_protocol::schedule::ScheduleAction;
use ottla_security::audit::Change;

/// The change that `command` asks for, if it drops jobs or changes a schedule.
pub fn change_of(image: &Image, command: &QueueCommand) -> Option<Change> {
    let (action, target) = match &command.action {
        QueueAction::Purge | QueueAction::Drain { .. } => ("purge", None),
        QueueAction::Cancel(offset) => ("cancel", Some(offset.to_string())),
        QueueAction::Remove(offset) => ("remove", Some(offset.to_string())),
        QueueAction::Dead(DeadAction::Redrive(letters) | DeadAction::Remove(letters)) => {
            ("clear_dead", letters.last().map(ToString::to_string))
        }
        QueueAction::Dead(DeadAction::Purge(end)) => ("clear_dead", Some(end.to_string())),
        QueueAction::Reset(offset) => ("reset", Some(offset.to_string())),
        QueueAction::Schedules(ScheduleAction::Set(schedule)) => ("set_schedule", Some(schedule.name.clone())),
        QueueAction::Schedules(ScheduleAction::Delete(name)) => ("delete_schedule", Some(name.clone())),
        // The request to the coordinator has been reported.
        QueueAction::Delete
        | QueueAction::Describe
        | QueueAction::DescribeJob(_)
        | QueueAction::FindJob(_)
        | QueueAction::ListChanges { .. }
        | QueueAction::ListOpen { .. }
        | QueueAction::ListWaiting { .. }
        | QueueAction::ListDelayed { .. }
        | QueueAction::ListCompleted { .. }
        | QueueAction::Schedules(ScheduleAction::List { .. })
        | QueueAction::CheckDuplicate(_)
        | QueueAction::CountMarkers(_)
        | QueueAction::ListGroups
        | QueueAction::DescribeLog
        | QueueAction::Adoption(_)
        | QueueAction::Dead(DeadAction::List { .. })
        | QueueAction::Reopen(_)
        | QueueAction::RetryNow
        | QueueAction::Promote(_)
        | QueueAction::Create(_) => return None,
    };

    let topic = image.topics.by_id(command.topic_id)?.name.to_string();
    Some(Change::QueueAltered {
        group: command.group_id.clone(),
        topic,
        partition: command.partition.0,
        action,
        target,
    })
}
