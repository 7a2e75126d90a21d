//! Takes the [fingerprints](Fingerprint) of segments, and compares them.
//!
//! A segment does not name its partition. If that of another one were copied over it, the replica would serve the wrong records,
//! compact its own ones away, and as a leader have its followers delete theirs by the wrong timestamps.
//!
//! A leader writes only one durable batch at an offset in its epoch, so another such batch is certainly foreign. Any other
//! difference may also be an older copy of the log's own segment: `log/unverified.rs` deals with those.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_base::{LeaderEpoch, Offset};
use ottla_records::{HEADER_LEN, Header};

use super::Segment;
use crate::LogReader;
use crate::disk::{self, Cause, Disk, File, Open, read_file};
use crate::formats::batch_search::is_whole;
use crate::formats::batch_walk::LOOKUP_CHUNK;
use crate::formats::checkpoint_file::CHECKPOINT_LEN_MAX;
use crate::formats::file_names::{self, EPOCHS, LOG};
use crate::formats::fingerprint::Fingerprints;
use crate::formats::loss_marker::LossState;
use crate::formats::marker::{Fingerprint, Marker};
use crate::formats::survey::Survey;
use crate::log::epochs::LeaderEpochs;

impl Segment {
    /// True if the segment may be another log's, and no operator has accepted it.
    pub(crate) fn is_unverified(&self) -> bool {
        self.presence.is_unverified.load(Ordering::SeqCst)
    }

    pub(crate) fn set_unverified(&self, is_unverified: bool) {
        self.presence.is_unverified.store(is_unverified, Ordering::SeqCst);
    }

    /// True if the first batch is intact, and `known` rules it out. Corruption and failed reads prove nothing.
    pub(crate) fn contradicts(&self, disk: &dyn Disk, known: &Fingerprints) -> bool {
        FirstBatch::read(disk, self.directory(), self.base_offset())
            .is_some_and(|batch| known.rule_out(self.base_offset(), batch.header.crc) && batch.is_intact())
    }

    /// True if the first batch is that of `fingerprint`.
    pub(crate) fn matches(&self, disk: &dyn Disk, fingerprint: &Fingerprint) -> bool {
        FirstBatch::read(disk, self.directory(), self.base_offset()).is_some_and(|it| it.header.crc == fingerprint.crc)
    }

    /// True if the file begins with a transaction marker that its log is not known to have written. False after an error.
    pub(crate) fn begins_with_unknown_marker(&self, disk: &dyn Disk, known: &Fingerprints) -> bool {
        let first = disk.open(&self.path(LOG), Open::Read).ok().and_then(|file| header_at(&*file, 0));
        first.is_some_and(|it| {
            it.attributes.is_control() && !known.first_markers.contains(&(self.base_offset(), it.crc))
        })
    }

    /// True if the file has a producer's records among `offsets`. False after an error too.
    pub(crate) fn has_records_in(&self, disk: &dyn Disk, offsets: Range<Offset>) -> bool {
        self.first_records_in(disk, offsets).is_some()
    }

    /// The first batch with a producer's records among `offsets`. `None` after an error too.
    pub(crate) fn first_records_in(&self, disk: &dyn Disk, offsets: Range<Offset>) -> Option<Header> {
        let file = self.open_file().or_else(|| disk.open(&self.path(LOG), Open::Read).ok())?;
        let from = offsets.start.max(self.base_offset());
        let mut walk = self.walk_before(disk, &file, from, LOOKUP_CHUNK).ok()?;
        std::iter::from_fn(|| Some(walk.next().ok()??.ok()?.header))
            .take_while(|header| header.base_offset < offsets.end)
            .find(|header| header.last_offset() >= from && has_records(header))
    }

    /// Notes the first batch, which the caller knows to be the log's own. Returns false if there is no intact one.
    pub(crate) fn take_fingerprint(&self, disk: &dyn Disk) -> disk::Result<bool> {
        take_fingerprint(disk, self.directory(), self.base_offset())
    }

    fn needs_fingerprint(&self) -> bool {
        let is_new = self.presence.fingerprinted.lock().is_none();
        is_new || self.has_changed_since_fingerprint()
    }

    fn has_changed_since_fingerprint(&self) -> bool {
        let Some(noted) = *self.presence.fingerprinted.lock() else { return false };
        self.open_file().is_some_and(|file| first_bytes(&*file).is_ok_and(|found| found != noted))
    }
}

