//! [`Planner`]: reads the segments of a corrupt log in order, and decides on their new content. It writes nothing.
//!
//! The CRC of a batch covers neither its base offset nor its leader epoch, so both are compared with its neighbours'.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use ottla_records::{Attributes, Batch, HEADER_LEN, Header, NO_SEQUENCE};

use super::remains::Remains;
use crate::disk::{Disk, File};
use crate::error::Result;
use crate::formats::batch_search::find_whole_batch;
use crate::formats::batch_walk::{BatchWalk, LocatedBatch, SCAN_CHUNK};
use crate::formats::loss_marker::Loss;
use crate::log::epochs::LeaderEpochs;
use crate::producers::interrupted::{Endings, Evidence, OpenTransaction};

/// A part of a segment's new content.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Piece {
    /// These bytes of the original file.
    Kept(Range<u64>),
    New(Vec<u8>),
}

/// A segment as it is on disk.
pub(super) struct Original<'a> {
    pub(super) disk: &'a dyn Disk,
    pub(super) directory: &'a Path,
    pub(super) file: Arc<dyn File>,
    /// The offsets that it had. The active segment may have further ones, which were not known to be durable.
    pub(super) offsets: Range<Offset>,
    pub(super) is_active: bool,
}

/// The findings in the segments so far.
#[derive(Default)]
pub(super) struct Planner {
    pub(super) lost: Vec<Range<Offset>>,
    /// The leader epochs of the new content.
    pub(super) epochs: LeaderEpochs,
    /// True if those contradict `epochs_on_file`.
    pub(super) has_other_epochs: bool,
    /// True if a transaction was open where records are lost.
    pub(super) interrupts_transactions: bool,
    /// The offsets from a transaction with an unknown outcome to the loss behind it.
    pub(super) in_doubt: Vec<Range<Offset>>,
    epochs_on_file: LeaderEpochs,
    /// `epochs_on_file` is complete below this offset.
    epochs_end: Offset,
    known_losses: Vec<Loss>,
    open_transactions: BTreeMap<ProducerId, OpenTransaction>,
    last_kept: Option<Header>,
    /// The new content of the current segment, and the offset after it.
    pieces: Vec<Piece>,
    end_offset: Offset,
}

impl Planner {
    pub(super) fn new(epochs_on_file: LeaderEpochs, epochs_end: Offset, known_losses: Vec<Loss>) -> Planner {
        Planner { epochs_on_file, epochs_end, known_losses, ..Planner::default() }
    }

    /// The new content of the next segment; `None` if it is intact.
    pub(super) fn plan(&mut self, segment: &Original<'_>) -> Result<Option<Vec<Piece>>> {
        let len = segment.file.len()?;
        let mut walk = BatchWalk::new(segment.file.clone(), 0, len, SCAN_CHUNK);
        let mut kept_to = 0;
        self.end_offset = segment.offsets.start;
        let mut next = self.next_intact(segment, &mut walk, len)?;
        while let Some(batch) = next {
            next = self.next_intact(segment, &mut walk, len)?;
            let following = next.map(|next| next.header);
            if !self.is_in_place(segment, &batch, following, kept_to) {
                continue;
            }
            let leader_epoch = self.epoch_of(&batch.header, following);
            // Offsets that are skipped between adjacent batches were compacted.
            if batch.position > kept_to {
                let following = Header { leader_epoch, ..batch.header };
                self.fill(segment, kept_to..batch.position, Some(following))?;
            }
            self.keep(&batch, leader_epoch);
            kept_to = batch.end_position();
        }
        // A gap that the log has continued behind stays open, because its files may turn up.
        let tail = self.end_offset..segment.offsets.end;
        let is_gap = kept_to == len && self.known_losses.iter().any(|loss| loss.explains(&tail));
        if !tail.is_empty() && !is_gap {
            self.fill(segment, kept_to..len, None)?;
        } else if segment.is_active && kept_to < len {
            // This may be an interrupted write, which is left to recovery.
            self.keep_bytes(kept_to..len);
        }
        let pieces = std::mem::take(&mut self.pieces);
        let is_intact = pieces == [Piece::Kept(0..len)] || (pieces.is_empty() && len == 0);
        Ok((!is_intact).then_some(pieces))
    }

