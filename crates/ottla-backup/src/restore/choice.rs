//! The rules by which a restore chooses its point. `search.rs` reads what they judge.

use std::ops::Range;

use crate::format::{Catalog, RootKind};

/// What a restore does with a root.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Take,
    /// It is passed over, and the operator is told how to get it.
    Mention,
    Skip,
}

pub(super) fn judge(kind: RootKind, allows_partial: bool) -> Verdict {
    match kind {
        RootKind::Complete => Verdict::Take,
        RootKind::Partial if allows_partial => Verdict::Take,
        RootKind::Partial => Verdict::Mention,
        RootKind::Handover => Verdict::Skip,
    }
}

/// For each deletion of a topic with `name`, the last complete point before it, if that is retained and older than `before`. Ascending.
pub(super) fn points_before_deletions(catalog: &Catalog, name: &str, before: u64) -> Vec<u64> {
    let deleted = catalog.deleted_topics.iter().filter(|topic| topic.name.as_str() == name);
    deleted.map(|topic| topic.point).filter(|point| catalog.retains(*point) && *point < before).collect()
}

/// The points among `later` that may have more of a deleted topic than the complete point before them, the newest first.
///
/// The topic was deleted during or after the `partial` points that follow that one. A topic that a takeover or a restore has dropped is
/// not listed as deleted, but its last point is kept.
pub(super) fn later_candidates(catalog: &Catalog, later: Range<u64>, partial: &[u64]) -> Vec<u64> {
    let kept = catalog.kept.keys();
    let mut candidates = Vec::from_iter(kept.chain(partial).copied().filter(|number| later.contains(number)));
    candidates.sort_unstable();
    candidates.dedup();
    candidates.reverse();
    candidates
}

#[cfg(test)]
mod tests {
    use ottla_base::TopicName;
    use ottla_metadata::Image;

    use super::*;
    use crate::format::{DeletedTopic, Kept};

    fn catalog(oldest: u64, kept: &[u64]) -> Catalog {
        let mut catalog = Catalog::new(oldest, Image::empty().issued_ids());
        catalog.kept.extend(kept.iter().map(|number| (*number, Kept::Abandoned)));
        catalog
    }

    #[test]
    fn a_partial_point_is_taken_only_on_request() {
        for (kind, allows_partial, verdict) in [
            (RootKind::Complete, false, Verdict::Take),
            (RootKind::Complete, true, Verdict::Take),
            (RootKind::Partial, false, Verdict::Mention),
            (RootKind::Partial, true, Verdict::Take),
            (RootKind::Handover, false, Verdict::Skip),
            (RootKind::Handover, true, Verdict::Skip),
        ] {
            assert_eq!(judge(kind, allows_partial), verdict, "{kind:?} {allows_partial}");
        }
    }

    #[test]
    fn only_retained_and_earlier_deletions_of_the_name_count() {
        let mut catalog = catalog(10, &[4]);
        for (name, point) in [("a", 3), ("a", 4), ("b", 11), ("a", 12), ("a", 15)] {
            catalog.deleted_topics.push(DeletedTopic { name: TopicName::new(name).unwrap(), point });
        }

        for (name, before, points) in
            [("a", 20, &[4, 12, 15][..]), ("a", 15, &[4, 12]), ("a", 4, &[]), ("b", 20, &[11]), ("c", 20, &[])]
        {
            assert_eq!(points_before_deletions(&catalog, name, before), points, "{name} before {before}");
        }
    }

    #[test]
    fn a_deleted_topic_is_looked_for_in_later_partial_and_kept_points() {
        for (kept, partial, candidates) in [
            (&[][..], &[][..], &[][..]),
            (&[], &[6, 7], &[7, 6]),
            (&[2, 5, 9, 12], &[], &[9]),
            (&[7, 9], &[6, 7], &[9, 7, 6]),
        ] {
            assert_eq!(later_candidates(&catalog(1, kept), 6..12, partial), candidates, "{kept:?} {partial:?}");
        }
    }
}
