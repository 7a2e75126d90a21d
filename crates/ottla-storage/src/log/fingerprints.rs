//! Keeps the [fingerprints](Fingerprints) of a log true while it is appended to, truncated and opened.

use std::cmp::Ordering;

use ottla_base::Offset;
use ottla_records::Header;

use super::Log;
use crate::error::Result;
use crate::fate::facts::Redundancy;
use crate::formats::fingerprint::Fingerprints;
use crate::formats::marker::{Fingerprint, Marker};
use crate::segment::fingerprint::has_records;
use crate::segment::segments_from;

impl Log {
    /// Has the next records take the fingerprint of the active segment, if they are its first.
    pub(super) fn await_first_records(&mut self) {
        self.awaits_first_records = self.active.published().size == 0
            || !self.active.has_records_in(self.disk(), self.active.base_offset()..Offset::MAX);
    }

    /// Notes the batch of `header`, which is written and not yet published, if it has the first records or is the first marker.
    pub(super) fn fingerprint_first_batch(&mut self, header: &Header) -> Result<()> {
        let is_first_marker = || header.attributes.is_control() && self.active.published().size == 0;
        if !self.awaits_first_records || !(has_records(header) || is_first_marker()) {
            return Ok(());
        }

        let is_of_partition = self.topic_id().is_some() || self.flush_markers.are_kept();
        if is_of_partition && !self.active.is_unverified() && !self.take_fingerprint_of(header) {
            Marker::FingerprintsCurrent.remove(self.disk(), &self.directory)?;
            self.dirty_files.mark_folder();
        }
        // `Log::find_added` relies on the file being as durable as the batch, except in the first segment.
        if self.segment_count() > 1 {
            self.on_names_created();
        }
        self.awaits_first_records = !has_records(header);
        Ok(())
    }

    /// Returns false if that has failed.
    fn take_fingerprint_of(&self, header: &Header) -> bool {
        if has_records(header) {
            return self.active.take_fingerprint(self.disk()).unwrap_or(false);
        }
        let marker = Marker::FirstControlBatch { base_offset: self.active.base_offset(), crc: header.crc };
        marker.create(self.disk(), &self.directory).is_ok()
    }

    /// Lets other batches take the offsets from `end` on, except in the segments whose base offset `is_kept`.
    pub(super) fn void_fingerprints_from(&self, end: Offset, is_kept: impl Fn(Offset) -> bool) -> Result<()> {
        let segments = self.segments();
        let last = &segments_from(&segments, end)[0];
        let is_behind = |base_offset: Offset| match base_offset.cmp(&last.base_offset()) {
            Ordering::Less => false,
            Ordering::Equal => !last.has_records_in(self.disk(), base_offset..end),
            Ordering::Greater => true,
        };
        let is_void = |base_offset| is_behind(base_offset) && !is_kept(base_offset);
        Ok(Fingerprints::void(self.disk(), &self.directory, |it| is_void(it.base_offset))?)
    }

    /// Voids the fingerprints behind the log's end, except at the lost offsets that a sole replica will skip.
    pub(super) fn void_fingerprints_of_lost_end(&self, known: &Fingerprints, redundancy: Redundancy) -> Result<()> {
        let first_unused = self.active.base_offset() + i64::from(!self.awaits_first_records);
        if known.all.last().is_none_or(|last| last.base_offset < first_unused) {
            return Ok(());
        }

        self.void_fingerprints_from(self.log_end_offset(), |offset| {
            redundancy == Redundancy::None && self.losses.iter().any(|loss| loss.explains(&(offset..offset + 1)))
        })
    }

    /// True if the `known` fingerprints are not current, and the segment of `fingerprint` has other records.
    pub(super) fn is_outdated(&self, fingerprint: &Fingerprint, known: &Fingerprints) -> bool {
        let segments = self.segments();
        let segment = &segments_from(&segments, fingerprint.base_offset)[0];
        let has_batches = segment.base_offset() == fingerprint.base_offset && segment.published().size > 0;
        !known.are_current && has_batches && !segment.matches(self.disk(), fingerprint)
    }

    /// Makes the fingerprints current if they are not: removes the outdated ones, and takes those above the recovery point.
    pub(super) fn renew_fingerprints(&self, known: &Fingerprints) -> Result<()> {
        if known.are_current {
            return Ok(());
        }
        let disk = self.disk();
        if !known.all.is_empty() {
            Fingerprints::void(disk, &self.directory, |it| self.is_outdated(it, known))?;
        }

        let segments = self.segments();
        let unflushed =
            segments.iter().filter(|it| it.base_offset() >= self.durable_offset() && it.published().size > 0);
        let unflushed = Vec::from_iter(unflushed.filter(|segment| !segment.is_unverified()));
        if unflushed.iter().all(|segment| segment.take_fingerprint(disk).unwrap_or(false)) {
            if !unflushed.is_empty() {
                disk.sync_dir(&self.directory)?;
            }
            Fingerprints::mark_as_current(disk, &self.directory);
        }
        Ok(())
    }
}
