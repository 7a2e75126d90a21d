//! [`Imports`]: the files that a `.proto` file imports. Each has its import path as its subject, as with Confluent's serializers.

use std::path::{Component, Path, PathBuf};

use anyhow::{Context as _, ensure};
use ottla_admin::schemas::protobuf_imports;
use ottla_protocol::registry::{Candidate, Definition, Format, Reference};

use super::candidate::read_schema;

/// The longest chain of imports.
const DEPTH_MAX: usize = 100;

/// The imported files that no `--reference` names, each after those that it imports.
#[derive(Debug, Default)]
pub(super) struct Imports(Vec<Candidate>);

/// An import that neither a reference nor a directory has.
#[derive(Debug, thiserror::Error)]
#[error("the import {0} was not found: add --proto-path with its directory, or a --reference")]
pub(super) struct MissingImport(String);

impl Imports {
    /// Reads the imports of `root` from `folders`.
    pub(super) fn read(root: &Candidate, folders: &[PathBuf]) -> anyhow::Result<Imports> {
        let mut imports = Imports::default();
        imports.add_all(root, &root.definition, folders, 0)?;
        Ok(imports)
    }

    fn add_all(
        &mut self,
        root: &Candidate,
        importer: &Definition,
        folders: &[PathBuf],
        depth: usize,
    ) -> anyhow::Result<()> {
        for name in names(importer) {
            if is_given(root, &name) || self.0.iter().any(|known| known.subject == name) {
                continue;
            }
            ensure!(depth < DEPTH_MAX, "the imports of {name} are circular, or more than {DEPTH_MAX} levels deep");

            let path = find(&name, folders).ok_or_else(|| MissingImport(name.clone()))?;
            let definition =
                Definition { format: Format::Protobuf, text: read_schema(&path)?, ..Definition::default() };
            self.add_all(root, &definition, folders, depth + 1)?;
            self.0.push(Candidate { subject: name, definition, normalize: root.normalize });
        }
        Ok(())
    }

    /// Has `version_of` find or register each import, and adds the references to `root`.
    pub(super) async fn resolve(
        self,
        root: &mut Candidate,
        mut version_of: impl AsyncFnMut(Candidate) -> anyhow::Result<i32>,
    ) -> anyhow::Result<()> {
        let mut known = root.definition.references.clone();
        for mut import in self.0 {
            add_references(&mut import.definition, &known);
            let name = import.subject.clone();
            let version = version_of(import).await.with_context(|| format!("the import {name}"))?;
            known.push(Reference { subject: name.clone(), name, version });
        }

        add_references(&mut root.definition, &known);
        Ok(())
    }
}

/// A file that does not parse has none; the registry reports it.
fn names(definition: &Definition) -> Vec<String> {
    if definition.format == Format::Protobuf {
        protobuf_imports(&definition.text).unwrap_or_default()
    } else {
        Vec::new()
    }
}

fn is_given(root: &Candidate, name: &str) -> bool {
    root.definition.references.iter().any(|reference| reference.name == name)
}

/// As with protoc, an import cannot leave its folder.
fn find(name: &str, folders: &[PathBuf]) -> Option<PathBuf> {
    let stays_inside = Path::new(name).components().all(|part| matches!(part, Component::Normal(_)));
    folders.iter().map(|folder| folder.join(name)).find(|path| stays_inside && path.is_file())
}

fn add_references(definition: &mut Definition, known: &[Reference]) {
    for name in names(definition) {
        let reference = known.iter().find(|it| it.name == name).filter(|it| !definition.references.contains(it));
        definition.references.extend(reference.cloned());
    }
}
