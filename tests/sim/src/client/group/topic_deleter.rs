//! [`TopicDeleter`]: commits offsets for a topic, deletes the topic, and checks that the offsets are deleted too.

use std::net::IpAddr;
use std::time::Duration;

use ottla_base::Entropy;
use ottla_net::timer;

use super::TopicPartition;
use super::coordinator::Coordinator;
use crate::client::topics;

/// Time after which the offsets of a deleted topic must be gone. It is longer than any fault lasts, since the node may be away meanwhile.
const GONE_WITHIN: Duration = Duration::from_secs(60);

/// A client that creates and deletes topics with committed offsets.
pub(crate) struct TopicDeleter {
    coordinator: Coordinator,
    /// The current topic's name. It changes after a commit without a known outcome, which may still arrive, and after offsets may have been
    /// left behind.
    topic: String,
    life: u32,
}

impl TopicDeleter {
    pub(crate) fn new(coordinator: Coordinator) -> TopicDeleter {
        let topic = format!("{}-0", coordinator.context.name);
        TopicDeleter { coordinator, topic, life: 0 }
    }

    pub(crate) fn address(&self) -> IpAddr {
        self.coordinator.context.address()
    }

    pub(crate) async fn run(mut self) {
        loop {
            let was_healed = self.coordinator.context.is_healed();
            self.create_commit_and_delete().await;
            if was_healed {
                return;
            }
            timer::sleep(Duration::from_millis(self.coordinator.context.entropy.below(3000))).await;
        }
    }

    async fn create_commit_and_delete(&mut self) {
        self.life += 1;
        let topic_partition = [TopicPartition::temporary(&self.topic, self.life)];
        let context = &mut self.coordinator.context;
        topics::create(&mut context.cluster, &context.journal, &self.topic, 1, &[]).await;
        // A new topic must have no offset, even if an earlier one of the same name had.
        while self.coordinator.fetch(&topic_partition, false).await.is_err() {
            self.coordinator.back_off().await;
        }
        let mut is_sure = true;
        for _ in 0..1 + self.coordinator.context.entropy.below(3) {
            is_sure &= self.coordinator.commit(None, &topic_partition, None).await.is_ok();
            let _ = self.coordinator.fetch(&topic_partition, false).await;
        }
        let run = self.coordinator.run_number().await;
        let context = &mut self.coordinator.context;
        topics::delete(&mut context.cluster, &context.journal, &self.topic).await;
        context.journal.trace(format_args!("{} is deleted", self.topic));
        let is_gone = self.wait_until_gone(&topic_partition, run).await;
        if !is_sure || !is_gone {
            self.topic = format!("{}-{}", self.coordinator.context.name, self.life);
        }
    }

    /// Waits until the offsets are deleted, and returns true if they are. Returns false if the coordinator's run is no longer `run`: if
    /// that ended before it had deleted the offsets, they stay until they expire, as in Kafka.
    async fn wait_until_gone(&mut self, topic_partition: &[TopicPartition], run: Option<u32>) -> bool {
        let mut first_seen = None;
        loop {
            // Only a response shows that the offsets are still there: faults can keep the coordinator away for longer than the limit.
            let seen_for = match self.coordinator.fetch(topic_partition, true).await.as_deref() {
                Ok([None]) => return true,
                Ok(_) => first_seen.get_or_insert_with(timer::now).elapsed(),
                Err(_) => Duration::ZERO,
            };
            if self.coordinator.run_number().await.is_some_and(|now| Some(now) != run) {
                return false;
            }
            if seen_for > GONE_WITHIN {
                let journal = &self.coordinator.context.journal;
                journal.violation(format_args!("offsets of {} are still there after its deletion", self.topic));
                return false;
            }
            self.coordinator.back_off().await;
        }
    }
}