    /// The next batch with a valid CRC.
    fn next_intact(&self, segment: &Original<'_>, walk: &mut BatchWalk, len: u64) -> Result<Option<LocatedBatch>> {
        loop {
            let position = walk.position();
            let Some(found) = walk.next()? else { return Ok(None) };
            if let Ok(batch) = found {
                if walk.has_valid_crc(&batch)? {
                    return Ok(Some(batch));
                }
                // The search comes second, because it would also find a batch within the value of a record.
                if let Some(Ok(next)) = walk.next()?
                    && next.header.base_offset == batch.header.next_offset()
                {
                    walk.back_to(&next);
                    continue;
                }
            }
            let found = find_whole_batch(&*segment.file, position + 1..len, self.end_offset)?;
            *walk = BatchWalk::new(segment.file.clone(), found.unwrap_or(len), len, SCAN_CHUNK);
        }
    }

    /// False if the base offset of `batch` is corrupt. The last kept batch ends at the position `kept_to`.
    fn is_in_place(
        &self,
        segment: &Original<'_>,
        batch: &LocatedBatch,
        following: Option<Header>,
        kept_to: u64,
    ) -> bool {
        let Range { start, end } = segment.offsets;
        let offsets = batch.header.base_offset..batch.header.next_offset();
        let limit = if segment.is_active { Offset(start.0.saturating_add(u32::MAX.into())) } else { end };
        if offsets.is_empty() || offsets.start < self.end_offset || offsets.end > limit {
            return false;
        }
        if offsets.start == self.end_offset {
            // Corrupt bytes before it had offsets too, unless the next batch shows otherwise.
            return batch.position == kept_to || following.map_or(end, |it| it.base_offset) <= offsets.end;
        }
        // A batch ended at `end`, so none can skip that offset.
        let skips_end = batch.position == kept_to && self.end_offset < end && offsets.end > end;
        let overlaps = following.is_some_and(|it| (self.end_offset..offsets.end).contains(&it.base_offset));
        !skips_end && !overlaps
    }

    /// The leader epoch of a batch, corrected if it is out of order. An epoch that is too high would fence leaders.
    fn epoch_of(&self, header: &Header, following: Option<Header>) -> LeaderEpoch {
        let own = header.leader_epoch;
        let least = self.epochs.latest().unwrap_or(LeaderEpoch::NONE);
        let of_following = following.map(|it| it.leader_epoch).filter(|epoch| *epoch >= least);
        let most = of_following.max(self.epoch_on_file(header.last_offset()));
        own.min(most.unwrap_or(own)).max(least)
    }

    fn epoch_on_file(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epochs_on_file.epoch_at(offset).filter(|_| offset < self.epochs_end)
    }

    fn keep(&mut self, batch: &LocatedBatch, leader_epoch: LeaderEpoch) {
        let header = Header { leader_epoch, ..batch.header };
        if header == batch.header {
            self.keep_bytes(batch.position..batch.end_position());
        } else {
            self.pieces.push(Piece::New(header.to_bytes().to_vec()));
            self.keep_bytes(batch.position + HEADER_LEN as u64..batch.end_position());
        }
        self.on_added(&header);
        self.last_kept = Some(header);
    }

    fn keep_bytes(&mut self, bytes: Range<u64>) {
        match self.pieces.last_mut() {
            Some(Piece::Kept(last)) if last.end == bytes.start => last.end = bytes.end,
            _ => self.pieces.push(Piece::Kept(bytes)),
        }
    }

