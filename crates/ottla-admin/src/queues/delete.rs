//! Deletes a queue: its topic, its dead-letter topic, and its group with its settings, as far as nothing else uses them.
//!
//! The settings name the dead-letter topic, so they go last, and a deletion that has failed midway can be repeated.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};
use ottla_client::Retry;
use ottla_protocol::ErrorCode;
use ottla_protocol::queue::{QueueAction, QueueReply};
use serde::Serialize;

use super::dead::about;
use super::describe::PARALLEL;
use super::settings::{self, TOPIC_FLAGS};
use super::{QueueName, QueueSettings};
use crate::configs::{Config, Operation, Resource, Source};
use crate::groups::GroupListing;
use crate::reports::{Doubt, Listing, Reader, ReaderKind};
use crate::{Admin, Error, Result, queues};

/// The plan for [`Admin::delete_queue`].
#[derive(Debug, Clone)]
pub struct QueueDeletion {
    name: QueueName,
    /// The parts that exist, in the order of their deletion.
    pub parts: Vec<QueuePart>,
    /// True if no other share group reads the topic.
    is_last_queue: bool,
}

/// A topic or a group that belongs to a queue.
#[derive(Debug, Clone, Serialize)]
pub struct QueuePart {
    /// Its role in the queue.
    pub kind: PartKind,
    /// Its name.
    pub name: String,
    /// The reason for which it stays; null if it is deleted.
    pub kept_because: Option<String>,
}

/// The role of a [`QueuePart`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PartKind {
    /// The topic with the jobs.
    Topic,
    /// The topic with the dead jobs.
    DeadLetterTopic,
    /// The share group, with its settings.
    Group,
}

/// The topics that a group uses.
#[derive(Default)]
struct Usage {
    is_share_group: bool,
    has_members: bool,
    topics: BTreeSet<String>,
    dead_letter_topic: Option<String>,
}

impl Admin {
    /// Finds the parts of a queue, or what is left of one. With `keeps_topic`, its topic stays in any case.
    ///
    /// Errors: [`queues::Error::UnknownQueue`], [`queues::Error::UnknownReaders`], [`Error::ActiveGroup`].
    pub async fn plan_queue_deletion(&self, name: &QueueName, keeps_topic: bool) -> Result<QueueDeletion> {
        // A coordinator that comes or goes during the listing is missing at one of these checks.
        self.check_readers_are_known(&name.topic).await?;
        let listings = self.list_groups().await?;
        self.check_readers_are_known(&name.topic).await?;

        let usages = stream::iter(listings).map(|listing| self.usage(listing));
        let mut others: BTreeMap<String, Usage> = usages.buffer_unordered(PARALLEL).try_collect().await?;

        let QueueSettings { dead_letter_topic, .. } = self.queue_settings(&name.group).await?;
        for topic in std::iter::once(&name.topic).chain(&dead_letter_topic) {
            self.add_unlisted_queues(topic, &mut others).await?;
        }

        let own = others.remove(&name.group);

        let topic_configs = self.configs_if_exists(&name.topic).await?;
        let has_flag = |flag: &str| topic_configs.as_deref().and_then(|it| settings::value(it, flag)) == Some(true);
        let is_job_topic = TOPIC_FLAGS.into_iter().any(has_flag);

        let has_group = own.as_ref().map_or(dead_letter_topic.is_some(), |own| own.is_share_group);
        let Usage { has_members, topics, .. } = own.unwrap_or_default();
        let other_topic = topics.iter().find(|topic| **topic != name.topic);
        if !has_group || (other_topic.is_some() && !topics.contains(&name.topic)) {
            return Err(queues::Error::UnknownQueue(name.clone()).into());
        }
        if has_members {
            return Err(Error::ActiveGroup(name.group.clone()));
        }

        let mut parts = Vec::new();
        let mut add =
            |kind, name: &str, kept_because| parts.push(QueuePart { kind, name: name.to_owned(), kept_because });
        if let Some(configs) = &topic_configs {
            let reasons =
                [(keeps_topic, "you asked to keep it"), (!is_job_topic, "it does not have the settings of a queue")];
            let reason = match reasons.into_iter().find(|(applies, _)| *applies) {
                Some((_, reason)) => Some(reason.to_owned()),
                None => self.other_use(&others, &name.topic, configs).await?,
            };
            add(PartKind::Topic, &name.topic, reason);
        }
        if let Some(topic) = dead_letter_topic.as_ref().filter(|_| other_topic.is_none())
            && let Some(configs) = self.configs_if_exists(topic).await?
        {
            add(PartKind::DeadLetterTopic, topic, self.other_use(&others, topic, &configs).await?);
        }
        add(PartKind::Group, &name.group, other_topic.map(|topic| format!("it also reads topic {topic}")));
        let is_last_queue = !others.values().any(|other| other.is_share_group && other.topics.contains(&name.topic));
        Ok(QueueDeletion { name: name.clone(), parts, is_last_queue })
    }

