//! [`Judge`]: the properties of one partition after its promotion.
//!
//! ```text
//!   | the source's batches | abort markers | producer reset | the batches of this cluster's clients
//!                          ▲ mirrored end                   ▲ writable from
//! ```

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::{LeaderEpoch, ProducerId};
use ottla_metadata::{CopyEnd, Ending};
use ottla_records::{Batch, EndTxnMarker, Header, TransactionResult};

use super::client::Contents;
use super::ledger::{Fate, Ledger, key_of};
use super::plan::COMPACTED;
use crate::client::{BatchView, batch_view};
use crate::journal::PartitionId;

/// The facts against which the copies of a partition are checked.
pub(super) struct Judge<'a> {
    pub(super) partition: PartitionId,
    pub(super) source: &'a Ledger,
    pub(super) destination: &'a Ledger,
    pub(super) ending: Ending,
    pub(super) end: &'a CopyEnd,
    /// The source's last high watermark.
    pub(super) source_end: i64,
}

impl Judge<'_> {
    /// Checks all that consumers have read: `contents` at the end with `read_committed`, and any batch before.
    pub(super) fn check_served(&self, contents: &Contents) -> Result<(), String> {
        self.check_ends(contents)?;
        self.batches_read().try_for_each(|batch| self.check_batch(batch))?;
        self.check_log(&contents.batches, contents.log_start_offset)?;
        self.check_transactions(contents)
    }

    /// Checks the log of a replica. Its producer resets, one of each leader that began the promotion, are whole.
    pub(super) fn check_stored(&self, batches: &[Batch], log_start_offset: i64) -> Result<(), String> {
        let resets = Vec::from_iter(batches.iter().filter(|batch| EndTxnMarker::is_producer_reset(batch.header())));
        if resets.iter().any(|reset| EndTxnMarker::of(reset).is_err()) {
            return Err("a producer reset is stored without its record".to_owned());
        }
        let is_reset = |offset| resets.iter().any(|reset| reset.header().base_offset.0 == offset);
        if !is_reset(self.reset_offset()) {
            return Err(format!("there is no producer reset before {}", self.end.writable_from));
        }
        let mut omitted = self.destination.omitted.iter().filter(|(partition, _)| *partition == self.partition);
        if let Some((_, offset)) = omitted.find(|(_, offset)| !is_reset(*offset)) {
            return Err(format!("a Fetch has left out offset {offset}, which is no producer reset"));
        }
        self.check_log(batches, log_start_offset)
    }

    /// Checks a whole log. It has every record that must stay at its offset, and no new one twice.
    fn check_log(&self, batches: &[Batch], log_start_offset: i64) -> Result<(), String> {
        let kept = Vec::from_iter(batches.iter().filter(|it| it.header().last_offset().0 >= log_start_offset));
        kept.iter().try_for_each(|batch| self.check_batch(batch))?;
        let views = kept.into_iter().map(batch_view).collect::<Result<Vec<_>, _>>()?;
        let records = BTreeMap::from_iter(views.iter().flat_map(|it| &it.records).map(|(at, value)| (*at, value.0)));
        let mut seen = BTreeSet::new();
        if let Some((offset, number)) = records.range(self.end.writable_from.0..).find(|(_, it)| !seen.insert(**it)) {
            return Err(format!("record {number} is repeated at offset {offset}"));
        }
        let mirrored = self.source.records(self.partition).filter(|(offset, _)| *offset < self.end.mirrored_end.0);
        for (offset, number) in mirrored.chain(self.destination.records(self.partition)) {
            let found = records.get(&offset);
            let is_excused = found.is_none() && (offset < log_start_offset || self.may_be_compacted(offset, number));
            if found != Some(&number) && !is_excused {
                return Err(format!("record {number} was acknowledged or read at {offset}, and the log has {found:?}"));
            }
        }
        Ok(())
    }

    /// Checks the offset that a group has here. `original` is its last one in the source, where it never passed `highest`.
    pub(super) fn check_group(&self, offset: Option<i64>, original: Option<i64>, highest: i64) -> Result<(), String> {
        let limit = highest.min(self.end.writable_from.0);
        match self.ending {
            Ending::Promote if offset != original => {
                Err(format!("is at {offset:?}, and in the source at {original:?}"))
            }
            _ if offset > Some(limit) => Err(format!("skips records: it is at {offset:?}, beyond {limit}")),
            _ => Ok(()),
        }
    }

    /// The number of producer ids that both clusters' clients have written with.
    pub(super) fn collisions(&self) -> usize {
        let data = self.batches_read().map(Batch::header).filter(|it| !it.attributes.is_control());
        let (old, new): (Vec<&Header>, Vec<&Header>) =
            data.partition(|header| header.base_offset < self.end.mirrored_end);
        let ids = BTreeSet::from_iter(new.iter().map(|it| it.producer_id).filter(|id| *id != ProducerId::NONE));
        ids.into_iter().filter(|id| old.iter().any(|header| header.producer_id == *id)).count()
    }

    fn batches_read(&self) -> impl Iterator<Item = &Batch> {
        self.destination.batches.get(&self.partition).into_iter().flat_map(BTreeMap::values)
    }

    fn check_ends(&self, contents: &Contents) -> Result<(), String> {
        let (mirrored_end, source_end) = (self.end.mirrored_end.0, self.source_end);
        let deleted = self.source.deleted_below(self.partition);
        if mirrored_end > source_end || self.ending == Ending::Promote && mirrored_end < source_end {
            Err(format!("after a {:?} the copy ends at {mirrored_end}, and the source at {source_end}", self.ending))
        } else if contents.log_start_offset > deleted {
            Err(format!("the copy starts at {}, and the source at {deleted}", contents.log_start_offset))
        } else {
            Ok(())
        }
    }

    /// Checks that `batch` comes from the one kind of writer that its offset has.
    fn check_batch(&self, batch: &Batch) -> Result<(), String> {
        let view = batch_view(batch)?;
        let is_from = |ledger: &Ledger| view.records.iter().all(|(_, it)| ledger.fate(self.partition, it.0).is_some());
        let (is_right, writer) = if view.last_offset < self.end.mirrored_end.0 {
            (is_from(self.source) && self.equals_original(batch, &view), "the source")
        } else if view.base_offset < self.end.writable_from.0 {
            (view.marker == Some(TransactionResult::Abort), "the promotion")
        } else {
            (is_from(self.destination), "a client of this cluster")
        };
        if is_right { Ok(()) } else { Err(format!("{view:?} does not come from {writer}, with {:?}", self.end)) }
    }

    /// Compaction changes batches on both sides, and may have removed one from the source before anybody read it.
    fn equals_original(&self, batch: &Batch, view: &BatchView) -> bool {
        let original = self.source.batches.get(&self.partition).and_then(|batches| batches.get(&view.base_offset));
        if self.partition != COMPACTED {
            let bytes = |it: &Batch| it.clone().with_position(it.header().base_offset, LeaderEpoch(0)).bytes();
            return original.map(bytes) == Some(bytes(batch));
        }
        let identity = |batch: &Batch| {
            let header = batch.header();
            let kind = (header.attributes.is_transactional(), batch_view(batch).ok().map(|view| view.marker));
            (header.last_offset_delta, header.producer_id, header.producer_epoch, header.base_sequence, kind)
        };
        let known = |offset| self.source.record_at(self.partition, offset);
        original.is_none_or(|original| identity(original) == identity(batch))
            && view.records.iter().all(|(offset, value)| known(*offset).is_none_or(|number| number == value.0))
    }

    fn reset_offset(&self) -> i64 {
        self.end.writable_from.0 - 1
    }

    /// True if the record may be aborted, or a later one has its key.
    fn may_be_compacted(&self, offset: i64, number: u64) -> bool {
        let mut records = self.source.records(self.partition).chain(self.destination.records(self.partition));
        self.partition == COMPACTED
            && (self.is_committed(number) != Some(true)
                || records.any(|(later, other)| later > offset && key_of(other) == key_of(number)))
    }

    /// True if consumers must get record `number`, false if they must not, and `None` if its producer cannot tell.
    fn is_committed(&self, number: u64) -> Option<bool> {
        let in_source = self.source.fate(self.partition, number);
        match in_source.or(self.destination.fate(self.partition, number))? {
            Fate::Committed if in_source.is_some() && self.ending == Ending::Failover => None,
            Fate::Plain | Fate::Committed => Some(true),
            Fate::Uncommitted => Some(false),
            Fate::Unknown => None,
        }
    }

    /// Checks that each transaction ends on its own side of the reset, and that consumers and producers agree with its
    /// marker.
    fn check_transactions(&self, contents: &Contents) -> Result<(), String> {
        let mut next_markers = BTreeMap::new();
        for batch in contents.batches.iter().rev() {
            let view = batch_view(batch)?;
            let producer = (view.producer_id, view.base_offset > self.reset_offset());
            next_markers.extend(view.marker.map(|marker| (producer, marker)));
            for (offset, value) in view.records.iter().filter(|(offset, _)| *offset >= contents.log_start_offset) {
                let is_committed = match next_markers.get(&producer) {
                    _ if !batch.header().attributes.is_transactional() => true,
                    Some(marker) => *marker == TransactionResult::Commit,
                    None => return Err(format!("the transaction at offset {offset} has no marker")),
                };
                let (is_visible, promised) = (contents.visible.contains(offset), self.is_committed(value.0));
                if is_visible != is_committed || promised == Some(!is_committed) {
                    let facts = format!("committed: {is_committed}, visible: {is_visible}, promised: {promised:?}");
                    return Err(format!("the record at offset {offset} is {facts}"));
                }
            }
        }
        Ok(())
    }
}
