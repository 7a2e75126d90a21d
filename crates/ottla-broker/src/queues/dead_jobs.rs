//! Runs [`DeadAction`]s. They block, and return `None` if the group has no queue.

use std::ops::Range;

use ottla_base::Offset;
use ottla_protocol::ErrorCode;
use ottla_protocol::dead::DeadAction;
use ottla_protocol::queue::{QueueReply, RECORDS_MAX};
use ottla_queue::DeadJob;

use super::commands::{end_offset, has_record};
use super::leader::LeaderQueues;
use crate::error::Failure;

pub(super) fn apply(leader: &LeaderQueues, group_id: &str, action: DeadAction) -> Result<Option<QueueReply>, Failure> {
    match action {
        DeadAction::List { letters, count } => Ok(list(leader, group_id, &letters, count)),
        DeadAction::Redrive(letters) => redrive(leader, group_id, &sorted(letters)?),
        DeadAction::Remove(letters) => {
            let letters = sorted(letters)?;
            Ok(leader.with_queue(group_id, |queue, _| QueueReply::Removed(queue.remove_dead(&letters))))
        }
        DeadAction::Purge(end) => {
            Ok(leader.with_queue(group_id, |queue, _| QueueReply::Removed(queue.purge_dead(end))))
        }
    }
}

fn list(leader: &LeaderQueues, group_id: &str, letters: &Range<Offset>, count: usize) -> Option<QueueReply> {
    let letters = letters.start.max(Offset::ZERO)..letters.end;
    leader.with_queue(group_id, |queue, _| QueueReply::Letters {
        newest: queue.dead_jobs(&letters).rev().take(count).map(|job| job.letter).collect(),
        count: queue.count_dead(&letters),
    })
}

/// Errors: POLICY_VIOLATION while the queue has `queue.max.open.records`.
fn redrive(leader: &LeaderQueues, group_id: &str, letters: &[Offset]) -> Result<Option<QueueReply>, Failure> {
    let dead = leader.with_queue(group_id, |queue, _| {
        Vec::from_iter(letters.iter().filter_map(|letter| queue.dead_job(*letter)).copied())
    });
    let Some(dead) = dead else { return Ok(None) };

    let end = end_offset(leader)?;
    let mut in_log = Vec::new();
    for job in dead.iter().filter(|job| job.owns_offset && job.offset < end) {
        if has_record(&leader.partition, job.offset)? {
            in_log.push(*job);
        }
    }

    let lowest = in_log.iter().map(|job| job.offset).min().unwrap_or(Offset::MAX);
    leader.rewind(group_id, lowest, |queues, _| {
        let Some(queue) = queues.get_mut(group_id) else { return Ok(None) };
        if !in_log.is_empty() && queue.counts().total() >= queue.policy().open_max {
            return Err(ErrorCode::PolicyViolation.into());
        }

        // Retention has not been waiting for these records until now.
        in_log
            .retain(|job| job.offset >= leader.partition.log_start_offset() && queue.dead_job(job.letter) == Some(job));
        let reopened = queue.redrive(&letters_of(&in_log));

        let mut missing = letters_of(&dead);
        missing.retain(|letter| queue.dead_job(*letter).is_some());
        Ok(Some(QueueReply::Redriven { reopened, missing }))
    })
}

fn letters_of(jobs: &[DeadJob]) -> Vec<Offset> {
    jobs.iter().map(|job| job.letter).collect()
}

fn sorted(mut letters: Vec<Offset>) -> Result<Vec<Offset>, ErrorCode> {
    if letters.len() > RECORDS_MAX || letters.iter().any(|letter| *letter < Offset::ZERO) {
        return Err(ErrorCode::InvalidRequest);
    }
    letters.sort_unstable();
    letters.dedup();
    Ok(letters)
}
