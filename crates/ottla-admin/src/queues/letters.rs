//! [`Letters`]: who decides whether a letter's job is dead.
//!
//! ```text
//!   log start      place                tracked_from                end
//!       |============|========================|======================|
//!         done with    dead, unless in the      dead if the leader of
//!                      place one by one         its queue says so
//! ```
//!
//! The letters before `tracked_from` are of older versions, or of queues that were deleted. The place also decides on those that
//! clients have written.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use futures_util::future::try_join3;
use ottla_base::{CollectMap as _, Offset, Uuid};
use ottla_client::offsets::{self, EpochOffset};
use ottla_protocol::dead::{DeadAction, Tally, tracked_from};
use ottla_protocol::queue::{QueueAction, QueueReply};
use ottla_protocol::redrive::{Place, TopicEpoch};

use super::dead::{about, fact};
use super::{LetterId, QueueName};
use crate::offsets::OffsetSpec;
use crate::records::Record;
use crate::topics::Topic;
use crate::{Admin, Error, Result};

/// The letters of a group.
#[derive(Debug)]
pub(super) struct Letters {
    pub(super) group: String,
    /// The dead-letter topic.
    pub(super) topic: Topic,
    pub(super) partitions: BTreeMap<i32, LetterPartition>,
    /// The group's topics in which queues track their dead jobs.
    pub(super) sources: Vec<Source>,
}

/// A partition of a dead-letter topic.
#[derive(Debug)]
pub(super) struct LetterPartition {
    /// The offsets in the log.
    pub(super) log: Range<i64>,
    pub(super) place: Place,
    /// [`i64::MAX`] if no queue tracks letters here.
    pub(super) tracked_from: i64,
}

/// A topic with jobs, and the tally of each of its partitions that has one.
#[derive(Debug)]
pub(super) struct Source {
    pub(super) topic: Topic,
    pub(super) tallies: BTreeMap<i32, Tally>,
}

impl LetterPartition {
    /// The offsets before the tracked ones, from the first that is not done with.
    pub(super) fn untracked(&self) -> Range<i64> {
        self.place.rest(&(self.log.start..self.log.end.min(self.tracked_from)))
    }

    /// Returns true if the leader of its queue decides on `letter`. Only brokers name the topic's id.
    pub(super) fn is_tracked(&self, letter: &Record) -> bool {
        letter.offset >= self.tracked_from && fact::<Uuid>(letter, "topic.id").is_some()
    }

    /// The place once it also has the letter `id` of `group`. Errors: it has that already, or is too large then.
    pub(super) fn place_with(&self, group: &str, id: LetterId) -> Result<Place> {
        if self.place.contains(id.offset) {
            return Err(id.unknown_in(group));
        }
        let mut place = self.place.clone();
        place.advance(self.log.start);
        if place.insert(id.offset) { Ok(place) } else { Err(super::Error::TooManySingleRedrives.into()) }
    }
}

impl Letters {
    pub(super) fn tallies(&self) -> impl Iterator<Item = &Tally> {
        self.sources.iter().flat_map(|source| source.tallies.values())
    }

    /// The queue that may track `letter`: its topic and its partition.
    pub(super) fn queue_of(&self, letter: &Record) -> Option<(&Topic, i32)> {
        let (topic, partition) = (fact::<String>(letter, "topic")?, fact(letter, "partition")?);
        let source = self.sources.iter().find(|source| source.topic.name == topic)?;

        let tally = source.tallies.get(&partition)?;
        let may_track = tally.partition.0 == letter.partition && tally.oldest? <= Offset(letter.offset);
        may_track.then_some((&source.topic, partition))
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
        let mut partitions = self.letter_partitions(&name.group, &topic).await?;

        // A queue begins to track before its first letter. So this comes after the ends, and covers every letter below them.
        let sources = self.sources(name).await?;
        for (partition, it) in &mut partitions {
            let tallies = sources.iter().flat_map(|source| source.tallies.values());
            it.tracked_from = tracked_from(tallies, *partition).unwrap_or(i64::MAX);
        }
        Ok(Letters { group: name.group.clone(), topic, partitions, sources })
    }

