//! Pauses and resumes a queue. A queue is paused while its topic is in the group's `share.paused.topics`.

use std::time::Duration;

use ottla_client::Retry;

use super::QueueName;
use super::settings::{self, PAUSED_TOPICS};
use crate::configs::{Operation, Resource};
use crate::{Admin, Result, queues};

/// The time for which a change waits for the other brokers. A hung one costs as much until it is fenced.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(3);

impl Admin {
    /// Pauses or resumes a queue. While it is paused, workers get no jobs, but can finish those that they hold.
    ///
    /// Waits until all live brokers have the setting, and returns the ids of those that have not confirmed it in time.
    /// They obey it once they have caught up. Errors: [`queues::Error::UnknownQueue`].
    pub async fn set_queue_paused(&self, name: &QueueName, is_paused: bool) -> Result<Vec<i32>> {
        // A pause outlasts a topic that is deleted by itself, and has to be ended also then.
        if is_paused || !self.is_paused(name).await? {
            let topic = self.topic(&name.topic).await?;
            if self.statuses(name, &topic).await?.is_unknown() {
                return Err(queues::Error::UnknownQueue(name.clone()).into());
            }
        }
        self.alter_pause(name, is_paused).await?;
        self.await_pause(name, is_paused).await
    }

    /// Ends the pause of a queue that is deleted, so that a later one of the same name does not inherit it.
    pub(super) async fn forget_pause(&self, name: &QueueName) -> Result<()> {
        if self.is_paused(name).await? { self.alter_pause(name, false).await } else { Ok(()) }
    }

    async fn is_paused(&self, name: &QueueName) -> Result<bool> {
        Ok(self.queue_settings(&name.group).await?.paused_topics.contains(&name.topic))
    }

    async fn alter_pause(&self, name: &QueueName, is_paused: bool) -> Result<()> {
        let topic = name.topic.clone();
        let operation = if is_paused { Operation::Append(topic) } else { Operation::Subtract(topic) };
        self.alter_configs(&Resource::Group(name.group.clone()), &[(PAUSED_TOPICS.to_owned(), operation)], false).await
    }

    async fn await_pause(&self, name: &QueueName, is_paused: bool) -> Result<Vec<i32>> {
        let mut pending = Vec::from_iter(self.live_brokers().await?.into_iter().map(|broker| broker.id));
        let mut retry = Retry::within(CONFIRMATION_WAIT);
        loop {
            for (broker, configs) in self.group_configs_by_broker(&name.group, CONFIRMATION_WAIT).await? {
                if settings::paused_topics(&configs).contains(&name.topic) == is_paused {
                    pending.retain(|id| *id != broker);
                }
            }
            if pending.is_empty() || !retry.pause().await {
                return Ok(pending);
            }
        }
    }
}
