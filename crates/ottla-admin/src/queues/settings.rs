//! [`QueueSettings`]: the settings of a share group that say how its jobs are delivered.

use std::str::FromStr;

use ottla_protocol::ErrorCode;
use schemars::JsonSchema;
use serde::Serialize;

use super::rate::second_ms;
use super::{QueueName, Rate};
use crate::configs::{Config, Resource, Source};
use crate::{Admin, Result, queues};

pub(super) const ATTEMPTS: &str = "share.delivery.count.limit";
pub(super) const BACKOFF: &str = "share.retry.backoff.ms";
pub(super) const BACKOFF_MAX: &str = "share.retry.backoff.max.ms";
pub(super) const LOCK: &str = "share.record.lock.duration.ms";
pub(super) const RATE: &str = "share.delivery.rate.max";
pub(super) const RATE_WINDOW: &str = "share.delivery.rate.window.ms";
pub(super) const CONCURRENCY: &str = "share.active.records.max";
pub(super) const RETRY: &str = "share.retry.enable";
pub(super) const KEY_ORDER: &str = "share.key.order.enable";
pub(super) const PAUSED_TOPICS: &str = "share.paused.topics";
pub(super) const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// The group's settings that are `true` in a queue.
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
    /// The most deliveries within `rate_window_ms`; null if there is no limit.
    pub rate_max: Option<u32>,
    /// The time to which `rate_max` refers; null if there is no limit.
    pub rate_window_ms: Option<u32>,
    /// The most jobs that workers hold at a time; null if there is no limit.
    pub concurrency_max: Option<u32>,
    /// True if the jobs of one key run one at a time and in order.
    pub order_by_key: bool,
    /// The topic for jobs that are given up; null if they are only counted.
    pub dead_letter_topic: Option<String>,
    /// The topics from which the group gets no jobs.
    #[serde(skip)]
    pub paused_topics: Vec<String>,
}

impl Admin {
    /// Fetches the settings of `group`, which need not exist.
    pub async fn queue_settings(&self, group: &str) -> Result<QueueSettings> {
        let configs = self.describe_configs(&Resource::Group(group.to_owned())).await;
        Ok(QueueSettings::read(&configs.map_err(|error| error.about(format!("the configs of group {group}")))?))
    }

    /// True if the group was set up as a queue, but its topic has no value for `retention.until.finished`, as after the topic was
    /// created again.
    pub async fn has_lost_job_retention(&self, queue: &QueueName) -> Result<bool> {
        let topic = self.describe_configs(&Resource::Topic(queue.topic.clone())).await?;
        if topic.iter().any(|config| config.name == "retention.until.finished" && config.source == Source::Topic) {
            return Ok(false);
        }
        let group = self.describe_configs(&Resource::Group(queue.group.clone())).await?;
        Ok(SAFEGUARDS.into_iter().all(|name| value(&group, name) == Some(true)))
    }

    /// [`Admin::queue_settings`], or `None` if the user may not read them.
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
    /// The limit on deliveries, if there is one.
    pub fn rate(&self) -> Option<Rate> {
        Some(Rate { max: self.rate_max?, window_ms: self.rate_window_ms? })
    }

    pub(super) fn read(configs: &[Config]) -> QueueSettings {
        let rate_max = value(configs, RATE).filter(|rate| *rate > 0);
        QueueSettings {
            attempts: if flag(configs, RETRY) == Some(false) { Some(1) } else { value(configs, ATTEMPTS) },
            backoff_ms: value(configs, BACKOFF),
            backoff_max_ms: value(configs, BACKOFF_MAX),
            lock_ms: value(configs, LOCK),
            rate_max,
            rate_window_ms: rate_max.map(|_| value(configs, RATE_WINDOW).unwrap_or_else(second_ms)),
            concurrency_max: value(configs, CONCURRENCY).filter(|max| *max > 0),
            order_by_key: flag(configs, KEY_ORDER) == Some(true),
            dead_letter_topic: value(configs, DEAD_LETTER_TOPIC).filter(|topic: &String| !topic.is_empty()),
            paused_topics: paused_topics(configs),
        }
    }
}

/// The value of the config `name`.
pub(super) fn value<T: FromStr>(configs: &[Config], name: &str) -> Option<T> {
    configs.iter().find(|config| config.name == name)?.value.as_deref()?.trim().parse().ok()
}

/// The value of a boolean config, which brokers read in any case.
fn flag(configs: &[Config], name: &str) -> Option<bool> {
    value::<String>(configs, name)?.to_ascii_lowercase().parse().ok()
}

/// The paused topics of a group with `configs`.
pub(super) fn paused_topics(configs: &[Config]) -> Vec<String> {
    let list: String = value(configs, PAUSED_TOPICS).unwrap_or_default();
    list.split(',').map(str::trim).filter(|topic| !topic.is_empty()).map(str::to_owned).collect()
}

/// Returns true if a topic with `configs` is compacted.
pub(super) fn is_compacted(configs: &[Config]) -> bool {
    value::<String>(configs, "cleanup.policy").is_some_and(|policy| policy.contains("compact"))
}
