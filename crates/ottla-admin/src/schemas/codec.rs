//! [`Codec`]: converts keys and values that have a schema to and from JSON.
//!
//! Binary data may begin like an id, and with another one in each record. So a miss is remembered for a moment, together
//! with the registry's highest id, which rules out most others without a call.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_base::{Lane, Workers, memory};
use ottla_net::offload;
use ottla_net::timer::{self, Instant};
use ottla_protocol::registry::{
    Call, Deleted, Error, ErrorKind, Format, Resolved, SchemaId, SchemaKey, VersionSelector,
};
use ottla_schema::wire::{self, Framed, Part};
use ottla_schema::{Allowance, DecimalStrings, Schema};
use parking_lot::Mutex;

use super::operations::optional;
use super::{FromReply, Result};
use crate::Admin;

/// The longest wait for one call while records are decoded.
const CALL_MAX: Duration = Duration::from_secs(5);

/// The time for which failed look-ups are remembered.
const MISS_LIFETIME: Duration = Duration::from_secs(3);

/// The most failed look-ups that are remembered.
const MISSES_MAX: usize = 256;

/// After this many unknown GUIDs, others count as unknown too until the misses expire.
const GUID_MISSES_MAX: usize = 16;

/// The number of ids above the highest known one that are looked up, because they may have been assigned since.
const NEW_IDS_MAX: i32 = 1000;

/// The most cached schemas, and the size of their texts in bytes if memory is ample. A single schema may be larger.
const SCHEMAS_MAX: usize = 1024;
const TEXT_BYTES_MAX: usize = 4 << 20;

/// A bounded cache of parsed schemas. It belongs to one [`Admin`], because it holds what that user may read.
#[derive(Debug, Default)]
pub struct Codec {
    cache: Mutex<Cache>,
    workers: OnceLock<Arc<dyn Workers>>,
}

/// A parsed schema with its id.
#[derive(Debug)]
pub struct Parsed {
    /// The id.
    pub id: SchemaId,
    /// The schema.
    pub schema: Schema,
}

/// A key or value as JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decoded {
    /// The id of its schema.
    pub id: SchemaId,
    /// The language of its schema.
    pub format: Format,
    /// The JSON.
    pub json: String,
}

/// The place of a record.
#[derive(Clone, Copy, Debug)]
pub struct Place<'a> {
    /// Its topic.
    pub topic: &'a str,
    /// Its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
}

/// Selects the schema of an [`Encoder`].
#[derive(Clone, Copy, Debug)]
pub enum Selector<'a> {
    /// By id.
    Id(SchemaId),
    /// By subject and version.
    Subject(&'a str, VersionSelector),
}

/// Converts JSON to keys or values of one schema.
#[derive(Clone, Debug)]
pub struct Encoder {
    parsed: Arc<Parsed>,
    /// The Protobuf message; `None` is the one that the JSON selects.
    message: Option<String>,
    decimals: DecimalStrings,
}

/// The outcome of a look-up; `Ok(None)` if there is no such schema.
type LookUp = Result<Option<Arc<Parsed>>>;

#[derive(Debug, Default)]
struct Cache {
    schemas: BTreeMap<SchemaKey, Arc<Parsed>>,
    text_bytes: usize,
    misses: Misses,
}

/// The recent look-ups that found no schema.
#[derive(Debug, Default)]
struct Misses {
    expires_at: Option<Instant>,
    by_key: BTreeMap<SchemaKey, LookUp>,
    /// The outcome for any schema, because the registry is unavailable or not in use.
    of_all: Option<LookUp>,
    max_id: Option<i32>,
    unknown_guids: usize,
    /// The replies to [`Call::ForeignEnds`], which expire with the misses.
    foreign_ends: BTreeMap<(SchemaId, String), Arc<[i64]>>,
}

impl Admin {
    /// The schemas that this client has parsed.
    pub fn codec(&self) -> &Codec {
        &self.codec
    }
}

impl Codec {
    /// Has `workers` parse schemas, in place of the calling thread. A server needs this: a large schema takes milliseconds.
    pub fn parse_on(&self, workers: Arc<dyn Workers>) {
        self.workers.get_or_init(|| workers);
    }

    /// Decodes the key or value `bytes`. `header` is the value of the record's last [`Part::header`]. Returns `None` for
    /// data without a schema, which includes data that merely begins like an id.
    ///
    /// Errors: [`ErrorKind::InvalidSchema`] if the data does not match its schema; [`ErrorKind::SchemaNotFound`] if the
    /// header names an unknown one; those of [`Codec::parsed`].
    pub async fn decode(
        &self,
        admin: &Admin,
        part: Part,
        bytes: &[u8],
        header: Option<&[u8]>,
    ) -> Result<Option<Decoded>> {
        let Some(framed) = Framed::parse(bytes, header) else { return Ok(None) };
        let Some(parsed) = self.parsed(admin, framed.key).await? else {
            let is_in_use = self.cache.lock().misses.of_all.is_none();
            if header.is_some() && is_in_use {
                let message = format!("Schema {} not found, which the header {} names", framed.key, part.header());
                return Err(Error::new(ErrorKind::SchemaNotFound, message));
            }
            return Ok(None);
        };
        let json = parsed.schema.decode(&framed).map_err(|cause| parsed.mismatch("data", &cause))?;
        Ok(Some(Decoded { id: parsed.id, format: parsed.schema.format(), json }))
    }

