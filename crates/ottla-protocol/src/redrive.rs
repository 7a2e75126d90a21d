//! [`Place`]: the letters in a partition of a dead-letter topic that a group is done with, because they were redriven or purged.
//! It decides only on letters that no queue [tracks](crate::dead::Tally): those of older versions, of deleted queues and of clients.
//!
//! It is the committed offset of the consumer group `GROUP.redrive`, and never expires. **Its metadata is stored**: the distances from that
//! offset of the later letters that were redriven one by one, in decimal, and then its [`TopicEpoch`], with commas between them, as in
//! `2,5,7@TOPIC_ID`. The first format has no epoch. The commit's own field cannot hold it: no version has both that and a retention.

use std::collections::BTreeSet;
use std::ops::Range;

use ottla_base::Uuid;

/// The default of `offset.metadata.max.bytes`.
const METADATA_BYTES_MAX: usize = 4096;

/// The letters that are done with.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Place {
    /// All letters before this offset.
    next: i64,
    /// Single letters after it.
    singles: BTreeSet<i64>,
    /// The epoch whose leader had all these letters. After an unclean election, other letters may have their offsets.
    epoch: Option<TopicEpoch>,
}

/// A leader epoch, and the topic in which it counts. A mirror copies places, and has epochs of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicEpoch {
    /// The id of the dead-letter topic.
    pub topic_id: Uuid,
    /// The leader epoch.
    pub leader_epoch: i32,
}

impl Place {
    /// The offsets of `log` from the first letter that is not done with.
    pub fn rest(&self, log: &Range<i64>) -> Range<i64> {
        self.next.max(log.start).min(log.end)..log.end
    }

    /// The number of offsets in `log` that are not done with.
    pub fn count_left(&self, log: &Range<i64>) -> u64 {
        let rest = self.rest(log);
        rest.end.abs_diff(rest.start) - self.singles.range(rest).count() as u64
    }

    /// True if the letter at `offset` is done with.
    pub fn contains(&self, offset: i64) -> bool {
        offset < self.next || self.singles.contains(&offset)
    }

    /// Adds all letters before `offset`.
    pub fn advance(&mut self, offset: i64) {
        self.next = self.next.max(offset);
        self.singles = self.singles.split_off(&self.next);
        while self.singles.remove(&self.next) {
            self.next += 1;
        }
    }

    /// Adds one letter. Returns false if the place is then too large to be committed.
    #[must_use]
    pub fn insert(&mut self, offset: i64) -> bool {
        self.singles.insert(offset);
        self.advance(self.next);
        self.encode(self.epoch).len() <= METADATA_BYTES_MAX
    }

    /// The letters of both places; `None` unless they have the same epoch, without which equal offsets may be different letters.
    pub fn union(mut self, other: Place) -> Option<Place> {
        self.epoch.filter(|epoch| other.epoch == Some(*epoch))?;
        self.singles.extend(other.singles);
        self.advance(other.next);
        Some(self)
    }

    /// The leader epoch at whose end the place must be [truncated](Place::truncate) before it is used, if it has one in this topic.
    pub fn leader_epoch(&self, topic_id: Uuid) -> Option<i32> {
        self.epoch.filter(|epoch| epoch.topic_id == topic_id).map(|epoch| epoch.leader_epoch)
    }

    /// Forgets the letters from `end` on, whose offsets belong to others now.
    pub fn truncate(&mut self, end: i64) {
        self.next = self.next.min(end);
        self.singles.retain(|offset| *offset < end);
    }

    /// Notes that the offsets are those of the leader of `epoch`.
    pub fn set_epoch(&mut self, epoch: Option<TopicEpoch>) {
        self.epoch = epoch;
    }

    /// The place that a committed offset stands for.
    pub fn read(offset: i64, metadata: &str) -> Place {
        let next = offset.max(0);
        let distances = metadata.split(',').filter_map(|distance| distance.parse::<u32>().ok());
        let singles = distances.map(|distance| next.saturating_add(distance.into())).collect();
        Place { next, singles, epoch: metadata.split(',').find_map(TopicEpoch::parse) }
    }

    /// The offset to commit.
    pub fn offset(&self) -> i64 {
        self.next
    }

