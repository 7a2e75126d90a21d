//! Compares a retired replica with the inventories of a remaining one, by offsets and CRCs.

use ottla_base::Offset;
use ottla_records::Header;

use super::{Inventory, RetiredReplica};
use crate::error::Result;

/// The most bytes that one step reads.
const STEP_BYTES: usize = 4 << 20;

/// The place that the comparison with one replica has reached.
#[derive(Clone, Copy, Debug, Default)]
pub struct RetiredCursor {
    file: Offset,
    position: u64,
    /// The offset from which on the next inventory is needed. The caller raises it to skip deleted records.
    pub offset: Offset,
}

/// The outcome of a step of the comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coverage {
    /// The next step can follow at once.
    Unfinished,
    /// The other replica has every intact batch.
    Complete,
    /// It cannot read the batch at the cursor.
    Unreadable,
    /// It has another batch at the cursor, or none.
    Different,
}

impl RetiredReplica {
    /// Moves `cursor` past the batches that `inventory`, which begins there, accounts for. `is_compacted` is true if
    /// compaction explains the batches that it lacks or has in another form.
    pub fn compare(&self, cursor: &mut RetiredCursor, inventory: &Inventory, is_compacted: bool) -> Result<Coverage> {
        let (records, from, first_file) = (self.records(), cursor.offset, cursor.file);
        let mut bytes = 0;
        for file in records.files()?.into_iter().filter(|file| *file >= first_file) {
            if file > cursor.file {
                (cursor.file, cursor.position) = (file, 0);
            }
            let mut batches = records.batches(file, cursor.position)?;
            while let Some(batch) = batches.next()? {
                let header = &batch.header;
                let is_needed = header.record_count > 0 && header.last_offset() >= from;
                if is_needed && !accounts_for(inventory, header, is_compacted) {
                    cursor.offset = from.max(header.base_offset);
                    return Ok(match inventory {
                        _ if cursor.offset > from => Coverage::Unfinished,
                        Inventory::Intact(_) | Inventory::DeletedBelow(_) => Coverage::Different,
                        Inventory::Unreadable => Coverage::Unreadable,
                    });
                }
                cursor.position = batch.end_position();
                bytes += header.size_in_bytes();
                if bytes >= STEP_BYTES {
                    return Ok(Coverage::Unfinished);
                }
            }
        }
        Ok(Coverage::Complete)
    }
}

fn accounts_for(inventory: &Inventory, own: &Header, is_compacted: bool) -> bool {
    let Inventory::Intact(headers) = inventory else { return false };
    let Some(other) = headers.get(headers.partition_point(|it| it.last_offset() < own.base_offset)) else {
        return false;
    };
    if other.base_offset != own.base_offset {
        return is_compacted && other.base_offset > own.last_offset();
    }
    other.crc == own.crc || (is_compacted && other.leader_epoch == own.leader_epoch)
}

#[cfg(test)]
mod tests {
    use ottla_base::LeaderEpoch;
    use ottla_records::HEADER_LEN;

    use super::*;

    fn header(base_offset: i64, crc: u32, epoch: i32) -> Header {
        // The least length, and the magic byte.
        let mut bytes = [0; HEADER_LEN];
        (bytes[11], bytes[16]) = (49, 2);
        Header {
            base_offset: Offset(base_offset),
            crc,
            leader_epoch: LeaderEpoch(epoch),
            ..Header::read(&bytes).unwrap()
        }
    }

    #[test]
    fn only_compaction_excuses_a_missing_or_changed_batch() {
        let inventory = Inventory::Intact(vec![header(1, 11, 0), header(3, 33, 1)]);
        let check = |own| [false, true].map(|is_compacted| accounts_for(&inventory, &own, is_compacted));
        assert_eq!(check(header(1, 11, 0)), [true, true]);
        assert_eq!(check(header(1, 12, 0)), [false, true]);
        assert_eq!(check(header(2, 22, 0)), [false, true]);
        assert_eq!(check(header(3, 34, 0)), [false, false], "another leader wrote that offset");
        assert_eq!(check(header(4, 44, 1)), [false, false], "the inventory ends before it");
        assert!(!accounts_for(&Inventory::Unreadable, &header(1, 11, 0), true));
    }

    #[test]
    fn an_inventory_survives_the_wire_and_batches_are_none() {
        for inventory in [
            Inventory::Unreadable,
            Inventory::DeletedBelow(Offset(7)),
            Inventory::Intact(vec![]),
            Inventory::Intact(vec![header(1, 11, 0)]),
        ] {
            assert_eq!(Inventory::decode(inventory.encode()), Some(inventory));
        }
        assert_eq!(Inventory::decode(header(1, 11, 0).to_bytes().to_vec().into()), None);
    }
}
