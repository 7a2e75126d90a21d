//! [`Uploaded`]: the objects that this broker has uploaded since the last complete point.
//!
//! The round after a failed one builds most of them again, and finds them here. Without that, a store that fails now and then would
//! never get a long round, and each attempt would leave a dead copy.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::{Uuid, fnv1a};

use crate::format::{Catalog, Index, Object};
use crate::messages::Damage;

#[derive(Default)]
pub(crate) struct Uploaded {
    objects: BTreeMap<Fingerprint, Object>,
    /// The damage that the last round was to repair.
    damage: BTreeSet<Damage>,
}

/// Equal for two objects if one can stand for the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fingerprint(u64);

impl Fingerprint {
    /// That of an object for the root with the number `root`. Its `index` has the offsets and the CRC of each block.
    pub(crate) fn of(index: &Index, root: u64) -> Fingerprint {
        // No later transaction concerns a chunk that was stable already.
        let end = index.blocks.last().map(|block| block.offsets.end);
        let content = Index { id: Uuid::ZERO, last_stable_offset: index.last_stable_offset.min(end), ..index.clone() };

        // Archives find their packs by the number.
        let root_of_pack = index.last_stable_offset.is_none().then_some(root);
        Fingerprint(fnv1a(serde_json::to_vec(&(content, root_of_pack)).expect("all keys are strings")))
    }
}

impl Uploaded {
    /// Forgets the objects that a round after the root with `catalog` must not use.
    pub(crate) fn on_round(&mut self, catalog: &Catalog, damage: &BTreeSet<Damage>) {
        if !damage.is_subset(&self.damage) {
            self.objects.clear();
        }
        self.damage.clone_from(damage);

        // The sweep deletes an object that a complete point of its number or later lacks.
        let newest_complete = catalog.newest_complete.map_or(0, |summary| summary.root.number);
        self.objects.retain(|_, object| object.root > newest_complete.max(catalog.last_handover));
    }

    pub(crate) fn get(&self, fingerprint: Fingerprint) -> Option<Object> {
        self.objects.get(&fingerprint).copied()
    }

    pub(crate) fn insert(&mut self, fingerprint: Fingerprint, object: Object) {
        self.objects.insert(fingerprint, object);
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::{Offset, PartitionIndex, Timestamp, TopicId};
    use ottla_metadata::{Image, RootId};

    use super::*;
    use crate::format::{Block, PartitionKey, RootKind, Summary};

    fn index(crc: u32, last_stable_offset: Option<i64>) -> Index {
        let partition = PartitionKey(TopicId(Uuid::ZERO), PartitionIndex(0));
        let block = Block { partition, offsets: Offset(0)..Offset(10), bytes: 99, crc, max_timestamp: Timestamp(0) };
        Index { blocks: vec![block], last_stable_offset: last_stable_offset.map(Offset), ..Index::default() }
    }

    #[test]
    fn an_object_stands_only_for_one_with_the_same_records_and_transactions() {
        let table = [
            ("a chunk in a later round", index(1, Some(10)), index(1, Some(50)), 8, true),
            ("other records", index(1, Some(10)), index(2, Some(10)), 7, false),
            ("a transaction has ended", index(1, Some(4)), index(1, Some(50)), 7, false),
            ("a pack for the same root", index(1, None), index(1, None), 7, true),
            ("a pack for a later root", index(1, None), index(1, None), 8, false),
        ];
        for (case, first, second, root, is_same) in table {
            assert_eq!(Fingerprint::of(&first, 7) == Fingerprint::of(&second, root), is_same, "{case}");
        }
    }

    #[test]
    fn an_upload_is_used_until_a_complete_point_a_handover_or_damage() {
        let complete = |number| Summary {
            root: RootId { number, id: Uuid::ZERO },
            kind: RootKind::Complete,
            timestamp: Timestamp(0),
            cluster_id: Uuid::ZERO,
            topics: 0,
            partitions: 0,
            bytes: 0,
        };
        let before = Catalog { newest_complete: Some(complete(6)), ..Catalog::new(1, Image::empty().issued_ids()) };

        let table = [
            (before.clone(), None, true),
            (Catalog { newest_complete: Some(complete(7)), ..before.clone() }, None, false),
            (Catalog { last_handover: 7, ..before.clone() }, None, false),
            (before, Some(Damage::Packs { root: 7 }), false),
        ];
        for (catalog, damage, is_used) in table {
            let fingerprint = Fingerprint::of(&index(1, Some(10)), 7);
            let mut uploaded = Uploaded::default();
            uploaded.insert(fingerprint, Object { root: 7, id: Uuid::ZERO, document_bytes: 1, batch_bytes: 99 });

            uploaded.on_round(&catalog, &BTreeSet::from_iter(damage));
            assert_eq!(uploaded.get(fingerprint).is_some(), is_used, "{catalog:?} with {damage:?}");
        }
    }
}