    /// The metadata to commit.
    pub fn metadata(&self) -> String {
        let metadata = self.encode(self.epoch);
        // A place without an epoch may have no room for one.
        if metadata.len() > METADATA_BYTES_MAX {
            return self.encode(None);
        }
        metadata
    }

    fn encode(&self, epoch: Option<TopicEpoch>) -> String {
        let distances = self.singles.iter().map(|offset| (offset - self.next).to_string());
        let epoch = epoch.map(|TopicEpoch { topic_id, leader_epoch }| format!("{leader_epoch}@{topic_id}"));
        Vec::from_iter(distances.chain(epoch)).join(",")
    }
}

impl TopicEpoch {
    fn parse(text: &str) -> Option<TopicEpoch> {
        let (leader_epoch, topic_id) = text.split_once('@')?;
        Some(TopicEpoch { topic_id: topic_id.parse().ok()?, leader_epoch: leader_epoch.parse().ok()? })
    }
}

/// The consumer group that holds the places of `share_group`.
pub fn place_group(share_group: &str) -> String {
    format!("{share_group}.redrive")
}

/// The inverse of [`place_group`].
pub fn group_of_place(group: &str) -> Option<&str> {
    group.strip_suffix(".redrive")
}

#[cfg(test)]
mod tests {
    use super::*;

    const EPOCH: TopicEpoch = TopicEpoch { topic_id: Uuid([7; 16]), leader_epoch: 3 };

    #[test]
    fn single_letters_are_remembered_until_the_place_reaches_them() {
        let mut place = Place::read(10, "");
        assert!(place.insert(12));
        assert!(place.insert(15));
        assert_eq!((place.metadata().as_str(), place.count_left(&(0..20))), ("2,5", 8));
        assert_eq!(Place::read(10, "2,5"), place);
        assert_eq!([9, 10, 12].map(|offset| place.contains(offset)), [true, false, true]);

        assert!(place.insert(11));
        assert!(place.insert(10));
        assert_eq!(place, Place::read(13, "2"));
        place.advance(18);
        assert_eq!(place, Place::read(18, ""));
    }

    #[test]
    fn places_of_one_epoch_add_up_in_any_order() {
        let place = |offset, singles: &str| Place::read(offset, &format!("{singles},3@{}", EPOCH.topic_id));
        assert_eq!(place(10, "2,5").union(place(12, "4")), Some(place(13, "2,3")));
        assert_eq!(place(12, "4").union(place(10, "2,5")), Some(place(13, "2,3")));

        // An operator's reset has no epoch.
        assert_eq!(Place::read(0, "").union(place(10, "2")), None);
        assert_eq!(Place::read(0, "").union(Place::read(5, "")), None);
    }

    #[test]
    fn only_letters_in_the_log_are_counted() {
        let place = Place::read(10, "2,5");
        assert_eq!([14..20, 0..4, 30..30].map(|log| place.count_left(&log)), [5, 0, 0]);
    }

    #[test]
    fn the_metadata_has_a_limit() {
        let mut place = Place::default();
        assert_eq!((1..).find(|offset| !place.insert(*offset)), Some(1041));
    }

    #[test]
    fn the_epoch_is_stored_and_counts_only_in_its_topic() {
        let mut place = Place::read(10, "2,5");
        assert_eq!(place.leader_epoch(EPOCH.topic_id), None);

        place.set_epoch(Some(EPOCH));
        assert_eq!(place.metadata(), format!("2,5,3@{}", EPOCH.topic_id));
        assert_eq!(Place::read(10, &place.metadata()), place);
        assert_eq!([EPOCH.topic_id, Uuid([8; 16])].map(|id| place.leader_epoch(id)), [Some(3), None]);
    }

    #[test]
    fn letters_at_reused_offsets_are_not_done_with() {
        let left_after = |end| {
            let mut place = Place::read(10, "2,5");
            place.truncate(end);
            place.count_left(&(0..20))
        };
        assert_eq!([4, 10, 13, 16].map(left_after), [16, 10, 9, 8]);
    }

    #[test]
    fn a_full_place_without_an_epoch_can_still_be_committed() {
        let mut place = Place::default();
        assert!((1..=1040).all(|offset| place.insert(offset)));
        let full = place.metadata();

        place.set_epoch(Some(EPOCH));
        assert_eq!(place.metadata(), full);
    }
}
