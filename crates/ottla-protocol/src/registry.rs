//! [`Call`] and [`Reply`]: the operations of the schema registry.
//!
//! The REST listener, the console and the command line send a call to any broker, as JSON in a tagged field of a
//! ShareAcknowledge that has no other content. The broker checks the user's ACLs, and asks the leader of `__schemas`.
//! **The names of fields and variants are on the wire.**

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use crate::{json_field, plain_json, tags};

/// The id of a schema, which is the same in all subjects. It is positive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display)]
pub struct SchemaId(pub i32);

/// The other name of a schema, which newer serializers put in a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display)]
#[display("{}", Uuid::from_bytes(*_0))]
pub struct Guid(pub [u8; 16]);

/// Either name of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, derive_more::Display)]
pub enum SchemaKey {
    /// By id.
    Id(SchemaId),
    /// By GUID.
    Guid(Guid),
}

/// The language of a schema.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Format {
    /// Apache Avro.
    #[default]
    Avro,
    /// Protocol Buffers.
    Protobuf,
    /// JSON Schema.
    Json,
}

/// Another subject's schema that a schema uses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Reference {
    /// Avro's full name, Protobuf's import path, or the `$ref` of a JSON Schema.
    pub name: String,
    /// The subject that has it.
    pub subject: String,
    /// Its version. In a call, -1 is the latest.
    pub version: i32,
}

/// A schema with all that counts for its identity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Definition {
    /// Its language.
    pub format: Format,
    /// Its text. In a call, Protobuf may also be the base64 of a FileDescriptorProto.
    pub text: String,
    /// The schemas that it uses directly.
    pub references: Vec<Reference>,
    /// The `metadata` of Confluent's clients, which the registry only stores.
    #[serde(default, deserialize_with = "plain_json::optional")]
    pub metadata: Option<serde_json::Value>,
    /// Their `ruleSet`, likewise.
    #[serde(default, deserialize_with = "plain_json::optional")]
    pub rule_set: Option<serde_json::Value>,
}

/// A stored schema.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    /// Its id.
    pub id: SchemaId,
    /// Its GUID.
    pub guid: Guid,
    /// The schema.
    pub definition: Definition,
}

/// A stored schema with all that is needed to parse it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resolved {
    /// The schema.
    pub schema: Stored,
    /// The name and text of each schema that it uses, also indirectly. Each follows those that it uses itself.
    pub imports: Vec<(String, String)>,
}

/// A version of a subject.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// The subject.
    pub subject: String,
    /// The version, from 1.
    pub version: i32,
    /// True if it is soft-deleted.
    pub is_deleted: bool,
    /// Its schema.
    pub schema: Stored,
}

/// A version of a subject, without the text of its schema.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The subject.
    pub subject: String,
    /// The version, from 1.
    pub version: i32,
    /// True if it is soft-deleted.
    pub is_deleted: bool,
    /// The id of its schema.
    pub id: SchemaId,
    /// The language of its schema.
    pub format: Format,
    /// True if a client has registered it here, and no import has confirmed it. Its id may mean another schema elsewhere.
    #[serde(default)]
    pub is_local: bool,
}

/// Selects a version of a subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VersionSelector {
    /// The highest.
    Latest,
    /// This one.
    Number(i32),
}

/// The treatment of soft-deleted versions and subjects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Deleted {
    /// They are left out.
    #[default]
    Exclude,
    /// They count too.
    Include,
    /// Only they count.
    Only,
}

/// The versions that a new one must be compatible with, and in which direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Level {
    /// No check.
    None,
    /// The new schema reads data of the latest version.
    #[default]
    Backward,
    /// The new schema reads data of all versions.
    BackwardTransitive,
    /// The latest version reads data of the new schema.
    Forward,
    /// All versions read data of the new schema.
    ForwardTransitive,
    /// Both directions, with the latest version.
    Full,
    /// Both directions, with all versions.
    FullTransitive,
}

/// The changes that the registry or a subject accepts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Mode {
    /// All.
    #[default]
    ReadWrite,
    /// None.
    ReadOnly,
    /// Registrations that bring their id and version. They are not checked for compatibility.
    Import,
}

/// The settings of the registry or of a subject. A change leaves those alone that are `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Config {
    /// The compatibility level.
    pub level: Option<Level>,
    /// True if all schemas are normalized.
    pub normalize: Option<bool>,
}

/// A schema for a subject.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidate {
    /// The subject.
    pub subject: String,
    /// The schema.
    pub definition: Definition,
    /// True to normalize it; `None` follows the [`Config`].
    pub normalize: Option<bool>,
}

