//! [`Archive`]: the content of a whole registry. **Its JSON is a file that users keep.**

use futures_util::stream::{self, StreamExt, TryStreamExt};
use ottla_protocol::plain_json;
use ottla_protocol::registry::{
    Call, Config, Definition, Deleted, Format, Guid, Mode, Page, Reference, SchemaId, Version,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::Value;

use super::Result;
use crate::Admin;

/// The most versions in one response. Each may have a megabyte, and a broker sends at most 32.
const PAGE_VERSIONS: usize = 10;

/// The number of subjects that are read at once.
pub(super) const CONCURRENT_SUBJECTS: usize = 8;

/// The subjects and settings of a registry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Archive {
    /// The registry's settings.
    #[serde(default)]
    pub config: Config,
    /// The registry's mode.
    #[serde(default)]
    pub mode: Mode,
    /// The id that the registry would assign next, if it has issued or skipped higher ones than the subjects have.
    #[serde(default, rename = "nextId", skip_serializing_if = "Option::is_none")]
    pub next_id: Option<SchemaId>,
    /// The subjects, including soft-deleted ones.
    pub subjects: Vec<ArchivedSubject>,
}

/// A subject in an [`Archive`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchivedSubject {
    /// Its name.
    pub subject: String,
    /// The settings that it does not inherit.
    #[serde(default)]
    pub config: Config,
    /// Its mode, unless it inherits it.
    pub mode: Option<Mode>,
    /// Its versions, including soft-deleted ones.
    pub versions: Vec<ArchivedVersion>,
}

/// A version in an [`Archive`]. The names of its fields are those of the REST interface.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchivedVersion {
    /// Its number in the subject.
    pub version: i32,
    /// The id of its schema.
    pub id: SchemaId,
    /// The GUID of its schema, if the registry has GUIDs.
    #[serde(default, serialize_with = "write_guid", deserialize_with = "read_guid")]
    pub guid: Option<Guid>,
    /// True if it is soft-deleted.
    #[serde(default, deserialize_with = "or_default")]
    pub deleted: bool,
    /// The language of its schema.
    #[serde(default, deserialize_with = "or_default")]
    pub schema_type: Format,
    /// The text of its schema.
    pub schema: String,
    /// The schemas that it uses directly.
    #[serde(default, deserialize_with = "or_default")]
    pub references: Vec<Reference>,
    /// See [`Definition::metadata`].
    #[serde(default, deserialize_with = "plain_json::optional", skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    /// See [`Definition::rule_set`].
    #[serde(default, deserialize_with = "plain_json::optional", skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<Value>,
}

impl Admin {
    /// Reads all subjects that the user may describe. It is no snapshot: concurrent changes may be missing.
    pub async fn export_schemas(&self) -> Result<Archive> {
        let names = self.schema_subjects("", Deleted::Include).await?.into_iter().map(|latest| latest.subject);
        let subjects = self.export_subjects(names.collect()).await?;
        let (config, mode) = (self.schema_config(None).await?, self.schema_mode(None).await?);
        Ok(Archive { config, mode, next_id: None, subjects })
    }

    /// Adds [`Archive::next_id`] to an export. This needs the right to describe the cluster's configs.
    pub async fn export_next_schema_id(&self, archive: &mut Archive) -> crate::Result<()> {
        let ids = archive.subjects.iter().flat_map(|subject| &subject.versions).map(|it| it.id.0);
        let highest = ids.max().unwrap_or(0);
        archive.next_id = self.next_schema_id().await?.filter(|next| next.0 - 1 > highest);
        Ok(())
    }

    /// Reads the subjects with these names. One that does not exist has no versions.
    pub async fn export_subjects(&self, names: Vec<String>) -> Result<Vec<ArchivedSubject>> {
        stream::iter(names).map(|name| self.export_subject(name)).buffered(CONCURRENT_SUBJECTS).try_collect().await
    }

    /// A subject that does not exist has no versions.
    pub(super) async fn export_subject(&self, subject: String) -> Result<ArchivedSubject> {
        let (config, mode) = self.schema_overrides(&subject).await?;
        let mut versions = Vec::new();
        loop {
            let page = Page { offset: versions.len(), limit: Some(PAGE_VERSIONS) };
            let call =
                Call::ListSchemas { prefix: subject.clone(), deleted: Deleted::Include, latest_only: false, page };
            let listed: Vec<Version> = self.registry_as(call).await?;
            // The subject sorts before all others that begin with its name.
            versions.extend(listed.into_iter().take_while(|it| it.subject == subject).map(ArchivedVersion::from));
            if versions.len() < page.offset + PAGE_VERSIONS {
                return Ok(ArchivedSubject { subject, config, mode, versions });
            }
        }
    }
}

impl Archive {
    /// The number of versions in all subjects.
    pub fn version_count(&self) -> usize {
        self.subjects.iter().map(|subject| subject.versions.len()).sum()
    }
}

impl ArchivedVersion {
    pub(super) fn definition(&self) -> Definition {
        let ArchivedVersion { schema_type, schema, references, metadata, rule_set, .. } = self.clone();
        Definition { format: schema_type, text: schema, references, metadata, rule_set }
    }
}

impl From<Version> for ArchivedVersion {
    fn from(Version { version, is_deleted, schema, .. }: Version) -> ArchivedVersion {
        let Definition { format, text, references, metadata, rule_set } = schema.definition;
        ArchivedVersion {
            version,
            id: schema.id,
            guid: Some(schema.guid),
            deleted: is_deleted,
            schema_type: format,
            schema: text,
            references,
            metadata,
            rule_set,
        }
    }
}

fn write_guid<S: Serializer>(guid: &Option<Guid>, serializer: S) -> std::result::Result<S::Ok, S::Error> {
    guid.map(|guid| guid.to_string()).serialize(serializer)
}

fn read_guid<'de, D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Option<Guid>, D::Error> {
    let parse = |text: String| text.parse().map_err(|_| de::Error::custom("invalid GUID"));
    Option::deserialize(deserializer)?.map(parse).transpose()
}

/// Some registries write `null` for a field that others leave out.
fn or_default<'de, D, T>(deserializer: D) -> std::result::Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}
