//! [`StraySource`]: reads the intact batches of a stray directory or a `.cut` file, in order.

use std::collections::VecDeque;
use std::mem;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset};
use ottla_records::{Header, TimestampType};

use super::STEP_BYTES;
use super::traces::Traces;
use crate::directory::stray_listing::{base_offset, is_cut_file};
use crate::disk::Disk;
use crate::error::Result;
use crate::formats::file_names::{EPOCHS, OFFSET_INDEX};
use crate::formats::survey::Survey;
use crate::set_aside::{IntactBatches, StrayReason, replicas};

/// A summary of the batches that a [`StraySource`] has read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StrayContent {
    /// True for a whole replica, false for records that were taken out of one, or that may be another log's.
    pub is_replica: bool,
    /// The offsets from the first record to the last. Without records, it is empty and lies at the log's end.
    pub offsets: Range<Offset>,
    /// The highest leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The offsets of each leader epoch, in order.
    pub epochs: Vec<(LeaderEpoch, Range<Offset>)>,
    /// The size of the batches.
    pub bytes: u64,
    /// The bytes that are corrupt, or repeat the offsets of earlier batches.
    pub skipped_bytes: u64,
    /// The offsets whose files it lacks. Those of a replica may also lie before and behind `offsets`.
    pub missing: Vec<Range<Offset>>,
    /// The offsets of its known losses, whether or not they are acknowledged.
    pub lost: Vec<Range<Offset>>,
    /// True if the last records have `LogAppendTime`.
    pub has_append_time: bool,
}

/// A reader of set-aside batches.
pub struct StraySource {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) path: PathBuf,
    pub(super) traces: Traces,
    log_start_offset: Offset,
    unread: VecDeque<(Offset, PathBuf)>,
    current: Option<IntactBatches>,
    /// The batch that was read and not consumed yet.
    peeked: Option<(Header, Bytes)>,
    /// The offsets before `peeked` whose files or bytes are missing.
    gap: Option<Range<Offset>>,
    /// The skipped bytes as of the last batch.
    skipped_before: u64,
    /// True if a file is missing since the last batch. Compaction leaves no gaps between files.
    lacks_file: bool,
    content: StrayContent,
}

impl StraySource {
    /// Opens the stray at `path`. The `.cut` files of a directory count only if it has no segments. Errors: `Disk`.
    pub fn open(disk: Arc<dyn Disk>, path: &Path) -> Result<StraySource> {
        let mut files = vec![path.to_owned()];
        let mut log_start_offset = Offset::ZERO;
        let mut survey = Survey::default();
        if !is_cut_file(path) {
            survey = match Survey::read(&*disk, path) {
                Err(error) if error.is_not_found() => Survey::default(),
                survey => survey?,
            };
            files = survey.files.iter().filter(|file| !file.is_dir).map(|file| path.join(&file.name)).collect();
            log_start_offset = replicas::log_start_offset(&*disk, path)?;
        }
        let has_index = survey.files.iter().any(|file| file.name.ends_with(OFFSET_INDEX));
        let is_replica = (has_index || survey.has(EPOCHS) || survey.log_start().is_some())
            && !replicas::has_reason(&*disk, path, &[StrayReason::Overwritten]);
        let mut unread = VecDeque::from_iter(files.into_iter().filter_map(|file| Some((base_offset(&file)?, file))));
        if unread.iter().any(|(_, file)| !is_cut_file(file)) {
            unread.retain(|(_, file)| !is_cut_file(file));
        }
        let start = unread.front().map_or(Offset::ZERO, |(offset, _)| *offset).max(log_start_offset);

        let traces = if is_replica { Traces::of(&survey) } else { Traces::default() };
        let head = traces.deleted_end.map(|deleted_end| deleted_end.max(log_start_offset)..start);
        let content = StrayContent {
            is_replica,
            offsets: start..start,
            leader_epoch: LeaderEpoch::NONE,
            epochs: Vec::new(),
            bytes: 0,
            skipped_bytes: 0,
            missing: Vec::from_iter(head.filter(|head| !head.is_empty())),
            lost: [&traces.reported[..], &traces.accepted, &traces.former].concat(),
            has_append_time: false,
        };
        Ok(StraySource {
            disk,
            path: path.to_owned(),
            traces,
            log_start_offset,
            unread,
            current: None,
            peeked: None,
            gap: None,
            skipped_before: 0,
            lacks_file: false,
            content,
        })
    }

