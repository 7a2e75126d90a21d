//! Removes dead jobs for good. Their letters stay in their topic.

use ottla_base::Offset;
use ottla_protocol::dead::{DeadAction, Tally};
use ottla_protocol::queue::{QueueAction, QueueReply};

use super::letters::DeadQueue;
use super::{LetterId, QueueName};
use crate::{Admin, Result};

impl Admin {
    /// Removes the dead jobs of the queue's group, and returns their number.
    pub async fn purge_dead_jobs(&self, name: &QueueName) -> Result<u64> {
        let letters = self.letters(name).await?;
        let purge = |tally: &Tally| Some(DeadAction::Purge(Offset(letters.offsets_of(tally)?.end)));

        let mut purged = 0;
        loop {
            match self.run_on_dead(&letters, purge).await?.iter().map(|(_, reply)| removed(reply)).sum::<u64>() {
                0 => return Ok(purged),
                count => purged += count,
            }
        }
    }

    /// Removes the job of the letter `id`. Errors: [`UnknownDeadJob`](super::Error::UnknownDeadJob).
    pub async fn remove_dead_job(&self, name: &QueueName, id: LetterId) -> Result<()> {
        let letters = self.letters(name).await?;
        let queue = self.queue_of(&letters, id).await?;

        match self.remove_dead(&name.group, queue, vec![Offset(id.offset)]).await? {
            0 => Err(id.unknown_in(&name.group)),
            _ => Ok(()),
        }
    }

    /// Removes the jobs of `letters` from `queue`, and returns the number of those that were dead.
    pub(super) async fn remove_dead(&self, group: &str, queue: DeadQueue<'_>, letters: Vec<Offset>) -> Result<u64> {
        let actions = [(queue.partition, QueueAction::Dead(DeadAction::Remove(letters)))];
        Ok(self.run_commands(group, queue.topic, actions.into()).await?.values().map(removed).sum())
    }
}

fn removed(reply: &QueueReply) -> u64 {
    if let QueueReply::Removed(count) = reply { *count } else { 0 }
}
