//! [`Copier`]: brings the archive of one partition up to its cut.
//!
//! A few new batches join the *tail*, in a pack. When that is large or old, chunks replace it from the log.
//!
//! An archive of a compacted log is continued only with batches that no compaction has touched, or it might keep a value and lack its
//! tombstone. Otherwise the log is copied from its start, in one round and with compaction paused. The leader compacts only what is
//! uploaded, which makes that rare.
//!
//! A new copy of a tiered partition begins at its local start, and takes the older records over from the former archive.

use std::sync::Arc;

use ottla_base::{Offset, fnv1a};
use ottla_net::timer;
use ottla_replica::Pin;

use super::evicted::evicted_part;
use super::source::{Batches, Relation, Source};
use super::writer::{Draft, Writer};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Archive, Tail, Tier};
use crate::messages::{BACKLOG, Damage, Order};

const MINUTE_MS: u64 = 60_000;

/// The most rounds, and the most minutes, for which records stay in packs. Compaction waits for those of a large log.
const TAIL_AGE_MAX: u64 = 360;
const COMPACTED_TAIL_AGE_MAX: u64 = 15;

/// The age at which an archive drops the records that compaction has removed from its log, however few they are.
const COPY_AGE_MAX_MS: u64 = 7 * 24 * 60 * MINUTE_MS;

pub(super) struct Copier<'a> {
    pub(super) context: &'a Context,
    pub(super) order: &'a Order,
    pub(super) source: &'a Source,
    pub(super) writer: &'a mut Writer,
    /// The time after which no chunk is begun.
    pub(super) deadline: timer::Instant,
    /// The time after which work that the point does not need is left to the next round.
    pub(super) chores_until: timer::Instant,
    /// True once the former archive is known to have records that the log has lost.
    pub(super) has_lost: bool,
    /// The end of the records that must be in chunks after this round, however long that takes.
    pub(super) chunks_until: Offset,
}

