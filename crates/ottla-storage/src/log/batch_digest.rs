//! [`BatchDigest`]: tells two replicas that have different records in the same leader epoch.
//!
//! Replication trusts that an epoch has had one leader. Metadata that has gone back issues epochs again, until a recovery skips
//! them. So a follower whose last epoch is from before a recovery compares its last batch with the leader's.

use ottla_base::{LeaderEpoch, Offset};
use ottla_records::Header;

use super::Log;

/// Stands for the CRC of a batch that compaction has rewritten.
const REWRITTEN: u32 = 0;

/// A checksum of the header fields that compaction keeps, followed by the batch's CRC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchDigest(pub u64);

impl BatchDigest {
    /// `None` for a batch without records, with which each replica may fill its own gaps.
    fn of(header: &Header) -> Option<BatchDigest> {
        let Header { base_offset, last_offset_delta, leader_epoch, producer_id, base_sequence, .. } = *header;
        let fields =
            [base_offset.0, last_offset_delta.into(), leader_epoch.0.into(), producer_id.0, base_sequence.into()];
        let kept = crc32c::crc32c(fields.map(i64::to_be_bytes).as_flattened());

        let is_original = header.record_count > last_offset_delta && header.delete_horizon().is_none();
        let crc = if is_original { header.crc } else { REWRITTEN };
        (header.record_count > 0).then_some(BatchDigest(u64::from(kept) << 32 | u64::from(crc)))
    }

    fn contradicts(self, other: BatchDigest) -> bool {
        let crcs = [self.0 as u32, other.0 as u32];
        self.0 >> 32 != other.0 >> 32 || (crcs[0] != crcs[1] && !crcs.contains(&REWRITTEN))
    }
}

impl Log {
    /// The digest of the last batch below `end`, if a recovery lies between that batch and `epoch`. Blocks only then.
    pub fn digest_before_recovery(&self, end: Offset, epoch: LeaderEpoch) -> Option<BatchDigest> {
        self.end_before_recovery(epoch).filter(|recovered_at| end <= *recovered_at).and_then(|_| self.digest_below(end))
    }

    /// True if the last batch below `end` is known to be another than that of `digest`. Blocks.
    pub fn contradicts(&self, end: Offset, digest: BatchDigest) -> bool {
        self.digest_below(end).is_some_and(|own| own.contradicts(digest))
    }

    fn digest_below(&self, end: Offset) -> Option<BatchDigest> {
        let last =
            Some(end + -1).filter(|last| *last >= self.log_start_offset() && !self.has_restored_marker_at(*last))?;
        BatchDigest::of(&self.batch_at(last)?.1.header)
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::{ProducerId, Timestamp};
    use ottla_records::BatchBuilder;

    use super::*;

    fn header_of(values: &[&str]) -> Header {
        let mut builder = BatchBuilder::default();
        for value in values {
            builder.append(Timestamp(1), None, Some(value.as_bytes()));
        }
        *builder.build().header()
    }

    #[test]
    fn other_records_contradict_a_batch_and_its_compaction_does_not() {
        let original = header_of(&["a", "b"]);
        let compacted = Header { record_count: 1, crc: 7, ..original };
        let contradicts = |other| BatchDigest::of(&original).unwrap().contradicts(BatchDigest::of(&other).unwrap());

        assert!(!contradicts(original) && !contradicts(compacted));
        assert!(contradicts(header_of(&["a", "c"])));
        assert!(contradicts(Header { producer_id: ProducerId(5), ..compacted }));
        assert!(contradicts(Header { last_offset_delta: 2, ..compacted }));
    }
}
