//! [`SchemaEntry`]: a stored schema, linked to those that it refers to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_base::CollectMap as _;
use ottla_protocol::registry::{Reference, Resolved, Stored};

use super::fingerprint::Fingerprint;

/// The most schemas that one schema uses, also indirectly.
pub(super) const IMPORTS_MAX: usize = 1000;

/// The memory of a schema or a reference besides its texts, in bytes.
const OVERHEAD_BYTES: usize = 256;

/// A stored schema. It never changes, so it can be read outside of the shard's lock.
#[derive(derive_more::Debug)]
#[debug("{stored:?}")]
pub struct SchemaEntry {
    /// The schema.
    pub stored: Stored,
    pub(super) fingerprint: Fingerprint,
    /// The schema of each reference.
    targets: Vec<Arc<SchemaEntry>>,
    /// The length of the longest chain of references that begins here.
    pub(super) depth: usize,
    /// Its approximate size in memory.
    pub size_in_bytes: usize,
}

impl SchemaEntry {
    pub(super) fn new(stored: Stored, fingerprint: Fingerprint, targets: Vec<Arc<SchemaEntry>>) -> SchemaEntry {
        let definition = &stored.definition;
        let references = definition.references.iter().map(|it| OVERHEAD_BYTES + it.name.len() + it.subject.len());
        let json = definition.metadata.iter().chain(&definition.rule_set).map(|json| json.to_string().len());
        let size_in_bytes = OVERHEAD_BYTES + definition.text.len() + references.chain(json).sum::<usize>();
        let depth = targets.iter().map(|target| target.depth + 1).max().unwrap_or(0);
        SchemaEntry { stored, fingerprint, targets, depth, size_in_bytes }
    }

    /// Copies the schema with all that it uses.
    pub fn resolved(&self) -> Resolved {
        Resolved { schema: self.stored.clone(), imports: copy(imports(self.links())) }
    }

    fn links(&self) -> Links<'_> {
        self.stored.definition.references.iter().zip(&self.targets)
    }
}

/// References, each with its schema.
pub(super) type Links<'a> = std::iter::Zip<std::slice::Iter<'a, Reference>, std::slice::Iter<'a, Arc<SchemaEntry>>>;

/// The name and text of each schema that `links` lead to, each after those that it uses. It stops soon after
/// [`IMPORTS_MAX`]. If a name stands for several schemas, a direct reference wins, or else the first.
pub(super) fn imports(links: Links<'_>) -> Vec<(&str, &str)> {
    let direct = links.clone().map(|(reference, target)| (reference.name.as_str(), target)).collect_map();
    let mut walk = Walk { direct, visited: BTreeSet::new(), imports: Vec::new() };
    walk.visit(links);
    walk.imports
}

pub(super) fn copy(imports: Vec<(&str, &str)>) -> Vec<(String, String)> {
    imports.into_iter().map(|(name, text)| (name.to_owned(), text.to_owned())).collect()
}

struct Walk<'a> {
    direct: BTreeMap<&'a str, &'a Arc<SchemaEntry>>,
    visited: BTreeSet<&'a str>,
    imports: Vec<(&'a str, &'a str)>,
}

impl<'a> Walk<'a> {
    fn visit(&mut self, links: Links<'a>) {
        for (Reference { name, .. }, target) in links {
            if self.visited.len() <= IMPORTS_MAX && self.visited.insert(name) {
                let target = self.direct.get(name.as_str()).copied().unwrap_or(target);
                self.visit(target.links());
                self.imports.push((name, &target.stored.definition.text));
            }
        }
    }
}

/// Compares the targets by their fingerprints, because a walk could visit a schema once for each path to it.
impl PartialEq for SchemaEntry {
    fn eq(&self, other: &SchemaEntry) -> bool {
        let fingerprints = |entry: &SchemaEntry| Vec::from_iter(entry.targets.iter().map(|it| it.fingerprint));
        std::ptr::eq(self, other)
            || (self.fingerprint == other.fingerprint
                && self.stored == other.stored
                && fingerprints(self) == fingerprints(other))
    }
}
