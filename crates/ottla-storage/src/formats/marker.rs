//! [`Marker`]: the files in a partition's directory whose names are their whole content.
//!
//! They travel with a directory that is moved by hand, a full disk can take them, and no write can tear them. Each change
//! is durable after the next sync of the directory.

use std::ops::Range;
use std::path::{Path, PathBuf};

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, TopicId};

use super::loss_marker::{self, Loss};
use crate::disk::{Disk, Open, Result, remove_if_there};
use crate::formats::journal_marker::Marker as JournalMarker;

/// A fact about a log, as the name of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Marker {
    /// A spare for `partition.metadata`, which operators of Kafka remove when a topic id does not match.
    Topic(TopicId),
    /// The partition's number. Two swapped directories of one topic would otherwise be served as each other.
    Partition(PartitionIndex),
    /// The segments below this offset were deleted on purpose (`log_start_marker.rs`).
    LogStart(Offset),
    /// The same, until they are gone.
    Deleting(Offset),
    /// Only a checkpoint that may be another log's says that the log starts here (`log/confirmed_start.rs`).
    UnconfirmedStart(Offset),
    /// The log has evicted records. This outlasts metadata that forgets the true log start.
    Evicted,
    /// The CRC of the evicted batch before `end`. A copy of the disks may have put other records into the bucket.
    LastEvicted {
        end: Offset,
        crc: u32,
    },
    /// The records below this offset are durable (`log/flush_marker.rs`).
    Flushed(Offset),
    Closed(ClosedMarker),
    /// The directory is the unfinished copy of a move, and its original had reached this offset.
    Unfinished(Offset),
    Fingerprint(Fingerprint),
    /// The log itself has begun this segment with the transaction marker of `crc`.
    FirstControlBatch {
        base_offset: Offset,
        crc: u32,
    },
    /// No fingerprint is outdated, and none is missing above the recovery point.
    FingerprintsCurrent,
    Compacted(CompactionMarker),
    /// Compaction has removed a tombstone or a transaction marker.
    TombstonesExpired,
    Loss(Loss),
    /// A loss that has ended, although a mirror may still lack its records.
    FormerLoss(Range<Offset>),
    /// A hint that the batch at this offset is corrupt (`reader/known_damage.rs`).
    Corrupt(Offset),
    Journal(JournalMarker),
}

/// The state of a sole replica at its last clean shutdown. Each run of a broker leads in a new epoch, so this tells a log
/// that was moved by hand from a backup, even if the disk that they came from is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClosedMarker {
    /// The last epoch in which it has led.
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) end_offset: Offset,
}

/// Identifies the first batch with records of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    pub(crate) base_offset: Offset,
    /// `None` unless the batch begins the segment, and is as its producer sent it.
    pub(crate) leader_epoch: Option<LeaderEpoch>,
    pub(crate) crc: u32,
}

/// All that compaction has left of some offsets. It needs no sync: a segment without one is trusted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CompactionMarker {
    pub(crate) offsets: Range<Offset>,
    pub(crate) size: u64,
    /// Without control records.
    pub(crate) records: u64,
}

impl Marker {
    /// Returns `None` unless `name` is exactly what a log would write.
    pub(crate) fn parse(name: &str) -> Option<Marker> {
        Marker::parse_loosely(name).filter(|marker| marker.name() == name)
    }

    pub(crate) fn create(&self, disk: &dyn Disk, directory: &Path) -> Result<()> {
        disk.open(&self.path(directory), Open::CreateIfMissing).map(drop)
    }

    pub(crate) fn remove(&self, disk: &dyn Disk, directory: &Path) -> Result<()> {
        remove_if_there(disk, &self.path(directory))
    }

    /// Removes the markers in `directory` that meet `is_void`. Returns true if there were any.
    pub(crate) fn remove_all(disk: &dyn Disk, directory: &Path, is_void: impl Fn(&Marker) -> bool) -> Result<bool> {
        let entries = disk.list(directory)?;
        let void = Vec::from_iter(entries.iter().filter_map(|entry| Marker::parse(&entry.name)).filter(is_void));
        void.iter().try_for_each(|marker| marker.remove(disk, directory))?;
        Ok(!void.is_empty())
    }

    /// Like [`Marker::remove_all`], durably.
    pub(crate) fn void(disk: &dyn Disk, directory: &Path, is_void: impl Fn(&Marker) -> bool) -> Result<()> {
        if Marker::remove_all(disk, directory, is_void)? { disk.sync_dir(directory) } else { Ok(()) }
    }

    pub(crate) fn path(&self, directory: &Path) -> PathBuf {
        directory.join(self.name())
    }

