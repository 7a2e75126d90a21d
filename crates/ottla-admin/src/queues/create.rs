//! Sets a queue up: its topic, its dead-letter topic, the settings of its group, and the group's start.

use std::time::Duration;

use ottla_base::CollectMap as _;
use ottla_client::Retry;
use ottla_protocol::ErrorCode;
use ottla_protocol::queue::{QueueAction, QueueReply};
use schemars::JsonSchema;
use serde::Serialize;

use super::dead::about;
use super::settings::{
    self, ATTEMPTS, BACKOFF, BACKOFF_MAX, CONCURRENCY, DEAD_LETTER_TOPIC, KEY_ORDER, LOCK, RATE, RATE_WINDOW, RETRY,
    SAFEGUARDS, TOPIC_FLAGS,
};
use super::{QueueName, QueueSettings, Rate};
use crate::configs::{Config, Operation, Resource, Source};
use crate::offsets::OffsetSpec;
use crate::text::counted;
use crate::topics::{NewTopic, Topic};
use crate::{Admin, ByPartition, Error, Rejection, Result, TopicPartition, queues};

/// The backoff of a new queue. The default of a share group is none.
const BACKOFF_DEFAULT: Duration = Duration::from_secs(2);

/// The broker's setting for the beginning of the names of dead-letter topics, and its default.
const PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";
const PREFIX_DEFAULT: &str = "dlq.";

/// The time within which every broker knows a new topic.
const METADATA_WAIT: Duration = Duration::from_secs(5);

/// The dead-letter topic of a group whose creation names none.
fn default_dead_letter_topic(group: &str) -> String {
    format!("{PREFIX_DEFAULT}{group}")
}

/// A queue to create. A setting that is `None` keeps the value that the group has, or else gets a default that suits jobs.
#[derive(Debug, Clone)]
pub struct NewQueue {
    /// The topic and the group.
    pub name: QueueName,
    /// The partition count of a new topic. The default is 1, because any number of workers share a partition.
    pub partitions: Option<i32>,
    /// The replication factor of new topics; `None` for the broker's default.
    pub replication_factor: Option<i16>,
    /// The most deliveries of a job.
    pub attempts: Option<u16>,
    /// The pause before the second attempt.
    pub backoff: Option<Duration>,
    /// The longest pause.
    pub backoff_max: Option<Duration>,
    /// The time for which a job belongs to its worker.
    pub lock: Option<Duration>,
    /// The limit on deliveries.
    pub rate: Option<Rate>,
    /// The most jobs that workers hold at a time; 0 for no limit.
    pub concurrency: Option<u32>,
    /// True to run the jobs of one key one at a time and in order.
    pub order_by_key: Option<bool>,
    /// The topic for jobs that are given up. The default is `dlq.GROUP`.
    pub dead_letter_topic: Option<String>,
    /// False to reject a topic that has records and is not a queue.
    pub may_convert: bool,
}

/// A queue after [`Admin::create_queue`].
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct CreatedQueue {
    /// The topic and the group.
    #[serde(flatten)]
    pub name: QueueName,
    /// False if the group had already begun in the topic.
    pub created: bool,
    /// The topic's partition count.
    pub partitions: usize,
    /// The topic's replication factor.
    pub replication_factor: usize,
    /// The group's settings.
    pub settings: QueueSettings,
    /// The guarantees of a queue that this one lacks, as sentences.
    pub warnings: Vec<String>,
}

/// The changes that set a queue up, which the brokers have validated.
struct Plan {
    jobs: NewTopic,
    letters: NewTopic,
    /// The configs that the topic of the jobs has; none if it is new.
    job_configs: Vec<Config>,
    /// The configs that the group has.
    group_configs: Vec<Config>,
    /// The changes to those.
    operations: Vec<(String, Operation)>,
    /// The records of a topic that is not a queue yet.
    converted: u64,
}

impl NewQueue {
    /// A queue with all defaults.
    pub fn new(name: QueueName) -> NewQueue {
        NewQueue {
            name,
            partitions: None,
            replication_factor: None,
            attempts: None,
            backoff: None,
            backoff_max: None,
            lock: None,
            rate: None,
            concurrency: None,
            order_by_key: None,
            dead_letter_topic: None,
            may_convert: true,
        }
    }

