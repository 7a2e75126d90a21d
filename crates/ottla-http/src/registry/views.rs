//! [`View`]: the JSON of a reply. Old Java clients fail on a field that they do not know, so empty and newer fields are
//! left out.

use std::collections::BTreeSet;

use hyper::StatusCode;
use ottla_protocol::registry::{
    Config, ErrorKind, Format, Level, Page, Reference, Reply, SchemaId, Stored, Summary, Version,
};
use serde::Serialize;
use serde_json::{Value, json};

use super::error::{Error, Result};
use super::target::DEFAULT_CONTEXT;

/// The form of a response. A [`Page`] selects from a reply that has all items.
#[derive(Debug, PartialEq)]
pub(super) enum View {
    /// A schema by its id or GUID.
    Schema,
    /// The bare text of a schema or a version.
    Text,
    /// The id of a schema in each context.
    IdsByContext,
    /// The result of a registration.
    Registered,
    Version,
    Versions,
    /// The latest version of `subject` that has these properties in its metadata.
    LatestWith {
        subject: String,
        properties: Vec<(String, String)>,
    },
    /// The names of subjects.
    Subjects(Page),
    /// The numbers of versions.
    Numbers(Page),
    /// The ids of schemas.
    Ids(Page),
    /// Subjects, each with the number of a version.
    Uses(Page),
    DeletedVersions,
    DeletedVersion,
    /// The result of a compatibility check.
    Verdict {
        is_verbose: bool,
    },
    Config,
    /// The response to a change of the config, where the level has another name.
    ConfigChange,
    Mode,
}

/// A response that needs no broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fixed {
    Root,
    Formats,
    Contexts,
    ClusterId,
    ServerVersion,
}

/// The optional fields of a response.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Dialect {
    /// True if the client ignores fields that it does not know.
    pub(super) is_extended: bool,
    /// The highest id, if the client has asked for it.
    pub(super) max_id: Option<i32>,
}

/// A schema, and for a version also its place.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SchemaJson<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<SchemaId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    guid: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<Format>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    references: &'a [Reference],
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<&'a Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<&'a Value>,
    schema: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    deleted: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_id: Option<i32>,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct ConfigJson {
    #[serde(skip_serializing_if = "Option::is_none")]
    compatibility: Option<Level>,
    #[serde(skip_serializing_if = "Option::is_none")]
    compatibility_level: Option<Level>,
    #[serde(skip_serializing_if = "Option::is_none")]
    normalize: Option<bool>,
}

impl View {
    /// True if the response has the text of one schema.
    pub(super) fn has_text(&self) -> bool {
        matches!(self, View::Schema | View::Text | View::Version | View::LatestWith { .. })
    }

    /// Reduces `reply` to the version that the view selects, if it selects one.
    pub(super) fn narrow(&self, reply: Reply) -> Result<Reply> {
        let (View::LatestWith { subject, properties }, Reply::Versions(versions)) = (self, &reply) else {
            return Ok(reply);
        };
        let has_all = |version: &&Version| {
            let metadata = version.schema.definition.metadata.as_ref();
            properties.iter().all(|(key, value)| metadata.is_some_and(|it| it["properties"][key] == *value))
        };
        let found = versions.iter().filter(|version| version.subject == *subject).rfind(has_all);
        found.cloned().map(Reply::Version).ok_or_else(|| {
            let message = format!("Schema not found: no version of subject '{subject}' has this metadata");
            Error::of(ErrorKind::SchemaNotFound, message)
        })
    }

