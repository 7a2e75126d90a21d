//! [`Letters`]: the dead-letter topic of a group, and the queues that know which of its letters are of dead jobs. All others are plain
//! records.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use futures_util::future::try_join;
use ottla_base::{CollectMap as _, Offset};
use ottla_client::Retry;
use ottla_protocol::ErrorCode;
use ottla_protocol::adoption::Adoption;
use ottla_protocol::dead::{DeadAction, Tally};
use ottla_protocol::messages::StrBytes;
use ottla_protocol::queue::{QueueAction, QueueReply};

use super::dead::about;
use super::{LetterId, QueueName};
use crate::offsets::OffsetSpec;
use crate::topics::Topic;
use crate::{Admin, Error, Rejection, Result};

/// The letters of a group.
#[derive(Debug)]
pub(super) struct Letters {
    pub(super) group: String,
    /// The dead-letter topic.
    pub(super) topic: Topic,
    /// The offsets in each of its partitions.
    pub(super) logs: BTreeMap<i32, Range<i64>>,
    sources: Vec<Source>,
}

/// A topic with jobs, and the tally of each of its partitions that has dead ones.
#[derive(Debug)]
struct Source {
    topic: Topic,
    tallies: BTreeMap<i32, Tally>,
}

/// A queue that has dead jobs.
#[derive(Debug, Clone, Copy)]
pub(super) struct DeadQueue<'a> {
    pub(super) topic: &'a Topic,
    pub(super) partition: i32,
    pub(super) tally: Tally,
}

impl Letters {
    pub(super) fn queues(&self) -> impl Iterator<Item = DeadQueue<'_>> {
        self.sources.iter().flat_map(|Source { topic, tallies }| {
            tallies.iter().map(move |(&partition, &tally)| DeadQueue { topic, partition, tally })
        })
    }

    /// The offsets in the log among which a queue with `tally` has the letters of its dead jobs.
    pub(super) fn offsets_of(&self, tally: &Tally) -> Option<Range<i64>> {
        let log = self.logs.get(&tally.partition.0)?;
        Some(log.start.max(tally.oldest?.0)..log.end)
    }
}

impl Admin {
    /// The letters of the queue's group. Errors: [`NoDeadLetterTopic`](super::Error::NoDeadLetterTopic); a partition is offline.
    pub(super) async fn letters(&self, name: &QueueName) -> Result<Letters> {
        self.letters_in(name, &self.dead_letter_topic(&name.group).await?).await
    }

    /// The same, for a caller that knows the dead-letter `topic`.
    pub(super) async fn letters_in(&self, name: &QueueName, topic: &str) -> Result<Letters> {
        let topic = self.topic(topic).await.map_err(about(topic))?;
        let logs = self.letter_logs(&topic).await?;

        let offsets = self.share_offsets(&name.group).await?;
        let mut sources = Vec::new();
        for topic in BTreeSet::from_iter(offsets.into_iter().map(|it| it.name.topic).chain([name.topic.clone()])) {
            match self.topic(&topic).await {
                Err(Error::UnknownTopic(_)) => {}
                topic => sources.push(self.source(name, topic?).await?),
            }
        }
        Ok(Letters { group: name.group.clone(), topic, logs, sources })
    }

    /// Runs on each queue that has dead jobs the `action` for its tally, if there is one.
    pub(super) async fn run_on_dead<'a>(
        &self,
        letters: &'a Letters,
        action: impl Fn(&Tally) -> Option<DeadAction>,
    ) -> Result<Vec<(DeadQueue<'a>, QueueReply)>> {
        let mut replies = Vec::new();
        for Source { topic, tallies } in &letters.sources {
            let actions =
                tallies.iter().filter_map(|(partition, tally)| Some((*partition, QueueAction::Dead(action(tally)?))));
            let actions = actions.collect_map();

            for (partition, reply) in self.run_commands(&letters.group, topic, actions).await? {
                replies.push((DeadQueue { topic, partition, tally: tallies[&partition] }, reply));
            }
        }
        Ok(replies)
    }

    /// The queue in which the job of the letter `id` is dead. Errors: [`UnknownDeadJob`](super::Error::UnknownDeadJob).
    pub(super) async fn queue_of<'a>(&self, letters: &'a Letters, id: LetterId) -> Result<DeadQueue<'a>> {
        let list = |tally: &Tally| {
            let may_have = tally.partition.0 == id.partition && letters.offsets_of(tally)?.contains(&id.offset);
            may_have.then(|| DeadAction::List { letters: Offset(id.offset)..Offset(id.offset + 1), count: 0 })
        };
        let mut replies = self.run_on_dead(letters, list).await?.into_iter();

        let found = replies.find(|(_, reply)| matches!(reply, QueueReply::Letters { count: 1.., .. }));
        found.map(|(queue, _)| queue).ok_or_else(|| id.unknown_in(&letters.group))
    }

    async fn source(&self, name: &QueueName, topic: Topic) -> Result<Source> {
        let mut retry = Retry::within(self.timeout());
        loop {
            let statuses = self.statuses(name, &topic).await?;
            if !statuses.unavailable.is_empty() {
                return Err(about(&topic.name)(Error::no_leader()));
            }

            if statuses.known.iter().all(|(_, status)| status.adoption != Adoption::Running) {
                let tallies = statuses.known.into_iter().filter_map(|(index, status)| Some((index, status.dead?)));
                return Ok(Source { topic, tallies: tallies.filter(|(_, tally)| tally.count > 0).collect_map() });
            }
            if !retry.pause().await {
                let message = StrBytes::from_static_str("its queue is still reading its dead letters after an upgrade");
                Rejection::check(ErrorCode::CoordinatorLoadInProgress.code(), Some(&message))
                    .map_err(|rejection| about(&topic.name)(rejection.into()))?;
            }
        }
    }

    async fn letter_logs(&self, topic: &Topic) -> Result<BTreeMap<i32, Range<i64>>> {
        if topic.partitions.iter().any(|partition| partition.leader.is_none()) {
            return Err(about(&topic.name)(Error::no_leader()));
        }
        let partitions = topic.partition_numbers();
        let (starts, ends) = try_join(
            self.list_offsets(&topic.name, &partitions, OffsetSpec::Earliest),
            self.list_offsets(&topic.name, &partitions, OffsetSpec::Latest),
        )
        .await?;

        let log =
            |(partition, end): (i32, i64)| (partition, starts.get(&partition).map_or(end, |it| end.min(*it))..end);
        Ok(ends.into_iter().map(log).collect_map())
    }
}
