//! The order in which an import writes the versions of an archive.

use std::collections::{BTreeMap, BTreeSet};

use crate::schemas::{Archive, ArchivedVersion};

/// A subject, and the number of a version in it.
pub(super) type Place<'a> = (&'a str, i32);

/// One write of an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Step<'a> {
    pub(super) action: Action,
    pub(super) subject: &'a str,
    pub(super) version: &'a ArchivedVersion,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Register,
    SoftDelete,
}

/// Each version is registered after those that it refers to, and after the earlier ones of its subject.
///
/// A soft-deleted version is deleted at once, because a later version may have the same schema. If others refer to it,
/// that waits until the end.
pub(super) fn steps(archive: &Archive) -> Vec<Step<'_>> {
    let sorted = references_first(archive);
    let referenced = BTreeSet::from_iter(sorted.iter().flat_map(|(_, version)| references(version)));
    let mut steps = Vec::new();
    let mut postponed = Vec::new();
    for (subject, version) in sorted {
        steps.push(Step { action: Action::Register, subject, version });
        if version.deleted {
            let list = if referenced.contains(&(subject, version.version)) { &mut postponed } else { &mut steps };
            list.push(Step { action: Action::SoftDelete, subject, version });
        }
    }
    steps.extend(postponed.into_iter().rev());
    steps
}

pub(super) fn references(version: &ArchivedVersion) -> impl Iterator<Item = Place<'_>> {
    version.references.iter().map(|reference| (reference.subject.as_str(), reference.version))
}

/// A depth-first search with a stack of its own, since a chain may be as long as the archive. It ignores references that
/// are circular or lead outside the archive; the registry judges those.
fn references_first(archive: &Archive) -> Vec<(&str, &ArchivedVersion)> {
    let mut all = BTreeMap::new();
    for subject in &archive.subjects {
        all.extend(subject.versions.iter().map(|version| ((subject.subject.as_str(), version.version), version)));
    }
    let mut sorted = Vec::new();
    let mut entered = BTreeSet::new();
    let mut stack = Vec::from_iter(all.keys().rev().map(|place| (*place, false)));
    while let Some((place, is_ready)) = stack.pop() {
        let Some(&version) = all.get(&place) else { continue };
        if is_ready {
            sorted.push((place.0, version));
        } else if entered.insert(place) {
            let previous = all.range((place.0, i32::MIN)..place).next_back().map(|(previous, _)| *previous);
            stack.push((place, true));
            stack.extend(references(version).chain(previous).map(|needed| (needed, false)));
        }
    }
    sorted
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Each version is its subject, its number, whether it is deleted, and its references.
    fn order(versions: &[(&str, i32, bool, &[Place<'_>])]) -> String {
        let subjects = versions.iter().map(|(subject, version, deleted, references)| {
            let reference = |(subject, version): &Place| json!({"name": "n", "subject": subject, "version": version});
            let references = Vec::from_iter(references.iter().map(reference));
            let version =
                json!({"version": version, "id": 1, "schema": "", "deleted": deleted, "references": references});
            json!({"subject": subject, "versions": [version]})
        });
        let archive = serde_json::from_value(json!({"subjects": Vec::from_iter(subjects)})).unwrap();
        let word = |step: Step| {
            let sign = if step.action == Action::Register { '+' } else { '-' };
            format!("{sign}{}{}", step.subject, step.version.version)
        };
        Vec::from_iter(steps(&archive).into_iter().map(word)).join(" ")
    }

    #[test]
    fn references_and_earlier_versions_come_first() {
        let versions: [(_, _, _, &[Place]); 4] =
            [("a", 1, false, &[("z", 7)]), ("z", 7, false, &[]), ("z", 2, false, &[]), ("a", 2, false, &[])];
        assert_eq!(order(&versions), "+z2 +z7 +a1 +a2");
    }

    #[test]
    fn a_referenced_version_is_deleted_after_its_users() {
        let versions: [(_, _, _, &[Place]); 4] =
            [("a", 1, true, &[("b", 1)]), ("a", 2, false, &[]), ("b", 1, true, &[("c", 1)]), ("c", 1, true, &[])];
        assert_eq!(order(&versions), "+c1 +b1 +a1 -a1 +a2 -b1 -c1");
    }

    #[test]
    fn circular_and_missing_references_do_not_lose_a_version() {
        assert_eq!(order(&[("a", 1, false, &[("b", 1), ("x", 1)]), ("b", 1, false, &[("a", 1)])]), "+b1 +a1");
    }
}