    /// The schema `key`; `None` if it is unknown, or the registry is not in use. Such an outcome, and any error, may be a
    /// few seconds old.
    pub async fn parsed(&self, admin: &Admin, key: SchemaKey) -> Result<Option<Arc<Parsed>>> {
        if let Some(known) = self.cache.lock().get(key, timer::now()) {
            return known;
        }
        let outcome = Box::pin(self.look_up(admin, key)).await;
        if !matches!(outcome, Ok(Some(_))) {
            self.cache.lock().misses.at(timer::now()).add(key, outcome.clone());
        }
        outcome
    }

    /// Checks that the schema which `bytes` or `header` name is that of the record at `place`. Errors: [`ErrorKind::IdMismatch`] if
    /// it may be another one; those of [`Codec::parsed`].
    pub async fn check_origin(
        &self,
        admin: &Admin,
        place: Place<'_>,
        bytes: &[u8],
        header: Option<&[u8]>,
    ) -> Result<()> {
        let Some(Framed { key, .. }) = Framed::parse(bytes, header) else { return Ok(()) };
        let is_known = self.parsed(admin, key).await?.is_some();
        if is_known && place.offset < self.foreign_end(admin, place.topic, place.partition, key).await? {
            return Err(Error::new(ErrorKind::IdMismatch, foreign_reason(key)));
        }
        Ok(())
    }

    /// The offset in a partition below which `key` may mean another schema than it does here, because a mirror has copied the records.
    pub(crate) async fn foreign_end(&self, admin: &Admin, topic: &str, partition: i32, key: SchemaKey) -> Result<i64> {
        // No two registries have the same GUID for different schemas.
        let SchemaKey::Id(id) = key else { return Ok(0) };
        let name = (id, topic.to_owned());
        let cached = self.cache.lock().misses.at(timer::now()).foreign_ends.get(&name).cloned();
        let ends = match cached {
            Some(ends) => ends,
            None => Box::pin(self.look_up_foreign_ends(admin, name)).await?,
        };
        // A partition that the reply lacks was added since.
        let end = usize::try_from(partition).ok().and_then(|index| ends.get(index));
        Ok(end.or(ends.iter().max()).copied().unwrap_or(0))
    }

    /// An encoder for a schema. For Protobuf, `message` is the name of a message, by default the one that the JSON selects.
    pub async fn encoder(&self, admin: &Admin, selector: Selector<'_>, message: Option<&str>) -> Result<Encoder> {
        let key = SchemaKey::Id(match selector {
            Selector::Id(id) => id,
            Selector::Subject(subject, version) => {
                admin.schema_version(subject, version, Deleted::Exclude).await?.schema.id
            }
        });
        let cached = self.cache.lock().schemas.get(&key).cloned();
        let parsed = match cached {
            Some(parsed) => parsed,
            None => self.parse(key, admin.schema(key).await?).await?,
        };
        Ok(Encoder { parsed, message: message.map(str::to_owned), decimals: DecimalStrings::Numerals })
    }

    /// Runs `work` where schemas are parsed.
    pub(super) async fn run<R: Send + 'static>(&self, work: impl FnOnce() -> R + Send + 'static) -> R {
        match self.workers.get() {
            Some(workers) => offload(&**workers, Lane::Parsing, work).await,
            None => work(),
        }
    }

    async fn look_up(&self, admin: &Admin, key: SchemaKey) -> LookUp {
        if !call::<bool>(admin, Call::IsInUse).await? {
            self.cache.lock().misses.at(timer::now()).of_all = Some(Ok(None));
            return Ok(None);
        }
        if let Some(resolved) = optional(call(admin, Call::GetSchema(key)).await)? {
            return self.parse(key, resolved).await.map(Some);
        }
        if self.cache.lock().misses.at(timer::now()).max_id.is_none() {
            // It only saves calls, so an error does not count.
            let max_id = call(admin, Call::MaxId).await.unwrap_or(i32::MAX);
            self.cache.lock().misses.at(timer::now()).max_id = Some(max_id);
        }
        Ok(None)
    }

    async fn look_up_foreign_ends(&self, admin: &Admin, (id, topic): (SchemaId, String)) -> Result<Arc<[i64]>> {
        let ends: Arc<[i64]> = match call::<Vec<i64>>(admin, Call::ForeignEnds { topic: topic.clone(), id }).await {
            // Version 0.6 does not know the call.
            Err(error) if error.kind == ErrorKind::NotPermitted => Arc::default(),
            ends => ends?.into(),
        };
        let mut cache = self.cache.lock();
        let known = &mut cache.misses.at(timer::now()).foreign_ends;
        if known.len() < MISSES_MAX {
            known.insert((id, topic), ends.clone());
        }
        Ok(ends)
    }

    async fn parse(&self, key: SchemaKey, resolved: Resolved) -> Result<Arc<Parsed>> {
        let id = resolved.schema.id;
        let invalid = |cause| Error::new(ErrorKind::InvalidSchema, format!("Invalid schema {id}: {cause}"));
        let import_bytes: usize = resolved.imports.iter().map(|(_, text)| text.len()).sum();
        let text_bytes = resolved.schema.definition.text.len() + import_bytes;
        let schema = self.run(move || Schema::of(&resolved)).await;
        let parsed = Arc::new(Parsed { id, schema: schema.map_err(invalid)? });
        self.cache.lock().insert(key, parsed.clone(), text_bytes);
        Ok(parsed)
    }
}

