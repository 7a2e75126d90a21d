//! Tests of the shard, with a toy parser: a schema is a list of words, and it reads one whose words it has.

use ottla_base::{Entropy, LeaderEpoch, SeededEntropy, Timestamp};
use ottla_protocol::registry::{
    Call, Candidate, Config, Definition, Deleted, Error, ErrorKind, Guid, Imported, Level, Mode, Reference, Reply,
    SchemaId, SchemaKey, Version, VersionSelector,
};
use ottla_records::BatchBuilder;
use serde_json::json;

use super::listing::CHUNK_LEN_MAX;
use super::record::Record;
use super::*;
use crate::AppendError;
use crate::testing::MemoryLog;

const NOW: Timestamp = Timestamp(1);

struct Registry {
    shard: RegistryShard<MemoryLog>,
    parse_count: usize,
}

fn candidate(subject: &str, text: &str) -> Candidate {
    let definition = Definition { text: text.to_owned(), ..Definition::default() };
    Candidate { subject: subject.to_owned(), definition, normalize: None }
}

fn referring(subject: &str, text: &str, targets: &[(&str, i32)]) -> Candidate {
    let reference = |&(subject, version): &(&str, i32)| Reference {
        name: subject.to_owned(),
        subject: subject.to_owned(),
        version,
    };
    let mut candidate = candidate(subject, text);
    candidate.definition.references = targets.iter().map(reference).collect();
    candidate
}

fn imported(id: i32, version: i32) -> Purpose {
    Purpose::Register(Imported { id: Some(SchemaId(id)), version: Some(version), guid: None })
}

fn register() -> Purpose {
    Purpose::Register(Imported::default())
}

fn kind<T: std::fmt::Debug>(result: Result<T, Error>) -> ErrorKind {
    result.unwrap_err().kind
}

/// Adds the result of `step` to `findings`. A text with `!` does not parse, and normalization sorts the words.
fn work(step: Step, definition: &Definition, findings: &mut Findings) {
    let mut words = Vec::from_iter(definition.text.split_whitespace());
    match step {
        Step::Parse(inputs) => {
            let original_digest = Digest::of_identity(definition, &words.join(" "));
            if inputs.normalize {
                words.sort_unstable();
            }
            let text = words.join(" ");
            let parsed = Parsed { digest: Digest::of_identity(definition, &text), text, original_digest };
            findings.parsed = Some((inputs, if definition.text.contains('!') { Err("no".into()) } else { Ok(parsed) }));
        }
        Step::Check(baseline) => {
            let old_words = baseline.versions.iter().flat_map(|(_, old)| old.stored.definition.text.split(' '));
            let conflicts = old_words.filter(|word| !words.contains(word)).map(str::to_owned).collect();
            findings.conflicts = Some((baseline, conflicts));
        }
        Step::Done(_) | Step::Reserve(_) => panic!("there is no work in {step:?}"),
    }
}

impl Registry {
    fn new() -> Registry {
        Registry::load(MemoryLog::default())
    }

    fn load(log: MemoryLog) -> Registry {
        Registry { shard: RegistryShard::load(log, LeaderEpoch(0)).unwrap().0, parse_count: 0 }
    }

    /// The registry of a new leader, after a complete compaction.
    fn failed_over(&self) -> Registry {
        Registry::load(self.shard.journal.writer.compacted(|| true))
    }

    fn submit(&mut self, candidate: Candidate, purpose: Purpose) -> Result<Reply, Error> {
        self.finish(&Submission::new(candidate, purpose)?, Findings::default())
    }

    fn finish(&mut self, submission: &Submission, mut findings: Findings) -> Result<Reply, Error> {
        loop {
            match self.shard.submit(submission, &findings, NOW)? {
                Step::Done(reply) => return Ok(reply),
                Step::Reserve(id) => self.shard.on_reserved(id),
                step => {
                    self.parse_count += usize::from(matches!(step, Step::Parse(_)));
                    work(step, &submission.candidate().definition, &mut findings);
                }
            }
        }
    }

