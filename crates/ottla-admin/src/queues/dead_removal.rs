//! Removes dead jobs for good. Their letters stay in their topic.

use ottla_base::Offset;
use ottla_protocol::dead::{DeadAction, Tally};
use ottla_protocol::queue::{QueueAction, QueueReply};

use super::dead::is_denial;
use super::letters::{LetterPartition, Letters};
use super::{Job, JobState, LetterId, QueueName};
use crate::records::ReadLimits;
use crate::topics::Topic;
use crate::{Admin, Error, Result, queues};

impl Admin {
    /// Removes the dead jobs of the queue's group, and returns their number.
    pub async fn purge_dead_jobs(&self, name: &QueueName) -> Result<u64> {
        let letters = self.letters(name).await?;
        self.check_not_mirrored(&letters).await?;
        let mut purged = self.count_untracked(&letters).await?;

        let purge =
            |tally: &Tally| Some(DeadAction::Purge(Offset(letters.partitions.get(&tally.partition.0)?.log.end)));
        loop {
            let removed: u64 = self.run_on_dead(&letters, purge).await?.iter().map(|(_, reply)| removed(reply)).sum();
            if removed == 0 {
                break;
            }
            purged += removed;
        }

        for (partition, LetterPartition { log, mut place, .. }) in letters.partitions {
            if place.count_left(&log) > 0 {
                place.advance(log.end);
                self.commit_place(&name.group, &letters.topic.name, partition, &place).await?;
            }
        }
        Ok(purged)
    }

    /// Removes the job of the letter `id`. Errors: [`queues::Error::UnknownDeadJob`], [`queues::Error::TooManySingleRedrives`].
    pub async fn remove_dead_job(&self, name: &QueueName, id: LetterId, limits: &ReadLimits) -> Result<()> {
        let letters = self.letters(name).await?;
        let letter = self.read_letter(&letters, id, limits).await?;
        let partition = &letters.partitions[&id.partition];

        if !partition.is_tracked(&letter) {
            self.check_not_mirrored(&letters).await?;
            let place = partition.place_with(&name.group, id)?;
            return self.commit_place(&name.group, &letters.topic.name, id.partition, &place).await;
        }

        let (topic, queue) = letters.queue_of(&letter).ok_or_else(|| id.unknown_in(&name.group))?;
        if self.remove_tracked(&name.group, topic, queue, vec![Offset(id.offset)]).await? == 0 {
            return Err(id.unknown_in(&name.group));
        }
        self.note_in_place(&letters, id).await;
        Ok(())
    }

    /// Adds the letters of `job`, which is about to be removed, to the place of `group`.
    pub(super) async fn pass_letters_of(&self, group: &str, job: &Job, limits: &ReadLimits) -> Result<()> {
        let name = QueueName::new(&job.id.topic, Some(group));
        if let Some(letter) = job.letter {
            if let Ok(letters) = self.letters(&name).await {
                self.note_in_place(&letters, letter).await;
            }
            return Ok(());
        }
        if !matches!(job.state, JobState::Dead | JobState::Finished) {
            return Ok(());
        }

        loop {
            match self.find_untracked(&name, &job.id, limits).await {
                Ok(Some(letter)) => self.remove_dead_job(&name, letter, limits).await?,
                Ok(None) | Err(Error::UnknownTopic(_) | Error::Queue(queues::Error::NoDeadLetterTopic(_))) => {
                    return Ok(());
                }
                // Removing a job needs no right to the letters.
                Err(error) if is_denial(&error) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
    }

    /// Removes the jobs of `letters` from the queue in a `partition` of `topic`, and returns the number of those that were dead.
    pub(super) async fn remove_tracked(
        &self,
        group: &str,
        topic: &Topic,
        partition: i32,
        letters: Vec<Offset>,
    ) -> Result<u64> {
        let action = QueueAction::Dead(DeadAction::Remove(letters));
        Ok(self.run_commands(group, topic, [(partition, action)].into()).await?.values().map(removed).sum())
    }

    /// A commit succeeds in a mirrored topic too, so a command that changes nothing asks.
    async fn check_not_mirrored(&self, Letters { group, topic, .. }: &Letters) -> Result<()> {
        let replies = self.try_listed_commands(group, topic, &[(0, QueueAction::Reopen(Vec::new()))]).await;
        match replies.as_deref() {
            Ok([Some(QueueReply::Invalid(_))]) => Err(queues::Error::Mirrored(topic.name.clone()).into()),
            _ => Ok(()),
        }
    }
}

fn removed(reply: &QueueReply) -> u64 {
    if let QueueReply::Removed(count) = reply { *count } else { 0 }
}
