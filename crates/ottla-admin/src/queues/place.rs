//! Fetches and commits the [`Place`] of a group in its dead-letter topic.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_client::{group_id, topic_name};
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use ottla_protocol::messages::{OffsetCommitRequest, OffsetFetchRequest, StrBytes};
use ottla_protocol::redrive::{Place, place_group};

use super::dead::needing;
use crate::{Admin, Rejection, Result};

const FETCH_VERSIONS: RangeInclusive<i16> = 2..=7;

/// The versions in which a commit can say how long it is kept. Otherwise all letters would be dead again after a week.
const COMMIT_VERSIONS: RangeInclusive<i16> = 2..=4;

/// A thousand years.
const RETENTION_MS: i64 = 1000 * 365 * 86_400_000;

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
                places.insert(committed.partition_index, Place::read(committed.committed_offset, metadata));
            }
            Ok(places)
        })
        .await
        .map_err(needing("DESCRIBE", format!("group {group}")))
    }

    pub(super) async fn commit_place(&self, group: &str, topic: &str, partition: i32, place: &Place) -> Result<()> {
        let group = place_group(group);
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(partition)
            .with_committed_offset(place.offset())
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
        .map_err(needing("READ", format!("group {group} and topic {topic}")))
    }
}