/// Returns true if `bytes` begin with an id and go on, without asking the registry. Small integers have the id 0.
pub fn names_schema(bytes: &[u8]) -> bool {
    let key = Framed::parse(bytes, None).filter(|_| bytes.len() > wire::prefix(SchemaId(0)).len()).map(|it| it.key);
    matches!(key, Some(SchemaKey::Id(SchemaId(1..))))
}

/// The reason why a record below [`Codec::foreign_end`] is not decoded.
pub(crate) fn foreign_reason(key: SchemaKey) -> String {
    format!(
        "a mirror has copied it, and schema {key} here is not known to be the source's: copy the source's schemas with `ottla schema \
         import`"
    )
}

async fn call<T: FromReply>(admin: &Admin, call: Call) -> Result<T> {
    T::from_reply(admin.registry_within(CALL_MAX.min(admin.timeout()), call).await?)
}

impl Parsed {
    fn mismatch(&self, what: &str, cause: &ottla_schema::Error) -> Error {
        Error::new(ErrorKind::InvalidSchema, format!("the {what} does not match schema {}: {cause}", self.id))
    }
}

impl Encoder {
    /// The same with another meaning for the strings of Avro's decimals, which are numerals by default.
    pub fn with_decimals(self, decimals: DecimalStrings) -> Encoder {
        Encoder { decimals, ..self }
    }

    /// The id of its schema.
    pub fn id(&self) -> SchemaId {
        self.parsed.id
    }

    /// The language of its schema.
    pub fn format(&self) -> Format {
        self.parsed.schema.format()
    }

    /// The key or value for `json`, which begins with the id. Errors: [`ErrorKind::InvalidSchema`].
    pub fn encode(&self, json: &str) -> Result<Vec<u8>> {
        self.encode_within(json, &Allowance::default())
    }

    /// The same for one of several records that share `allowance`.
    pub fn encode_within(&self, json: &str, allowance: &Allowance) -> Result<Vec<u8>> {
        let payload = self.parsed.schema.encode_as(json, self.message.as_deref(), self.decimals, allowance);
        let payload = payload.map_err(|cause| self.parsed.mismatch("JSON", &cause))?;
        Ok([&wire::prefix(self.id())[..], &payload].concat())
    }
}

impl Cache {
    /// The outcome of looking up `key`, if it is known without a call.
    fn get(&mut self, key: SchemaKey, now: Instant) -> Option<LookUp> {
        match self.schemas.get(&key) {
            Some(parsed) => Some(Ok(Some(parsed.clone()))),
            None => self.misses.at(now).get(key),
        }
    }

    /// A full cache starts again empty. Readers rarely need more than a few schemas at a time.
    fn insert(&mut self, key: SchemaKey, parsed: Arc<Parsed>, text_bytes: usize) {
        if self.schemas.len() >= SCHEMAS_MAX || self.text_bytes + text_bytes > memory::scaled(TEXT_BYTES_MAX) {
            self.schemas.clear();
            self.text_bytes = 0;
        }
        if self.schemas.insert(key, parsed).is_none() {
            self.text_bytes += text_bytes;
        }
    }
}

impl Misses {
    /// The misses that are still valid at `now`.
    fn at(&mut self, now: Instant) -> &mut Misses {
        if self.expires_at.is_none_or(|expires_at| expires_at <= now) {
            *self = Misses { expires_at: Some(now + MISS_LIFETIME), ..Misses::default() };
        }
        self
    }

    fn get(&self, key: SchemaKey) -> Option<LookUp> {
        let is_ruled_out = match key {
            SchemaKey::Id(SchemaId(id)) => {
                id <= 0 || self.max_id.is_some_and(|max| id > max.saturating_add(NEW_IDS_MAX))
            }
            SchemaKey::Guid(_) => self.unknown_guids >= GUID_MISSES_MAX,
        };
        is_ruled_out.then_some(Ok(None)).or_else(|| self.of_all.as_ref().or(self.by_key.get(&key)).cloned())
    }

    fn add(&mut self, key: SchemaKey, outcome: LookUp) {
        if outcome.as_ref().is_err_and(|error| error.kind == ErrorKind::Unavailable) {
            self.of_all = Some(outcome);
            return;
        }
        self.unknown_guids += usize::from(matches!((key, &outcome), (SchemaKey::Guid(_), Ok(None))));
        if self.by_key.len() < MISSES_MAX {
            self.by_key.insert(key, outcome);
        }
    }
}