    /// Begins a registration, and does the work of `steps` steps.
    fn begin(&mut self, candidate: Candidate, steps: usize) -> (Submission, Findings) {
        let submission = Submission::new(candidate, register()).unwrap();
        let mut findings = Findings::default();
        for _ in 0..steps {
            let step = self.shard.submit(&submission, &findings, NOW).unwrap();
            work(step, &submission.candidate().definition, &mut findings);
        }
        (submission, findings)
    }

    /// Returns the id and the version.
    fn names(&mut self, candidate: Candidate, purpose: Purpose) -> Result<(i32, i32), Error> {
        self.submit(candidate, purpose).map(names)
    }

    fn register(&mut self, subject: &str, text: &str) -> Result<(i32, i32), Error> {
        self.names(candidate(subject, text), register())
    }

    fn execute(&mut self, call: Call) -> Result<Reply, Error> {
        self.shard.execute(&call, NOW)
    }

    fn delete(&mut self, subject: &str, number: Option<i32>, permanent: bool) -> Result<Reply, Error> {
        let subject = subject.to_owned();
        self.execute(match number.map(VersionSelector::Number) {
            Some(version) => Call::DeleteVersion { subject, version, permanent },
            None => Call::DeleteSubject { subject, permanent },
        })
    }

    fn purge(&mut self, subject: &str, number: Option<i32>) {
        self.delete(subject, number, false).unwrap();
        self.delete(subject, number, true).unwrap();
    }

    fn configure(
        &mut self,
        subject: Option<&str>,
        level: Option<Level>,
        normalize: Option<bool>,
    ) -> Result<Reply, Error> {
        self.execute(Call::SetConfig { subject: subject.map(str::to_owned), config: Config { level, normalize } })
    }

    fn set_mode(&mut self, subject: Option<&str>, mode: Mode, force: bool) -> Result<Reply, Error> {
        self.execute(Call::SetMode { subject: subject.map(str::to_owned), mode, force })
    }

    fn text(&self, id: i32) -> Result<String, Error> {
        Ok(self.shard.schema(SchemaKey::Id(SchemaId(id)), None)?.0.stored.definition.text.clone())
    }

    fn list(&self, listing: Listing, deleted: Deleted) -> Vec<String> {
        let mut scan = Scan { listing, deleted, from: None };
        let mut all = Vec::new();
        loop {
            let chunk = self.shard.scan(&scan).unwrap();
            all.extend(chunk.summaries.iter().map(|it| format!("{}/{}", it.subject, it.version)));
            let Some(next) = chunk.next else { return all };
            scan.from = Some(next);
        }
    }
}

fn names(reply: Reply) -> (i32, i32) {
    let Reply::Version(Version { schema, version, .. }) = reply else { panic!("{reply:?}") };
    (schema.id.0, version)
}

#[test]
fn a_schema_has_one_id_in_all_subjects_and_one_version_in_each() {
    let mut registry = Registry::new();
    assert_eq!(registry.register("s", "a"), Ok((1, 1)));
    assert_eq!(registry.register("s", "a b"), Ok((2, 2)));
    assert_eq!(registry.register("t", "a  b"), Ok((2, 1)));
    assert_eq!(registry.register("s", " a"), Ok((1, 1)));
    let mut with_metadata = candidate("s", "a b");
    with_metadata.definition.metadata = Some(json!({"owner": "me"}));
    assert_eq!(registry.names(with_metadata, register()), Ok((3, 3)));
    assert_eq!(kind(registry.register("s", "a!")), ErrorKind::InvalidSchema);
}

#[test]
fn a_text_that_was_seen_before_is_neither_parsed_nor_written() {
    let mut registry = Registry::new();
    registry.register("s", "a").unwrap();
    let before = (registry.parse_count, registry.shard.end_offset());
    assert_eq!(registry.register("s", "a"), Ok((1, 1)));
    assert_eq!(registry.names(candidate("s", "a"), Purpose::LookUp(Deleted::Exclude)), Ok((1, 1)));
    assert_eq!((registry.parse_count, registry.shard.end_offset()), before);
}

