//! [`Survey`]: everything that the names in a partition's directory tell, from one listing. Taking it changes nothing.

use std::ops::Range;
use std::path::{Path, PathBuf};

use ottla_base::{Offset, PartitionIndex, TopicId};

use super::file_names::{DELETED, LOG, OFFSET_INDEX, SNAPSHOT, offset_of};
use super::fingerprint::Fingerprints;
use super::loss_marker::Loss;
use super::marker::{ClosedMarker, CompactionMarker, Marker};
use crate::disk::{self, Disk, Entry};
use crate::error::{Error, Result};
use crate::formats::journal_marker::Marker as JournalMarker;

/// The files of a partition's directory at one moment. The default is that of an empty one.
///
/// A backup that was unpacked over the directory leaves several markers of one kind. The newest counts then.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    pub(crate) directory: PathBuf,
    /// The entries that are no markers, by name.
    pub(crate) files: Vec<Entry>,
    pub(crate) topic_ids: Vec<TopicId>,
    partitions: Vec<PartitionIndex>,
    /// The segments below this offset are gone for good.
    deleted_end: Option<Offset>,
    /// The deletion of the segments below this offset is unfinished.
    pub(crate) deleting: Option<Offset>,
    pub(crate) unconfirmed_start: Option<Offset>,
    pub(crate) has_evicted: bool,
    pub(crate) last_evicted: Vec<(Offset, u32)>,
    pub(crate) flushed: Vec<Offset>,
    pub(crate) closed: Option<ClosedMarker>,
    /// The end of the original, if this is the unfinished copy of a move.
    pub(crate) original_end: Option<Offset>,
    pub(crate) fingerprints: Fingerprints,
    pub(crate) compacted: Vec<CompactionMarker>,
    pub(crate) have_tombstones_expired: bool,
    pub(crate) losses: Vec<Loss>,
    pub(crate) former_losses: Vec<Range<Offset>>,
    pub(crate) corrupt: Vec<Offset>,
    /// There is at most one, unless files were copied into the directory.
    pub(crate) journal: Vec<JournalMarker>,
}

/// The signs in a log's directory of where the log began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeadSigns {
    /// Its marker has this offset.
    Marked(Offset),
    /// It has no marker, so its last owner may have deleted segments before it wrote the checkpoint.
    Unmarked { was_deleting: bool, has_early_index: bool },
}

impl Survey {
    /// Lists `directory`. Errors: those of the disk.
    pub fn read(disk: &dyn Disk, directory: &Path) -> disk::Result<Survey> {
        let mut survey = Survey { directory: directory.to_owned(), ..Survey::default() };
        for entry in disk.list(directory)? {
            match Marker::parse(&entry.name) {
                Some(marker) => survey.add(marker),
                None => survey.files.push(entry),
            }
        }

        survey.fingerprints.all.sort_by_key(|it| it.base_offset);
        Ok(survey)
    }

    /// The spare of the topic id. `None` if there is none, or if the files of two topics were mixed.
    pub fn spare_topic_id(&self) -> Option<TopicId> {
        if let [topic_id] = self.topic_ids[..] { Some(topic_id) } else { None }
    }

    /// True if the directory is tied to a partition number.
    pub fn has_partition_number(&self) -> bool {
        !self.partitions.is_empty()
    }

    /// Checks that the directory has no other number than `partition`. Errors: `InvalidFile` if it has.
    pub fn check_partition_number(&self, partition: PartitionIndex) -> Result<()> {
        let Some(other) = self.partitions.iter().find(|number| **number != partition) else { return Ok(()) };
        let problem = format!(
            "it has the files of partition {other}: stop the node and give the directory its original name, or remove \
             its file partition-{other} if the present name is right"
        );
        Err(Error::invalid_file(&self.directory, problem))
    }

    /// The offset below which segments were deleted on purpose, or are being deleted.
    pub fn log_start(&self) -> Option<Offset> {
        self.deleted_end.max(self.deleting)
    }

    /// The offset below which the last run has removed all segments, so that an operator has put back any that are there.
    pub(crate) fn deleted_end(&self, was_clean: bool) -> Option<Offset> {
        if was_clean || self.deleting.is_none() { self.log_start() } else { None }
    }

    pub(crate) fn head(&self) -> HeadSigns {
        let first_segment = self.offsets_of(LOG).next();
        let unmarked = || HeadSigns::Unmarked {
            was_deleting: self.files.iter().any(|file| file.name.ends_with(DELETED)),
            has_early_index: self.offsets_of(OFFSET_INDEX).next().is_some_and(|index| Some(index) < first_segment),
        };
        self.log_start().map_or_else(unmarked, HeadSigns::Marked)
    }

    /// The highest offset in the name of a segment or a snapshot, which the log has reached at some time.
    pub(crate) fn named_end(&self) -> Offset {
        self.offsets_of(LOG).chain(self.offsets_of(SNAPSHOT)).max().unwrap_or_default()
    }

    /// The offsets in the names of the files with `suffix`, ascending.
    pub(crate) fn offsets_of(&self, suffix: &'static str) -> impl Iterator<Item = Offset> {
        self.files.iter().filter_map(move |file| offset_of(&file.name, suffix))
    }

    /// True if there is a file called `name` that is no marker.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.files.iter().any(|file| file.name == name)
    }

    fn add(&mut self, marker: Marker) {
        match marker {
            Marker::Topic(topic_id) => self.topic_ids.push(topic_id),
            Marker::Partition(partition) => self.partitions.push(partition),
            Marker::LogStart(offset) => self.deleted_end = self.deleted_end.max(Some(offset)),
            Marker::Deleting(offset) => self.deleting = self.deleting.max(Some(offset)),
            Marker::UnconfirmedStart(offset) => self.unconfirmed_start = self.unconfirmed_start.max(Some(offset)),
            Marker::Evicted => self.has_evicted = true,
            Marker::LastEvicted { end, crc } => self.last_evicted.push((end, crc)),
            Marker::Flushed(offset) => self.flushed.push(offset),
            Marker::Closed(closed) => self.closed = self.closed.max(Some(closed)),
            Marker::Unfinished(offset) => self.original_end = self.original_end.max(Some(offset)),
            Marker::Fingerprint(fingerprint) => self.fingerprints.all.push(fingerprint),
            Marker::FirstControlBatch { base_offset, crc } => self.fingerprints.first_markers.push((base_offset, crc)),
            Marker::FingerprintsCurrent => self.fingerprints.are_current = true,
            Marker::Compacted(compacted) => self.compacted.push(compacted),
            Marker::TombstonesExpired => self.have_tombstones_expired = true,
            Marker::Loss(loss) => self.losses.push(loss),
            Marker::FormerLoss(offsets) => self.former_losses.push(offsets),
            Marker::Corrupt(offset) => self.corrupt.push(offset),
            Marker::Journal(marker) => self.journal.push(marker),
        }
    }
}
