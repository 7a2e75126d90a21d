//! The ids that users give their jobs: finds a job by one, and adds a job only if its id is free.
//!
//! Whether an id is free depends on the state of its job, which only the queue knows. So the adder asks first, and its record says up to
//! which offset it has looked. Of several adders that have all found the id free, every replica then keeps the first in the log.

use std::time::Duration;

use ottla_base::{Offset, Timestamp};
use ottla_client::partition_of_key;
use ottla_protocol::ApiKey;
use ottla_protocol::job::{JobState, JobStatus};
use ottla_protocol::queue::{QueueAction, QueueReply};
use schemars::JsonSchema;
use serde::Serialize;

use super::{AddedJob, Job, NewJob, QueueName};
use crate::topics::Topic;
use crate::{Admin, Error, Result, queues};

/// The time for which the id of a job keeps further jobs from being added. Cancelling or removing the job always frees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Uniqueness {
    /// Until the job is completed or dead.
    UntilEnd,
    /// Also after that, for as long as the queue knows how the job has ended.
    UntilRemoval,
    /// For this time from the job's timestamp, whatever becomes of it.
    For(Duration),
}

/// The place of a job that was to be added.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct PlacedJob {
    /// Its record; or if its `id` was taken, that of the job which has it.
    #[serde(flatten)]
    pub place: AddedJob,
    /// True if the job repeats an id, and never runs; null if its leader could not tell.
    pub duplicate: Option<bool>,
}

/// The latest job with an id in one partition.
struct Found {
    job: Option<(JobStatus, Timestamp)>,
    searched_to: Offset,
}

impl Admin {
    /// The latest job that has `id`. Errors: [`queues::Error::UnknownId`], and those of [`Admin::describe_job`].
    pub async fn find_job(&self, queue: &QueueName, id: &str) -> Result<Job> {
        let topic = self.topic(&queue.topic).await?;
        let ids = Vec::from_iter(topic.partition_numbers().into_iter().map(|partition| (partition, id)));
        let found = ids.iter().zip(self.look_up_ids(queue, &topic, &ids).await?);

        let latest =
            found.filter_map(|((partition, _), it)| Some((*partition, it.job?))).max_by_key(|(_, (_, time))| *time);
        let job = latest.and_then(|(partition, (status, _))| Job::new(&queue.topic, partition, status));
        job.ok_or_else(|| queues::Error::UnknownId(id.to_owned()).into())
    }

    /// Has `send` write those of `jobs` whose ids are not taken in `queue` at `now`, and returns the places of all.
    pub async fn add_unless_taken<E: From<Error>, F: Future<Output = Result<Vec<AddedJob>, E>>>(
        &self,
        queue: &QueueName,
        mut jobs: Vec<NewJob>,
        now: Timestamp,
        send: impl FnOnce(Vec<NewJob>) -> F,
    ) -> Result<Vec<PlacedJob>, E> {
        let holders = self.check_ids(queue, &mut jobs, now).await?;
        let mut placed = Vec::from_iter(
            holders.iter().map(|it| PlacedJob { place: it.unwrap_or_default(), duplicate: Some(it.is_some()) }),
        );
        let (indexes, free): (Vec<_>, Vec<_>) =
            jobs.into_iter().enumerate().filter(|(index, _)| holders[*index].is_none()).unzip();
        if free.is_empty() {
            return Ok(placed);
        }

        let may_repeat = |(index, job): (&usize, &NewJob)| {
            (job.unique_id.is_some() || job.id_free_to.is_some())
                .then(|| (*index, job.id.clone().filter(|_| job.id_free_to.is_some())))
        };
        let candidates = Vec::from_iter(indexes.iter().zip(&free).filter_map(may_repeat));
        for (index, place) in indexes.into_iter().zip(send(free).await?) {
            placed[index].place = place;
        }

        // The jobs are added, so nothing fails from here on.
        let places = Vec::from_iter(candidates.iter().map(|(index, _)| placed[*index].place));
        let mut overtaken = Vec::new();
        for ((index, id), duplicate) in candidates.iter().zip(self.find_duplicates(&queue.topic, &places).await) {
            placed[*index].duplicate = duplicate;
            overtaken.extend(id.as_deref().filter(|_| duplicate == Some(true)).map(|id| (*index, id)));
        }
        self.name_holders(queue, &overtaken, &mut placed).await;
        Ok(placed)
    }

