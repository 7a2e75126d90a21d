//! [`Scan`]: what the headers of a partition's fetched batches say. No record is decoded.

use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_metadata::SourceEpoch;
use ottla_records::{Header, Malformed};

/// The place of the format's version, in all formats.
const MAGIC_POSITION: usize = 16;

/// The complete batches at the start of a partition's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Scan {
    /// Their size in bytes.
    pub(super) len: usize,
    /// The offset at which the first begins.
    pub(super) base_offset: Offset,
    /// The offset at which the last begins.
    pub(super) last_base_offset: Offset,
    /// The leader epoch of the last, and its first offset among them.
    pub(super) epoch: Option<SourceEpoch>,
    /// True if an offset from the requested one on has no record.
    pub(super) has_gaps: bool,
    /// The largest timestamp of the last.
    pub(super) timestamp: Timestamp,
}

impl Scan {
    /// Scans the `records` that were fetched from `offset`. `None` if they have no complete batch. Errors: the first is
    /// malformed. A later one that is only ends the scan, so that all before it are copied.
    pub(super) fn of(records: &[u8], offset: Offset) -> Result<Option<Scan>, Malformed> {
        // Such a message can be shorter than the header of a batch.
        if let Some(&magic @ (0 | 1)) = records.get(MAGIC_POSITION) {
            return Err(Malformed::Magic(magic.cast_signed()));
        }
        let first = match Header::read(records) {
            Ok(first) if first.size_in_bytes() <= records.len() => first,
            Ok(_) | Err(Malformed::Truncated { .. }) => return Ok(None),
            Err(malformed) => return Err(malformed),
        };
        let base_offset = first.base_offset;
        let mut scan = Scan {
            len: 0,
            base_offset,
            last_base_offset: base_offset,
            epoch: None,
            has_gaps: false,
            timestamp: Timestamp::NONE,
        };
        let mut expected = offset;
        for header in headers(records) {
            scan.len += header.size_in_bytes();
            scan.has_gaps |= header.base_offset > expected || header.record_count <= header.last_offset_delta;
            scan.last_base_offset = header.base_offset;
            scan.timestamp = header.max_timestamp;
            if header.leader_epoch > scan.epoch.map_or(LeaderEpoch::NONE, |seen| seen.epoch) {
                scan.epoch = Some(SourceEpoch { epoch: header.leader_epoch, offset: header.base_offset });
            }
            expected = header.next_offset();
        }
        Ok(Some(scan))
    }
}

/// The headers of the complete batches at the start of `records`.
pub(super) fn headers(mut records: &[u8]) -> impl Iterator<Item = Header> {
    std::iter::from_fn(move || {
        let header = Header::read(records).ok()?;
        records = records.get(header.size_in_bytes()..)?;
        Some(header)
    })
}

#[cfg(test)]
mod tests {
    use ottla_records::{BatchBuilder, Compression};

    use super::*;

    /// A batch of two records.
    fn batch(base_offset: i64, epoch: i32) -> Vec<u8> {
        let mut builder = BatchBuilder::new(Compression::None).position(Offset(base_offset), LeaderEpoch(epoch));
        builder.append(Timestamp(base_offset), None, Some(b"a"));
        builder.append(Timestamp(base_offset), None, Some(b"b"));
        builder.build().bytes().to_vec()
    }

    #[test]
    fn scan_ends_before_an_incomplete_batch() {
        let records = [batch(10, 1), batch(12, 3), batch(14, 3), batch(16, 4)].concat();
        let scan = Scan::of(&records[..records.len() - 1], Offset(11)).unwrap().unwrap();
        let epoch = Some(SourceEpoch { epoch: LeaderEpoch(3), offset: Offset(12) });
        let len = records.len() / 4 * 3;
        assert_eq!(
            scan,
            Scan {
                len,
                base_offset: Offset(10),
                last_base_offset: Offset(14),
                epoch,
                has_gaps: false,
                timestamp: Timestamp(14)
            }
        );
        assert_eq!(Scan::of(&records[..70], Offset(10)), Ok(None));
    }

    #[test]
    fn gaps_before_and_between_batches_are_noticed() {
        assert!(Scan::of(&batch(10, 1), Offset(9)).unwrap().unwrap().has_gaps);
        assert!(Scan::of(&[batch(10, 1), batch(13, 1)].concat(), Offset(10)).unwrap().unwrap().has_gaps);
    }

    #[test]
    fn old_format_is_an_error_only_once_it_comes_first() {
        let mut old = batch(12, 1);
        old[16] = 1;
        let scan = Scan::of(&[batch(10, 1), old.clone()].concat(), Offset(10)).unwrap().unwrap();
        assert_eq!(scan.len, old.len());
        assert_eq!(Scan::of(&old, Offset(12)), Err(Malformed::Magic(1)));
    }

    #[test]
    fn a_short_message_of_format_1_is_no_damage() {
        let message = [&[0; 11][..], &[23, 1, 2, 3, 4, 1], &[0; 18]].concat();
        for count in [1, 5] {
            assert_eq!(Scan::of(&message.repeat(count), Offset::ZERO), Err(Malformed::Magic(1)));
        }
    }
}