    /// Reads some more batches. Returns the summary after the last one. Errors: `Disk`.
    pub fn measure(&mut self) -> Result<Option<StrayContent>> {
        let step_end = self.content.bytes + STEP_BYTES;
        while self.content.bytes < step_end {
            if self.peek()?.is_none() {
                let mut content = self.content.clone();
                content.missing.extend(self.missing_end());
                return Ok(Some(content));
            }
            self.consume();
        }
        Ok(None)
    }

    /// True if it was a live replica until a recovery or a restore.
    pub fn is_forgotten(&self) -> bool {
        replicas::is_forgotten(&*self.disk, &self.path)
    }

    pub(super) fn content(&self) -> &StrayContent {
        &self.content
    }

    /// The offsets behind the last batch whose files are missing. All batches must have been read.
    pub(super) fn missing_end(&self) -> Option<Range<Offset>> {
        Some(self.content.offsets.end..self.traces.known_end).filter(|end| !end.is_empty())
    }

    /// The next batch, which stays the next until [`StraySource::consume`].
    pub(super) fn peek(&mut self) -> Result<Option<(Header, Bytes)>> {
        while self.peeked.is_none() {
            if let Some(batches) = self.current.take() {
                self.read_from(batches)?;
                continue;
            }
            let Some((base_offset, file)) = self.unread.pop_front() else { break };
            self.lacks_file |= base_offset > self.content.offsets.end;
            self.current = Some(IntactBatches::open(&*self.disk, &file, base_offset, 0)?);
        }
        Ok(self.peeked.clone())
    }

    /// The offsets before the next batch that the stray has lost.
    pub(super) fn gap(&self) -> Option<Range<Offset>> {
        self.gap.clone()
    }

    pub(super) fn consume(&mut self) {
        self.peeked = None;
        self.gap = None;
    }

    fn read_from(&mut self, mut batches: IntactBatches) -> Result<()> {
        let content = &mut self.content;
        let position = batches.walk.position();
        let Some(batch) = batches.next()? else {
            content.skipped_bytes += batches.len.saturating_sub(position);
            return Ok(());
        };
        content.skipped_bytes += batch.position - position;

        // The CRC does not cover the base offset.
        let header = batch.header;
        let is_near = header.base_offset.0.abs_diff(batches.base_offset.0) <= i32::MAX as u64;
        let lowest = if content.bytes == 0 { batches.base_offset } else { content.offsets.end };
        if !is_near || header.base_offset < lowest {
            content.skipped_bytes += header.size_in_bytes() as u64;
        } else if header.last_offset() >= self.log_start_offset {
            let has_skipped = mem::replace(&mut self.skipped_before, content.skipped_bytes) < content.skipped_bytes;
            let lacks_file = mem::take(&mut self.lacks_file);
            let has_lost = lacks_file || has_skipped;
            self.gap = Some(content.offsets.end..header.base_offset).filter(|gap| has_lost && !gap.is_empty());
            content.missing.extend(self.gap.clone().filter(|_| lacks_file && !is_cut_file(&self.path)));

            content.offsets.end = header.next_offset();
            content.leader_epoch = content.leader_epoch.max(header.leader_epoch);
            match content.epochs.last_mut() {
                Some((epoch, offsets)) if *epoch == content.leader_epoch => offsets.end = header.next_offset(),
                _ => content.epochs.push((content.leader_epoch, header.base_offset..header.next_offset())),
            }
            if header.record_count > 0 && !header.attributes.is_control() {
                content.has_append_time = header.attributes.timestamp_type() == TimestampType::LogAppendTime;
            }
            content.bytes += header.size_in_bytes() as u64;
            self.peeked = Some((header, Bytes::copy_from_slice(batches.walk.read(&batch)?)));
        }
        self.current = Some(batches);
        Ok(())
    }
}