impl Copier<'_> {
    /// The next archive, which ends before the cut if time is up. Errors: `Log`, after which the pack has nothing of the partition,
    /// and those of the store.
    pub(super) async fn copy(&mut self, base: Option<&Archive>) -> Result<Archive> {
        let Source { key, cut, partition } = self.source;
        if self.order.left_out.contains(&key.0) {
            return Ok(Archive::empty(cut.offsets.end, self.writer.root, self.order.now));
        }

        if let Some(base) = base.filter(|base| self.may_continue(base)) {
            let mut archive = base.clone();
            archive.trim(cut.tiered_from.unwrap_or(cut.offsets.start));
            archive.is_compacted |= self.source.is_compacted();
            let relation = self.source.relation_to(self.context, &archive).await?;
            if relation == Relation::Continues && !self.needs_new_copy(&archive) && self.extend(&mut archive).await? {
                return Ok(archive);
            }

            let losses = partition.losses();
            let has_new_loss = losses.iter().any(|lost| lost.start < base.offsets.end && !base.losses.contains(lost));
            self.has_lost = relation == Relation::Diverges || has_new_loss;
        }

        cut.pin.limit_compaction(Offset::ZERO);
        let mut archive = Archive::empty(cut.offsets.start, self.writer.root, self.order.now);
        if let Some(start) = cut.tiered_from {
            archive = evicted_part(self.context.bucket()?, base, start, archive).await?;
            self.has_lost |=
                base.is_some_and(|base| base.stable_end.max(start) < base.offsets.end.min(cut.offsets.start));
            // Replicas may be evicting what the former archive has.
            self.chunks_until = base.filter(|base| base.tier.is_some()).map_or(Offset::ZERO, |base| base.stable_end);
        }
        archive.is_compacted = self.source.is_compacted();
        self.extend(&mut archive).await?;
        Ok(archive)
    }

    /// True if the log has all that it takes to continue `base`, unless the two differ.
    fn may_continue(&self, base: &Archive) -> bool {
        let local_start = self.source.cut.offsets.start;
        match self.source.cut.tiered_from {
            Some(start) if start < local_start => base.stable_end >= local_start,
            Some(_) | None => !base.offsets.is_empty() && base.offsets.end > local_start,
        }
    }

    /// The pin that keeps compaction away from the records that the next round has to read.
    pub(super) fn pin_until_next_round(&self, archive: &Archive) -> Option<Arc<Pin>> {
        let tail = archive.tail.as_ref().filter(|_| self.is_large_and_compacted(archive));
        let pin = &self.source.cut.pin;
        pin.release_segments();
        pin.limit_compaction(tail.map_or(archive.offsets.end, |tail| tail.from));
        archive.is_compacted.then(|| pin.clone())
    }

    fn needs_new_copy(&self, archive: &Archive) -> bool {
        let (archived, local) = (archive.bytes(), self.source.partition.log().size_in_bytes());
        let has_doubled = archived > 2 * local + self.writer.block_bytes() as u64;
        let is_old = self.order.now.0.abs_diff(archive.copied_at.0) > COPY_AGE_MAX_MS && archived > local;
        let damage = Damage::Chunks { partition: self.source.key, first_root: archive.first_root };
        // A former leader may have deleted records that this one has, and is going to evict.
        let lacks_head = self.source.cut.tiered_from.is_some_and(|start| start < archive.offsets.start);
        self.order.damage.contains(&damage)
            || lacks_head
            || (archive.is_compacted && (has_doubled || is_old) && timer::now() < self.chores_until)
    }

    /// Adds the records up to the cut. Returns false if compaction has got there first.
    async fn extend(&mut self, archive: &mut Archive) -> Result<bool> {
        let (from, end) = (archive.offsets.end, self.source.cut.offsets.end);
        let (mut new, mut bytes) = (Vec::new(), 0);
        while archive.offsets.end < end && bytes < self.writer.object_bytes / 4 {
            let Some(batches) = self.read_next(archive, bytes).await? else { return Ok(false) };
            bytes += batches.block.bytes;
            new.push(batches);
        }

        let is_needed = self.chunks_until.max(self.context.tiers.wanted_end(self.source.key)) > archive.stable_end;
        if archive.offsets.end == end && !is_needed && !self.is_tail_due(archive, bytes) {
            self.pack(archive, new).await?;
        } else if !self.write_chunks(archive, from, new).await? {
            return Ok(false);
        }

        let mut losses = self.source.partition.losses();
        losses.retain(|lost| lost.end > from && (archive.first_root == self.writer.root || lost.start >= from));
        archive.losses.extend(losses.into_iter().filter(|lost| lost.start < archive.offsets.end));
        archive.leader_epoch = self.source.cut.leader_epoch;
        let local_start = self.source.cut.offsets.start;
        archive.tier =
            self.source.cut.tiered_from.map(|_| Tier { local_start, ..archive.tier.take().unwrap_or_default() });
        Ok(true)
    }

    /// Reads the block at the end of `archive`, and moves that end. `None` if compaction has got there first.
    async fn read_next(&mut self, archive: &mut Archive, held_bytes: u64) -> Result<Option<Batches>> {
        let offsets = archive.offsets.end..self.source.cut.offsets.end;
        let batches = self.writer.read(self.source, offsets, held_bytes).await?;

        (archive.offsets.end, archive.last_batch) = (batches.block.offsets.end, batches.last);
        archive.is_compacted |= self.source.is_compacted();
        let is_touched = archive.is_compacted && batches.holes > 0;
        Ok((!is_touched || archive.first_root == self.writer.root).then_some(batches))
    }

    fn is_tail_due(&self, archive: &Archive, new_bytes: u64) -> bool {
        let Some(tail) = &archive.tail else { return false };
        let is_damaged = |it: &Damage| matches!(it, Damage::Packs { root } if tail.roots.contains(root));

        // Partitions that have begun together must not all be due in one round.
        let age_max = if self.is_large_and_compacted(archive) { COMPACTED_TAIL_AGE_MAX } else { TAIL_AGE_MAX };
        let age_max = age_max - fnv1a(String::from(self.source.key).bytes()) % (age_max / 3);
        let age = (self.writer.root - tail.roots.start()).max(self.order.now.0.abs_diff(tail.began_at.0) / MINUTE_MS);
        let is_large = tail.bytes + new_bytes >= self.writer.object_bytes / 4 * 3;
        self.order.damage.iter().any(is_damaged) || ((age >= age_max || is_large) && timer::now() < self.chores_until)
    }

    fn is_large_and_compacted(&self, archive: &Archive) -> bool {
        archive.is_compacted && archive.bytes() >= self.writer.object_bytes
    }

    async fn pack(&mut self, archive: &mut Archive, new: Vec<Batches>) -> Result<()> {
        let (root, began_at) = (self.writer.root, self.order.now);
        for batches in new {
            let from = batches.block.offsets.start;
            let tail = archive.tail.get_or_insert(Tail { from, roots: root..=root, began_at, bytes: 0, holes: 0 });
            tail.roots = *tail.roots.start()..=root;
            tail.bytes += batches.block.bytes;
            tail.holes += batches.holes;
            self.writer.pack(batches).await?;
        }
        Ok(())
    }

    /// Writes the tail, which ends at `tail_end`, the blocks `new` behind it, and the rest up to the cut. Returns as `extend` does.
    async fn write_chunks(&mut self, archive: &mut Archive, tail_end: Offset, new: Vec<Batches>) -> Result<bool> {
        if timer::now() >= self.deadline {
            return Err(Error::log(BACKLOG));
        }

        let mut chunk = Draft::default();
        if let Some(tail) = archive.tail.take() {
            let (mut from, mut holes) = (tail.from.max(archive.offsets.start), 0);
            while from < tail_end {
                let batches = self.writer.read(self.source, from..tail_end, chunk.bytes).await?;
                (from, holes) = (batches.block.offsets.end, holes + batches.holes);
                if holes > 0 && archive.is_compacted {
                    return Ok(false);
                }
                self.add(archive, &mut chunk, batches).await?;
            }
            self.has_lost |= holes > tail.holes;
        }
        for batches in new {
            self.add(archive, &mut chunk, batches).await?;
        }

        let must_finish = archive.is_compacted && archive.first_root == self.writer.root;
        while archive.offsets.end < self.source.cut.offsets.end
            && (must_finish || archive.offsets.end < self.chunks_until || timer::now() < self.deadline)
        {
            let Some(batches) = self.read_next(archive, chunk.bytes).await? else { return Ok(false) };
            self.add(archive, &mut chunk, batches).await?;
        }
        self.seal(archive, chunk).await?;
        self.writer.paginate(archive).await?;
        Ok(true)
    }

    async fn add(&mut self, archive: &mut Archive, chunk: &mut Draft, batches: Batches) -> Result<()> {
        if chunk.bytes + batches.block.bytes > self.writer.object_bytes {
            self.seal(archive, std::mem::take(chunk)).await?;
        }
        chunk.add_to_chunk(batches);
        Ok(())
    }

    async fn seal(&mut self, archive: &mut Archive, mut chunk: Draft) -> Result<()> {
        let Some(offsets) = chunk.offsets() else { return Ok(()) };
        // A transaction may span a chunk without a batch in it.
        chunk.index.aborts = self.source.aborts(self.context, offsets.clone()).await?;
        chunk.index.last_stable_offset = Some(self.source.cut.last_stable_offset);
        archive.stable_end = archive.stable_end.max(offsets.end.min(self.source.cut.last_stable_offset));
        archive.chunks.push(self.writer.write_chunk(chunk, offsets).await?);
        Ok(())
    }
}
