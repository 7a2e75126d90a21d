//! OffsetCommit and TxnOffsetCommit: the decision on which offsets are accepted, and their records.
//!
//! Source: Kafka `OffsetMetadataManager.commitOffset`.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{LeaderEpoch, Offset, Timestamp, TopicId, TopicPartition};

use super::Decision;
use crate::record::{CommittedOffset, Record, STRING_LEN_MAX};
use crate::{Config, Error, Topics};

/// An OffsetCommit request, or the offsets of a TxnOffsetCommit request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitOffsets {
    /// The group.
    pub group_id: String,
    /// The member; empty for a consumer that assigns its partitions itself, and for an administrator.
    pub member_id: String,
    /// The `group.instance.id` of a static member.
    pub group_instance_id: Option<String>,
    /// The generation that the member has joined; negative without one. Such a commit is accepted only while the group has no members.
    pub generation_id: i32,
    /// The time for which the offsets are kept, in place of the settings (versions 2 to 4).
    pub retention: Option<Duration>,
    /// The offsets. The caller makes sure that their partitions exist.
    pub offsets: Vec<OffsetToCommit>,
}

/// One offset of a [`CommitOffsets`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetToCommit {
    /// The partition.
    pub topic_partition: TopicPartition,
    /// The id of the topic that has the name now.
    pub topic_id: Option<TopicId>,
    /// The next offset to read.
    pub offset: Offset,
    /// The leader epoch of the last record that was read, if the client sent it.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The metadata that the client stores with the offset.
    pub metadata: String,
}

impl CommitOffsets {
    /// Returns one result for each offset, and the records of those that are accepted.
    pub(crate) fn decide(&self, config: &Config, now: Timestamp) -> Result<Decision, Error> {
        if self.group_id.len() > STRING_LEN_MAX {
            return Err(Error::FieldTooLong { field: "group id" });
        }

        // By a slow clock, the commit would pass for one from before the recovery, and its group would be rewound.
        let now = now.max(config.cluster.recovered_at());
        let topics = config.cluster.topics();
        let group_id: Arc<str> = self.group_id.as_str().into();
        let mut records = Vec::with_capacity(self.offsets.len());
        let results = self.offsets.iter().map(|offset| {
            check_metadata(&offset.metadata, config)?;
            records.push(Record::OffsetCommit {
                group_id: group_id.clone(),
                topic_partition: offset.topic_partition.clone(),
                value: Some(self.committed(offset, &*topics, now)),
            });
            Ok(())
        });
        let results = results.collect();
        Ok(Decision { results, records })
    }

    fn committed(&self, offset: &OffsetToCommit, topics: &dyn Topics, now: Timestamp) -> CommittedOffset {
        let retention_ms = self.retention.map(|retention| i64::try_from(retention.as_millis()).unwrap_or(i64::MAX));
        let expire_timestamp = retention_ms.map(|retention_ms| Timestamp(now.0.saturating_add(retention_ms)));
        CommittedOffset {
            offset: offset.offset,
            // The version of a record with an expiry time has no field for it, and neither have the requests that set one.
            leader_epoch: offset.leader_epoch.filter(|_| expire_timestamp.is_none()),
            metadata: offset.metadata.as_str().into(),
            commit_timestamp: now,
            expire_timestamp,
            topic_id: offset.topic_id,
            commit_epoch: offset.topic_id.and_then(|id| topics.skipped_epoch((id, offset.topic_partition.partition))),
        }
    }
}

/// Checks the length of an offset's metadata. Kafka's setting counts UTF-16 units, as Java does; the record's own limit counts bytes.
fn check_metadata(metadata: &str, config: &Config) -> Result<(), Error> {
    let fits = metadata.encode_utf16().count() <= config.offset_metadata_max && metadata.len() <= STRING_LEN_MAX;
    if fits { Ok(()) } else { Err(Error::OffsetMetadataTooLarge) }
}