    /// The configs to set on a group that has `configs`.
    fn group_configs(&self, configs: &[Config], dead_letter_topic: &str) -> Vec<(String, Operation)> {
        let is_unset = |name| !configs.iter().any(|config| config.name == name && config.source == Source::Group);
        let millis = |span: Duration| span.as_millis().to_string();
        let default_backoff = is_unset(BACKOFF).then(|| BACKOFF_DEFAULT.min(self.backoff_max.unwrap_or(Duration::MAX)));
        let values = [
            ("share.auto.offset.reset", is_unset("share.auto.offset.reset").then(|| "earliest".to_owned())),
            ("share.isolation.level", is_unset("share.isolation.level").then(|| "read_committed".to_owned())),
            (ATTEMPTS, self.attempts.filter(|attempts| *attempts != 1).map(|attempts| attempts.to_string())),
            (BACKOFF, self.backoff.or(default_backoff).map(millis)),
            (BACKOFF_MAX, self.backoff_max.map(millis)),
            (LOCK, self.lock.map(millis)),
            (RATE, self.rate.map(|rate| rate.max.to_string())),
            (DEAD_LETTER_TOPIC, Some(dead_letter_topic.to_owned())),
        ];
        let values = values.into_iter().filter_map(|(name, value)| Some((name, Operation::Set(value?))));
        let safeguards = SAFEGUARDS.into_iter().filter(|name| is_unset(*name));
        let safeguards = safeguards.map(|name| (name, Operation::Set("true".to_owned())));
        values
            .chain(safeguards)
            .chain(self.resettable_configs())
            .map(|(name, operation)| (name.to_owned(), operation))
            .collect()
    }

    /// The changes to the configs whose defaults are not set, but restored by a deletion.
    fn resettable_configs(&self) -> impl Iterator<Item = (&'static str, Operation)> {
        let values = [
            (RETRY, self.attempts.map(|attempts| (attempts == 1).then(|| "false".to_owned()))),
            (RATE_WINDOW, self.rate.map(|rate| rate.own_window_ms().map(|millis| millis.to_string()))),
            (CONCURRENCY, self.concurrency.map(|max| (max > 0).then(|| max.to_string()))),
            (KEY_ORDER, self.order_by_key.map(|is_ordered| is_ordered.then(|| "true".to_owned()))),
        ];
        values.into_iter().filter_map(|(name, value)| Some((name, value?.map_or(Operation::Delete, Operation::Set))))
    }
}

impl Admin {
    /// Creates what is missing of a queue, and applies the settings that `queue` names. It may be repeated, also after a failure. An
    /// existing topic keeps its partitions, and its records become jobs. Invalid settings change nothing.
    ///
    /// Errors: those of [`Admin::validate_queue`].
    pub async fn create_queue(&self, queue: &NewQueue) -> Result<CreatedQueue> {
        let Plan { jobs, letters, job_configs, group_configs, operations, converted } = self.plan_queue(queue).await?;
        let name = &queue.name;
        let group = Resource::Group(name.group.clone());
        let letter_configs = self.ensure_topic(&letters, 1, false).await.map_err(about(&letters.name))?;
        self.ensure_topic(&jobs, jobs.configs.len(), false).await?;
        // The values are valid, but the broker that checks them may not know the dead-letter topic yet.
        let mut retry = Retry::within(METADATA_WAIT);
        while let Err(error) = self.alter_configs(&group, &operations, false).await {
            if error.code() != Some(ErrorCode::InvalidConfig) || !retry.pause().await {
                return Err(error);
            }
        }
        let mut warnings = Vec::new();
        warnings.extend(conversion_warning(&name.topic, converted));
        warnings.extend(compaction_warning(&name.topic, &job_configs));
        warnings.extend(compaction_warning(&letters.name, &letter_configs));
        warnings.extend(expiry_warning(&letters.name, &letter_configs));
        if settings::paused_topics(&group_configs).contains(&name.topic) {
            warnings.push("the queue is paused, so its workers get no jobs".to_owned());
        }

        let topic = self.created_topic(&name.topic).await?;
        let begun = self.begin_queue(name, &topic).await?;
        if begun == 0 {
            self.relist_queue(name, &topic).await?;
        }
        Ok(CreatedQueue {
            name: name.clone(),
            created: begun == topic.partitions.len(),
            partitions: topic.partitions.len(),
            replication_factor: topic.replication_factor(),
            settings: self.queue_settings(&name.group).await?,
            warnings,
        })
    }

