//! Removes dead jobs for good. Their letters stay in their topic.

use ottla_base::Offset;
use ottla_protocol::dead::{DeadAction, Tally};
use ottla_protocol::queue::{QueueAction, QueueReply};

use super::letters::{LetterPartition, Letters};
use super::{LetterId, QueueName};
use crate::records::ReadLimits;
use crate::topics::Topic;
use crate::{Admin, Result, queues};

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
        match letters.queue_of(&letter) {
            Some((topic, queue))
                if self.remove_tracked(&name.group, topic, queue, vec![Offset(id.offset)]).await? > 0 =>
            {
                Ok(())
            }
            _ => Err(id.unknown_in(&name.group)),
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
