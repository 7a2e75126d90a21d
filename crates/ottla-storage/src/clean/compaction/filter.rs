//! [`Filter`]: decides what a compaction keeps of each batch. It sees the batches in the order of the log.
//!
//! - A record goes if its key has a newer one, if it has no key, or if its transaction is known to be aborted.
//! - A tombstone gets a *delete horizon* when the values before it go, and goes itself after that time (KIP-534). So does a marker once
//!   no batch of its transaction is left.
//! - A batch stays, though without records, if its header is needed: the last batches of a live producer, by which duplicates are known;
//!   the first batch of a leader epoch, so that a replica that copies the log learns where the epoch begins; and the last batch of a
//!   segment, so that a start can tell a gap from a lost file.
//! - A producer reset stays, or a replica that copies the log would take new producers for those before it.

use std::collections::BTreeSet;

use ottla_base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use ottla_records::{Batch, EndTxnMarker, Header};

use super::key_map::KeyMap;
use super::scan::{decode, unreadable};
use crate::error::Result;
use crate::producers::Producers;
use crate::{CompactionConfig, CompactionOptions};

/// The decisions of one compaction.
#[derive(Debug)]
pub(crate) struct Filter {
    now: Timestamp,
    /// Tombstones and markers may go below this offset. A dirty one never goes, though it may have come from the leader with a horizon:
    /// a reader of this replica may just have seen the value that it deletes.
    removable_end: Offset,
    /// The horizon of tombstones and markers that have none yet.
    new_horizon: Timestamp,
    remembered_batches: BTreeSet<Offset>,
    known_by_markers: BTreeSet<(ProducerId, ProducerEpoch)>,
    /// The producers of whose current transaction a batch was kept.
    in_transaction: BTreeSet<ProducerId>,
    leader_epoch: Option<LeaderEpoch>,
    next_horizon: Option<Timestamp>,
    has_passed_horizon: bool,
}

impl Filter {
    pub(crate) fn new(
        producers: &Producers,
        first_dirty: Offset,
        config: &CompactionConfig,
        options: &CompactionOptions,
    ) -> Filter {
        let latest = options.now.0.saturating_add_unsigned(options.clock_lead.as_millis() as u64);
        Filter {
            now: options.now,
            removable_end: if options.removes_tombstones { first_dirty } else { Offset::ZERO },
            new_horizon: Timestamp(latest.saturating_add_unsigned(config.delete_retention_ms)),
            remembered_batches: producers.remembered_batches().collect(),
            known_by_markers: producers.known_by_markers().collect(),
            in_transaction: BTreeSet::new(),
            leader_epoch: None,
            next_horizon: None,
            has_passed_horizon: false,
        }
    }

    /// The earliest horizon of the tombstones that were kept.
    pub(super) fn next_horizon(&self) -> Option<Timestamp> {
        self.next_horizon
    }

    /// True if a tombstone or a marker may have expired.
    pub(super) fn has_passed_horizon(&self) -> bool {
        self.has_passed_horizon
    }

    /// Returns the part of `batch` that stays. Errors: `CorruptBatch`.
    pub(super) fn apply(
        &mut self,
        batch: &Batch,
        keys: &KeyMap,
        is_aborted: bool,
        ends_segment: bool,
    ) -> Result<Option<Batch>> {
        let header = batch.header();
        let begins_epoch = self.leader_epoch.replace(header.leader_epoch) != Some(header.leader_epoch);
        let is_needed = begins_epoch || ends_segment || self.remembered_batches.contains(&header.last_offset());
        if header.base_offset >= keys.end_offset() || EndTxnMarker::is_producer_reset(header) {
            return Ok(Some(batch.clone()));
        }
        self.has_passed_horizon |= self.is_past_horizon(header);
        if header.attributes.is_control() {
            return self.filter_marker(batch, is_needed);
        }
        let records = if is_aborted { None } else { self.filter_records(batch, keys)? };
        let kept = records.or_else(|| is_needed.then(|| Batch::without_records(header)));
        if kept.is_some() && header.attributes.is_transactional() {
            self.in_transaction.insert(header.producer_id);
        }
        Ok(kept)
    }

    fn filter_marker(&mut self, batch: &Batch, is_needed: bool) -> Result<Option<Batch>> {
        let header = batch.header();
        let ends_kept_batches = self.in_transaction.remove(&header.producer_id);
        if ends_kept_batches
            || is_needed
            || self.known_by_markers.contains(&(header.producer_id, header.producer_epoch))
        {
            return Ok(Some(batch.clone()));
        }
        if header.delete_horizon().is_some() {
            return Ok((!self.is_past_horizon(header)).then(|| batch.clone()));
        }
        decode(batch)?.filtered(&[true], Some(self.new_horizon)).map(Some).map_err(|_| unreadable(batch))
    }

    fn filter_records(&mut self, batch: &Batch, keys: &KeyMap) -> Result<Option<Batch>> {
        let (header, decoded) = (batch.header(), decode(batch)?);
        let drops_tombstones = self.is_past_horizon(header);
        let (mut is_kept, mut keeps_tombstone) = (Vec::new(), false);
        for record in decoded.records() {
            let record = record.map_err(|_| unreadable(batch))?;
            let is_newest = record.key.is_some_and(|key| !keys.has_newer(key, record.offset));
            let stays = is_newest && !(record.is_tombstone && drops_tombstones);
            keeps_tombstone |= stays && record.is_tombstone;
            is_kept.push(stays);
        }
        if !is_kept.contains(&true) {
            return Ok(None);
        }
        // The key map may end within the batch.
        let new_horizon = (header.next_offset() <= keys.end_offset()).then_some(self.new_horizon);
        let horizon = header.delete_horizon().or(new_horizon).filter(|_| keeps_tombstone);
        self.next_horizon = self.next_horizon.into_iter().chain(horizon).min();
        if !is_kept.contains(&false) && horizon == header.delete_horizon() {
            return Ok(Some(batch.clone()));
        }
        decoded.filtered(&is_kept, horizon).map(Some).map_err(|_| unreadable(batch))
    }

    fn is_past_horizon(&self, header: &Header) -> bool {
        header.next_offset() <= self.removable_end && header.delete_horizon().is_some_and(|horizon| horizon <= self.now)
    }
}