    /// Checks `queue` as [`Admin::create_queue`] does before its first change.
    ///
    /// Errors: [`queues::Error::NotShareGroup`], and the rejection of a name or a value.
    pub async fn validate_queue(&self, queue: &NewQueue) -> Result<()> {
        self.plan_queue(queue).await.map(drop)
    }

    async fn plan_queue(&self, queue: &NewQueue) -> Result<Plan> {
        let NewQueue { name, partitions, replication_factor, .. } = queue;
        if name.topic.starts_with("__") {
            return Err(queues::Error::InternalTopic(name.topic.clone()).into());
        }
        let listings = self.list_groups().await?;
        let listing = listings.iter().find(|listing| listing.group == name.group);
        if listing.is_some_and(|listing| !listing.is_share_group()) {
            return Err(queues::Error::NotShareGroup(name.group.clone()).into());
        }
        // A cluster without share groups rejects this, before anything is changed.
        self.share_offsets(&name.group).await?;

        let new_topic = |name: &str, partitions, configs: &[(&str, &str)]| NewTopic {
            name: name.to_owned(),
            partitions: Some(partitions),
            replication_factor: *replication_factor,
            assignment: Vec::new(),
            configs: configs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
        };
        let group = Resource::Group(name.group.clone());
        let configs = self.describe_configs(&group).await?;
        let dead_letter_topic = (queue.dead_letter_topic.clone().or(QueueSettings::read(&configs).dead_letter_topic))
            .unwrap_or_else(|| default_dead_letter_topic(&name.group));
        if dead_letter_topic == name.topic {
            return Err(queues::Error::OwnDeadLetterTopic(dead_letter_topic).into());
        }
        let jobs = TOPIC_FLAGS.map(|name| (name, "true"));
        let jobs = new_topic(&name.topic, partitions.unwrap_or(1), &jobs);
        let letters =
            [("errors.deadletterqueue.group.enable", "true"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
        let letters = new_topic(&dead_letter_topic, 1, &letters);
        let operations = queue.group_configs(&configs, &dead_letter_topic);

        let job_configs = self.ensure_topic(&jobs, jobs.configs.len(), true).await?;
        let existing = if job_configs.is_empty() { None } else { Some(self.created_topic(&name.topic).await?) };
        let converted = match &existing {
            Some(topic) => self.count_converted(name, topic, &job_configs).await?,
            None => 0,
        };
        if converted > 0 && !queue.may_convert {
            return Err(queues::Error::TopicInUse(name.topic.clone()).into());
        }

        if let Some(concurrency @ 1..) = queue.concurrency {
            let count = existing.map_or(partitions.unwrap_or(1).max(1) as usize, |topic| topic.partitions.len());
            if (concurrency as usize) < count {
                return Err(queues::Error::ConcurrencyTooLow(count).into());
            }
        }

        self.validate_group_configs(&group, &operations).await?;
        Ok(Plan { jobs, letters, job_configs, group_configs: configs, operations, converted })
    }

    /// The records of `topic`, which has `configs`, unless they are jobs already.
    async fn count_converted(&self, name: &QueueName, topic: &Topic, configs: &[Config]) -> Result<u64> {
        let has_flag = |flag| settings::value(configs, flag) == Some(true);
        if TOPIC_FLAGS.into_iter().any(has_flag) {
            return Ok(0);
        }

        let partitions = topic.partition_numbers();
        let starts = self.list_offsets(&name.topic, &partitions, OffsetSpec::Earliest).await?;
        let ends = self.list_offsets(&name.topic, &partitions, OffsetSpec::Latest).await?;
        let count = (ends.values().sum::<i64>() - starts.values().sum::<i64>()).max(0).cast_unsigned();

        // Another client may have created the queue meanwhile, or workers may have begun without that.
        Ok(if count > 0 && self.statuses(name, topic).await?.is_unknown() { count } else { 0 })
    }

    /// Checks the configs before the dead-letter topic exists. A broker rejects its name then in any case, so only a wrong prefix counts.
    async fn validate_group_configs(&self, group: &Resource, operations: &[(String, Operation)]) -> Result<()> {
        let others: Vec<_> = operations.iter().filter(|(name, _)| name != DEAD_LETTER_TOPIC).cloned().collect();
        self.alter_configs(group, &others, true).await?;
        let names_prefix =
            |error: &Error| error.rejection().and_then(Rejection::message).is_some_and(|it| it.contains(PREFIX));
        self.alter_configs(group, operations, true).await.err().filter(names_prefix).map_or(Ok(()), Err)
    }

    /// Creates `topic`. If it exists, it gets the first `required` of the configs, and the others unless it has values
    /// of its own. Returns the configs that it had; none if it is new.
    async fn ensure_topic(&self, topic: &NewTopic, required: usize, validate_only: bool) -> Result<Vec<Config>> {
        // The brokers' default may be compaction. An existing topic keeps its policy, lest retention delete its records.
        let mut new = topic.clone();
        new.configs.extend([("cleanup.policy".to_owned(), "delete".to_owned())]);
        let created = match validate_only {
            true => self.validate_topic(&new).await.map(drop),
            false => self.create_topic(&new).await.map(drop),
        };
        match created {
            Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {}
            created => return created.map(|()| Vec::new()),
        }
        let resource = Resource::Topic(topic.name.clone());
        let configs = self.describe_configs(&resource).await?;
        let own = |name: &str| configs.iter().find(|config| config.name == name && config.source == Source::Topic);
        let mut operations = Vec::new();
        for (index, (name, value)) in topic.configs.iter().enumerate() {
            if own(name).is_none_or(|own| index < required && own.value.as_ref() != Some(value)) {
                operations.push((name.clone(), Operation::Set(value.clone())));
            }
        }
        if !operations.is_empty() {
            self.alter_configs(&resource, &operations, validate_only).await?;
        }
        Ok(configs)
    }

    /// The metadata of a topic that exists, although the broker that responds may not know it yet.
    async fn created_topic(&self, name: &str) -> Result<Topic> {
        self.retrying(|| async {
            self.topic(name).await.map_err(|error| match error {
                Error::UnknownTopic(_) => Error::no_leader(),
                other => other,
            })
        })
        .await
    }

    /// Sets the group's start in the partitions in which it has none, so that their jobs are counted and kept before the first worker
    /// comes. Returns the number of these partitions.
    async fn begin_queue(&self, name: &QueueName, topic: &Topic) -> Result<usize> {
        // Only the leaders know the queues that workers without a membership have begun.
        let actions = topic.partition_numbers().into_iter().map(|partition| (partition, QueueAction::Describe));
        let replies = self.run_commands(&name.group, topic, actions.collect_map()).await?.into_iter();
        let partitions: Vec<i32> =
            replies.filter(|(_, reply)| *reply == QueueReply::NoQueue).map(|(index, _)| index).collect();
        if partitions.is_empty() {
            return Ok(0);
        }
        let starts = self.list_offsets(&name.topic, &partitions, OffsetSpec::Earliest).await?.into_iter();
        let starts: ByPartition<i64> =
            starts.map(|(index, start)| (TopicPartition::new(&name.topic, index), start)).collect_map();
        self.begin_share_offsets(&name.group, &starts).await?;
        Ok(partitions.len())
    }

    /// Makes a queue that only its leaders know, as after a loss in `__consumer_offsets`, known to its group. It keeps its progress.
    pub(super) async fn relist_queue(&self, name: &QueueName, topic: &Topic) -> Result<()> {
        if self.share_offsets(&name.group).await?.iter().any(|offset| offset.name.topic == name.topic) {
            return Ok(());
        }

        let actions = topic.partition_numbers().into_iter().map(|partition| (partition, QueueAction::Describe));
        for (partition, reply) in self.run_commands(&name.group, topic, actions.collect_map()).await? {
            if let QueueReply::Status(status) = reply {
                let start = ByPartition::from([(TopicPartition::new(&name.topic, partition), status.start_offset.0)]);
                return self.begin_share_offsets(&name.group, &start).await;
            }
        }
        Ok(())
    }
}

fn conversion_warning(topic: &str, records: u64) -> Option<String> {
    let records = (records > 0).then(|| counted(records, "record is a job", "records are jobs"))?;
    Some(format!("topic {topic} was not a queue: its {records} now, and its other readers see all later jobs"))
}

/// Brokers reject compaction for a queue, but an earlier version or a change of their default may have brought it.
fn compaction_warning(topic: &str, configs: &[Config]) -> Option<String> {
    settings::is_compacted(configs)
        .then(|| format!("topic {topic} is compacted, which removes jobs: set its cleanup.policy=delete"))
}

fn expiry_warning(dead_letter_topic: &str, configs: &[Config]) -> Option<String> {
    let mut own =
        configs.iter().filter(|config| config.source == Source::Topic && config.value.as_deref() != Some("-1"));
    let limit = &own.find(|config| ["retention.ms", "retention.bytes"].contains(&config.name.as_str()))?.name;
    Some(format!("topic {dead_letter_topic} has its own {limit}, so dead jobs expire"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set_configs(queue: &NewQueue, own: &[&str]) -> Vec<String> {
        let config = |name: &&str| Config {
            name: (*name).to_owned(),
            value: Some("7".to_owned()),
            source: Source::Group,
            read_only: false,
            sensitive: false,
            synonyms: Vec::new(),
        };
        let shown = |(name, operation)| match operation {
            Operation::Set(value) => format!("{name}={value}"),
            Operation::Delete => format!("no {name}"),
            other => panic!("{other:?}"),
        };
        queue.group_configs(&Vec::from_iter(own.iter().map(config)), "dlq.g").into_iter().map(shown).collect()
    }

    #[test]
    fn defaults_do_not_replace_the_settings_of_a_group() {
        let queue = NewQueue::new(QueueName::new("jobs", None));
        let target = "errors.deadletterqueue.topic.name=dlq.g";
        assert_eq!(
            set_configs(&queue, &[]),
            [
                "share.auto.offset.reset=earliest",
                "share.isolation.level=read_committed",
                "share.retry.backoff.ms=2000",
                target,
                "share.assign.all.partitions=true",
                "share.delivery.strict=true"
            ]
        );
        let own = ["share.auto.offset.reset", "share.isolation.level", BACKOFF, ATTEMPTS];
        let own = [&own[..], &SAFEGUARDS].concat();
        assert_eq!(set_configs(&queue, &own), [target]);
        assert_eq!(
            set_configs(&NewQueue { attempts: Some(3), ..queue }, &own),
            ["share.delivery.count.limit=3", target, "no share.retry.enable"]
        );
    }

    #[test]
    fn a_default_is_restored_by_a_deletion() {
        let queue = |attempts, rate: &str, order_by_key| NewQueue {
            attempts: Some(attempts),
            rate: rate.parse().ok(),
            order_by_key: Some(order_by_key),
            ..NewQueue::new(QueueName::new("jobs", None))
        };
        let resettable = |queue: &NewQueue| {
            let all = set_configs(queue, &SAFEGUARDS).into_iter();
            Vec::from_iter(all.skip_while(|config| !config.starts_with(DEAD_LETTER_TOPIC)).skip(1))
        };
        let special = queue(1, "10/m", true);
        assert_eq!(
            resettable(&special),
            ["share.retry.enable=false", "share.delivery.rate.window.ms=60000", "share.key.order.enable=true"]
        );

        let plain = queue(3, "10", false);
        assert_eq!(
            resettable(&plain),
            ["no share.retry.enable", "no share.delivery.rate.window.ms", "no share.key.order.enable"]
        );
    }
}
