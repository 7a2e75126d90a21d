//! [`Place`]: the letters in a partition of a dead-letter topic that a group is done with, because they were redriven or purged.
//!
//! It is the committed offset of the consumer group `GROUP.redrive`, and never expires. **Its metadata is stored**: the distances from that
//! offset of the later letters that were redriven one by one, in decimal, with commas between them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};

use ottla_client::{group_id, topic_name};
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use ottla_protocol::messages::{OffsetCommitRequest, OffsetFetchRequest, StrBytes};

use crate::{Admin, Rejection, Result, queues};

const FETCH_VERSIONS: RangeInclusive<i16> = 2..=7;

/// The versions in which a commit can say how long it is kept. Otherwise all letters would be dead again after a week.
const COMMIT_VERSIONS: RangeInclusive<i16> = 2..=4;

/// A thousand years.
const RETENTION_MS: i64 = 1000 * 365 * 86_400_000;

/// The default of `offset.metadata.max.bytes`.
const METADATA_BYTES_MAX: usize = 4096;

/// The letters that are done with.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Place {
    /// All letters before this offset.
    next: i64,
    /// Single letters after it.
    singles: BTreeSet<i64>,
}

impl Place {
    /// The offsets of `log` from the first letter that is not done with.
    pub(super) fn rest(&self, log: &Range<i64>) -> Range<i64> {
        self.next.clamp(log.start, log.end)..log.end
    }

    /// The number of offsets in `log` that are not done with.
    pub(super) fn count_left(&self, log: &Range<i64>) -> u64 {
        let rest = self.rest(log);
        rest.end.abs_diff(rest.start) - self.singles.range(rest).count() as u64
    }

    pub(super) fn contains(&self, offset: i64) -> bool {
        offset < self.next || self.singles.contains(&offset)
    }

    /// Adds all letters before `offset`.
    pub(super) fn advance(&mut self, offset: i64) {
        self.next = self.next.max(offset);
        self.singles = self.singles.split_off(&self.next);
        while self.singles.remove(&self.next) {
            self.next += 1;
        }
    }

    /// Adds one letter. Errors: [`queues::Error::TooManySingleRedrives`].
    pub(super) fn insert(&mut self, offset: i64) -> Result<(), queues::Error> {
        self.singles.insert(offset);
        self.advance(self.next);
        if self.metadata().len() > METADATA_BYTES_MAX { Err(queues::Error::TooManySingleRedrives) } else { Ok(()) }
    }

    fn read(next: i64, metadata: &str) -> Place {
        let distances = metadata.split(',').filter_map(|distance| distance.parse::<u32>().ok());
        Place { next, singles: distances.map(|distance| next.saturating_add(distance.into())).collect() }
    }

    fn metadata(&self) -> String {
        Vec::from_iter(self.singles.iter().map(|offset| (offset - self.next).to_string())).join(",")
    }
}

impl Admin {
    /// The places of `group` in `partitions` of its dead-letter `topic`. One that was never committed is at the beginning.
    pub(super) async fn places(&self, group: &str, topic: &str, partitions: &[i32]) -> Result<BTreeMap<i32, Place>> {
        let (group, topic) = (place_group(group), OffsetFetchRequestTopic::default().with_name(topic_name(topic)));
        let request = OffsetFetchRequest::default()
            .with_group_id(group_id(&group))
            .with_topics(Some(vec![topic.with_partition_indexes(partitions.to_vec())]));
        self.retrying(|| async {
            let response = self.connect_to_group_coordinator(&group).await?.call(FETCH_VERSIONS, &request).await?;
            Rejection::check(response.error_code, None)?;
            let mut places = BTreeMap::new();
            for committed in response.topics.iter().flat_map(|topic| &topic.partitions) {
                Rejection::check(committed.error_code, None)?;
                let metadata = committed.metadata.as_ref().map_or("", StrBytes::as_str);
                places.insert(committed.partition_index, Place::read(committed.committed_offset.max(0), metadata));
            }
            Ok(places)
        })
        .await
        .map_err(|error| error.about(format!("group {group}")))
    }

    pub(super) async fn commit_place(&self, group: &str, topic: &str, partition: i32, place: &Place) -> Result<()> {
        let group = place_group(group);
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(partition)
            .with_committed_offset(place.next)
            .with_committed_metadata(Some(StrBytes::from_string(place.metadata())));
        let request = OffsetCommitRequest::default()
            .with_group_id(group_id(&group))
            .with_generation_id_or_member_epoch(-1)
            .with_retention_time_ms(RETENTION_MS)
            .with_topics(vec![
                OffsetCommitRequestTopic::default().with_name(topic_name(topic)).with_partitions(vec![partition]),
            ]);
        self.retrying(|| async {
            let response = self.connect_to_group_coordinator(&group).await?.call(COMMIT_VERSIONS, &request).await?;
            for committed in response.topics.iter().flat_map(|topic| &topic.partitions) {
                Rejection::check(committed.error_code, None)?;
            }
            Ok(())
        })
        .await
        .map_err(|error| error.about(format!("group {group}")))
    }
}

fn place_group(group: &str) -> String {
    format!("{group}.redrive")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_letters_are_remembered_until_the_place_reaches_them() {
        let mut place = Place::read(10, "");
        place.insert(12).unwrap();
        place.insert(15).unwrap();
        assert_eq!((place.metadata().as_str(), place.count_left(&(0..20))), ("2,5", 8));
        assert_eq!(Place::read(10, "2,5"), place);
        assert_eq!([9, 10, 12].map(|offset| place.contains(offset)), [true, false, true]);

        place.insert(11).unwrap();
        place.insert(10).unwrap();
        assert_eq!(place, Place::read(13, "2"));
        place.advance(18);
        assert_eq!(place, Place::read(18, ""));
    }

    #[test]
    fn only_letters_in_the_log_are_counted() {
        let place = Place::read(10, "2,5");
        assert_eq!([14..20, 0..4, 30..30].map(|log| place.count_left(&log)), [5, 0, 0]);
    }

    #[test]
    fn the_metadata_has_a_limit() {
        let mut place = Place::default();
        assert_eq!((1..).find(|offset| place.insert(*offset).is_err()), Some(1041));
    }
}