/// karapace#876.
#[test]
fn concurrent_registrations_share_an_id_only_if_their_schemas_are_equal() {
    let mut registry = Registry::new();
    let begun = [("s", "a"), ("t", "b"), ("s", "a")].map(|(subject, text)| registry.begin(candidate(subject, text), 1));
    let finished = begun.map(|(submission, findings)| names(registry.finish(&submission, findings).unwrap()));
    assert_eq!(finished, [(1, 1), (2, 1), (1, 1)]);
}

#[test]
fn a_check_is_repeated_if_the_subject_its_level_or_a_reference_has_changed() {
    let mut registry = Registry::new();
    registry.register("s", "a").unwrap();
    let (submission, findings) = registry.begin(candidate("s", "a b"), 2);
    registry.register("s", "a c").unwrap();
    assert_eq!(kind(registry.finish(&submission, findings)), ErrorKind::Incompatible);

    let (submission, findings) = registry.begin(candidate("s", "b"), 2);
    registry.configure(None, Some(Level::None), None).unwrap();
    assert_eq!(registry.finish(&submission, findings).map(names), Ok((3, 3)));

    let (submission, findings) = registry.begin(referring("t", "x", &[("s", 3)]), 1);
    registry.purge("s", Some(3));
    assert_eq!(kind(registry.finish(&submission, findings)), ErrorKind::InvalidSchema);
}

#[test]
fn the_level_selects_the_versions_to_check() {
    let mut registry = Registry::new();
    registry.configure(Some("s"), Some(Level::None), None).unwrap();
    for text in ["a", "b", "c"] {
        registry.register("s", text).unwrap();
    }
    registry.delete("s", Some(3), false).unwrap();
    let cases = [
        (Level::None, None, &[][..]),
        (Level::Backward, None, &["b"]),
        (Level::FullTransitive, None, &["b", "a"]),
        (Level::FullTransitive, Some(VersionSelector::Number(1)), &["a"]),
        (Level::FullTransitive, Some(VersionSelector::Latest), &["b"]),
    ];
    for (level, against, expected) in cases {
        registry.configure(Some("s"), Some(level), None).unwrap();
        let expected = Reply::Conflicts(expected.iter().map(|it| (*it).to_owned()).collect());
        assert_eq!(registry.submit(candidate("s", "x"), Purpose::Check(against)), Ok(expected), "{level}");
    }
}

/// schema-registry#1448, #2624.
#[test]
fn the_first_schema_of_a_subject_is_compatible_with_its_latest_version() {
    let mut registry = Registry::new();
    let mut check = |text: &str, against| registry.submit(candidate("s", text), Purpose::Check(Some(against)));
    assert_eq!(check("a", VersionSelector::Latest), Ok(Reply::Conflicts(Vec::new())));
    assert_eq!(kind(check("a!", VersionSelector::Latest)), ErrorKind::InvalidSchema);
    assert_eq!(kind(check("a", VersionSelector::Number(1))), ErrorKind::SubjectNotFound);
}

/// schema-registry#893.
#[test]
fn a_new_leader_does_not_reuse_the_id_of_a_schema_that_compaction_has_removed() {
    let mut registry = Registry::new();
    registry.register("s", "a").unwrap();
    registry.purge("s", None);
    let mut registry = registry.failed_over();
    assert_eq!(kind(registry.text(1)), ErrorKind::SchemaNotFound);
    assert_eq!(registry.register("s", "b"), Ok((2, 1)));
}

/// schema-registry#1075, #1975.
#[test]
fn a_schema_outlasts_the_deletion_of_other_versions_that_have_it() {
    let mut registry = Registry::new();
    registry.register("s", "a").unwrap();
    registry.register("t", "a").unwrap();
    registry.purge("s", None);
    registry.delete("t", None, false).unwrap();
    assert_eq!(registry.register("t", "a"), Ok((1, 2)));
    registry.delete("t", Some(1), true).unwrap();
    assert_eq!(registry.failed_over().text(1).as_deref(), Ok("a"));
}

