//! The keys and values of a stream in `__queue_state`. **This file shapes bytes on disk.**
//!
//! | subject | key, big endian | value, in protobuf |
//! |---|---|---|
//! | head | 0 as u8 | [`StoredHead`] |
//! | deleted ranges | 1 as u8, page as i64 | [`StoredDeleted`]; an empty page has none |
//! | group | 2 as u8, group | [`StoredProgress`] |
//! | consumer | 3 as u8, length of group as u16, group, consumer | [`StoredTimes`] |
//! | pending entries | 4 as u8, page as i64, group | [`StoredPage`]; an empty page has none |
//!
//! The numbers of fields and the sizes of pages never change, and a new field must be one that the previous release can ignore.

use std::ops::Range;

use ottla_base::{LeaderEpoch, Offset, Timestamp};
use prost::Message;

use super::LoadError::{self, Malformed};
use crate::EntryId;
use crate::entries::{DELETED_PAGE_OFFSETS, Head};
use crate::group::{Name, PENDING_PAGE_OFFSETS, Pending, Progress, Times};

/// No log gets this far, and sums of offsets below it do not overflow.
const OFFSET_MAX: i64 = i64::MAX / 4;

/// The start of a group's key in `__queue_state`. The rest is the group's name.
pub const GROUP_KEY_PREFIX: &[u8] = &[2];

/// The subject of a value. Each sorts after those that it refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key<'a> {
    Head,
    Deleted { page: i64 },
    Group { group: &'a [u8] },
    Consumer { group: &'a [u8], consumer: &'a [u8] },
    Pending { group: &'a [u8], page: i64 },
}

#[derive(Clone, PartialEq, Message)]
struct StoredHead {
    #[prost(uint64, tag = "1")]
    last_ms: u64,
    #[prost(uint64, tag = "2")]
    last_seq: u64,
    #[prost(int64, tag = "3")]
    records_end: i64,
    #[prost(sint64, tag = "4")]
    entries_added_shift: i64,
    #[prost(uint64, tag = "5")]
    max_deleted_ms: u64,
    #[prost(uint64, tag = "6")]
    max_deleted_seq: u64,
    #[prost(int64, tag = "7")]
    trim_point: i64,
    /// Offsets that MAXLEN need not search for transaction markers.
    #[prost(int64, tag = "8")]
    without_gaps_start: i64,
    #[prost(int64, tag = "9")]
    without_gaps_end: i64,
    #[prost(int32, optional, tag = "10")]
    leader_epoch: Option<i32>,
}

#[derive(Clone, PartialEq, Message)]
struct StoredDeleted {
    /// The start and the end of each range in turn, from the page's first offset. The last range may end beyond the page.
    #[prost(int64, repeated, tag = "1")]
    bounds: Vec<i64>,
}

#[derive(Clone, PartialEq, Message)]
struct StoredProgress {
    #[prost(uint64, tag = "1")]
    last_delivered_ms: u64,
    #[prost(uint64, tag = "2")]
    last_delivered_seq: u64,
    /// -1 if it is unknown. So the value is never empty.
    #[prost(sint64, required, tag = "3")]
    entries_read: i64,
    #[prost(int64, optional, tag = "4")]
    next_offset: Option<i64>,
    /// True if a mirror has written it. A command that moves the group clears it.
    #[prost(bool, tag = "5")]
    is_copied: bool,
}

#[derive(Clone, PartialEq, Message)]
struct StoredTimes {
    #[prost(int64, tag = "1")]
    seen: i64,
    #[prost(int64, optional, tag = "2")]
    active: Option<i64>,
}

#[derive(Clone, PartialEq, Message)]
struct StoredPage {
    #[prost(bytes = "vec", repeated, tag = "1")]
    owners: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = "2")]
    entries: Vec<StoredPending>,
}

#[derive(Clone, PartialEq, Message)]
struct StoredPending {
    /// From the page's first offset.
    #[prost(int64, tag = "1")]
    offset: i64,
    #[prost(uint64, tag = "2")]
    ms: u64,
    /// The ID's second half less the offset, with wrapping. For most IDs that is 0, which takes no bytes.
    #[prost(sint64, tag = "3")]
    seq_from_offset: i64,
    /// An index into the page's owners.
    #[prost(uint32, tag = "4")]
    owner: u32,
    /// The time of the delivery less the ID's first half, with wrapping.
    #[prost(sint64, tag = "5")]
    delivery_time_from_ms: i64,
    #[prost(int64, tag = "6")]
    delivery_count: i64,
}

