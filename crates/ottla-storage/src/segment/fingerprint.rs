//! The empty files `fingerprint-<offset>-<leader epoch>-<CRC>`: the first batch of each segment of a log.
//!
//! A segment does not name its partition. If that of another one were copied over it, the replica would serve the wrong
//! records, and as a leader have its followers delete theirs by the wrong timestamps.
//!
//! A leader writes only one durable batch at an offset in its epoch, so a fingerprint never becomes false. It needs no sync,
//! and no care from truncation, compaction or older versions.

use std::path::Path;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset};
use ottla_records::{HEADER_LEN, Header};

use super::Segment;
use crate::LogReader;
use crate::directory::spare_topic_id;
use crate::disk::{self, Cause, Disk, File, Open, read_file, remove_if_there};
use crate::error::Result;
use crate::formats::checkpoint_file::CHECKPOINT_LEN_MAX;
use crate::formats::file_names::{self, EPOCHS, LOG};
use crate::formats::loss_marker::{Loss, LossState};
use crate::log::epochs::LeaderEpochs;
use crate::recovery::salvage::is_whole;

const PREFIX: &str = "fingerprint-";

/// Identifies the first batch of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    offset: Offset,
    leader_epoch: LeaderEpoch,
    crc: u32,
}

impl Fingerprint {
    pub(crate) fn parse(name: &str) -> Option<Fingerprint> {
        let (offset, rest) = name.strip_prefix(PREFIX)?.split_once('-')?;
        let (leader_epoch, crc) = rest.rsplit_once('-')?;
        Some(Fingerprint {
            offset: Offset(offset.parse().ok()?),
            leader_epoch: LeaderEpoch(leader_epoch.parse().ok()?),
            crc: u32::from_str_radix(crc, 16).ok()?,
        })
    }

    fn name(self) -> String {
        format!("{PREFIX}{}-{}-{:08x}", self.offset, self.leader_epoch.0, self.crc)
    }

    fn list(disk: &dyn Disk, directory: &Path) -> Result<Vec<Fingerprint>> {
        Ok(disk.list(directory)?.iter().filter_map(|entry| Fingerprint::parse(&entry.name)).collect())
    }
}

impl Segment {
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
    /// Blocks. Errors: a segment is another log's, and the caller takes the log directory offline.
    pub fn check_fingerprints(&self) -> disk::Result<()> {
        let (disk, segments) = (&*self.environment().disk, self.shared.segments.load_full());
        let directory = segments[0].directory();
        let has_changed = segments.iter().any(|segment| segment.has_changed_since_fingerprint());
        if has_changed && has_foreign_segment(disk, directory, false) {
            return Err(disk::Error::new("check a segment of", directory, Cause::Replaced));
        }

        if let Err(error) = replace_fingerprints(disk, directory, &self.durable_segments()) {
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

/// True if the log in `directory` may have a segment that another log has written. Corruption and failed reads
/// prove nothing, and are left to recovery.
pub fn has_foreign_segment(disk: &dyn Disk, directory: &Path, was_clean: bool) -> bool {
    // A copy onto an older copy leaves the segments of a deleted namesake, each with its own fingerprint.
    if spare_topic_id::are_mixed(disk, directory) {
        return true;
    }

    Fingerprint::list(disk, directory).unwrap_or_default().into_iter().any(|known| {
        let Ok(file) = disk.open(&file_names::path(directory, known.offset, LOG), Open::Read) else { return false };
        let Some(batch) = FirstBatch::read(file, known.offset) else { return false };
        if batch.header.crc == known.crc || !batch.is_intact() {
            return false;
        }

        // A truncation may have given the offset to another epoch. The file of the epochs is current only after a clean shutdown.
        let is_still_in_epoch = stored_epoch_at(disk, directory, known.offset) == Some(known.leader_epoch);
        batch.header.leader_epoch == known.leader_epoch || (was_clean && is_still_in_epoch)
    })
}

fn replace_fingerprints(disk: &dyn Disk, directory: &Path, segments: &[Arc<Segment>]) -> Result<()> {
    let known = Fingerprint::list(disk, directory)?;
    // An operator may put a missing segment back, and take it from the wrong directory.
    let mut missing = Loss::list(disk, directory)?;
    missing.retain(|loss| loss.state != LossState::Truncated);
    let is_needed = |offset| {
        segments.binary_search_by_key(&offset, |it| it.base_offset()).is_ok()
            || missing.iter().any(|loss| loss.offsets.contains(&offset))
    };
    for old in known.iter().filter(|old| !is_needed(old.offset)) {
        remove_if_there(disk, &directory.join(old.name()))?;
    }

    for segment in segments.iter().filter(|segment| segment.needs_fingerprint()) {
        let file = disk.open(&segment.path(LOG), Open::Read)?;
        let bytes = first_bytes(&*file)?;
        if let Some(batch) = FirstBatch::read(file, segment.base_offset())
            && !known.contains(&batch.fingerprint())
            && batch.is_intact()
        {
            disk.open(&directory.join(batch.fingerprint().name()), Open::CreateIfMissing)?;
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

struct FirstBatch {
    file: Arc<dyn File>,
    header: Header,
}

impl FirstBatch {
    /// Returns `None` unless the batch is as its producer sent it. Compaction, a salvage and lost markers leave other ones.
    fn read(file: Arc<dyn File>, base_offset: Offset) -> Option<FirstBatch> {
        let header = Header::read(&first_bytes::<HEADER_LEN>(&*file).ok()?).ok()?;
        let is_original = header.base_offset == base_offset
            && header.last_offset_delta.checked_add(1) == Some(header.record_count)
            && header.delete_horizon().is_none()
            && !header.attributes.is_control();
        is_original.then_some(FirstBatch { file, header })
    }

    fn fingerprint(&self) -> Fingerprint {
        Fingerprint { offset: self.header.base_offset, leader_epoch: self.header.leader_epoch, crc: self.header.crc }
    }

    fn is_intact(&self) -> bool {
        self.file.len().is_ok_and(|len| self.header.size_in_bytes() as u64 <= len)
            && is_whole(&*self.file, 0, &self.header).unwrap_or(false)
    }
}
