//! [`EntryId`]: the ID of an entry, and its text.

use ottla_base::{Offset, Timestamp};

use crate::Error;

/// The ID of an entry, written `ms-seq`. The IDs of a stream rise with its offsets.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display, derive_more::Debug)]
#[display("{ms}-{seq}")]
#[debug("{self}")]
pub struct EntryId {
    /// The time of the append in milliseconds, unless the client chose the ID.
    pub ms: u64,
    /// Orders the entries of one millisecond. It is the record's offset, unless the client chose the ID.
    pub seq: u64,
}

impl EntryId {
    /// `0-0`, which is below the ID of every entry.
    pub const MIN: EntryId = EntryId { ms: 0, seq: 0 };

    /// The greatest ID.
    pub const MAX: EntryId = EntryId { ms: u64::MAX, seq: u64::MAX };

    /// Redis reads no longer text as an ID.
    const TEXT_BYTES_MAX: usize = 127;

    /// The ID of a record that does not carry one. `append_time` is `None` for `CreateTime`, since producers' clocks have no order.
    pub(crate) fn of_record(offset: Offset, append_time: Option<Timestamp>) -> EntryId {
        let seq = offset.0.unsigned_abs();
        match append_time {
            Some(time) => EntryId { ms: ms_of(time), seq },
            None => EntryId { ms: 0, seq: seq + 1 },
        }
    }

    /// The offset that [`EntryId::of_record`] makes this ID of.
    pub(crate) fn likely_offset(self) -> Offset {
        let offset = if self.ms == 0 { self.seq.saturating_sub(1) } else { self.seq };
        i64::try_from(offset).map_or(Offset::MAX, Offset)
    }

    /// The next greater ID.
    pub(crate) fn next(self) -> Option<EntryId> {
        self.to_number().checked_add(1).map(EntryId::from_number)
    }

    /// The next smaller ID.
    pub(crate) fn previous(self) -> Option<EntryId> {
        self.to_number().checked_sub(1).map(EntryId::from_number)
    }

    /// Parses `ms-seq`, or `ms` alone with `missing_seq`.
    pub(crate) fn parse(text: &[u8], missing_seq: u64) -> Result<EntryId, Error> {
        let parse = || {
            let text = str::from_utf8(text).ok().filter(|text| text.len() <= EntryId::TEXT_BYTES_MAX)?;
            // Like `strtoull`, with which Redis reads them, the halves may begin with spaces, a plus and zeros.
            let half = |text: &str| text.trim_ascii_start().parse::<u64>().ok();
            Some(match text.split_once('-') {
                Some((ms, seq)) => EntryId { ms: half(ms)?, seq: half(seq)? },
                None => EntryId { ms: half(text)?, seq: missing_seq },
            })
        };
        parse().ok_or_else(EntryId::invalid)
    }

    pub(crate) fn invalid() -> Error {
        Error::new("ERR Invalid stream ID specified as stream command argument")
    }

    fn to_number(self) -> u128 {
        u128::from(self.ms) << 64 | u128::from(self.seq)
    }

    fn from_number(number: u128) -> EntryId {
        EntryId { ms: (number >> 64) as u64, seq: number as u64 }
    }
}

/// A time as the first half of an ID.
pub(crate) fn ms_of(time: Timestamp) -> u64 {
    u64::try_from(time.0).unwrap_or(0)
}
