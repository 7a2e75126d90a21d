//! [`FollowerLog`]: the field that a follower adds to each partition of its Fetch.

use bytes::{Buf, BufMut, BytesMut};
use ottla_base::Offset;

use crate::messages::fetch_request::FetchPartition;
use crate::tags;

/// The size of the field: two numbers of 8 bytes.
const BYTES: usize = 16;

/// The facts about a follower's log that Kafka's own fields do not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerLog {
    /// The log's generation, which changes whenever records may have been cut off.
    pub generation: u64,
    /// The end of the records that survive a power cut.
    pub durable_offset: Offset,
    /// The digest of its last batch, after a recovery. It has a tag of its own.
    pub last_batch: Option<u64>,
}

impl FollowerLog {
    /// Adds the field to `partition`.
    pub fn add_to(self, mut partition: FetchPartition) -> FetchPartition {
        if let Some(digest) = self.last_batch {
            partition.unknown_tagged_fields.insert(tags::FOLLOWER_LAST_BATCH, digest.to_be_bytes().to_vec().into());
        }

        let mut field = BytesMut::with_capacity(BYTES);
        field.put_u64(self.generation);
        field.put_i64(self.durable_offset.0);
        partition.with_unknown_tagged_field(tags::FOLLOWER_LOG, field.freeze())
    }

    /// The field of `partition`. `None` if it is missing or has another size.
    pub fn of(partition: &FetchPartition) -> Option<FollowerLog> {
        let mut field =
            partition.unknown_tagged_fields.get(&tags::FOLLOWER_LOG).filter(|field| field.len() == BYTES)?.as_ref();
        let last_batch = partition.unknown_tagged_fields.get(&tags::FOLLOWER_LAST_BATCH);
        let last_batch = last_batch.and_then(|digest| digest.as_ref().try_get_u64().ok());
        Some(FollowerLog { generation: field.get_u64(), durable_offset: Offset(field.get_i64()), last_batch })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn the_field_is_read_as_it_was_written_and_only_whole() {
        let log = FollowerLog { generation: 9, durable_offset: Offset(2), last_batch: Some(7) };
        let partition = log.add_to(FetchPartition::default());
        assert_eq!(partition.unknown_tagged_fields[&10_000][..], [0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 2]);
        assert_eq!(FollowerLog::of(&partition), Some(log));
        assert_eq!(FollowerLog::of(&FetchPartition::default()), None);
        for size in [0, 15, 17] {
            let field = Bytes::from(vec![0; size]);
            let partition = FetchPartition::default().with_unknown_tagged_field(tags::FOLLOWER_LOG, field);
            assert_eq!(FollowerLog::of(&partition), None, "{size} bytes");
        }
    }
}
