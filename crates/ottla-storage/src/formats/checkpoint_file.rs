//! Kafka's checkpoint files: text with a version, a count, and that many entries.
//!
//! ```text
//! 0                    version; there is no other
//! 2                    number of entries
//! orders 0 1500        one entry per line, its fields separated by blanks
//! orders 1 900
//! ```
//!
//! The same format holds the offsets of partitions (in this module) and a log's leader epochs (in `epochs.rs`). Source: Kafka
//! `CheckpointFile`, `OffsetCheckpointFile`.
//!
//! The offsets of partitions end with one more entry, `__checksum 2147483647 N`, which has the CRC-32C of the other entries' lines: by a
//! damaged log start offset, a start would delete records. To Kafka it is the entry of a partition that does not exist. A file without it
//! is read as it is.

use std::collections::BTreeMap;
use std::fmt::{Display, Write};
use std::str::FromStr;

use ottla_base::{CollectMap as _, Offset, PartitionIndex, TopicName, TopicPartition};

const VERSION: &str = "0";

/// The topic and the partition of the entry with the checksum. No topic has so many partitions.
const CHECKSUM_OF: &str = "__checksum 2147483647";

/// The largest checkpoint file that is read, in bytes: enough for a million partitions with long names.
pub const CHECKPOINT_LEN_MAX: u64 = 256 << 20;

/// The error of a damaged checkpoint file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MalformedCheckpoint {
    /// The file is not UTF-8 text.
    #[error("it is not valid UTF-8")]
    NoText,
    /// The version is unknown.
    #[error("version {found:?} is not known, only {VERSION}")]
    Version {
        /// The first line.
        found: String,
    },
    /// The second line is not a number.
    #[error("{found:?} is not a valid entry count")]
    Count {
        /// The second line.
        found: String,
    },
    /// The file has more or fewer entries than announced, because it was cut or overwritten.
    #[error("it declares {announced} entries but contains {found}")]
    EntryCount {
        /// The count in the second line.
        announced: usize,
        /// The number of entries in the file.
        found: usize,
    },
    /// The entries are not those that were written.
    #[error("its checksum does not match")]
    Checksum,
    /// A line is not a valid entry.
    #[error("line {line} is malformed: {found:?}")]
    Entry {
        /// The line's number, counted from 1.
        line: usize,
        /// The beginning of the line.
        found: String,
    },
}

/// Encodes a checkpoint file with one line for each of `entries`.
pub fn encode_lines<T: Display>(entries: impl ExactSizeIterator<Item = T>) -> Vec<u8> {
    let mut text = format!("{VERSION}\n{}\n", entries.len());
    for entry in entries {
        writeln!(text, "{entry}").expect("a string takes all that is written");
    }
    text.into_bytes()
}

/// Decodes a checkpoint file. `parse` turns the fields of a line into an entry, or returns `None` if they are not one.
pub fn decode_lines<T>(
    bytes: &[u8],
    mut parse: impl FnMut(&[&str]) -> Option<T>,
) -> Result<Vec<T>, MalformedCheckpoint> {
    if bytes.is_empty() {
        return Ok(Vec::new()); // Kafka creates an empty file when it starts and writes it later.
    }
    let text = std::str::from_utf8(bytes).map_err(|_| MalformedCheckpoint::NoText)?;
    let mut lines = text.lines();
    let version = lines.next().unwrap_or_default().trim();
    if version != VERSION {
        return Err(MalformedCheckpoint::Version { found: excerpt(version) });
    }
    let count = lines.next().unwrap_or_default().trim();
    let announced = count.parse().map_err(|_| MalformedCheckpoint::Count { found: excerpt(count) })?;
    let mut entries = Vec::new();
    for (index, line) in lines.enumerate() {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let entry =
            parse(&fields).ok_or_else(|| MalformedCheckpoint::Entry { line: index + 3, found: excerpt(line) })?;
        entries.push(entry);
    }
    if entries.len() != announced {
        return Err(MalformedCheckpoint::EntryCount { announced, found: entries.len() });
    }
    Ok(entries)
}

/// The first 80 characters of `line`, for an error message: a damaged line may be as long as the file.
fn excerpt(line: &str) -> String {
    line.chars().take(80).collect()
}

/// Encodes a checkpoint file with the offsets of partitions.
pub fn encode_offsets(offsets: &BTreeMap<TopicPartition, Offset>) -> Vec<u8> {
    let mut lines: Vec<_> = offsets.iter().map(|(name, offset)| line(name, *offset)).collect();
    lines.push(format!("{CHECKSUM_OF} {}", checksum(&lines)));
    encode_lines(lines.iter())
}

