//! [`Growth`]: the effect of added partitions on a topic's keys and readers.
//!
//! A group has no committed offset in a new partition. With the default `auto.offset.reset=latest` it skips all that is
//! written there before it is assigned the partition. A queue skips nothing: its coordinator starts it at offset 0.

use std::ops::Range;

use ottla_client::Retry;
use ottla_protocol::ErrorCode;
use schemars::JsonSchema;
use serde::Serialize;

use crate::reports::{Reader, ReaderKind};
use crate::text::{first_few, list, with_causes};
use crate::{Admin, ByPartition, Result, TopicPartition};

/// The consequences of adding partitions to a topic.
#[derive(Debug)]
pub struct Growth {
    /// The consumer groups with committed offsets in the topic.
    pub groups: Vec<GroupAtRisk>,
    topic: String,
    added: Range<i32>,
    redis_groups: Vec<String>,
    /// The ids of Kafka Streams applications that have internal topics.
    applications: Vec<String>,
    has_queue: bool,
    /// False if a broker has not reported its groups.
    is_complete: bool,
}

/// A group that may skip the first records of new partitions.
#[derive(Debug, Serialize, JsonSchema)]
pub struct GroupAtRisk {
    /// The group's id.
    pub group: String,
    /// True if it has members. Only they can commit offsets then.
    pub active: bool,
    /// True once it has committed offsets in the new partitions.
    pub started: bool,
    /// The reason why those could not be committed.
    pub error: Option<String>,
}

impl Admin {
    /// Finds the readers that growing `topic` to `count` partitions affects; `None` if it has as many. Changes nothing.
    pub async fn plan_growth(&self, topic: &str, count: Option<i32>) -> Result<Option<Growth>> {
        let Some(count) = count else { return Ok(None) };
        let added = i32::try_from(self.topic(topic).await?.partitions.len()).unwrap_or(i32::MAX)..count;
        if added.is_empty() {
            return Ok(None);
        }
        let listing = self.list_readers(&[topic.to_owned()]).await.ok();
        let is_complete = listing.as_ref().is_some_and(|listing| listing.unresponsive.is_empty());
        let mut growth = Growth {
            groups: Vec::new(),
            topic: topic.to_owned(),
            added,
            redis_groups: Vec::new(),
            applications: Vec::new(),
            has_queue: false,
            is_complete,
        };
        for Reader { kind, group, members, .. } in listing.into_iter().flat_map(|listing| listing.items) {
            match kind {
                ReaderKind::Group => {
                    growth.groups.push(GroupAtRisk { group, active: members > Some(0), started: false, error: None });
                }
                ReaderKind::Queue => growth.has_queue = true,
                ReaderKind::RedisGroup => growth.redis_groups.push(group.escape_debug().to_string()),
            }
        }
        growth.redis_groups.dedup();

        let topics = if growth.groups.is_empty() { Vec::new() } else { self.list_topics().await? };
        let ids = growth.groups.iter().map(|it| &it.group);
        let applications = ids.filter(|id| topics.iter().any(|topic| is_internal_topic_of(&topic.name, id)));
        growth.applications = applications.map(|id| id.escape_debug().to_string()).collect();
        Ok(Some(growth))
    }

    /// Commits offset 0 in the new partitions, which must exist by now, for each group without members. Notes the
    /// outcomes in `growth`.
    pub async fn start_groups(&self, growth: &mut Growth) {
        for group in &mut growth.groups {
            match self.start_group(&group.group, &growth.topic, growth.added.clone()).await {
                Ok(()) => group.started = true,
                Err(crate::Error::ActiveGroup(_)) => group.active = true,
                Err(error) => group.error = Some(with_causes(&error)),
            }
        }
    }

    async fn start_group(&self, group: &str, topic: &str, added: Range<i32>) -> Result<()> {
        let committed = self.committed_offsets(group).await?;
        let mut offsets = ByPartition::from_iter(added.map(|partition| (TopicPartition::new(topic, partition), 0)));
        offsets.retain(|name, _| !committed.contains_key(name));
        let mut retry = Retry::within(self.timeout());
        loop {
            let outcome = self.commit_offsets(group, &offsets).await;
            // The coordinator may not have learnt of the partitions yet.
            let is_early = outcome.as_ref().is_err_and(|it| it.code() == Some(ErrorCode::UnknownTopicOrPartition));
            if !is_early || !retry.pause().await {
                return outcome;
            }
        }
    }
}