    /// Runs on each queue that has dead jobs the `action` for its tally, if there is one. Returns the tallies with the replies.
    pub(super) async fn run_on_dead(
        &self,
        letters: &Letters,
        action: impl Fn(&Tally) -> Option<DeadAction>,
    ) -> Result<Vec<(Tally, QueueReply)>> {
        let mut replies = Vec::new();
        for Source { topic, tallies } in &letters.sources {
            let with_dead = tallies.iter().filter(|(_, tally)| tally.count > 0);
            let actions =
                with_dead.filter_map(|(partition, tally)| Some((*partition, QueueAction::Dead(action(tally)?))));
            let actions = actions.collect_map();

            let of_topic = self.run_commands(&letters.group, topic, actions).await?;
            replies.extend(of_topic.into_iter().map(|(partition, reply)| (tallies[&partition], reply)));
        }
        Ok(replies)
    }

    /// Adds the tracked letter `id`, whose job is no longer dead, to the place. That decides only once its queue is deleted,
    /// so a failure is no error.
    pub(super) async fn note_in_place(&self, letters: &Letters, id: LetterId) {
        let place = letters.partitions.get(&id.partition).map(|it| it.place_with(&letters.group, id));
        if let Some(Ok(place)) = place {
            let _ = self.commit_place(&letters.group, &letters.topic.name, id.partition, &place).await;
        }
    }

    async fn sources(&self, name: &QueueName) -> Result<Vec<Source>> {
        let offsets = self.share_offsets(&name.group).await?;
        let topics = BTreeSet::from_iter(offsets.into_iter().map(|it| it.name.topic).chain([name.topic.clone()]));

        let mut sources = Vec::new();
        for topic in topics {
            let topic = match self.topic(&topic).await {
                Err(Error::UnknownTopic(_)) => continue,
                topic => topic?,
            };
            let statuses = self.statuses(name, &topic).await?;
            if !statuses.unavailable.is_empty() {
                return Err(about(&topic.name)(Error::no_leader()));
            }

            let tallies = statuses.known.into_iter().filter_map(|(partition, status)| Some((partition, status.dead?)));
            sources.push(Source { topic, tallies: tallies.collect_map() });
        }
        Ok(sources)
    }

    async fn letter_partitions(&self, group: &str, topic: &Topic) -> Result<BTreeMap<i32, LetterPartition>> {
        if topic.partitions.iter().any(|partition| partition.leader.is_none()) {
            return Err(about(&topic.name)(Error::no_leader()));
        }
        let partitions = topic.partition_numbers();
        let (starts, ends, mut places) = try_join3(
            self.list_offsets(&topic.name, &partitions, OffsetSpec::Earliest),
            async { Ok(offsets::ends(&self.cluster, &topic.name, &partitions).await?) },
            self.places(group, &topic.name, &partitions),
        )
        .await?;

        // This comes after the ends, so that a place gets no later epoch than it was checked in.
        let epochs = places.iter().filter_map(|(partition, place)| Some((*partition, place.leader_epoch(topic.id)?)));
        let epochs = epochs.collect_map();
        let epoch_ends = offsets::epoch_ends(&self.cluster, &topic.name, &epochs).await?;

        let mut found = BTreeMap::new();
        for (partition, EpochOffset { offset: end, leader_epoch }) in ends {
            let mut place = places.remove(&partition).unwrap_or_default();
            if let Some(epoch_end) = epoch_ends.get(&partition) {
                place.truncate(epoch_end.offset);
            }
            place.set_epoch(leader_epoch.map(|leader_epoch| TopicEpoch { topic_id: topic.id, leader_epoch }));

            let log = starts.get(&partition).map_or(end, |start| end.min(*start))..end;
            found.insert(partition, LetterPartition { log, place, tracked_from: i64::MAX });
        }
        Ok(found)
    }
}
