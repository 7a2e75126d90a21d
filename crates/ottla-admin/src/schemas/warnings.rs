//! Flaws that the registry accepts, because its verdicts are Confluent's. They are found in the client.

use std::sync::Arc;

use ottla_protocol::registry::{Candidate, Definition, Deleted, Format, Level, SchemaKey, VersionSelector};
use ottla_schema::Schema;

use super::operations::optional;
use super::{Archive, Problem, Result};
use crate::Admin;

impl Admin {
    /// A sentence for each way in which `candidate` would fail its users. It is compared with the last version up to
    /// `against`, or with those that its subject's level names. A schema that does not parse has none.
    pub async fn schema_warnings(
        &self,
        candidate: &Candidate,
        against: Option<VersionSelector>,
    ) -> Result<Vec<String>> {
        let Some(Ok(new)) = optional(self.parse_definition(&candidate.definition).await)? else {
            return Ok(Vec::new());
        };

        let new = Arc::new(new);
        let checked = new.clone();
        let mut sentences = self.codec().run(move || checked.flaws()).await;
        if new.format() != Format::Avro || !self.is_registry_in_use().await? {
            return Ok(sentences);
        }

        let level = self.schema_config(Some(&candidate.subject)).await?.level.unwrap_or_default();
        let is_transitive =
            matches!(level, Level::BackwardTransitive | Level::ForwardTransitive | Level::FullTransitive);
        let is_forward = !matches!(level, Level::None | Level::Backward | Level::BackwardTransitive);
        let mut versions =
            optional(self.schema_versions(&candidate.subject, Deleted::Exclude).await)?.unwrap_or_default();
        versions.reverse();
        match against {
            Some(VersionSelector::Number(number)) => {
                versions.retain(|it| it.version <= number);
                versions.truncate(1);
            }
            None if is_transitive => {}
            Some(VersionSelector::Latest) | None => versions.truncate(1),
        }

        let mut seen = Vec::new();
        for version in versions {
            let resolved = self.schema(SchemaKey::Id(version.id)).await?;
            let new = new.clone();
            let compare = move || {
                let old = Schema::of(&resolved).ok()?;
                let forward = if is_forward { old.warnings(&new) } else { Vec::new() };
                Some([("writer", new.warnings(&old)), ("reader", forward)])
            };

            for (role, warnings) in self.codec().run(compare).await.into_iter().flatten() {
                for warning in warnings {
                    if !seen.contains(&warning.path) {
                        sentences.push(format!("with version {} as the {role}: {warning}", version.version));
                        seen.push(warning.path);
                    }
                }
            }
        }
        Ok(sentences)
    }

    /// The versions of the imported `archive` that can be fetched, but not used to check or convert anything.
    pub async fn unusable_schemas(&self, archive: &Archive) -> Result<Vec<Problem>> {
        let mut problems = Vec::new();
        for subject in &archive.subjects {
            for version in &subject.versions {
                let Some(parsed) = optional(self.parse_definition(&version.definition()).await)? else { continue };
                if let Err(error) = parsed.and_then(|schema| schema.check_usable()) {
                    let (subject, version) = (Some(subject.subject.clone()), Some(version.version));
                    problems.push(Problem { subject, version, message: error.to_string() });
                }
            }
        }
        Ok(problems)
    }

    /// Parses `definition` with its references. The outer error is that of looking them up.
    pub async fn parse_definition(
        &self,
        definition: &Definition,
    ) -> Result<std::result::Result<Schema, ottla_schema::Error>> {
        let mut imports = Vec::new();
        for reference in &definition.references {
            let version = match reference.version {
                ..0 => self.schema_version(&reference.subject, VersionSelector::Latest, Deleted::Exclude),
                number => self.schema_version(&reference.subject, VersionSelector::Number(number), Deleted::Include),
            };
            let resolved = self.schema(SchemaKey::Id(version.await?.schema.id)).await?;

            for import in
                resolved.imports.into_iter().chain([(reference.name.clone(), resolved.schema.definition.text)])
            {
                if !imports.contains(&import) {
                    imports.push(import);
                }
            }
        }

        let Definition { format, text, .. } = definition.clone();
        Ok(self.codec().run(move || Schema::parse(format, &text, &imports)).await)
    }
}
