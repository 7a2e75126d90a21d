//! [`Subject`]: judges the key or the value of records, with what one request has learnt from the registry.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_net::timer;
use ottla_net::timer::Instant;
use ottla_protocol::registry::SchemaKey;
use ottla_records::RecordRef;
use ottla_replica::PayloadCheck;
use ottla_schema::Allowance;
use ottla_schema::wire::{self, Framed, Part};

use crate::registry::{Known, Registry, Unavailable};

/// The most unknown ids that one scan of a batch collects.
const UNRESOLVED_MAX: usize = 64;

/// The check of payloads, and the work that it may take; `None` if only their ids are checked.
pub(super) type Payloads<'a> = Option<(PayloadCheck, &'a Allowance)>;

/// The subject of a topic's keys or values.
pub(super) struct Subject {
    part: Part,
    name: String,
    /// The length of the topic's name, with which `name` begins.
    topic_len: usize,
    /// The last schema that was found in the subject. Most batches have no other.
    last_found: Option<SchemaKey>,
    /// The first bytes of a key or value with the last id that was found.
    last_prefix: Option<[u8; 5]>,
    /// The schemas that records have named; `None` for one that is not in the subject.
    schemas: BTreeMap<SchemaKey, Option<Arc<Known>>>,
    /// The schemas of the current batch about which the registry must be asked.
    unresolved: Vec<SchemaKey>,
}

/// The keys or values that are known to be valid. A scan tests this first, because a [`Subject`] takes longer.
#[derive(Clone, Copy)]
pub(super) enum Shortcut {
    All,
    /// Those that begin with these bytes, unless a header names their schema.
    Prefix([u8; 5]),
    None,
}

impl Shortcut {
    #[inline(always)]
    pub(super) fn covers(self, record: &RecordRef<'_>, part: Part) -> bool {
        match self {
            Shortcut::All => true,
            Shortcut::Prefix(prefix) => {
                part_of(record, part).is_none_or(|bytes| bytes.first_chunk() == Some(&prefix))
                    && record.last_header(part.header()).is_none()
            }
            Shortcut::None => false,
        }
    }
}

impl Subject {
    pub(super) fn new(topic: &str, part: Part) -> Subject {
        Subject {
            part,
            name: part.subject(topic),
            topic_len: topic.len(),
            last_found: None,
            last_prefix: None,
            schemas: BTreeMap::new(),
            unresolved: Vec::new(),
        }
    }

    pub(super) fn topic_and_part(&self) -> (&str, Part) {
        (&self.name[..self.topic_len], self.part)
    }

    pub(super) fn is_unresolved(&self) -> bool {
        !self.unresolved.is_empty()
    }

    pub(super) fn forget_unresolved(&mut self) {
        self.unresolved.clear();
    }

    /// The keys or values that need no [`Subject::check`], unless their payloads are checked.
    pub(super) fn shortcut(&self) -> Shortcut {
        self.last_prefix.map_or(Shortcut::None, Shortcut::Prefix)
    }

    /// Returns the error of a record that is known to be invalid. An unknown schema is noted for [`Subject::resolve`].
    pub(super) fn check(
        &mut self,
        registry: &Registry,
        record: &RecordRef<'_>,
        payloads: Payloads<'_>,
    ) -> Result<(), String> {
        let Some(bytes) = part_of(record, self.part) else { return Ok(()) };
        match Framed::parse(bytes, record.last_header(self.part.header())) {
            Some(framed) if self.last_found == Some(framed.key) && payloads.is_none() => Ok(()),
            Some(framed) => self.check_framed(registry, &framed, payloads),
            None => Err(self.missing_id()),
        }
    }

    /// Stops at the first schema that is not in the subject. That decides the batch, and each such answer costs the
    /// registry a write.
    pub(super) async fn resolve(&mut self, registry: &Registry, deadline: Instant) -> Result<(), Unavailable> {
        for key in std::mem::take(&mut self.unresolved) {
            if timer::now() >= deadline {
                return Err(Unavailable("Timed out waiting for the schema registry".to_owned()));
            }
            let known = registry.resolve(key, &self.name).await?;
            let is_foreign = known.is_none();
            self.schemas.insert(key, known);
            if is_foreign {
                break;
            }
        }
        Ok(())
    }

    fn check_framed(&mut self, registry: &Registry, framed: &Framed<'_>, payloads: Payloads<'_>) -> Result<(), String> {
        let key = framed.key;
        if !self.schemas.contains_key(&key) {
            self.look_up(registry, key);
        }
        let Some(known) = self.schemas.get(&key) else { return Ok(()) };
        let (part, subject) = (self.part_name(), &self.name);
        let Some(known) = known else {
            return Err(format!(
                "the {part} names the schema {key}, which is not a version of the subject '{subject}'"
            ));
        };
        if let Some((check, allowance)) = payloads {
            let unparsed =
                |error| format!("the {part} cannot be checked, because its schema {key} is invalid: {error}");
            let undecoded = |error| format!("the {part} does not decode under its schema {key}: {error}");
            let schema = registry.parse(key, known).map_err(unparsed)?;
            let checked = if check == PayloadCheck::Satisfies {
                schema.enforce(framed, allowance)
            } else {
                schema.validate(framed, allowance)
            };
            checked.map_err(undecoded)?;
        }
        self.last_found = Some(key);
        if let SchemaKey::Id(id) = key {
            self.last_prefix = Some(wire::prefix(id));
        }
        Ok(())
    }

    /// Takes a schema from the broker's cache, or else notes it as unresolved.
    fn look_up(&mut self, registry: &Registry, key: SchemaKey) {
        if self.unresolved.len() == UNRESOLVED_MAX || self.unresolved.contains(&key) {
            return;
        }
        match registry.cached(key, &self.name) {
            Some(known) => drop(self.schemas.insert(key, Some(known))),
            None => self.unresolved.push(key),
        }
    }

    #[cold]
    fn missing_id(&self) -> String {
        format!(
            "the {} has no schema id in its first bytes or in the header {}: serialize it with a schema of the subject '{}'",
            self.part_name(),
            self.part.header(),
            self.name
        )
    }

    fn part_name(&self) -> &'static str {
        match self.part {
            Part::Key => "key",
            Part::Value => "value",
        }
    }
}

#[inline(always)]
fn part_of<'a>(record: &RecordRef<'a>, part: Part) -> Option<&'a [u8]> {
    match part {
        Part::Key => record.key,
        Part::Value => record.value,
    }
}
