//! The history of a schema registry, and its checker.
//!
//! A change without a response may take effect at any later time. So a version promises nothing once a deletion may
//! have reached it: it is then *exposed*. All other versions must stay as clients have seen them.

use std::collections::{BTreeMap, BTreeSet};

use crate::streams::Span;

/// A schema with one optional field. Its number holds the field, the field's type, and one of a few comments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Schema(pub u64);

/// A version of a subject, as a response has shown it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    /// The subject.
    pub subject: String,
    /// The number of the version.
    pub number: i32,
    /// The id of its schema.
    pub id: i32,
    /// Its schema.
    pub schema: Schema,
}

/// A request, with its result. A result of `None` is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Action {
    /// A registration. `Some(None)` is a rejection as incompatible.
    Register { subject: String, schema: Schema, result: Option<Option<Version>> },
    /// The search for a schema among the versions of a subject that are not deleted.
    LookUp { subject: String, schema: Schema, found: Option<Version> },
    /// A read by id.
    Read { id: i32, found: Option<Schema> },
    /// The deletion of one version, or of all. The result has the numbers of the deleted ones.
    Delete { subject: String, number: Option<i32>, is_permanent: bool, result: Option<Vec<i32>> },
    /// A record with a schema id, for a topic that accepts only the ids of `subject`.
    Produce { subject: String, id: i32, is_accepted: bool },
}

/// All that the clients of a registry have done.
#[derive(Clone, Debug, Default)]
pub struct RegistryHistory {
    /// The requests, in the order of their ends.
    pub operations: Vec<(Action, Span)>,
    /// The subjects whose level is transitive. In the others, a version must only be compatible with its predecessor.
    pub transitive_subjects: BTreeSet<String>,
    /// All versions at the end, each with true if it is soft-deleted; `None` if they could not be listed.
    pub final_versions: Option<Vec<(Version, bool)>>,
}

/// A version that a response has shown.
struct Sighting<'a> {
    version: &'a Version,
    /// The time from which clients rely on it.
    seen_ns: u64,
    /// The start of the first deletion that may have reached it.
    exposed_ns: u64,
}

impl Schema {
    /// The number of schemas that have the same field.
    pub const PER_FIELD: u64 = 6;

    /// The number of its field.
    pub fn field(self) -> u64 {
        self.0 / Schema::PER_FIELD
    }

    /// True if its field is a string, and false for an int.
    pub fn is_text(self) -> bool {
        self.0 % 2 == 1
    }

    /// True if neither schema can read the data of the other.
    fn conflicts_with(self, other: Schema) -> bool {
        self.field() == other.field() && self.is_text() != other.is_text()
    }
}

impl Action {
    /// The version in the response.
    pub fn version(&self) -> Option<&Version> {
        match self {
            Action::Register { result, .. } => result.as_ref()?.as_ref(),
            Action::LookUp { found, .. } => found.as_ref(),
            Action::Read { .. } | Action::Delete { .. } | Action::Produce { .. } => None,
        }
    }
}

/// Returns a sentence for each contradiction to the behaviour of a correct registry.
pub fn check(history: &RegistryHistory) -> Vec<String> {
    let sightings = history.sightings();
    let kept = sightings.iter().filter(|it| it.exposed_ns == u64::MAX).map(|it| it.version);
    let kept: BTreeSet<&Version> = kept.collect();
    let mut anomalies = history.shared_ids();
    anomalies.extend(history.operations.iter().filter_map(|(action, span)| history.denial(&sightings, action, *span)));
    anomalies.extend(history.unfounded_acceptances());
    for (index, one) in kept.iter().enumerate() {
        anomalies.extend(kept.iter().skip(index + 1).filter_map(|other| history.contradiction(one, other)));
    }
    if let Some(last) = &history.final_versions {
        let lost = kept.iter().filter(|version| !last.contains(&((**version).clone(), false)));
        anomalies.extend(lost.map(|version| format!("{version:?} is lost")));
        let revived = last.iter().filter(|(version, is_deleted)| history.is_revived(version, *is_deleted));
        anomalies.extend(revived.map(|(version, _)| format!("{version:?} is back after its deletion")));
    }
    anomalies
}

/// Returns the kinds of results that `history` lacks, without which [`check`] proves nothing.
pub fn shortfalls(history: &RegistryHistory) -> Vec<&'static str> {
    let lacks = |is_it: fn(&Action) -> bool| !history.operations.iter().any(|(action, _)| is_it(action));
    let kinds = [
        (lacks(|it| matches!(it, Action::Register { result: Some(None), .. })), "no schema was incompatible"),
        (lacks(|it| matches!(it, Action::LookUp { found: Some(_), .. })), "no schema was looked up"),
        (
            lacks(|it| matches!(it, Action::Delete { is_permanent: true, result: Some(_), .. })),
            "nothing was deleted permanently",
        ),
        (lacks(|it| matches!(it, Action::Produce { is_accepted: true, .. })), "no record was accepted"),
        (lacks(|it| matches!(it, Action::Produce { is_accepted: false, .. })), "no record was rejected"),
    ];
    kinds.into_iter().filter(|(is_lacking, _)| *is_lacking).map(|(_, shortfall)| shortfall).collect()
}