    /// The body of the response.
    pub(super) fn render(&self, reply: Reply, dialect: Dialect) -> Result<Vec<u8>> {
        Ok(match (self, reply) {
            (View::Schema, Reply::Schema(resolved)) => to_json(&SchemaJson::of_schema(&resolved.schema, dialect)),
            (View::Text, Reply::Schema(resolved)) => resolved.schema.definition.text.into_bytes(),
            (View::Text, Reply::Version(version)) => version.schema.definition.text.into_bytes(),
            (View::IdsByContext, Reply::Schema(resolved)) => {
                to_json(&json!([{"context": DEFAULT_CONTEXT, "id": resolved.schema.id}]))
            }
            (View::Registered, Reply::Version(version)) => to_json(&registered(&version, dialect)),
            (View::Version | View::LatestWith { .. }, Reply::Version(version)) => {
                to_json(&SchemaJson::of_version(&version, dialect))
            }
            (View::Versions, Reply::Versions(versions)) => {
                list(Page::default(), versions.iter().map(|version| SchemaJson::of_version(version, dialect)))
            }
            (View::Subjects(page), Reply::Summaries(all)) => {
                list(*page, BTreeSet::from_iter(all.iter().map(|summary| &summary.subject)))
            }
            (View::Numbers(page), Reply::Summaries(all)) => list(*page, all.iter().map(|summary| summary.version)),
            (View::Ids(page), Reply::Summaries(all)) => list(*page, BTreeSet::from_iter(all.iter().map(|it| it.id))),
            (View::Uses(page), Reply::Summaries(all)) => list(*page, all.iter().map(place)),
            (View::DeletedVersions, Reply::Deleted(numbers)) => to_json(&numbers),
            (View::DeletedVersion, Reply::Deleted(numbers)) => to_json(&numbers.first()),
            (View::Verdict { is_verbose }, Reply::Conflicts(conflicts)) => to_json(&verdict(&conflicts, *is_verbose)),
            (View::Config, Reply::Config(Config { level, normalize })) => {
                let normalize = normalize.filter(|is_on| *is_on || dialect.is_extended);
                to_json(&ConfigJson { compatibility_level: level, normalize, ..ConfigJson::default() })
            }
            (View::ConfigChange, Reply::Config(Config { level, normalize })) => {
                to_json(&ConfigJson { compatibility: level, normalize, ..ConfigJson::default() })
            }
            (View::Mode, Reply::Mode(mode)) => to_json(&json!({"mode": mode})),
            _ => return Err(Error::new(StatusCode::BAD_GATEWAY, "the broker's reply does not fit the call")),
        })
    }
}

impl<'a> SchemaJson<'a> {
    fn of_schema(Stored { guid, definition, .. }: &'a Stored, dialect: Dialect) -> SchemaJson<'a> {
        SchemaJson {
            subject: None,
            version: None,
            id: None,
            guid: dialect.is_extended.then(|| guid.to_string()),
            schema_type: Some(definition.format).filter(|format| *format != Format::Avro),
            references: &definition.references,
            metadata: definition.metadata.as_ref(),
            rule_set: definition.rule_set.as_ref(),
            schema: &definition.text,
            deleted: None,
            max_id: dialect.max_id,
        }
    }

    fn of_version(version: &'a Version, dialect: Dialect) -> SchemaJson<'a> {
        SchemaJson {
            subject: Some(&version.subject),
            version: Some(version.version),
            id: Some(version.schema.id),
            deleted: dialect.is_extended.then_some(version.is_deleted),
            ..SchemaJson::of_schema(&version.schema, dialect)
        }
    }
}

/// The body of a response that needs no broker.
pub(super) fn fixed(fixed: Fixed, cluster_id: &str) -> Vec<u8> {
    to_json(&match fixed {
        Fixed::Root => json!({}),
        Fixed::Formats => json!(Format::ALL),
        Fixed::Contexts => json!([DEFAULT_CONTEXT]),
        Fixed::ClusterId => {
            let clusters = json!({"kafka-cluster": cluster_id, "schema-registry-cluster": "schema-registry"});
            json!({"id": cluster_id, "scope": {"path": [], "clusters": clusters}})
        }
        Fixed::ServerVersion => json!({"version": env!("CARGO_PKG_VERSION"), "commitId": ""}),
    })
}

/// It has no schema: a client would cache that in place of its own, which for Protobuf may have the other form.
fn registered(Version { version, schema, .. }: &Version, dialect: Dialect) -> Value {
    match dialect.is_extended {
        true => json!({"id": schema.id, "version": version, "guid": schema.guid.to_string()}),
        false => json!({"id": schema.id}),
    }
}

fn verdict(conflicts: &[String], is_verbose: bool) -> Value {
    match is_verbose {
        true => json!({"is_compatible": conflicts.is_empty(), "messages": conflicts}),
        false => json!({"is_compatible": conflicts.is_empty()}),
    }
}

fn place(summary: &Summary) -> Value {
    json!({"subject": summary.subject, "version": summary.version})
}

fn list(page: Page, items: impl IntoIterator<Item = impl Serialize>) -> Vec<u8> {
    to_json(&Vec::from_iter(items.into_iter().skip(page.offset).take(page.limit.unwrap_or(usize::MAX))))
}

/// Without a line break, because some clients read the number of a deleted version as it is.
fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("responses have only texts as keys")
}