/// Decodes a checkpoint file with the offsets of partitions. If a partition occurs twice its last line counts, as in Kafka.
pub fn decode_offsets(bytes: &[u8]) -> Result<BTreeMap<TopicPartition, Offset>, MalformedCheckpoint> {
    let entries = decode_lines(bytes, |fields| {
        let &[topic, partition, offset] = fields else {
            return None;
        };
        let topic = TopicName::new(topic).ok()?;
        let partition = PartitionIndex(parse_not_negative(partition)?);
        Some((TopicPartition::new(topic, partition), Offset(parse_not_negative(offset)?)))
    })?;
    let (checksums, entries): (Vec<_>, Vec<_>) =
        entries.into_iter().partition(|(name, _)| name.partition == PartitionIndex(i32::MAX));
    let lines: Vec<_> = entries.iter().map(|(name, offset)| line(name, *offset)).collect();
    if checksums.iter().any(|(_, found)| found.0 != i64::from(checksum(&lines))) {
        return Err(MalformedCheckpoint::Checksum);
    }
    Ok(entries.collect_map())
}

fn line(name: &TopicPartition, offset: Offset) -> String {
    format!("{} {} {offset}", name.topic, name.partition)
}

fn checksum(lines: &[String]) -> u32 {
    lines.iter().fold(0, |crc, line| crc32c::crc32c_append(crc, line.as_bytes()))
}

fn parse_not_negative<N: FromStr + PartialOrd + Default>(text: &str) -> Option<N> {
    text.parse().ok().filter(|number| *number >= N::default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn partition(topic: &str, partition: i32) -> TopicPartition {
        TopicPartition::new(TopicName::new(topic).expect("a legal name"), PartitionIndex(partition))
    }

    #[test]
    fn encode_offsets_writes_kafkas_format() {
        let offsets = BTreeMap::from([(partition("orders", 1), Offset(900)), (partition("orders", 0), Offset(1500))]);
        assert!(encode_offsets(&offsets).starts_with(b"0\n3\norders 0 1500\norders 1 900\n__checksum 2147483647 "));
        assert_eq!(decode_offsets(b"0\n2\norders 0 1500\norders 1 900\n"), Ok(offsets), "without a checksum");
    }

    #[test]
    fn no_flipped_bit_changes_an_offset() {
        let offsets = BTreeMap::from([(partition("orders", 1), Offset(900)), (partition("orders", 0), Offset(0))]);
        let sound = encode_offsets(&offsets);
        for bit in 0..sound.len() * 8 {
            let mut damaged = sound.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            if let Ok(read) = decode_offsets(&damaged) {
                assert!(offsets.iter().all(|(name, offset)| read.get(name) == Some(offset)), "bit {bit}: {read:?}");
            }
        }
    }

    #[test]
    fn decode_offsets_names_the_damage() {
        let check = |text: &str, expected: MalformedCheckpoint| {
            assert_eq!(decode_offsets(text.as_bytes()), Err(expected), "{text:?}");
        };
        let entry = |line, found: &str| MalformedCheckpoint::Entry { line, found: found.to_owned() };
        check("\n", MalformedCheckpoint::Version { found: String::new() });
        check("1\n0\n", MalformedCheckpoint::Version { found: "1".to_owned() });
        check("0\n-1\n", MalformedCheckpoint::Count { found: "-1".to_owned() });
        check("0\n2\norders 0 1\n", MalformedCheckpoint::EntryCount { announced: 2, found: 1 });
        check("0\n0\norders 0 1\n", MalformedCheckpoint::EntryCount { announced: 0, found: 1 });
        check("0\n1\norders 0\n", entry(3, "orders 0"));
        check("0\n1\norders 0 1 2\n", entry(3, "orders 0 1 2"));
        check("0\n1\norders -1 0\n", entry(3, "orders -1 0"));
        check("0\n1\norders 0 -5\n", entry(3, "orders 0 -5"));
        check("0\n1\n../etc 0 5\n", entry(3, "../etc 0 5"));
        assert_eq!(decode_offsets(&[0xff]), Err(MalformedCheckpoint::NoText));
        assert_eq!(decode_offsets(b""), Ok(BTreeMap::new()));
    }

    proptest! {
        #[test]
        fn offsets_read_back(offsets in prop::collection::btree_map(("[a-zA-Z0-9_-]{1,20}", 0..i32::MAX), 0..i64::MAX, 0..20)) {
            let offsets = offsets.into_iter().map(|((topic, index), offset)| (partition(&topic, index), Offset(offset))).collect();
            prop_assert_eq!(decode_offsets(&encode_offsets(&offsets)), Ok(offsets));
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>, lines in "(0\n)?[0-9a-z \n-]{0,40}") {
            let _ = decode_offsets(&bytes);
            let _ = decode_offsets(lines.as_bytes());
        }
    }
}