    fn name(&self) -> String {
        match self {
            Marker::Topic(topic_id) => format!("topic-{}", topic_id.0),
            Marker::Partition(partition) => format!("partition-{}", partition.0),
            Marker::LogStart(offset) => format!("log-start-{offset:020}"),
            Marker::Deleting(offset) => format!("log-start-{offset:020}.deleting"),
            Marker::UnconfirmedStart(offset) => format!("unconfirmed-start-{offset:020}"),
            Marker::Evicted => "evicted".to_owned(),
            Marker::LastEvicted { end, crc } => format!("evicted-{end:020}-{crc:08x}"),
            Marker::Flushed(offset) => format!("flushed-{offset}.tmp"),
            Marker::Closed(closed) => format!("closed-{}-{}", closed.leader_epoch.0, closed.end_offset),
            Marker::Unfinished(offset) => format!("unfinished-{offset}"),
            Marker::Fingerprint(Fingerprint { base_offset, leader_epoch, crc }) => {
                format!("fingerprint-{base_offset}-{}-{crc:08x}", leader_epoch.map_or(-1, |epoch| epoch.0))
            }
            Marker::FirstControlBatch { base_offset, crc } => format!("first-marker-{base_offset}-{crc:08x}"),
            Marker::FingerprintsCurrent => "fingerprints-current.tmp".to_owned(),
            Marker::Compacted(CompactionMarker { offsets, size, records }) => {
                format!("compacted-{}-{}-{size}-{records}", offsets.start, offsets.end)
            }
            Marker::TombstonesExpired => "tombstones-expired".to_owned(),
            Marker::Loss(loss) => loss.name(),
            Marker::FormerLoss(offsets) => loss_marker::former_name(offsets),
            Marker::Corrupt(offset) => format!("corrupt-{offset}"),
            Marker::Journal(marker) => marker.name(),
        }
    }

    fn parse_loosely(name: &str) -> Option<Marker> {
        let offset = |text: &str| text.parse().ok().map(Offset);
        let epoch = |text: &str| text.parse().ok().map(LeaderEpoch);
        let hex = |text: &str| u32::from_str_radix(text, 16).ok();

        let words = Vec::from_iter(name.split('-'));
        Some(match words[..] {
            ["topic", ref id @ ..] => Marker::Topic(TopicId(id.join("-").parse().ok()?)),
            ["partition", number] => Marker::Partition(PartitionIndex(number.parse().ok()?)),
            ["log", "start", start] => match start.strip_suffix(".deleting") {
                Some(start) => Marker::Deleting(offset(start)?),
                None => Marker::LogStart(offset(start)?),
            },
            ["unconfirmed", "start", start] => Marker::UnconfirmedStart(offset(start)?),
            ["evicted"] => Marker::Evicted,
            ["evicted", end, crc] => Marker::LastEvicted { end: offset(end)?, crc: hex(crc)? },
            ["flushed", end] => Marker::Flushed(offset(end.strip_suffix(".tmp")?)?),
            ["closed", led, end] => {
                Marker::Closed(ClosedMarker { leader_epoch: epoch(led)?, end_offset: offset(end)? })
            }
            ["unfinished", end] => Marker::Unfinished(offset(end)?),
            ["fingerprint", base, ref signed @ .., crc] => {
                let leader_epoch = Some(epoch(&signed.join("-"))?).filter(|epoch| epoch.0 != -1);
                Marker::Fingerprint(Fingerprint { base_offset: offset(base)?, leader_epoch, crc: hex(crc)? })
            }
            ["first", "marker", base, crc] => Marker::FirstControlBatch { base_offset: offset(base)?, crc: hex(crc)? },
            ["fingerprints", "current.tmp"] => Marker::FingerprintsCurrent,
            ["compacted", first, end, size, records] => Marker::Compacted(CompactionMarker {
                offsets: offset(first)?..offset(end)?,
                size: size.parse().ok()?,
                records: records.parse().ok()?,
            }),
            ["tombstones", "expired"] => Marker::TombstonesExpired,
            ["loss", ..] => Marker::Loss(Loss::parse(name)?),
            ["former", "loss", first, end] => Marker::FormerLoss(offset(first)?..offset(end)?),
            ["corrupt", at] => Marker::Corrupt(offset(at)?),
            _ => Marker::Journal(JournalMarker::parse(name)?),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_names_are_markers_and_similar_ones_are_not() {
        let check = |names: &str, is_marker| {
            for name in names.replace('N', "00000000000000000042").split(' ') {
                assert_eq!(Marker::parse(name).is_some(), is_marker, "{name}");
            }
        };

        check("topic-AQAAAA-AAAAAAAAAAAAAAg partition-3 log-start-N log-start-N.deleting unconfirmed-start-N", true);
        check("evicted evicted-N-000000ff flushed-42.tmp closed-7-42 unfinished-42 corrupt-42", true);
        check("fingerprint-42-7-000000ff fingerprint-42--1-000000ff first-marker-42-000000ff", true);
        check("fingerprints-current.tmp compacted-0-42-900-7 tombstones-expired", true);
        check("loss-N-N.gap former-loss-N-N N-00000000000000ff.journal", true);
        check(
            "topic-notes partition-03 partition.metadata log-start-42 flushed-42 loss-N-N corrupt-N.log N.log",
            false,
        );
    }
}