impl<'a> Key<'a> {
    pub(super) fn encode(self) -> Vec<u8> {
        match self {
            Key::Head => vec![0],
            Key::Deleted { page } => [&[1], &page.to_be_bytes()[..]].concat(),
            Key::Group { group } => [&[2], group].concat(),
            Key::Consumer { group, consumer } => {
                let length = u16::try_from(group.len()).expect("the name of a group has a limit");
                [&[3], &length.to_be_bytes()[..], group, consumer].concat()
            }
            Key::Pending { group, page } => [&[4], &page.to_be_bytes()[..], group].concat(),
        }
    }

    pub(super) fn decode(bytes: &'a [u8]) -> Result<Key<'a>, LoadError> {
        let decode = || match bytes.split_first()? {
            (0, []) => Some(Key::Head),
            (1, page) => Some(Key::Deleted { page: i64::from_be_bytes(page.try_into().ok()?) }),
            (2, group) => u16::try_from(group.len()).is_ok().then_some(Key::Group { group }),
            (3, rest) => {
                let (length, rest) = rest.split_first_chunk()?;
                let (group, consumer) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
                Some(Key::Consumer { group, consumer })
            }
            (4, rest) => {
                rest.split_first_chunk().map(|(page, group)| Key::Pending { group, page: i64::from_be_bytes(*page) })
            }
            _ => None,
        };
        decode().ok_or(Malformed)
    }
}

pub(super) fn encode_head(head: &Head, without_gaps: Range<Offset>) -> Vec<u8> {
    let stored = StoredHead {
        last_ms: head.last_id.ms,
        last_seq: head.last_id.seq,
        records_end: head.records_end.0,
        entries_added_shift: head.entries_added_shift,
        max_deleted_ms: head.max_deleted_id.ms,
        max_deleted_seq: head.max_deleted_id.seq,
        trim_point: head.trim_point.0,
        without_gaps_start: without_gaps.start.0,
        without_gaps_end: without_gaps.end.0,
        leader_epoch: head.stored_in.map(|epoch| epoch.0),
    };
    stored.encode_to_vec()
}

pub(super) fn decode_head(bytes: &[u8]) -> Result<(Head, Range<Offset>), LoadError> {
    let stored = StoredHead::decode(bytes).map_err(|_| Malformed)?;
    if stored.trim_point > stored.records_end || stored.without_gaps_start > stored.without_gaps_end {
        return Err(Malformed);
    }
    let head = Head {
        last_id: EntryId { ms: stored.last_ms, seq: stored.last_seq },
        stored_in: stored.leader_epoch.map(LeaderEpoch),
        records_end: offset(stored.records_end)?,
        entries_added_shift: stored.entries_added_shift,
        max_deleted_id: EntryId { ms: stored.max_deleted_ms, seq: stored.max_deleted_seq },
        trim_point: offset(stored.trim_point)?,
    };
    Ok((head, offset(stored.without_gaps_start)?..offset(stored.without_gaps_end)?))
}

/// The value of a page with `ranges`; `None` if there are none.
pub(super) fn encode_deleted(page: i64, ranges: &[Range<Offset>]) -> Option<Vec<u8>> {
    let first = Offset(page * DELETED_PAGE_OFFSETS);
    let bounds = ranges.iter().flat_map(|range| [range.start - first, range.end - first]).collect();
    (!ranges.is_empty()).then(|| StoredDeleted { bounds }.encode_to_vec())
}

pub(super) fn decode_deleted(page: i64, bytes: &[u8]) -> Result<Vec<Range<Offset>>, LoadError> {
    let stored = StoredDeleted::decode(bytes).map_err(|_| Malformed)?;
    let first = offset(page.saturating_mul(DELETED_PAGE_OFFSETS))?;
    let range = |bounds: &[i64]| match *bounds {
        [start @ 0..DELETED_PAGE_OFFSETS, end] if start < end => {
            Ok(first + start..offset(first.0.saturating_add(end))?)
        }
        _ => Err(Malformed),
    };
    stored.bounds.chunks(2).map(range).collect()
}

pub(super) fn encode_progress(progress: Progress) -> Vec<u8> {
    let stored = StoredProgress {
        is_copied: false,
        last_delivered_ms: progress.last_delivered_id.ms,
        last_delivered_seq: progress.last_delivered_id.seq,
        entries_read: progress.entries_read.unwrap_or(-1),
        next_offset: progress.next_offset.map(|offset| offset.0),
    };
    stored.encode_to_vec()
}

pub(super) fn is_copied(progress: &[u8]) -> Result<bool, LoadError> {
    Ok(StoredProgress::decode(progress).map_err(|_| Malformed)?.is_copied)
}

pub(super) fn as_copied(progress: &[u8]) -> Result<Vec<u8>, LoadError> {
    Ok(StoredProgress { is_copied: true, ..StoredProgress::decode(progress).map_err(|_| Malformed)? }.encode_to_vec())
}

pub(super) fn decode_progress(bytes: &[u8]) -> Result<Progress, LoadError> {
    let stored = StoredProgress::decode(bytes).map_err(|_| Malformed)?;
    Ok(Progress {
        last_delivered_id: EntryId { ms: stored.last_delivered_ms, seq: stored.last_delivered_seq },
        entries_read: Some(stored.entries_read).filter(|&read| read != -1),
        next_offset: stored.next_offset.map(offset).transpose()?,
    })
}

pub(super) fn encode_times(times: Times) -> Vec<u8> {
    StoredTimes { seen: times.seen.0, active: times.active.map(|active| active.0) }.encode_to_vec()
}

pub(super) fn decode_times(bytes: &[u8]) -> Result<Times, LoadError> {
    let stored = StoredTimes::decode(bytes).map_err(|_| Malformed)?;
    Ok(Times { seen: Timestamp(stored.seen), active: stored.active.map(Timestamp) })
}

/// The value of a page with `entries`; `None` if there are none.
pub(super) fn encode_pending<'a>(
    page: i64,
    entries: impl Iterator<Item = (&'a EntryId, &'a Pending)>,
) -> Option<Vec<u8>> {
    let mut stored = StoredPage::default();
    for (id, pending) in entries {
        let owner = stored.owners.iter().rposition(|owner| **owner == *pending.owner).unwrap_or_else(|| {
            stored.owners.push(pending.owner.to_vec());
            stored.owners.len() - 1
        });
        stored.entries.push(StoredPending {
            offset: pending.offset.0 - page * PENDING_PAGE_OFFSETS,
            ms: id.ms,
            seq_from_offset: id.seq.cast_signed().wrapping_sub(pending.offset.0),
            owner: owner as u32,
            delivery_time_from_ms: pending.delivery_time.0.wrapping_sub_unsigned(id.ms),
            delivery_count: pending.delivery_count,
        });
    }
    (!stored.entries.is_empty()).then(|| stored.encode_to_vec())
}