/// redpanda#18561.
#[test]
fn version_numbers_go_on_until_the_subject_is_gone() {
    let mut registry = Registry::new();
    registry.register("s", "a").unwrap();
    registry.delete("s", None, false).unwrap();
    assert_eq!(registry.register("s", "a"), Ok((1, 2)));
    assert_eq!(registry.names(candidate("s", "a"), Purpose::LookUp(Deleted::Include)), Ok((1, 2)));
    registry.purge("s", Some(2));
    let mut registry = registry.failed_over();
    assert_eq!(registry.register("s", "b"), Ok((2, 3)));
    registry.purge("s", None);
    assert_eq!(registry.register("s", "b"), Ok((3, 1)));
}

/// schema-registry#3279, #3477, #2956.
#[test]
fn a_look_up_finds_an_equal_schema_however_it_is_spelled_or_normalized() {
    let mut registry = Registry::new();
    registry.register("x", "x").unwrap();
    registry.register("y", "y").unwrap();
    registry.submit(referring("s", "b a", &[("x", 1), ("y", 1)]), register()).unwrap();
    registry.configure(None, None, Some(true)).unwrap();
    let again = referring("s", "b\r\na", &[("y", -1), ("x", 1)]);
    assert_eq!(registry.failed_over().names(again, Purpose::LookUp(Deleted::Exclude)), Ok((3, 1)));
    assert_eq!(registry.register("t", "d c"), Ok((4, 1)));
    assert_eq!(registry.text(4).as_deref(), Ok("c d"));
}

#[test]
fn deletion_is_soft_first_and_only_once() {
    let mut registry = Registry::new();
    registry.register("s", "a").unwrap();
    registry.register("s", "a b").unwrap();
    assert_eq!(kind(registry.delete("s", Some(1), true)), ErrorKind::VersionNotSoftDeleted);
    assert_eq!(registry.delete("s", Some(1), false), Ok(Reply::Deleted(vec![1])));
    assert_eq!(kind(registry.delete("s", Some(1), false)), ErrorKind::VersionSoftDeleted);
    assert_eq!(kind(registry.delete("s", Some(3), false)), ErrorKind::VersionNotFound);
    assert_eq!(kind(registry.delete("s", None, true)), ErrorKind::SubjectNotSoftDeleted);
    assert_eq!(registry.delete("s", None, false), Ok(Reply::Deleted(vec![2])));
    assert_eq!(kind(registry.delete("s", None, false)), ErrorKind::SubjectSoftDeleted);
    assert_eq!(registry.text(1).as_deref(), Ok("a"));
    assert_eq!(kind(registry.shard.schema(SchemaKey::Id(SchemaId(1)), Some("s"))), ErrorKind::SchemaNotFound);
    assert_eq!(registry.delete("s", None, true), Ok(Reply::Deleted(vec![1, 2])));
    assert_eq!(kind(registry.delete("s", None, true)), ErrorKind::SubjectNotFound);
    assert_eq!(registry.shard.usage(), Usage { subjects: 0, versions: 0, schema_bytes: 0 });
}

#[test]
fn references_are_fixed_at_registration_and_keep_their_versions() {
    let mut registry = Registry::new();
    registry.register("base", "a").unwrap();
    registry.submit(referring("middle", "m", &[("base", -1)]), register()).unwrap();
    registry.register("base", "a b").unwrap();
    registry.submit(referring("top", "t", &[("middle", 1)]), register()).unwrap();
    let imports = registry.failed_over().shard.schema(SchemaKey::Id(SchemaId(4)), None).unwrap().0.resolved().imports;
    assert_eq!(imports, [("base".into(), "a".into()), ("middle".into(), "m".into())]);
    assert_eq!(
        registry.list(Listing::Referrers("base".into(), VersionSelector::Number(1)), Deleted::Exclude),
        ["middle/1"]
    );

    assert_eq!(kind(registry.delete("middle", None, false)), ErrorKind::StillReferenced);
    registry.delete("top", None, false).unwrap();
    registry.delete("middle", None, false).unwrap();
    assert_eq!(kind(registry.delete("middle", None, true)), ErrorKind::StillReferenced);
    assert_eq!(kind(registry.submit(referring("top", "t", &[("middle", 1)]), register())), ErrorKind::InvalidSchema);
    registry.delete("top", None, true).unwrap();
    registry.delete("middle", None, true).unwrap();
}

