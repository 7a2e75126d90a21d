//! [`Header`]: decodes and encodes the 61 bytes before the records of a batch. It does not read the records.

use ottla_base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use thiserror::Error;

use crate::{Attributes, NO_SEQUENCE, increment_sequence};

/// The size of a batch's header, in bytes.
pub const HEADER_LEN: usize = 61;

/// The mark of [`Header::has_entry_ids`]. **It is on disk.** No client reads the epoch of a batch without a producer id.
pub(crate) const ENTRY_IDS_EPOCH: ProducerEpoch = ProducerEpoch(i16::from_be_bytes(*b"ID"));

/// The size of base offset and length, which the length field does not count.
pub(crate) const LENGTH_OVERHEAD: usize = 12;
/// The position at which the part covered by the CRC begins.
pub const CRC_COVERED_FROM: usize = 21;

const MAGIC: i8 = 2;

/// An error in the framing of a batch of format v2. The CRC and the records are not checked for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Malformed {
    /// The bytes end before the batch does.
    #[error("batch is truncated: {have} bytes of at least {needed}")]
    Truncated {
        /// The number of bytes from the batch's start.
        have: usize,
        /// The least number of bytes that the batch has, as far as the bytes tell.
        needed: usize,
    },
    /// The length field cannot hold a header, or is negative.
    #[error("batch length {0} is shorter than a header")]
    Length(i32),
    /// The batch has another format: 0 and 1 are Kafka's old message sets.
    #[error("batch has magic {0}, not 2")]
    Magic(i8),
    /// More bytes follow where exactly one batch is expected.
    #[error("{0} bytes follow the batch")]
    TrailingBytes(usize),
}

/// A batch's header. Its numbers are unchecked: a forged header may hold any value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The offset of the first record, 0 from a producer.
    pub base_offset: Offset,
    /// The number of bytes after the length field, at least 49; [`Header::size_in_bytes`] is the size of the whole batch.
    pub batch_length: i32,
    /// The epoch of the leader that appended the batch, `NONE` from a producer.
    pub leader_epoch: LeaderEpoch,
    /// CRC-32C over everything from the attributes to the end.
    pub crc: u32,
    /// Codec, timestamp type and flags.
    pub attributes: Attributes,
    /// The last record's offset minus the base offset; compaction keeps it when it removes that record.
    pub last_offset_delta: i32,
    /// The timestamp to which the records' timestamps are relative.
    pub base_timestamp: Timestamp,
    /// The largest timestamp of a record; the time of the append if the attributes say LogAppendTime.
    pub max_timestamp: Timestamp,
    /// The idempotent producer, or `NONE`.
    pub producer_id: ProducerId,
    /// Its epoch, or `NONE`.
    pub producer_epoch: ProducerEpoch,
    /// The first record's sequence number, or [`NO_SEQUENCE`].
    pub base_sequence: i32,
    /// The number of records; 0 only after compaction.
    pub record_count: i32,
}

impl Header {
    /// Returns true if the broker has written the batch for a Redis client, with each entry's ID in a header of its record.
    pub fn has_entry_ids(&self) -> bool {
        (self.producer_id, self.producer_epoch) == (ProducerId::NONE, ENTRY_IDS_EPOCH)
    }

    /// Reads the header at the start of `bytes`, which may end after it.
    ///
    /// Errors: fewer than [`HEADER_LEN`] bytes, a length shorter than a header, another magic than 2.
    pub fn read(bytes: &[u8]) -> Result<Header, Malformed> {
        let Some(fixed) = bytes.first_chunk::<HEADER_LEN>() else {
            return Err(short_header_error(bytes));
        };
        let header = Header {
            base_offset: Offset(i64::from_be_bytes(field(fixed, 0))),
            batch_length: i32::from_be_bytes(field(fixed, 8)),
            leader_epoch: LeaderEpoch(i32::from_be_bytes(field(fixed, 12))),
            crc: u32::from_be_bytes(field(fixed, 17)),
            attributes: Attributes(i16::from_be_bytes(field(fixed, 21))),
            last_offset_delta: i32::from_be_bytes(field(fixed, 23)),
            base_timestamp: Timestamp(i64::from_be_bytes(field(fixed, 27))),
            max_timestamp: Timestamp(i64::from_be_bytes(field(fixed, 35))),
            producer_id: ProducerId(i64::from_be_bytes(field(fixed, 43))),
            producer_epoch: ProducerEpoch(i16::from_be_bytes(field(fixed, 51))),
            base_sequence: i32::from_be_bytes(field(fixed, 53)),
            record_count: i32::from_be_bytes(field(fixed, 57)),
        };
        check_length(header.batch_length)?;
        check_magic(fixed[16] as i8)?;
        Ok(header)
    }