    /// Deletes the parts of a queue that `plan` does not keep, and the queue's traces in the others.
    pub async fn delete_queue(&self, plan: &QueueDeletion) -> Result<()> {
        for QueuePart { kind, name, kept_because } in &plan.parts {
            match (kind, kept_because) {
                (PartKind::Topic | PartKind::DeadLetterTopic, None) => {
                    self.delete_topics_or_fail(std::slice::from_ref(name)).await.map_err(about(name))?;
                }
                (PartKind::Topic, Some(_)) => self.leave_topic(plan).await.map_err(about(name))?,
                (PartKind::DeadLetterTopic, Some(_)) => {}
                (PartKind::Group, None) => {
                    self.delete_group_if_exists(name).await?;
                    self.delete_group_configs(name).await?;
                }
                (PartKind::Group, Some(_)) => self.forget_pause(&plan.name).await?,
            }
        }
        Ok(())
    }

    /// Waits until no reader can be missing from the lists. That matters also if `topic` stays: without its last queue,
    /// retention no longer waits for unfinished jobs.
    async fn check_readers_are_known(&self, topic: &str) -> Result<()> {
        let mut retry = Retry::within(self.timeout());
        while let Some(doubt) = self.doubt_about_readers().await? {
            if doubt.needs_operator() || !retry.pause().await {
                return Err(queues::Error::UnknownReaders { topic: topic.to_owned(), doubt }.into());
            }
        }
        Ok(())
    }

    /// Adds the queues of `topic` that only its leaders know, because `__consumer_offsets` has lost their groups.
    async fn add_unlisted_queues(&self, topic: &str, usages: &mut BTreeMap<String, Usage>) -> Result<()> {
        for group in self.groups_with_queues(topic).await? {
            if usages.get(&group).is_some_and(|usage| usage.topics.contains(topic)) {
                continue;
            }

            let dead_letter_topic = self.visible_settings(&group).await?.and_then(|it| it.dead_letter_topic);
            let usage =
                usages.entry(group).or_insert(Usage { is_share_group: true, dead_letter_topic, ..Usage::default() });
            usage.topics.insert(topic.to_owned());
        }
        Ok(())
    }

    async fn groups_with_queues(&self, topic: &str) -> Result<BTreeSet<String>> {
        let topic = match self.topic(topic).await {
            Err(Error::UnknownTopic(_)) => return Ok(BTreeSet::new()),
            topic => topic?,
        };
        let actions =
            Vec::from_iter(topic.partition_numbers().into_iter().map(|partition| (partition, QueueAction::ListGroups)));

        let mut groups = BTreeSet::new();
        for outcome in self.repeat_commands("", &topic, &actions, self.timeout()).await {
            if let QueueReply::Groups(found) = outcome.map_err(about(&topic.name))? {
                groups.extend(found);
            }
        }
        Ok(groups)
    }