#[test]
fn chains_of_references_and_metadata_are_limited() {
    let mut registry = Registry::new();
    registry.register("s", "a").unwrap();
    let mut extend = |_| registry.submit(referring("s", "a", &[("s", -1)]), register()).err();
    assert_eq!((0..200).find_map(&mut extend).map(|error| error.kind), Some(ErrorKind::TooLarge));
    registry.purge("s", None);
    let mut deep = candidate("s", "a");
    deep.definition.rule_set = Some((0..40).fold(json!(1), |inner, _| json!([inner])));
    assert_eq!(kind(registry.submit(deep, register())), ErrorKind::TooLarge);
}

#[test]
fn an_import_keeps_its_names_and_can_be_repeated() {
    let mut registry = Registry::new();
    assert_eq!(kind(registry.submit(candidate("s", "a"), imported(7, 3))), ErrorKind::NotPermitted);
    registry.set_mode(None, Mode::Import, false).unwrap();
    let guid = Guid([9; 16]);
    let with_guid = |id| Purpose::Register(Imported { id: Some(SchemaId(id)), version: None, guid: Some(guid) });
    for _ in 0..2 {
        assert_eq!(registry.names(candidate("s", "a"), imported(7, 3)), Ok((7, 3)));
        assert_eq!(registry.names(candidate("s", " opaque!"), imported(5, 1)), Ok((5, 1)));
        assert_eq!(registry.names(candidate("t", "a"), with_guid(6)), Ok((6, 1)));
    }
    assert_eq!(registry.shard.schema(SchemaKey::Guid(guid), None).unwrap().0.stored.id, SchemaId(6));
    assert_eq!(kind(registry.submit(candidate("u", "b"), with_guid(8))), ErrorKind::IdMismatch);
    assert_eq!(kind(registry.submit(candidate("s", "b"), imported(7, 4))), ErrorKind::NotPermitted);
    assert_eq!(kind(registry.submit(candidate("s", "b"), imported(8, 3))), ErrorKind::NotPermitted);
    assert_eq!(kind(registry.register("s", "a b")), ErrorKind::NotPermitted);

    registry.set_mode(None, Mode::ReadWrite, false).unwrap();
    assert_eq!(registry.register("s", " opaque!"), Ok((5, 1)));
    assert_eq!(registry.register("s", "a b"), Ok((8, 4)));
    assert_eq!(kind(registry.set_mode(None, Mode::Import, false)), ErrorKind::NotPermitted);
    registry.set_mode(Some("s"), Mode::Import, true).unwrap();
    registry.submit(candidate("s", "last"), imported(i32::MAX, 9)).unwrap();
    assert_eq!(kind(registry.register("u", "one more")), ErrorKind::NotPermitted);
}

#[test]
fn read_only_mode_rejects_changes_but_serves_known_schemas() {
    let mut registry = Registry::new();
    registry.register("s", "a").unwrap();
    registry.set_mode(None, Mode::ReadOnly, false).unwrap();
    assert_eq!(registry.register("s", "a"), Ok((1, 1)));
    assert_eq!(kind(registry.register("s", "a b")), ErrorKind::NotPermitted);
    assert_eq!(kind(registry.delete("s", None, false)), ErrorKind::NotPermitted);
    assert_eq!(kind(registry.configure(Some("s"), Some(Level::Full), None)), ErrorKind::NotPermitted);
    registry.set_mode(Some("s"), Mode::ReadWrite, false).unwrap();
    assert_eq!(registry.register("s", "a b"), Ok((2, 2)));
}

#[test]
fn a_subject_inherits_each_setting_that_it_lacks() {
    let mut registry = Registry::new();
    let get = |inherit| Call::GetConfig { subject: Some("s".into()), inherit };
    assert_eq!(kind(registry.execute(get(false))), ErrorKind::ConfigNotFound);
    registry.configure(None, Some(Level::Full), None).unwrap();
    registry.configure(Some("s"), None, Some(true)).unwrap();
    assert_eq!(registry.execute(get(false)), Ok(Reply::Config(Config { level: None, normalize: Some(true) })));
    assert_eq!(
        registry.execute(get(true)),
        Ok(Reply::Config(Config { level: Some(Level::Full), normalize: Some(true) }))
    );
}