    /// Returns for each of `jobs` the one that has taken its id. Those whose ids are free note where they were.
    async fn check_ids(&self, queue: &QueueName, jobs: &mut [NewJob], now: Timestamp) -> Result<Vec<Option<AddedJob>>> {
        let mut holders = vec![None; jobs.len()];
        if jobs.iter().all(|job| job.uniqueness.is_none()) {
            return Ok(holders);
        }

        let topic = self.topic(&queue.topic).await?;
        let partition_count = topic.partitions.len().max(1) as i32;
        let unique = jobs.iter().enumerate().filter_map(|(index, job)| {
            Some(((index, job.uniqueness?), (partition_of_key(&job.key()?, partition_count), job.id.as_deref()?)))
        });
        let (unique, ids): (Vec<_>, Vec<_>) = unique.unzip();
        let found = self.look_up_ids(queue, &topic, &ids).await?;

        let partitions = Vec::from_iter(ids.into_iter().map(|(partition, _)| partition));
        for (((index, uniqueness), partition), found) in unique.into_iter().zip(partitions).zip(found) {
            match found.job.filter(|(job, timestamp)| uniqueness.holds(&job.state, *timestamp, now)) {
                Some((job, _)) => holders[index] = Some(AddedJob { partition, offset: Some(job.offset.0) }),
                None => jobs[index].id_free_to = Some((partition, found.searched_to)),
            }
        }
        Ok(holders)
    }

    /// Replaces the places of the jobs that another one with the same id has `overtaken`, if their leaders tell.
    async fn name_holders(&self, queue: &QueueName, overtaken: &[(usize, &str)], placed: &mut [PlacedJob]) {
        if overtaken.is_empty() {
            return;
        }
        let Ok(topic) = self.topic(&queue.topic).await else { return };
        let ids = Vec::from_iter(overtaken.iter().map(|(index, id)| (placed[*index].place.partition, *id)));
        for ((index, _), found) in overtaken.iter().zip(self.look_up_ids(queue, &topic, &ids).await.unwrap_or_default())
        {
            placed[*index].place.offset = found.job.map(|(job, _)| job.offset.0).or(placed[*index].place.offset);
        }
    }

    /// Looks each id up in its partition.
    async fn look_up_ids(&self, queue: &QueueName, topic: &Topic, ids: &[(i32, &str)]) -> Result<Vec<Found>> {
        let actions =
            Vec::from_iter(ids.iter().map(|(partition, id)| (*partition, QueueAction::FindJob((*id).to_owned()))));
        let mut found = Vec::new();
        for outcome in self.repeat_commands(&queue.group, topic, &actions, self.timeout()).await {
            match outcome? {
                QueueReply::Found { job, searched_to } => found.push(Found { job, searched_to }),
                // No worker has begun in a new partition.
                QueueReply::NoQueue if self.reads_topic(queue).await? => {
                    found.push(Found { job: None, searched_to: Offset::ZERO })
                }
                QueueReply::NoQueue => return Err(queues::Error::UnknownQueue(queue.clone()).into()),
                _ => return Err(Error::InvalidResponse(ApiKey::ShareAcknowledge)),
            }
        }
        Ok(found)
    }

    async fn reads_topic(&self, queue: &QueueName) -> Result<bool> {
        Ok(self.share_offsets(&queue.group).await?.iter().any(|it| it.name.topic == queue.topic))
    }
}

impl Uniqueness {
    /// Returns true if a job in `state`, which was added at `timestamp`, still has its id at `now`.
    fn holds(self, state: &JobState, timestamp: Timestamp, now: Timestamp) -> bool {
        use JobState::{Active, Cancelled, Completed, Dead, Delayed, Dying, Missing, Retrying, Skipped, Waiting};
        let is_unfinished = matches!(state, Waiting | Delayed { .. } | Active { .. } | Retrying { .. });
        match self {
            Uniqueness::UntilEnd => is_unfinished,
            Uniqueness::UntilRemoval => is_unfinished || matches!(state, Completed | Dying | Dead),
            Uniqueness::For(span) => {
                !matches!(state, Cancelled | Skipped | Missing)
                    && i128::from(now.0) - i128::from(timestamp.0) < span.as_millis() as i128
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_held_until_the_end_the_removal_or_the_time() {
        let states = [JobState::Waiting, JobState::Completed, JobState::Finished, JobState::Cancelled];
        let held =
            |it: Uniqueness, now| states.each_ref().map(|state| it.holds(state, Timestamp(5000), Timestamp(now)));
        assert_eq!(held(Uniqueness::UntilEnd, 9000), [true, false, false, false]);
        assert_eq!(held(Uniqueness::UntilRemoval, 9000), [true, true, false, false]);
        assert_eq!(held(Uniqueness::For(Duration::from_secs(1)), 5999), [true, true, true, false]);
        assert_eq!(held(Uniqueness::For(Duration::from_secs(1)), 6000), [false; 4]);
    }
}