    /// Encodes this header.
    pub fn to_bytes(&self) -> [u8; HEADER_LEN] {
        let mut bytes = [0; HEADER_LEN];
        bytes[0..8].copy_from_slice(&self.base_offset.0.to_be_bytes());
        bytes[8..12].copy_from_slice(&self.batch_length.to_be_bytes());
        bytes[12..16].copy_from_slice(&self.leader_epoch.0.to_be_bytes());
        bytes[16] = MAGIC as u8;
        bytes[17..21].copy_from_slice(&self.crc.to_be_bytes());
        bytes[21..23].copy_from_slice(&self.attributes.0.to_be_bytes());
        bytes[23..27].copy_from_slice(&self.last_offset_delta.to_be_bytes());
        bytes[27..35].copy_from_slice(&self.base_timestamp.0.to_be_bytes());
        bytes[35..43].copy_from_slice(&self.max_timestamp.0.to_be_bytes());
        bytes[43..51].copy_from_slice(&self.producer_id.0.to_be_bytes());
        bytes[51..53].copy_from_slice(&self.producer_epoch.0.to_be_bytes());
        bytes[53..57].copy_from_slice(&self.base_sequence.to_be_bytes());
        bytes[57..61].copy_from_slice(&self.record_count.to_be_bytes());
        bytes
    }

    /// The size of the whole batch, header included, in bytes.
    pub fn size_in_bytes(&self) -> usize {
        self.batch_length as usize + LENGTH_OVERHEAD
    }

    /// The offset of the last record; the largest offset if a forged delta would overflow.
    pub fn last_offset(&self) -> Offset {
        Offset(self.base_offset.0.saturating_add(i64::from(self.last_offset_delta)))
    }

    /// The offset after the last record; the largest offset if a forged delta would overflow.
    pub fn next_offset(&self) -> Offset {
        Offset(self.last_offset().0.saturating_add(1))
    }

    /// The largest timestamp of a record; `NONE` if compaction has removed all records.
    pub fn max_record_timestamp(&self) -> Timestamp {
        if self.record_count == 0 { Timestamp::NONE } else { self.max_timestamp }
    }

    /// The time from which on compaction may remove the batch's tombstones, or its marker (KIP-534). It stands in the base timestamp.
    pub fn delete_horizon(&self) -> Option<Timestamp> {
        self.attributes.has_delete_horizon().then_some(self.base_timestamp)
    }

    /// The last record's sequence number; [`NO_SEQUENCE`] if the batch has none.
    pub fn last_sequence(&self) -> i32 {
        self.sequence_at(self.last_offset_delta)
    }

    /// The sequence number of the record at `offset_delta`; [`NO_SEQUENCE`] if the batch has none.
    pub(crate) fn sequence_at(&self, offset_delta: i32) -> i32 {
        match self.base_sequence {
            NO_SEQUENCE => NO_SEQUENCE,
            base_sequence => increment_sequence(base_sequence, offset_delta),
        }
    }
}

fn field<const N: usize>(fixed: &[u8; HEADER_LEN], at: usize) -> [u8; N] {
    fixed[at..at + N].try_into().expect("every field lies within the header")
}

/// The error for fewer bytes than a header has: a wrong length or magic if those bytes are present, or else a truncated batch.
fn short_header_error(bytes: &[u8]) -> Malformed {
    let have = bytes.len();
    let Some(length) = bytes.get(8..LENGTH_OVERHEAD) else {
        return Malformed::Truncated { have, needed: LENGTH_OVERHEAD };
    };
    let length = i32::from_be_bytes(length.try_into().expect("the length field has four bytes"));
    let magic = bytes.get(16).map_or(MAGIC, |magic| *magic as i8);
    match check_length(length).and(check_magic(magic)) {
        Err(malformed) => malformed,
        Ok(()) => Malformed::Truncated { have, needed: length as usize + LENGTH_OVERHEAD },
    }
}

fn check_length(batch_length: i32) -> Result<(), Malformed> {
    let least = (HEADER_LEN - LENGTH_OVERHEAD) as i32;
    if batch_length < least { Err(Malformed::Length(batch_length)) } else { Ok(()) }
}