#[test]
fn lists_continue_across_chunks() {
    let mut registry = Registry::new();
    registry.register("base", "a").unwrap();
    let subjects = Vec::from_iter((0..=CHUNK_LEN_MAX).map(|index| format!("s{index:04}")));
    for subject in &subjects {
        registry.submit(referring(subject, "b", &[("base", 1)]), register()).unwrap();
    }
    let expected = Vec::from_iter(subjects.iter().map(|subject| format!("{subject}/1")));
    let referrers = Listing::Referrers("base".into(), VersionSelector::Latest);
    for listing in [Listing::Latest("s".into()), Listing::All("s".into()), Listing::Uses(SchemaId(2)), referrers] {
        assert_eq!(registry.list(listing, Deleted::Exclude), expected);
    }
    registry.delete("s2048", None, false).unwrap();
    assert_eq!(registry.list(Listing::Latest(String::new()), Deleted::Only), ["s2048/1"]);
}

#[test]
fn after_an_unknown_record_no_id_is_assigned_and_nothing_is_called_missing() {
    let mut registry = Registry::new();
    registry.register("s", "a").unwrap();
    let mut log = registry.shard.journal.writer;
    let mut batch = BatchBuilder::default();
    batch.append(NOW, Some(&Record::MaxId(SchemaId(2)).encode().key), Some(b"\0\x01 of a later version"));
    log.push(batch.build());
    let mut registry = Registry::load(log);
    assert_eq!(registry.text(1).as_deref(), Ok("a"));
    assert_eq!(kind(registry.text(2)), ErrorKind::Unavailable);
    assert_eq!(kind(registry.register("t", "b")), ErrorKind::Unavailable);
}

#[test]
fn a_failed_append_changes_nothing() {
    let mut registry = Registry::new();
    registry.shard.journal.writer.failure = Some(AppendError::NotEnoughReplicas);
    assert_eq!(kind(registry.register("s", "a")), ErrorKind::Unavailable);
    assert_eq!(registry.shard.catalog, Default::default());
}

#[test]
fn readers_share_the_record_that_confirms_leadership() {
    let mut shard = Registry::new().shard;
    let offset = shard.end_offset();
    (0..3).for_each(|_| shard.confirm_leadership(offset, NOW).unwrap());
    assert_eq!((shard.end_offset(), shard.changed_offset()), (offset + 1, offset));
}

#[test]
fn stored_bytes_and_fingerprints_do_not_change() {
    let mut registry = Registry::new();
    registry.register("s", "a").unwrap();
    let mut second = referring("t", "b", &[("s", 1)]);
    second.definition.metadata = Some(json!({"k": 1}));
    registry.submit(second, register()).unwrap();
    registry.delete("t", None, false).unwrap();
    registry.configure(Some("s"), Some(Level::Full), Some(true)).unwrap();
    registry.set_mode(None, Mode::ReadOnly, false).unwrap();
    let mut log = registry.shard.journal.writer.compacted(|| false);
    let bytes = crate::PartitionWriter::read(&mut log, ottla_base::Offset::ZERO).unwrap();
    let batch = ottla_records::batches(bytes).next().unwrap().unwrap();
    let parts = batch.records(1 << 20).map(Result::unwrap).flat_map(|mut record| {
        // These versions are local, which is an appended byte.
        if record.key.as_deref().and_then(super::record::subject_of_version).is_some() {
            assert_eq!(record.value.as_mut().unwrap().split_off(7), [1][..]);
        }
        [record.key, record.value].into_iter().flatten()
    });
    let hex = String::from_iter(super::fingerprint::hash(parts)[..8].iter().map(|byte| format!("{byte:02x}")));
    assert_eq!(hex, "65e683973e3e07eb");
}