impl LogReader {
    /// True if a segment has no fingerprint yet, or is open and has changed. Blocks.
    pub fn needs_fingerprint_check(&self) -> bool {
        self.durable_segments().iter().any(|segment| segment.needs_fingerprint())
    }

    /// Compares the fingerprints, and takes the missing ones. The caller keeps retention, compaction and truncation out meanwhile.
    /// Blocks. Errors: a segment was overwritten with another one, and the caller takes the log directory offline.
    pub fn check_fingerprints(&self) -> disk::Result<()> {
        let (disk, segments) = (&*self.environment().disk, self.shared.segments.load_full());
        let directory = segments[0].directory();
        let Ok(survey) = Survey::read(disk, directory) else { return Ok(()) };
        let mut changed = segments.iter().filter(|segment| segment.has_changed_since_fingerprint());
        if changed.any(|it| it.contradicts(disk, &survey.fingerprints) || has_foreign_segment(disk, &survey, false)) {
            return Err(disk::Error::new("check a segment of", directory, Cause::Replaced));
        }

        if let Err(error) = update_fingerprints(disk, &survey, &self.durable_segments()) {
            tracing::debug!(directory = %directory.display(), %error, "failed to take fingerprints; retrying");
        }
        Ok(())
    }

    /// The segments that have a durable batch.
    fn durable_segments(&self) -> Vec<Arc<Segment>> {
        let (segments, durable_offset) = (self.shared.segments.load(), self.durable_offset());
        let durable = segments.iter().filter(|it| it.base_offset() < durable_offset && it.published().size > 0);
        durable.cloned().collect()
    }
}

/// True if the log of `survey` has a segment that another log has written. Corruption and failed reads
/// prove nothing, and are left to recovery.
pub fn has_foreign_segment(disk: &dyn Disk, survey: &Survey, was_clean: bool) -> bool {
    // A copy onto an older copy leaves the segments of a deleted namesake, each with its own fingerprint.
    if survey.topic_ids.len() > 1 {
        return true;
    }

    let Survey { directory, fingerprints, .. } = survey;
    fingerprints.all.iter().any(|known| {
        let Some(batch) = FirstBatch::read(disk, directory, known.base_offset) else { return false };
        let Some((known_epoch, epoch)) = known.leader_epoch.zip(batch.fingerprint.leader_epoch) else { return false };
        if batch.header.crc == known.crc || !batch.is_intact() {
            return false;
        }

        // A truncation that has left the fingerprint may have given the offset to another epoch, which the file lacks after a crash.
        let is_still_in_epoch = stored_epoch_at(disk, directory, known.base_offset) == Some(known_epoch);
        epoch == known_epoch || (is_still_in_epoch && (was_clean || fingerprints.are_current))
    })
}

/// Runs `salvage`, which replaces the segment at `base_offset`, and gives that a new fingerprint, unless it may be another log's.
pub(crate) fn renew_fingerprint(
    disk: &dyn Disk,
    directory: &Path,
    base_offset: Offset,
    salvage: impl FnOnce() -> disk::Result<()>,
) -> disk::Result<()> {
    let known = Survey::read(disk, directory)?.fingerprints;
    let batch = FirstBatch::read(disk, directory, base_offset);
    if known.of(base_offset).is_empty() || batch.is_some_and(|batch| known.rule_out(base_offset, batch.header.crc)) {
        return salvage();
    }

    Fingerprints::void(disk, directory, |it| it.base_offset == base_offset)?;
    salvage()?;
    take_fingerprint(disk, directory, base_offset)?;
    disk.sync_dir(directory)
}

/// Notes the first marker and the first records of the segment at `base_offset`, as their appends did, if `is_own` says of their positions
/// that the log has written them.
pub(crate) fn restore_fingerprints(
    disk: &dyn Disk,
    directory: &Path,
    base_offset: Offset,
    is_own: impl Fn(u64) -> bool,
) -> disk::Result<()> {
    let file = disk.open(&file_names::path(directory, base_offset, LOG), Open::Read)?;
    if let Some(first) = header_at(&*file, 0).filter(|first| first.attributes.is_control() && is_own(0)) {
        Marker::FirstControlBatch { base_offset, crc: first.crc }.create(disk, directory)?;
    }

    if is_own(first_batch_position(&*file)) {
        take_fingerprint(disk, directory, base_offset)?;
    }
    Ok(())
}