impl Growth {
    /// The new partitions, as `orders:4,5`.
    pub fn selection(&self) -> String {
        format!("{}:{}", self.topic, list(&Vec::from_iter(self.added.clone())))
    }

    /// The ids of the groups that meet `condition`, with commas between them; `None` if there is none.
    pub fn names(&self, condition: impl Fn(&GroupAtRisk) -> bool) -> Option<String> {
        let groups = self.groups.iter().filter(|group| condition(group));
        let names = Vec::from_iter(groups.map(|it| it.group.escape_debug().to_string()));
        (!names.is_empty()).then(|| names.join(", "))
    }

    /// A sentence for each risk. That of stopped groups is left out if they `are_started`.
    pub fn warnings(&self, are_started: bool) -> Vec<String> {
        let topic = &self.topic;
        let keys = format!(
            "about {}% of the keys of {topic} move to another partition, so a key's new records may be read before its \
             old ones",
            moved_percent(self.added.start, self.added.end)
        );
        let skips = |which: &str, until: &str, names: String| {
            format!(
                "with auto.offset.reset=latest, the default, these {which} groups skip the records that reach the new \
                 partitions before {until}: {names}"
            )
        };
        let stopped =
            self.names(|it| it.can_start() && !are_started).map(|it| skips("stopped", "they start again", it));
        let active = self.names(|it| it.active && !it.started).map(|it| skips("running", "their next rebalance", it));
        let redis = (!self.redis_groups.is_empty()).then(|| {
            format!(
                "each partition is a Redis stream of its own, such as {topic}#0, and these Redis groups do not read the \
                 new ones: {}",
                first_few(&self.redis_groups)
            )
        });
        let streams = (!self.applications.is_empty()).then(|| {
            format!(
                "the internal topics of these Kafka Streams applications do not grow, so they may fail until they are reset with \
                 kafka-streams-application-reset.sh: {}",
                first_few(&self.applications)
            )
        });
        let queue = self.has_queue.then(|| {
            format!(
                "{topic} is a queue: with order by key, a moved key's new jobs may run before or beside its old ones; and a \
                 moved unique id is not recognized, so its job may be added again"
            )
        });
        let unknown =
            (!self.is_complete).then(|| "not all brokers reported their groups, so more may be at risk".to_owned());
        [Some(keys), streams, queue, stopped, active, redis, unknown].into_iter().flatten().collect()
    }

    /// A sentence for each group that [`Admin::start_groups`] has failed for.
    pub fn failures(&self) -> Vec<String> {
        let failure = |it: &GroupAtRisk| {
            Some(format!(
                "group {} was not started in the new partitions: {}",
                it.group.escape_debug(),
                it.error.as_ref()?
            ))
        };
        self.groups.iter().filter_map(failure).collect()
    }
}

impl GroupAtRisk {
    /// Returns true if [`Admin::start_groups`] would help the group.
    pub fn can_start(&self) -> bool {
        !self.active && !self.started
    }
}

/// True for the names that Kafka Streams gives to the topics of an application, whatever its group protocol.
fn is_internal_topic_of(topic: &str, application_id: &str) -> bool {
    let own = topic.strip_prefix(application_id).and_then(|rest| rest.strip_prefix('-'));
    own.is_some_and(|own| own.ends_with("-changelog") || own.ends_with("-repartition"))
}

/// The share of hashes whose remainder changes with the partition count. Of every `after`, `gcd(before, after)` keep
/// it.
fn moved_percent(before: i32, after: i32) -> i64 {
    let gcd = (1..=before).rev().find(|divisor| before % divisor == 0 && after % divisor == 0).unwrap_or(1);
    i64::from(after - gcd) * 100 / i64::from(after)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_share_of_moved_keys_is_that_of_all_hashes() {
        for (before, after) in [(1, 2), (2, 4), (3, 4), (6, 9), (12, 13)] {
            let moved = (0..before * after).filter(|hash| hash % before != hash % after).count() as i64;
            assert_eq!(moved_percent(before, after), moved * 100 / i64::from(before * after));
        }
    }
}