    /// Replaces the corrupt `bytes` by restored markers and empty batches, up to `following` or the segment's end.
    fn fill(&mut self, segment: &Original<'_>, bytes: Range<u64>, following: Option<Header>) -> Result<()> {
        let lost = self.end_offset..following.map_or(segment.offsets.end, |it| it.base_offset);
        if lost.is_empty() {
            return Ok(());
        }
        let template = self.empty_header(self.last_kept.or(following));
        if !self.open_transactions.is_empty() {
            self.interrupts_transactions = true;
            let endings = self.decide_endings(segment, bytes, &lost)?;
            self.in_doubt.extend(endings.in_doubt_from.map(|from| from..lost.start));
            endings.markers(lost.start, |_| template.leader_epoch).iter().for_each(|marker| self.add(marker));
        }

        self.add_empty_batches(&template, lost.end);
        match self.lost.last_mut() {
            Some(last) if last.end == lost.start => last.end = lost.end,
            _ => self.lost.push(lost),
        }
        Ok(())
    }

    fn decide_endings(&self, segment: &Original<'_>, bytes: Range<u64>, lost: &Range<Offset>) -> Result<Endings> {
        let open = Vec::from_iter(self.open_transactions.values().copied());
        Ok(match Remains::examine(&segment.file, bytes.clone(), lost.end - lost.start, &open)? {
            Remains::Records => Endings::default(),
            Remains::Marker(transaction, result) => {
                Endings { results: vec![(transaction, result)], in_doubt_from: None }
            }
            Remains::Unreadable => {
                let mut evidence = Evidence::read(segment.disk, segment.directory, lost)?;
                evidence.read_markers(&segment.file, bytes.end)?;
                evidence.decide(open, lost)
            }
        })
    }

    /// The header of an empty batch. It has the time of its `neighbour`, because streams derive their IDs from that.
    fn empty_header(&self, neighbour: Option<Header>) -> Header {
        let plain = Attributes(0);
        let leader_epoch = self.epochs.latest().or(neighbour.map(|it| it.leader_epoch));
        Header {
            base_offset: self.end_offset,
            batch_length: 0,
            leader_epoch: leader_epoch.unwrap_or(LeaderEpoch(0)),
            crc: 0,
            attributes: neighbour.map_or(plain, |it| plain.with_timestamp_type(it.attributes.timestamp_type())),
            last_offset_delta: 0,
            base_timestamp: Timestamp::NONE,
            max_timestamp: neighbour.map_or(Timestamp::NONE, |it| it.max_timestamp),
            producer_id: ProducerId::NONE,
            producer_epoch: ProducerEpoch::NONE,
            base_sequence: NO_SEQUENCE,
            record_count: 0,
        }
    }

    fn add_empty_batches(&mut self, template: &Header, end: Offset) {
        while self.end_offset < end {
            let last_offset_delta = i32::try_from(end - self.end_offset).unwrap_or(i32::MAX) - 1;
            self.add(&Batch::without_records(&Header { base_offset: self.end_offset, last_offset_delta, ..*template }));
        }
    }

    fn add(&mut self, batch: &Batch) {
        self.pieces.push(Piece::New(batch.bytes().to_vec()));
        self.on_added(batch.header());
    }

    fn on_added(&mut self, header: &Header) {
        self.end_offset = header.next_offset();
        self.epochs.assign(header.leader_epoch, header.base_offset);
        self.has_other_epochs |= self.epoch_on_file(header.last_offset()).is_some_and(|it| it != header.leader_epoch);
        if header.attributes.is_control() {
            self.open_transactions.remove(&header.producer_id);
        } else if header.attributes.is_transactional() {
            let Header { producer_id, producer_epoch, max_timestamp: last_timestamp, .. } = *header;
            let first_offset =
                self.open_transactions.get(&producer_id).map_or(header.base_offset, |it| it.first_offset);
            let transaction = OpenTransaction { producer_id, producer_epoch, first_offset, last_timestamp };
            self.open_transactions.insert(producer_id, transaction);
        }
    }
}