#[test]
fn replay_equals_live_state_also_after_compaction() {
    for seed in 0..20 {
        let entropy = SeededEntropy::new(seed);
        let mut registry = Registry::new();
        let mut texts = std::collections::BTreeMap::new();
        registry.configure(None, Some(Level::None), None).unwrap();
        for step in 0..150 {
            let has_imports = seed % 2 == 0;
            if let Ok(Reply::Version(Version { schema, .. })) = random_call(&mut registry, &entropy, has_imports) {
                let first = texts.entry(schema.id).or_insert_with(|| schema.clone());
                assert!(has_imports || *first == schema, "seed {seed}: an id names two schemas");
            }
            if step % 10 == 9 {
                let replayed = Registry::load(registry.shard.journal.writer.compacted(|| entropy.one_in(2)));
                assert_eq!(replayed.shard.catalog, registry.shard.catalog, "seed {seed}");
                assert_eq!(registry.failed_over().shard.catalog, registry.shard.catalog, "seed {seed}");
                check_consistency(&replayed);
                registry = replayed;
            }
        }
    }
}

fn random_call(registry: &mut Registry, entropy: &SeededEntropy, has_imports: bool) -> Result<Reply, Error> {
    let subject = || ["s", "t", "u"][entropy.below(3) as usize];
    let number = || 1 + entropy.below(4) as i32;
    let targets = Vec::from_iter(entropy.one_in(3).then(|| (subject(), if entropy.one_in(2) { -1 } else { number() })));
    let candidate = referring(subject(), ["a", "b a", "a b", "c", "d!"][entropy.below(5) as usize], &targets);
    match entropy.below(12) {
        0..3 => registry.submit(candidate, register()),
        3..5 if has_imports => registry.submit(candidate, imported(number() + number(), number())),
        3..7 => registry.delete(subject(), Some(number()), entropy.one_in(2)),
        7..10 => registry.delete(subject(), None, entropy.one_in(2)),
        10 => registry.configure(Some(subject()), None, Some(entropy.one_in(2))),
        _ if has_imports => registry.set_mode(Some(subject()), Mode::ALL[entropy.below(3) as usize], true),
        _ => registry.execute(Call::DeleteConfig { subject: Some(subject().to_owned()) }),
    }
}

/// Checks that each version has its schema, and each schema a version and all its references.
fn check_consistency(registry: &Registry) {
    let catalog = &registry.shard.catalog;
    assert!(catalog.uses.keys().all(|(id, ..)| catalog.schemas.contains_key(id) && id.0 <= catalog.max_id));
    for (id, schema) in &catalog.schemas {
        assert!(catalog.uses_of(*id).next().is_some());
        for reference in &schema.stored.definition.references {
            let target = catalog.schema_of(catalog.numbered(&reference.subject, reference.version).unwrap()).unwrap();
            let import = (reference.name.clone(), target.stored.definition.text.clone());
            assert!(schema.resolved().imports.contains(&import));
        }
    }
}

#[test]
fn a_new_schema_gets_only_a_reserved_id() {
    let mut registry = Registry::new();
    let (submission, findings) = registry.begin(candidate("s", "a"), 1);
    let shard = &mut registry.shard;
    let submit = |shard: &mut RegistryShard<_>| shard.submit(&submission, &findings, NOW).unwrap();
    assert!(matches!(submit(shard), Step::Reserve(NewId::Assigned(1))));
    shard.on_reserved(NewId::Imported(1));
    assert!(matches!(submit(shard), Step::Reserve(_)), "an import may name an id that was issued before");
    shard.on_reserved(NewId::Assigned(5));
    shard.on_id_min(70);
    assert!(matches!(submit(shard), Step::Reserve(_)));
    shard.on_reserved(NewId::Assigned(70));
    shard.on_id_min(71);
    assert!(matches!(submit(shard), Step::Done(Reply::Version(version)) if version.schema.id == SchemaId(70)));
}

#[test]
fn a_version_whose_schema_is_lost_blocks_nothing_and_keeps_its_numbers() {
    let value = super::record::VersionValue { id: SchemaId(7), is_deleted: false, is_local: false };
    let record = Record::Version("s".into(), 3, Some(value)).encode();
    let mut batch = BatchBuilder::default();
    batch.append(NOW, Some(&record.key), record.value.as_deref());
    let mut log = MemoryLog::default();
    log.push(batch.build());
    let reply = Registry::load(log).submit(candidate("s", "a"), register());
    assert!(matches!(reply, Ok(Reply::Version(it)) if (it.version, it.schema.id) == (4, SchemaId(8))));
}
