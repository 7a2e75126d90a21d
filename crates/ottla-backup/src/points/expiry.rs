//! Decides which points have expired, and which objects no other root needs. `sweep.rs` gathers the facts, and acts.
//!
//! An object is in every root from the first that has it until one drops it, unless a root in `handovers` takes it up again. It bears
//! the number of that first root, or of a partial one just before. The oldest point is a complete one. So an object that is not newer
//! than the oldest point is needed only if a *witness* has it: that point, a kept one or a handover. Newer objects are left alone:
//! their root may not be written yet.

use std::collections::BTreeSet;

use ottla_base::Timestamp;

use crate::format::{Catalog, Kept, Object, ObjectName, RootKind, Summary};

/// The part that a root plays in the search for the oldest point, which goes from the older roots to the newer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Age {
    /// It can stand for the beginning of the retention time, so the points before it expire.
    Oldest,
    /// It cannot, but a later one may.
    Passed,
    /// Neither it nor any later one can.
    Young,
}

pub(super) fn age_of(summary: &Summary, catalog: &Catalog, now: Timestamp) -> Age {
    let age_ms = now.0.saturating_sub(summary.timestamp.0);
    let is_known = catalog.newest_complete.is_some_and(|newest| summary.root.number <= newest.root.number);
    if !is_known || age_ms.unsigned_abs() < catalog.retention_ms {
        return Age::Young;
    }

    // A point from a wrong clock's future goes with its successors.
    if age_ms >= 0 && summary.kind == RootKind::Complete { Age::Oldest } else { Age::Passed }
}

/// Expires the points before `oldest`, but keeps those among `pins`. A pin thus acts once, and a release needs no other step.
pub(super) fn expire_unpinned(catalog: &mut Catalog, oldest: u64, pins: &[u64]) {
    let expiring = catalog.oldest..oldest;
    for number in pins.iter().filter(|number| expiring.contains(number)) {
        catalog.kept.entry(*number).or_insert(Kept::Abandoned);
    }
    catalog.expire_before(oldest);
}

/// The roots that have all old objects which are still needed.
pub(super) fn witnesses(catalog: &Catalog) -> BTreeSet<u64> {
    catalog.kept.keys().chain(&catalog.handovers).copied().chain([catalog.oldest]).collect()
}

/// The objects of a bucket, in 33 bytes each: tiered topics may have millions.
pub(super) struct Inventory {
    /// The names and sizes, ascending.
    objects: Vec<(ObjectName, u64)>,
    /// For each object, true if no root is known to need it.
    is_unused: Vec<bool>,
}

impl Inventory {
    /// Takes all `objects` for unused that are not newer than the point `oldest`.
    pub(super) fn new(objects: Vec<(ObjectName, u64)>, oldest: u64) -> Inventory {
        debug_assert!(objects.is_sorted(), "an object that is not found would be deleted");
        Inventory { is_unused: objects.iter().map(|(name, _)| name.root <= oldest).collect(), objects }
    }

    /// Notes that a root needs `object`. Returns false if it is missing, or has another size.
    pub(super) fn keep(&mut self, object: Object) -> bool {
        let Ok(at) = self.objects.binary_search_by_key(&object.name(), |(name, _)| *name) else { return false };
        self.is_unused[at] = false;
        self.objects[at].1 == object.size()
    }