fn check_magic(magic: i8) -> Result<(), Malformed> {
    if magic == MAGIC { Ok(()) } else { Err(Malformed::Magic(magic)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn header() -> [u8; HEADER_LEN] {
        let mut bytes: [u8; HEADER_LEN] = std::array::from_fn(|n| n as u8);
        bytes[8..12].copy_from_slice(&49_i32.to_be_bytes());
        bytes[16] = 2;
        bytes
    }

    #[test]
    fn header_fields_have_the_positions_of_the_format() {
        let header = Header::read(&header()).unwrap();
        assert_eq!(header.base_offset, Offset(0x0001_0203_0405_0607));
        assert_eq!(header.size_in_bytes(), HEADER_LEN);
        assert_eq!(header.leader_epoch, LeaderEpoch(0x0c0d_0e0f));
        assert_eq!(header.crc, 0x1112_1314);
        assert_eq!(header.attributes, Attributes(0x1516));
        assert_eq!(header.last_offset_delta, 0x1718_191a);
        assert_eq!(header.base_timestamp, Timestamp(0x1b1c_1d1e_1f20_2122));
        assert_eq!(header.max_timestamp, Timestamp(0x2324_2526_2728_292a));
        assert_eq!(header.producer_id, ProducerId(0x2b2c_2d2e_2f30_3132));
        assert_eq!(header.producer_epoch, ProducerEpoch(0x3334));
        assert_eq!(header.base_sequence, 0x3536_3738);
        assert_eq!(header.record_count, 0x393a_3b3c);
    }

    #[test]
    fn a_truncated_header_says_how_many_bytes_are_needed() {
        let bytes = header();
        assert_eq!(Header::read(&[]), Err(Malformed::Truncated { have: 0, needed: 12 }));
        assert_eq!(Header::read(&bytes[..60]), Err(Malformed::Truncated { have: 60, needed: 61 }));
    }

    #[test]
    fn a_wrong_magic_or_length_is_reported_even_if_the_header_is_truncated() {
        let mut bytes = header();
        bytes[16] = 1;
        assert_eq!(Header::read(&bytes), Err(Malformed::Magic(1)));
        assert_eq!(Header::read(&bytes[..17]), Err(Malformed::Magic(1)));
        bytes[8..12].copy_from_slice(&(-1_i32).to_be_bytes());
        assert_eq!(Header::read(&bytes), Err(Malformed::Length(-1)));
        assert_eq!(Header::read(&bytes[..12]), Err(Malformed::Length(-1)));
    }

    #[test]
    fn a_forged_last_offset_does_not_overflow() {
        let mut forged = Header::read(&header()).unwrap();
        forged.base_offset = Offset::MAX;
        forged.last_offset_delta = i32::MAX;
        assert_eq!((forged.last_offset(), forged.next_offset()), (Offset::MAX, Offset::MAX));
        forged.base_offset = Offset(i64::MIN);
        forged.last_offset_delta = i32::MIN;
        assert_eq!(forged.last_offset(), Offset(i64::MIN));
    }

    #[test]
    fn the_last_sequence_wraps_and_is_none_without_a_producer() {
        let mut header = Header::read(&header()).unwrap();
        (header.base_sequence, header.last_offset_delta) = (i32::MAX, 1);
        assert_eq!(header.last_sequence(), 0);
        header.base_sequence = NO_SEQUENCE;
        assert_eq!(header.last_sequence(), NO_SEQUENCE);
    }

    proptest! {
        #[test]
        fn a_header_round_trips(mut bytes in prop::array::uniform32(any::<u8>()), rest in prop::array::uniform29(any::<u8>())) {
            bytes[16] = 2;
            bytes[8] &= 0x7f;
            let bytes = [&bytes[..], &rest[..]].concat();
            match Header::read(&bytes) {
                Ok(header) => prop_assert_eq!(&header.to_bytes()[..], &bytes[..]),
                Err(malformed) => prop_assert!(matches!(malformed, Malformed::Length(0..49))),
            }
        }

        #[test]
        fn any_bytes_give_a_header_or_an_error(bytes: Vec<u8>) {
            if let Ok(header) = Header::read(&bytes) {
                prop_assert!(header.size_in_bytes() >= HEADER_LEN);
            }
        }
    }
}
