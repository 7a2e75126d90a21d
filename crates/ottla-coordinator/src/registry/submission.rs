//! [`Submission`]: a schema that a client sends, and the work on it that is done outside of the shard's lock.
//!
//! ```text
//!   submit ──► Done                        the text is known, so nothing is parsed
//!      ▲  ├──► Parse(inputs)   ──┐
//!      │  └──► Check(baseline) ──┤         on a worker
//!      └────────── Findings ◄────┘
//! ```
//!
//! [`Findings`] hold the inputs and the baseline that they are based on. If the shard has others by now, it asks again.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_protocol::registry::{
    Candidate, Deleted, Error, ErrorKind, Imported, Level, Reference, Reply, VersionSelector,
};
use serde_json::Value;

use super::fingerprint::Digest;
use super::schema::{IMPORTS_MAX, SchemaEntry, copy, imports};

/// The longest name of a reference, in bytes.
const NAME_BYTES_MAX: usize = 1024;

/// The limits of a schema's metadata, and of its rules. Replies nest them further, and must stay readable.
const JSON_BYTES_MAX: usize = 256 << 10;
const JSON_DEPTH_MAX: usize = 32;

/// A schema for a subject, whose references, metadata and rules are within their limits.
#[derive(Debug)]
pub struct Submission {
    pub(super) candidate: Candidate,
    pub(super) purpose: Purpose,
    pub(super) text_digest: Digest,
}

/// The call that a [`Submission`] is part of.
#[derive(Clone, Copy, Debug)]
pub enum Purpose {
    /// A registration.
    Register(Imported),
    /// A look-up.
    LookUp(Deleted),
    /// A check against one version, or against those that a registration would check.
    Check(Option<VersionSelector>),
}

/// The outcome of a submission so far.
#[derive(Debug)]
pub enum Step {
    /// The call has its reply.
    Done(Reply),
    /// The caller parses the schema, sets [`Findings::parsed`], and submits again.
    Parse(Inputs),
    /// The caller checks the schema, sets [`Findings::conflicts`], and submits again.
    Check(Baseline),
    /// The caller reserves the id outside the shard's log, calls [`super::RegistryShard::on_reserved`], and submits again.
    Reserve(NewId),
}

/// The id of a schema that is not stored yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewId {
    /// The registry's choice. A higher id serves as well.
    Assigned(i32),
    /// The choice of an import.
    Imported(i32),
}

/// The results of the steps so far.
#[derive(Debug, Default)]
pub struct Findings {
    /// The parsed schema, or the reason for which it does not parse.
    pub parsed: Option<(Inputs, Result<Parsed, String>)>,
    /// A sentence for each incompatibility of the parsed schema.
    pub conflicts: Option<(Baseline, Vec<String>)>,
}

/// The state of the registry that parsing depends on.
#[derive(Debug, PartialEq)]
pub struct Inputs {
    /// The references, with a number in place of each -1.
    pub(super) references: Vec<Reference>,
    pub(super) targets: Vec<Arc<SchemaEntry>>,
    /// True if the schema is stored normalized.
    pub normalize: bool,
}

/// A schema that parses.
#[derive(Clone, Debug)]
pub struct Parsed {
    /// The text to store.
    pub text: String,
    /// The digest of that text.
    pub digest: Digest,
    /// The digest without normalization, by which a schema is found that was registered without it.
    pub original_digest: Digest,
}

/// The versions that a schema must be compatible with.
#[derive(Debug, PartialEq)]
pub struct Baseline {
    /// The directions to check.
    pub level: Level,
    /// The number and the schema of each version, the latest first.
    pub versions: Vec<(i32, Arc<SchemaEntry>)>,
}

impl Submission {
    /// Hashes the text, so call it before the shard is locked. Errors: `InvalidSchema`, `TooLarge`.
    pub fn new(candidate: Candidate, purpose: Purpose) -> Result<Submission, Error> {
        let definition = &candidate.definition;
        check_references(&definition.references)?;
        let is_too_large = |json: &Value| is_deeper(json, JSON_DEPTH_MAX) || json.to_string().len() > JSON_BYTES_MAX;
        if definition.metadata.iter().chain(&definition.rule_set).any(is_too_large) {
            let limits = format!("{JSON_BYTES_MAX} bytes and {JSON_DEPTH_MAX} levels");
            return Err(Error::new(ErrorKind::TooLarge, format!("Metadata and rules are each limited to {limits}")));
        }
        Ok(Submission { text_digest: Digest::of_text(definition), candidate, purpose })
    }

    /// The schema and its subject.
    pub fn candidate(&self) -> &Candidate {
        &self.candidate
    }
}

impl Inputs {
    /// The name and text of each schema that the submitted one uses. Errors: `TooLarge` for too many, or for more than
    /// `bytes_max` of texts.
    pub fn imports(&self, bytes_max: usize) -> Result<Vec<(String, String)>, Error> {
        let imports = imports(self.references.iter().zip(&self.targets));
        if imports.len() > IMPORTS_MAX || imports.iter().map(|(_, text)| text.len()).sum::<usize>() > bytes_max {
            let message = format!("A schema may use {IMPORTS_MAX} others with {bytes_max} bytes, also indirectly");
            return Err(Error::new(ErrorKind::TooLarge, message));
        }
        Ok(copy(imports))
    }
}

fn check_references(references: &[Reference]) -> Result<(), Error> {
    if references.len() > IMPORTS_MAX {
        return Err(Error::new(ErrorKind::TooLarge, format!("A schema may have {IMPORTS_MAX} references")));
    }
    let mut by_name = BTreeMap::new();
    for reference @ Reference { name, .. } in references {
        if name.is_empty() || name.len() > NAME_BYTES_MAX {
            return Err(invalid_schema(format!("the name of a reference must have 1 to {NAME_BYTES_MAX} bytes")));
        }
        if by_name.insert(name, reference).is_some_and(|earlier| earlier != reference) {
            return Err(invalid_schema(format!("two different references have the name '{name}'")));
        }
    }
    Ok(())
}

fn is_deeper(json: &Value, depth_max: usize) -> bool {
    let exceeds = |inner| depth_max == 0 || is_deeper(inner, depth_max - 1);
    match json {
        Value::Array(items) => items.iter().any(exceeds),
        Value::Object(fields) => fields.values().any(exceeds),
        _ => false,
    }
}

pub(super) fn invalid_schema(reason: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::InvalidSchema, format!("Invalid schema: {reason}"))
}