    pub(super) fn unused(&self) -> impl Iterator<Item = ObjectName> {
        self.objects.iter().zip(&self.is_unused).filter(|(_, is_unused)| **is_unused).map(|((name, _), _)| *name)
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::Uuid;
    use ottla_metadata::{Image, RootId};

    use super::RootKind::{Complete, Handover, Partial};
    use super::*;

    fn summary(number: u64, (kind, time): (RootKind, i64)) -> Summary {
        let root = RootId { number, id: Uuid::ZERO };
        Summary { root, kind, timestamp: Timestamp(time), cluster_id: Uuid::ZERO, topics: 0, partitions: 0, bytes: 0 }
    }

    fn catalog() -> Catalog {
        Catalog { retention_ms: 100, ..Catalog::new(1, Image::empty().issued_ids()) }
    }

    /// The oldest point at the time 1000, for a catalog that knows the first `known` roots.
    fn oldest_of(roots: &[(RootKind, i64)], known: usize) -> u64 {
        let summaries = Vec::from_iter((1..).zip(roots).map(|(number, root)| summary(number, *root)));
        let newest_complete = summaries[..known].iter().rfind(|it| it.kind == Complete).copied();
        let mut catalog = Catalog { newest_complete, ..catalog() };
        for summary in summaries {
            match age_of(&summary, &catalog, Timestamp(1000)) {
                Age::Oldest => catalog.expire_before(summary.root.number),
                Age::Passed => {}
                Age::Young => break,
            }
        }
        catalog.oldest
    }

    #[test]
    fn the_last_complete_point_before_the_retention_time_stays() {
        let table: [(&str, &[_], u64); 8] = [
            ("all are young", &[(Complete, 950), (Complete, 960)], 1),
            ("all are old", &[(Complete, 10), (Complete, 20)], 2),
            ("a partial one follows", &[(Complete, 10), (Complete, 20), (Partial, 30), (Complete, 950)], 2),
            ("a handover follows", &[(Complete, 10), (Complete, 20), (Handover, 30), (Partial, 40)], 2),
            ("none is complete", &[(Handover, 10), (Partial, 20)], 1),
            ("a clock was behind", &[(Complete, 950), (Complete, 0)], 1),
            ("a clock was ahead", &[(Complete, 10), (Complete, 99_999), (Complete, 30)], 3),
            ("a clock is behind", &[(Complete, 99_998), (Complete, 99_999)], 1),
        ];
        for (case, roots, oldest) in table {
            assert_eq!(oldest_of(roots, roots.len()), oldest, "{case}");
        }
    }

    #[test]
    fn an_unconfirmed_root_does_not_expire_the_confirmed_one() {
        assert_eq!(oldest_of(&[(Complete, 10), (Complete, 20), (Complete, 30)], 2), 2);
    }

    #[test]
    fn a_pinned_point_is_kept_when_it_expires_and_not_again_after_its_release() {
        let mut catalog = Catalog { newest_complete: Some(summary(9, (Complete, 0))), ..catalog() };
        let pins = [3, 5];

        expire_unpinned(&mut catalog, 5, &pins);
        assert_eq!(Vec::from_iter(catalog.kept.keys()), [&3]);

        catalog.kept.clear();
        expire_unpinned(&mut catalog, 9, &pins);
        assert_eq!(Vec::from_iter(catalog.kept.keys()), [&5]);
    }

    #[test]
    fn an_object_is_deleted_only_if_it_is_old_and_no_witness_has_it() {
        let kept = [(2, Kept::Abandoned)].into();
        let newest_complete = Some(summary(9, (Complete, 0)));
        let mut catalog = Catalog { kept, handovers: vec![1, 7], newest_complete, ..catalog() };
        catalog.expire_before(5);

        // Its number, the roots that have it, and true if it is deleted.
        let table: [(&str, u64, &[u64], bool); 8] = [
            ("of expired points", 3, &[3, 4], true),
            ("of an expired handover", 1, &[1], true),
            ("of a round that failed long ago", 5, &[], true),
            ("of a kept point", 2, &[2, 3], false),
            ("evicted long ago", 1, &[1, 2, 3, 4, 5, 6, 7, 8, 9], false),
            ("taken up by a handover", 3, &[3, 7, 8], false),
            ("of a young point", 6, &[6], false),
            ("of an unfinished round", 10, &[], false),
        ];
        for (case, root, holders, is_deleted) in table {
            let object = Object { root, id: Uuid::ZERO, document_bytes: 1, batch_bytes: 0 };
            let mut inventory = Inventory::new(vec![(object.name(), 1)], catalog.oldest);
            if witnesses(&catalog).iter().any(|number| holders.contains(number)) {
                assert!(inventory.keep(object));
            }
            assert_eq!(inventory.unused().count() == 1, is_deleted, "an object {case}");
        }
    }
}
