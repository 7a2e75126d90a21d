//! [`QueueSettings`]: the settings of a share group that say how its jobs are delivered.

use std::str::FromStr;

use ottla_protocol::ErrorCode;
use schemars::JsonSchema;
use serde::Serialize;

use crate::configs::{Config, Resource};
use crate::{Admin, Result, queues};

pub(super) const ATTEMPTS: &str = "share.delivery.count.limit";
pub(super) const BACKOFF: &str = "share.retry.backoff.ms";
pub(super) const BACKOFF_MAX: &str = "share.retry.backoff.max.ms";
pub(super) const LOCK: &str = "share.record.lock.duration.ms";
pub(super) const RATE: &str = "share.delivery.rate.max";
pub(super) const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// The group's settings that are `true` in a queue, and that brokers of earlier versions do not know.
pub(super) const SAFEGUARDS: [&str; 2] = ["share.assign.all.partitions", "share.delivery.strict"];

/// The topic's settings that are `true` in a queue.
pub(super) const TOPIC_FLAGS: [&str; 2] = ["queue.headers", "retention.until.finished"];

/// The settings of a queue's group. A number is null if the broker does not list its config.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct QueueSettings {
    /// The most deliveries of a job.
    pub attempts: Option<u16>,
    /// The pause before the second attempt, which doubles with each further one.
    pub backoff_ms: Option<u64>,
    /// The longest pause.
    pub backoff_max_ms: Option<u64>,
    /// The time for which a job belongs to its worker, unless that renews the lock.
    pub lock_ms: Option<u64>,
    /// The most deliveries a second; null if there is no limit.
    pub rate_max: Option<u32>,
    /// The topic for jobs that are given up; null if they are only counted.
    pub dead_letter_topic: Option<String>,
}

impl Admin {
    /// Fetches the settings of `group`, which need not exist.
    pub async fn queue_settings(&self, group: &str) -> Result<QueueSettings> {
        Ok(QueueSettings::read(&self.describe_configs(&Resource::Group(group.to_owned())).await?))
    }

    /// The same, or `None` if the user may not read them.
    pub(super) async fn visible_settings(&self, group: &str) -> Result<Option<QueueSettings>> {
        match self.queue_settings(group).await {
            Err(error) if error.code() == Some(ErrorCode::GroupAuthorizationFailed) => Ok(None),
            settings => settings.map(Some),
        }
    }

    /// Errors: [`queues::Error::NoDeadLetterTopic`].
    pub(super) async fn dead_letter_topic(&self, group: &str) -> Result<String> {
        let topic = self.queue_settings(group).await?.dead_letter_topic;
        Ok(topic.ok_or_else(|| queues::Error::NoDeadLetterTopic(group.to_owned()))?)
    }
}

impl QueueSettings {
    pub(super) fn read(configs: &[Config]) -> QueueSettings {
        QueueSettings {
            attempts: value(configs, ATTEMPTS),
            backoff_ms: value(configs, BACKOFF),
            backoff_max_ms: value(configs, BACKOFF_MAX),
            lock_ms: value(configs, LOCK),
            rate_max: value(configs, RATE).filter(|rate| *rate > 0),
            dead_letter_topic: value(configs, DEAD_LETTER_TOPIC).filter(|topic: &String| !topic.is_empty()),
        }
    }
}

/// The value of the config `name`.
pub(super) fn value<T: FromStr>(configs: &[Config], name: &str) -> Option<T> {
    configs.iter().find(|config| config.name == name)?.value.as_deref()?.trim().parse().ok()
}

/// Returns true if a topic with `configs` is compacted.
pub(super) fn is_compacted(configs: &[Config]) -> bool {
    value::<String>(configs, "cleanup.policy").is_some_and(|policy| policy.contains("compact"))
}
