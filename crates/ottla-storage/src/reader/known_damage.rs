//! Keeps corruption known without a consumer that meets it again and again.
//!
//! The empty file `corrupt-<offset>` has the next start read that offset. It is only a hint, so a salvage or a file that is
//! put back need not remove it. Replicated logs have none: they are repaired, and scrubbed after each start.

use ottla_base::Offset;

use super::{Access, LogReader, ReadRequest};
use crate::disk;
use crate::formats::marker::Marker;

impl LogReader {
    /// Notes damage in the open segments that another program has shortened. Blocks.
    pub fn probe_shortened_segments(&self) {
        for segment in self.shared.segments.load_full().iter() {
            let published = segment.published();
            if segment.open_file().is_some_and(|file| file.len().is_ok_and(|len| len < published.size)) {
                self.probe(segment.base_offset());
                self.probe(published.end_offset + -1);
            }
        }
    }

    /// True if [`LogReader::store_damage`] has something to do.
    pub fn has_unstored_damage(&self) -> bool {
        self.damage_to_store().unwrap_or(Offset::MAX) != self.shared.checks.stored_damage.get()
    }

    /// Brings the hint up to date, durably. Blocks.
    pub fn store_damage(&self) -> disk::Result<()> {
        if !self.has_unstored_damage() {
            return Ok(());
        }
        let (disk, segments) = (&*self.environment().disk, self.shared.segments.load_full());
        let (directory, damaged_from) = (segments[0].directory(), self.damage_to_store());

        if let Some(offset) = damaged_from {
            Marker::Corrupt(offset).create(disk, directory)?;
        }
        Marker::remove_all(disk, directory, |it| matches!(it, Marker::Corrupt(at) if Some(*at) != damaged_from))?;
        disk.sync_dir(directory)?;

        self.shared.checks.stored_damage.set(damaged_from.unwrap_or(Offset::MAX));
        Ok(())
    }

    /// Looks for the damage that the previous run knew.
    pub(crate) fn recall_damage(&self, hints: &[Offset]) {
        for &offset in hints {
            self.shared.checks.stored_damage.set(offset);
            self.probe(offset);
        }
    }

    /// Reads the batch at `from`, only to note its damage.
    pub(crate) fn probe(&self, from: Offset) {
        let request =
            ReadRequest { from, up_to: Offset::MAX, bytes_max: 1, at_least_one_batch: true, access: Access::Copy };
        _ = self.verifying().read(request);
    }

    fn damage_to_store(&self) -> Option<Offset> {
        self.damaged_from().filter(|_| !self.is_checked())
    }
}
