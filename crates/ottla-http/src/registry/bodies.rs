//! The bodies of requests. Unknown and null fields are ignored, except those that ask for a check or a change that
//! would not happen.

use std::collections::BTreeMap;

use ottla_protocol::plain_json;
use ottla_protocol::registry::{Candidate, Config, Definition, ErrorKind, Format, Imported, Mode, Reference, SchemaId};
use ottla_schema::limits::TEXT_BYTES_MAX;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use super::error::{Error, Result};
use super::target::{self, Target};
use crate::{input, json};

/// The deepest nesting of a body. `metadata` and `ruleSet` are wrapped several times on their way, and must still parse.
const DEPTH_MAX: usize = 32;

/// The fields of a registration that are not supported.
const UNSUPPORTED_OF_SCHEMA: &[&str] = &["schemaTagsToAdd", "schemaTagsToRemove"];

/// The fields of a config that are not supported.
const UNSUPPORTED_OF_CONFIG: &[&str] = &[
    "alias",
    "aliasForDeks",
    "compatibilityGroup",
    "compatibilityPolicy",
    "defaultMetadata",
    "defaultRuleSet",
    "overrideMetadata",
    "overrideRuleSet",
    "validateFields",
    "validateRules",
];

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SchemaBody {
    schema: Option<String>,
    schema_type: Option<String>,
    references: Option<Vec<ReferenceBody>>,
    #[serde(default, deserialize_with = "plain_json::optional")]
    metadata: Option<Value>,
    #[serde(default, deserialize_with = "plain_json::optional")]
    rule_set: Option<Value>,
    id: Option<i32>,
    version: Option<i32>,
    guid: Option<String>,
}

#[derive(Deserialize)]
struct ReferenceBody {
    name: String,
    subject: String,
    version: Option<i32>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConfigBody {
    compatibility: Option<String>,
    /// The name in the response to GET, which users send back.
    compatibility_level: Option<String>,
    normalize: Option<bool>,
}

#[derive(Deserialize)]
struct ModeBody {
    mode: Option<String>,
}

/// The schema in `body` for `subject`, and the names that an import gives it.
pub(super) fn schema(subject: &str, target: &Target<'_>, body: &[u8]) -> Result<(Candidate, Imported)> {
    let body: SchemaBody = read(body, UNSUPPORTED_OF_SCHEMA)?;
    let invalid = |message| Error::of(ErrorKind::InvalidSchema, message);
    let text = body.schema.ok_or_else(|| invalid("Invalid schema: the body has no field 'schema'"))?;
    if text.len() > TEXT_BYTES_MAX {
        let message = format!("Schema is too large: it has {} bytes, and the limit is {TEXT_BYTES_MAX}", text.len());
        return Err(Error::of(ErrorKind::TooLarge, message));
    }
    let definition = Definition {
        format: filled(body.schema_type).map_or(Ok(Format::Avro), |name| name.parse())?,
        text,
        references: body.references.into_iter().flatten().map(reference).collect::<Result<_>>()?,
        metadata: body.metadata,
        rule_set: body.rule_set,
    };
    let guid = filled(body.guid).map(|guid| guid.parse()).transpose();
    // Clients write 0 or -1 for an id or a version that they do not have.
    let imported = Imported {
        id: body.id.filter(|id| *id > 0).map(SchemaId),
        version: body.version.filter(|version| *version > 0),
        guid: guid.map_err(|_| invalid("Invalid schema: its guid is malformed"))?,
    };
    // Serializers send `normalize=false` by default, which must not override the config.
    let normalize = target.flag("normalize").then_some(true);
    Ok((Candidate { subject: target::subject(subject)?, definition, normalize }, imported))
}

pub(super) fn config(body: &[u8]) -> Result<Config> {
    let body: ConfigBody = read(body, UNSUPPORTED_OF_CONFIG)?;
    let level = filled(body.compatibility).or(filled(body.compatibility_level));
    if level.is_none() && body.normalize.is_none() {
        let message = "Invalid compatibility level: the body has neither 'compatibility' nor 'normalize'";
        return Err(Error::of(ErrorKind::InvalidLevel, message));
    }
    Ok(Config { level: level.map(|name| name.parse()).transpose()?, normalize: body.normalize })
}

pub(super) fn mode(body: &[u8]) -> Result<Mode> {
    Ok(read::<ModeBody>(body, &[])?.mode.unwrap_or_default().parse()?)
}

fn reference(ReferenceBody { name, subject, version }: ReferenceBody) -> Result<Reference> {
    Ok(Reference { name, subject: target::subject(&subject)?, version: version.unwrap_or(-1) })
}

/// Errors: `body` is no `T`, or sets one of the fields `unsupported`.
fn read<'a, T: Deserialize<'a>>(body: &'a [u8], unsupported: &[&str]) -> Result<T> {
    if str::from_utf8(body).is_ok_and(|text| json::depth(text) > DEPTH_MAX) {
        return Err(Error::invalid(format_args!("the body is nested deeper than {DEPTH_MAX} levels")));
    }
    let fields: BTreeMap<String, &RawValue> = input::from_json(body)?;
    if let Some(name) = unsupported.iter().find(|name| fields.get(**name).is_some_and(|value| is_set(value))) {
        return Err(Error::of(ErrorKind::NotPermitted, format!("The field '{name}' is not supported: leave it out")));
    }
    Ok(input::from_json(body)?)
}

/// Clients send all fields that they know, with these values for the unused ones.
fn is_set(value: &RawValue) -> bool {
    let start = String::from_iter(json::tokens(value.get()).take(2));
    !matches!(start.as_str(), "null" | "false" | "\"\"" | "[]" | "{}")
}

fn filled(text: Option<String>) -> Option<String> {
    text.filter(|text| !text.is_empty())
}