pub(super) fn decode_pending(page: i64, bytes: &[u8]) -> Result<Vec<(EntryId, Pending)>, LoadError> {
    let stored = StoredPage::decode(bytes).map_err(|_| Malformed)?;
    let first = offset(page.saturating_mul(PENDING_PAGE_OFFSETS))?;
    let owners: Vec<Name> = stored.owners.into_iter().map(Name::from).collect();
    let decode = |entry: StoredPending| {
        let offset = (0..PENDING_PAGE_OFFSETS).contains(&entry.offset).then(|| first + entry.offset)?;
        let pending = Pending {
            offset,
            owner: owners.get(entry.owner as usize)?.clone(),
            delivery_time: Timestamp(entry.delivery_time_from_ms.wrapping_add_unsigned(entry.ms)),
            delivery_count: entry.delivery_count,
        };
        Some((EntryId { ms: entry.ms, seq: entry.seq_from_offset.wrapping_add(offset.0).cast_unsigned() }, pending))
    };
    stored.entries.into_iter().map(decode).collect::<Option<_>>().ok_or(Malformed)
}

fn offset(stored: i64) -> Result<Offset, LoadError> {
    (0..=OFFSET_MAX).contains(&stored).then_some(Offset(stored)).ok_or(Malformed)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn ids() -> impl Strategy<Value = EntryId> {
        any::<(u64, u64)>().prop_map(|(ms, seq)| EntryId { ms, seq })
    }

    fn offsets() -> impl Strategy<Value = Range<Offset>> {
        (0..OFFSET_MAX / 2, 0..OFFSET_MAX / 2).prop_map(|(start, len)| Offset(start)..Offset(start + len))
    }

    // Stored bytes outlive this version.
    #[test]
    fn the_bytes_do_not_change() {
        let id = EntryId { ms: 5, seq: 66 };
        assert_eq!(Key::Consumer { group: b"g", consumer: b"c" }.encode(), b"\x03\0\x01gc");
        assert_eq!(Key::Pending { group: b"g", page: 1 }.encode(), b"\x04\0\0\0\0\0\0\0\x01g");
        let head = Head {
            stored_in: None,
            last_id: id,
            records_end: Offset(9),
            entries_added_shift: -1,
            max_deleted_id: id,
            trim_point: Offset(2),
        };
        assert_eq!(
            encode_head(&head, Offset(3)..Offset(4)),
            [8, 5, 16, 66, 24, 9, 32, 1, 40, 5, 48, 66, 56, 2, 64, 3, 72, 4]
        );
        assert_eq!(encode_deleted(1, &[Offset(1025)..Offset(1027)]).unwrap(), [10, 2, 1, 3]);
        let progress = Progress { last_delivered_id: id, entries_read: None, next_offset: Some(Offset(0)) };
        assert_eq!(encode_progress(progress), [8, 5, 16, 66, 24, 1, 32, 0]);
        assert_eq!(encode_times(Times { seen: Timestamp(7), active: Some(Timestamp(6)) }), [8, 7, 16, 6]);
        let pending =
            Pending { offset: Offset(65), owner: Name::from(*b"c"), delivery_time: Timestamp(7), delivery_count: 3 };
        let page = encode_pending(1, [(&id, &pending)].into_iter()).unwrap();
        assert_eq!(page, [10, 1, b'c', 18, 10, 8, 1, 16, 5, 24, 2, 40, 4, 48, 3]);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn keys_round_trip(page: i64, group: Vec<u8>, consumer: Vec<u8>) {
            let (group, consumer) = (&group[..], &consumer[..]);
            for key in [Key::Head, Key::Deleted { page }, Key::Group { group }, Key::Consumer { group, consumer }, Key::Pending { group, page }] {
                let bytes = key.encode();
                prop_assert_eq!(Key::decode(&bytes), Ok(key));
            }
        }

        #[test]
        fn heads_round_trip(last_id in ids(), max_deleted_id in ids(), kept in offsets(), without_gaps in offsets(), entries_added_shift: i64) {
            let stored_in = Some(LeaderEpoch(7));
            let head = Head { last_id, records_end: kept.end, entries_added_shift, max_deleted_id, trim_point: kept.start, stored_in };
            prop_assert_eq!(decode_head(&encode_head(&head, without_gaps.clone())), Ok((head, without_gaps)));
        }

        #[test]
        fn groups_and_consumers_round_trip(id in ids(), read in prop::option::of(0..i64::MAX), next in prop::option::of(0..OFFSET_MAX), times: (i64, Option<i64>)) {
            let progress = Progress { last_delivered_id: id, entries_read: read, next_offset: next.map(Offset) };
            prop_assert_eq!(decode_progress(&encode_progress(progress)), Ok(progress));
            let times = Times { seen: Timestamp(times.0), active: times.1.map(Timestamp) };
            prop_assert_eq!(decode_times(&encode_times(times)), Ok(times));
        }

        #[test]
        fn deleted_ranges_round_trip(page in 0_i64..1 << 40, ranges in prop::collection::vec((0..DELETED_PAGE_OFFSETS, 1_i64..1 << 40), 1..9)) {
            let first = Offset(page * DELETED_PAGE_OFFSETS);
            let ranges: Vec<_> = ranges.into_iter().map(|(start, len)| first + start..first + start + len).collect();
            prop_assert_eq!(decode_deleted(page, &encode_deleted(page, &ranges).unwrap()), Ok(ranges));
        }

        #[test]
        fn pending_entries_round_trip(page in 0_i64..1 << 40, entries in prop::collection::vec((ids(), 0..PENDING_PAGE_OFFSETS, "[ab]?", any::<(i64, i64)>()), 1..9)) {
            let entries: Vec<_> = entries.into_iter().map(|(id, offset, owner, (time, delivery_count))| {
                let offset = Offset(page * PENDING_PAGE_OFFSETS + offset);
                (id, Pending { offset, owner: owner.as_bytes().into(), delivery_time: Timestamp(time), delivery_count })
            }).collect();
            let bytes = encode_pending(page, entries.iter().map(|(id, pending)| (id, pending))).unwrap();
            prop_assert_eq!(decode_pending(page, &bytes), Ok(entries));
        }

        #[test]
        fn a_truncated_page_is_malformed_or_shorter(page: i64, len in 0_usize..15) {
            let bytes = [10, 1, b'c', 18, 10, 8, 1, 16, 5, 24, 2, 40, 4, 48, 3];
            prop_assert!(decode_pending(page, &bytes[..len]).unwrap_or_default().is_empty());
        }
    }
}