/// The names that an imported schema keeps. They need [`Mode::Import`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Imported {
    /// Its id.
    pub id: Option<SchemaId>,
    /// Its version in the subject.
    pub version: Option<i32>,
    /// Its GUID.
    pub guid: Option<Guid>,
}

/// A window of a sorted list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The number of items to skip.
    pub offset: usize,
    /// The most items; `None` is all.
    pub limit: Option<usize>,
}

/// An operation. Where a subject is optional, `None` is the whole registry. Lists have only what the user may describe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Call {
    /// Returns [`Reply::IsInUse`]. The broker responds from its metadata, and creates no topic.
    IsInUse,
    /// Adds a version, unless the subject has the schema already. Returns [`Reply::Version`].
    Register { candidate: Candidate, imported: Imported },
    /// Finds the version that has the schema. Returns [`Reply::Version`].
    LookUp { candidate: Candidate, deleted: Deleted },
    /// Checks a schema against one version, or against those that a registration would. Returns [`Reply::Conflicts`].
    Check { candidate: Candidate, against: Option<VersionSelector> },
    /// Returns [`Reply::Schema`], also if all its versions are soft-deleted.
    GetSchema(SchemaKey),
    /// Returns [`Reply::Summaries`]: the versions that have a schema.
    Uses { id: SchemaId, deleted: Deleted },
    /// Returns [`Reply::MaxId`].
    MaxId,
    /// Returns [`Reply::Summaries`]: the latest version of each subject that begins with `prefix`, sorted by subject.
    ListSubjects { prefix: String, deleted: Deleted, page: Page },
    /// Returns [`Reply::Summaries`]: the versions of a subject, in order.
    ListVersions { subject: String, deleted: Deleted },
    /// Returns [`Reply::Versions`] of the subjects that begin with `prefix`, sorted by subject and version.
    ListSchemas { prefix: String, deleted: Deleted, latest_only: bool, page: Page },
    /// Returns [`Reply::Version`].
    GetVersion { subject: String, version: VersionSelector, deleted: Deleted },
    /// Returns [`Reply::Summaries`]: the versions whose schemas refer to this one.
    ReferencedBy { subject: String, version: VersionSelector },
    /// Deletes all versions of a subject. Returns [`Reply::Deleted`].
    DeleteSubject { subject: String, permanent: bool },
    /// Returns [`Reply::Deleted`].
    DeleteVersion { subject: String, version: VersionSelector, permanent: bool },
    /// Returns [`Reply::Config`]. With `inherit`, the registry's settings fill in those that the subject lacks.
    GetConfig { subject: Option<String>, inherit: bool },
    /// Returns [`Reply::Config`] with the settings that were given.
    SetConfig { subject: Option<String>, config: Config },
    /// Returns [`Reply::Config`] with the settings that were removed.
    DeleteConfig { subject: Option<String> },
    /// Returns [`Reply::Mode`]. With `inherit`, a subject without a mode has the registry's.
    GetMode { subject: Option<String>, inherit: bool },
    /// Returns [`Reply::Mode`]. Without `force`, [`Mode::Import`] needs an empty subject or registry.
    SetMode { subject: Option<String>, mode: Mode, force: bool },
    /// Returns [`Reply::Mode`] with the mode that was removed.
    DeleteMode { subject: Option<String> },
    /// Notes that an import has found these versions in its source too, with the same ids. Returns [`Reply::Summaries`]: those that
    /// were [local](Summary::is_local).
    Confirm { subject: String, versions: Vec<i32> },
    /// Returns [`Reply::ForeignEnds`] for the records of `topic` that name the schema `id`.
    ForeignEnds { topic: String, id: SchemaId },
}

/// The result of a [`Call`]. All that it shows is durable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::TryInto)]
pub enum Reply {
    /// True if the registry's topic exists.
    IsInUse(bool),
    /// One version.
    Version(Version),
    /// Several versions.
    Versions(Vec<Version>),
    /// Versions without their texts.
    Summaries(Vec<Summary>),
    /// A schema.
    Schema(Resolved),
    /// A sentence for each incompatibility; none if the schema is compatible.
    Conflicts(Vec<String>),
    /// The highest id that was ever assigned, or 0.
    MaxId(i32),
    /// The deleted versions.
    Deleted(Vec<i32>),
    /// Settings.
    Config(Config),
    /// A mode.
    Mode(Mode),
    /// For each partition, the offset below which the id may mean another schema, because a mirror has copied the records. It is
    /// empty if there are no such records.
    ForeignEnds(Vec<i64>),
}