impl RegistryHistory {
    /// The versions in responses, oldest first.
    pub fn versions(&self) -> impl DoubleEndedIterator<Item = &Version> {
        self.operations.iter().filter_map(|(action, _)| action.version())
    }

    fn sightings(&self) -> Vec<Sighting<'_>> {
        let in_responses = self.operations.iter().filter_map(|(action, span)| {
            // A look-up may be stale, and show a version whose deletion was acknowledged long ago.
            let since_ns = if matches!(action, Action::Register { .. }) { span.begun_ns } else { 0 };
            Some((action.version()?, since_ns, span.ended_ns))
        });
        let last = self.final_versions.iter().flatten().filter(|(_, is_deleted)| !is_deleted);
        let all = in_responses.chain(last.map(|(version, _)| (version, 0, u64::MAX)));
        all.map(|(version, since_ns, seen_ns)| Sighting {
            version,
            seen_ns,
            exposed_ns: self.exposure(version, since_ns),
        })
        .collect()
    }

    /// The start of the first deletion that may have reached `version` after `since_ns`.
    fn exposure(&self, version: &Version, since_ns: u64) -> u64 {
        let deletions = self.operations.iter().filter(|(action, span)| {
            matches!(action, Action::Delete { subject, number, result, .. }
                if *subject == version.subject
                    && number.is_none_or(|number| number == version.number)
                    && (result.is_none() || span.ended_ns >= since_ns))
        });
        deletions.map(|(_, span)| span.begun_ns).min().unwrap_or(u64::MAX)
    }

    /// Each id with a schema that a response has given for it.
    fn named_schemas(&self) -> BTreeSet<(i32, Schema)> {
        let read = self.operations.iter().filter_map(|(action, _)| match action {
            Action::Read { id, found } => Some((*id, (*found)?)),
            _ => None,
        });
        let last = self.final_versions.iter().flatten().map(|(version, _)| version);
        self.versions().chain(last).map(|version| (version.id, version.schema)).chain(read).collect()
    }

    fn shared_ids(&self) -> Vec<String> {
        let mut schemas = BTreeMap::new();
        let shared = self.named_schemas().into_iter().filter_map(|(id, schema)| {
            schemas.insert(id, schema).map(|other| format!("the id {id} names both {other:?} and {schema:?}"))
        });
        shared.collect()
    }

    /// The anomaly if `action` has not found what a client had seen before it began.
    fn denial(&self, sightings: &[Sighting<'_>], action: &Action, span: Span) -> Option<String> {
        let is_denied = |Sighting { version, exposed_ns, .. }: &&Sighting<'_>| {
            let is_kept = *exposed_ns > span.ended_ns;
            match action {
                Action::Read { id, found: None } => {
                    version.id == *id && (is_kept || !self.may_have_purged(&version.subject, span.ended_ns))
                }
                Action::LookUp { subject, schema, found: None }
                | Action::Register { subject, schema, result: Some(None) } => {
                    is_kept && version.schema == *schema && version.subject == *subject
                }
                Action::Produce { subject, id, is_accepted: false } => {
                    is_kept && version.id == *id && version.subject == *subject
                }
                _ => false,
            }
        };
        let denied = sightings.iter().filter(|sighting| sighting.seen_ns <= span.begun_ns).find(is_denied)?;
        Some(format!("{action:?} at {} ms denies {:?}", span.ended_ns / 1_000_000, denied.version))
    }

    /// True if a permanent deletion in `of_subject` has begun by `until_ns`.
    fn may_have_purged(&self, of_subject: &str, until_ns: u64) -> bool {
        self.operations.iter().any(|(action, span)| {
            span.begun_ns <= until_ns
                && matches!(action, Action::Delete { subject, is_permanent: true, .. } if subject == of_subject)
        })
    }

    /// The registrations of a schema that were not rejected, each with the latest time at which it can take effect.
    fn registrations(&self, in_subject: &str, of_schema: Schema) -> impl Iterator<Item = u64> {
        self.operations.iter().filter_map(move |(action, span)| match action {
            Action::Register { subject, schema, result } if subject == in_subject && *schema == of_schema => {
                result.as_ref().map_or(Some(u64::MAX), |version| version.as_ref().map(|_| span.ended_ns))
            }
            _ => None,
        })
    }

    fn unfounded_acceptances(&self) -> Vec<String> {
        let schemas: BTreeMap<i32, Schema> = self.named_schemas().into_iter().collect();
        let is_unfounded = |action: &&Action| {
            matches!(action, Action::Produce { subject, id, is_accepted: true }
                if schemas.get(id).is_none_or(|schema| self.registrations(subject, *schema).next().is_none()))
        };
        let unfounded = self.operations.iter().map(|(action, _)| action).filter(is_unfounded);
        unfounded.map(|action| format!("{action:?}, although nobody has registered its schema there")).collect()
    }

    /// The anomaly if two different versions cannot both exist.
    fn contradiction(&self, one: &Version, other: &Version) -> Option<String> {
        let is_same_subject = one.subject == other.subject;
        let is_compared = self.transitive_subjects.contains(&one.subject) || one.number.abs_diff(other.number) == 1;
        let flaws = [
            (one.schema == other.schema && one.id != other.id, "one schema has two ids"),
            (is_same_subject && one.schema == other.schema, "one schema has two versions"),
            (is_same_subject && one.number == other.number, "one version has two schemas"),
            (is_same_subject && is_compared && one.schema.conflicts_with(other.schema), "versions are incompatible"),
        ];
        let (_, flaw) = flaws.into_iter().find(|(has_flaw, _)| *has_flaw)?;
        Some(format!("{flaw}: {one:?} and {other:?}"))
    }

    /// True if the deletion of a final version was acknowledged, and no registration can have followed that.
    fn is_revived(&self, version: &Version, is_deleted: bool) -> bool {
        let registered_ns = self.registrations(&version.subject, version.schema).max().unwrap_or_default();
        self.operations.iter().any(|(action, span)| {
            registered_ns < span.begun_ns
                && matches!(action, Action::Delete { subject, is_permanent, result: Some(numbers), .. }
                    if *subject == version.subject && numbers.contains(&version.number) && (*is_permanent || !is_deleted))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(number: i32, id: i32, schema: u64) -> Version {
        Version { subject: "s".to_owned(), number, id, schema: Schema(schema) }
    }

    fn register(number: i32, id: i32, schema: u64) -> Action {
        let result = Some(Some(version(number, id, schema)));
        Action::Register { subject: "s".to_owned(), schema: Schema(schema), result }
    }

    fn delete(is_permanent: bool, result: Option<Vec<i32>>) -> Action {
        Action::Delete { subject: "s".to_owned(), number: Some(1), is_permanent, result }
    }

    fn produce(id: i32, is_accepted: bool) -> Action {
        Action::Produce { subject: "s".to_owned(), id, is_accepted }
    }

    /// The history in which version 1 is registered, and then `actions` run one after the other.
    fn history(actions: &[Action]) -> RegistryHistory {
        let spans = (0..).map(|turn| Span { begun_ns: 2 * turn, ended_ns: 2 * turn + 1 });
        let operations = [register(1, 1, 0)].iter().chain(actions).cloned().zip(spans).collect();
        RegistryHistory { operations, ..RegistryHistory::default() }
    }

    #[track_caller]
    fn assert_finds(history: &RegistryHistory, words: &str) {
        let anomalies = check(history);
        assert!(matches!(&anomalies[..], [anomaly] if anomaly.contains(words)), "{anomalies:?}");
    }

    #[test]
    fn each_anomaly_is_found() {
        let missed = Action::Read { id: 1, found: None };
        assert_finds(&history(&[delete(true, Some(vec![1])), register(1, 1, 2)]), "names both");
        assert_finds(&history(&[delete(false, Some(vec![1])), missed]), "denies");
        assert_finds(&history(&[produce(1, false)]), "denies");
        assert_finds(&history(&[produce(2, true)]), "nobody has registered");
        assert_finds(&history(&[register(2, 1, 0)]), "two versions");
        assert_finds(&history(&[register(1, 2, 2)]), "two schemas");
        assert_finds(&history(&[register(2, 2, 1)]), "incompatible");
        let transitive_subjects = ["s".to_owned()].into();
        assert_finds(&RegistryHistory { transitive_subjects, ..history(&[register(3, 2, 1)]) }, "incompatible");
        assert_finds(&RegistryHistory { final_versions: Some(Vec::new()), ..history(&[]) }, "is lost");
        let final_versions = Some(vec![(version(1, 1, 0), true)]);
        assert_finds(&RegistryHistory { final_versions, ..history(&[delete(true, Some(vec![1]))]) }, "is back");
    }

    #[test]
    fn a_deletion_without_a_response_excuses_all_that_it_could_cause() {
        let actions = [delete(true, None), register(1, 2, 1), Action::Read { id: 2, found: None }];
        let history = RegistryHistory { final_versions: Some(Vec::new()), ..history(&actions) };
        assert_eq!(check(&history), [""; 0]);
        assert_eq!(shortfalls(&history).len(), 5);
    }
}