fn take_fingerprint(disk: &dyn Disk, directory: &Path, base_offset: Offset) -> disk::Result<bool> {
    match FirstBatch::read(disk, directory, base_offset).filter(FirstBatch::is_intact) {
        Some(batch) => Marker::Fingerprint(batch.fingerprint).create(disk, directory).map(|()| true),
        None => Ok(false),
    }
}

/// Removes the fingerprints of deleted segments, and takes those that the durable `segments` lack.
fn update_fingerprints(disk: &dyn Disk, survey: &Survey, segments: &[Arc<Segment>]) -> disk::Result<()> {
    let Survey { directory, fingerprints: known, losses, .. } = survey;
    // An operator may put a missing segment back, and take it from the wrong directory.
    let missing = Vec::from_iter(losses.iter().filter(|loss| loss.state != LossState::Truncated));
    let is_needed = |offset| {
        segments.last().is_none_or(|last| offset > last.base_offset())
            || segments.binary_search_by_key(&offset, |it| it.base_offset()).is_ok()
            || missing.iter().any(|loss| loss.offsets.contains(&offset))
    };
    for old in known.all.iter().filter(|old| !is_needed(old.base_offset)) {
        Marker::Fingerprint(*old).remove(disk, directory)?;
    }
    for &(base_offset, crc) in known.first_markers.iter().filter(|(base_offset, _)| !is_needed(*base_offset)) {
        Marker::FirstControlBatch { base_offset, crc }.remove(disk, directory)?;
    }

    for segment in segments.iter().filter(|segment| segment.needs_fingerprint()) {
        let bytes = first_bytes(&*disk.open(&segment.path(LOG), Open::Read)?)?;
        if known.of(segment.base_offset()).is_empty() && !segment.is_unverified() {
            segment.take_fingerprint(disk)?;
        }
        *segment.presence.fingerprinted.lock() = Some(bytes);
    }
    Ok(())
}

fn first_bytes<const LEN: usize>(file: &dyn File) -> disk::Result<[u8; LEN]> {
    let mut bytes = [0; LEN];
    file.read_exact_at(&mut bytes, 0).map(|()| bytes)
}

fn stored_epoch_at(disk: &dyn Disk, directory: &Path, offset: Offset) -> Option<LeaderEpoch> {
    let bytes = read_file(disk, &directory.join(EPOCHS), CHECKPOINT_LEN_MAX).ok()??;
    LeaderEpochs::decode(&bytes).ok()?.epoch_at(offset)
}

/// The position of the first batch with a producer's records, or of corruption before it. Markers, and the empty batches that
/// compaction leaves, can be the same in two logs.
pub(crate) fn first_batch_position(file: &dyn File) -> u64 {
    let mut position = 0;
    while let Some(header) = header_at(file, position).filter(|it| !has_records(it) && is_intact(file, position, it)) {
        position += header.size_in_bytes() as u64;
    }
    position
}

pub(crate) fn has_records(header: &Header) -> bool {
    header.record_count > 0 && !header.attributes.is_control()
}

fn header_at(file: &dyn File, position: u64) -> Option<Header> {
    let mut bytes = [0; HEADER_LEN];
    file.read_exact_at(&mut bytes, position).ok()?;
    Header::read(&bytes).ok()
}

fn is_intact(file: &dyn File, position: u64, header: &Header) -> bool {
    file.len().is_ok_and(|len| position + header.size_in_bytes() as u64 <= len)
        && is_whole(file, position, header).unwrap_or(false)
}

struct FirstBatch {
    file: Arc<dyn File>,
    position: u64,
    header: Header,
    fingerprint: Fingerprint,
}

impl FirstBatch {
    fn read(disk: &dyn Disk, directory: &Path, base_offset: Offset) -> Option<FirstBatch> {
        let file = disk.open(&file_names::path(directory, base_offset, LOG), Open::Read).ok()?;
        let position = first_batch_position(&*file);
        let header = header_at(&*file, position).filter(has_records)?;
        let is_original = header.base_offset == base_offset
            && header.last_offset_delta.checked_add(1) == Some(header.record_count)
            && header.delete_horizon().is_none();
        let leader_epoch = is_original.then_some(header.leader_epoch);
        Some(FirstBatch {
            file,
            position,
            header,
            fingerprint: Fingerprint { base_offset, leader_epoch, crc: header.crc },
        })
    }

    fn is_intact(&self) -> bool {
        is_intact(&*self.file, self.position, &self.header)
    }
}