    async fn usage(&self, listing: GroupListing) -> Result<(String, Usage)> {
        let group = &listing.group;
        let members = self.group_membership(group).await?.members;
        let mut usage =
            Usage { is_share_group: listing.is_share_group(), has_members: !members.is_empty(), ..Usage::default() };
        usage.topics.extend(members.into_iter().flat_map(|member| member.partitions.into_keys()));
        if usage.is_share_group {
            usage.topics.extend(self.share_offsets(group).await?.into_iter().map(|offset| offset.name.topic));
            usage.dead_letter_topic = self.visible_settings(group).await?.and_then(|it| it.dead_letter_topic);
        } else {
            usage.topics.extend(self.committed_offsets(group).await?.into_keys().map(|name| name.topic));
        }
        Ok((listing.group, usage))
    }

    /// The use that the `others` or Redis clients have for `topic`, which has `configs`, as a reason to keep it.
    async fn other_use(
        &self,
        others: &BTreeMap<String, Usage>,
        topic: &str,
        configs: &[Config],
    ) -> Result<Option<String>> {
        if settings::value(configs, "redis.stream") == Some(true) {
            return Ok(Some("it is a Redis stream".to_owned()));
        }
        let uses = |usage: &Usage| usage.topics.contains(topic) || usage.dead_letter_topic.as_deref() == Some(topic);
        match others.iter().find(|(_, usage)| uses(usage)) {
            Some((group, _)) => Ok(Some(format!("group {group} uses it"))),
            None => Ok(self.redis_group_of(topic).await?.map(|reader| format!("{reader} uses it"))),
        }
    }

    /// One of the Redis groups of `topic`; `None` only if all live brokers have reported that there is none.
    async fn redis_group_of(&self, topic: &str) -> Result<Option<Reader>> {
        let mut retry = Retry::within(self.timeout());
        loop {
            // A broker that is fenced only later may still have had the group's shard.
            let live = self.live_brokers().await?;
            let Listing { items, unresponsive } = self.list_readers(&[topic.to_owned()]).await?;
            if let Some(reader) = items.into_iter().find(|reader| reader.kind == ReaderKind::RedisGroup) {
                return Ok(Some(reader));
            }
            let Some(silent) = live.iter().find(|broker| unresponsive.contains(&broker.id)) else { return Ok(None) };
            if !retry.pause().await {
                let doubt = Doubt::NoReport(silent.id);
                return Err(queues::Error::UnknownReaders { topic: topic.to_owned(), doubt }.into());
            }
        }
    }

    async fn configs_if_exists(&self, topic: &str) -> Result<Option<Vec<Config>>> {
        match self.topic(topic).await {
            Ok(_) => self.describe_configs(&Resource::Topic(topic.to_owned())).await.map(Some),
            Err(Error::UnknownTopic(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Removes the queue from a topic that stays.
    async fn leave_topic(&self, plan: &QueueDeletion) -> Result<()> {
        let QueueName { topic, group } = &plan.name;
        // A group deletes only the queues that it knows.
        self.relist_queue(&plan.name, &self.topic(topic).await?).await?;

        // Retention would otherwise keep all records for a queue that never comes.
        if plan.is_last_queue {
            let operations = TOPIC_FLAGS.map(|name| (name.to_owned(), Operation::Delete));
            self.alter_configs(&Resource::Topic(topic.clone()), &operations, false).await?;
        }
        if plan.parts.iter().any(|part| part.kind == PartKind::Group && part.kept_because.is_some()) {
            let outcome = self.delete_share_offsets(group, std::slice::from_ref(topic)).await?.pop();
            if let Some((_, Some(rejection))) = outcome {
                return Err(rejection.into());
            }
        }
        Ok(())
    }

    async fn delete_group_if_exists(&self, group: &str) -> Result<()> {
        let rejection = self.delete_group(group).await?.filter(|it| it.code() != Some(ErrorCode::GroupIdNotFound));
        rejection.map_or(Ok(()), |rejection| Err(Error::from(rejection).about(format!("group {group}"))))
    }

    async fn delete_group_configs(&self, group: &str) -> Result<()> {
        let group = Resource::Group(group.to_owned());
        let own = self.describe_configs(&group).await?.into_iter().filter(|config| config.source == Source::Group);
        let operations = Vec::from_iter(own.map(|config| (config.name, Operation::Delete)));
        self.alter_configs(&group, &operations, false).await
    }
}