/// A failed [`Call`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The cause.
    pub kind: ErrorKind,
    /// The cause and its remedy, for people.
    pub message: String,
}

/// The cause of an [`Error`]. Each value is the `error_code` of Confluent's REST interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say it")]
pub enum ErrorKind {
    Forbidden = 40301,
    SubjectNotFound = 40401,
    VersionNotFound = 40402,
    SchemaNotFound = 40403,
    SubjectSoftDeleted = 40404,
    SubjectNotSoftDeleted = 40405,
    VersionSoftDeleted = 40406,
    VersionNotSoftDeleted = 40407,
    ConfigNotFound = 40408,
    ModeNotFound = 40409,
    Incompatible = 409,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidLevel = 42203,
    InvalidMode = 42204,
    NotPermitted = 42205,
    StillReferenced = 42206,
    IdMismatch = 42207,
    InvalidSubject = 42208,
    TooLarge = 42209,
    /// The call may be retried. A change may or may not have taken effect.
    Unavailable = 50301,
}

impl Error {
    /// An error of `kind`.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Error {
        Error { kind, message: message.into() }
    }
}

impl Call {
    /// The request that carries the call to a broker.
    pub fn into_request(self) -> ShareAcknowledgeRequest {
        ShareAcknowledgeRequest::default().with_unknown_tagged_field(tags::REGISTRY_CALL, json_field::encode(&self))
    }
}

/// The result in the response to [`Call::into_request`]; `None` if the broker has no registry.
pub fn reply_of(response: &ShareAcknowledgeResponse) -> Option<Result<Reply, Error>> {
    json_field::decode(&response.unknown_tagged_fields, tags::REGISTRY_CALL)
}

impl Format {
    /// All formats.
    pub const ALL: [Format; 3] = [Format::Avro, Format::Protobuf, Format::Json];

    /// Its `schemaType` in the REST interface.
    pub fn name(self) -> &'static str {
        match self {
            Format::Avro => "AVRO",
            Format::Protobuf => "PROTOBUF",
            Format::Json => "JSON",
        }
    }
}

impl Level {
    /// All levels.
    pub const ALL: [Level; 7] = [
        Level::None,
        Level::Backward,
        Level::BackwardTransitive,
        Level::Forward,
        Level::ForwardTransitive,
        Level::Full,
        Level::FullTransitive,
    ];

    /// Its name in the REST interface.
    pub fn name(self) -> &'static str {
        match self {
            Level::None => "NONE",
            Level::Backward => "BACKWARD",
            Level::BackwardTransitive => "BACKWARD_TRANSITIVE",
            Level::Forward => "FORWARD",
            Level::ForwardTransitive => "FORWARD_TRANSITIVE",
            Level::Full => "FULL",
            Level::FullTransitive => "FULL_TRANSITIVE",
        }
    }
}

impl Mode {
    /// All modes.
    pub const ALL: [Mode; 3] = [Mode::ReadWrite, Mode::ReadOnly, Mode::Import];

    /// Its name in the REST interface.
    pub fn name(self) -> &'static str {
        match self {
            Mode::ReadWrite => "READWRITE",
            Mode::ReadOnly => "READONLY",
            Mode::Import => "IMPORT",
        }
    }
}

/// Implements `Display` and `FromStr` with the `name` of each value. Parsing ignores case.
macro_rules! named {
    ($($type:ident, $kind:ident, $what:literal;)*) => {$(
        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.name())
            }
        }

        impl FromStr for $type {
            type Err = Error;

            fn from_str(text: &str) -> Result<$type, Error> {
                $type::ALL.into_iter().find(|value| value.name().eq_ignore_ascii_case(text)).ok_or_else(|| {
                    let names = $type::ALL.map($type::name).join(", ");
                    Error::new(ErrorKind::$kind, format!("Invalid {} '{text}': use one of {names}", $what))
                })
            }
        }
    )*};
}

named! {
    Format, InvalidSchema, "schema type";
    Level, InvalidLevel, "compatibility level";
    Mode, InvalidMode, "mode";
}

impl FromStr for Guid {
    type Err = Error;

    fn from_str(text: &str) -> Result<Guid, Error> {
        let not_found = |_| Error::new(ErrorKind::SchemaNotFound, format!("Schema not found: '{text}' is no GUID"));
        Uuid::try_parse(text).map(|uuid| Guid(uuid.into_bytes())).map_err(not_found)
    }
}
