//! Lists of versions. A list can have a million, so the shard returns one [`Chunk`] of it at a time.

use std::ops::Bound::{Included, Unbounded};
use std::sync::Arc;

use ottla_protocol::registry::{Deleted, Error, SchemaId, SchemaKey, Summary, VersionSelector};
use serde::{Deserialize, Serialize};

use super::catalog::{Catalog, ID_MAX, ID_MIN, Subject, VersionView};

/// The most versions that one scan examines.
pub(super) const CHUNK_LEN_MAX: usize = 2048;

/// The request for one chunk of a list. **The names of fields and variants are on the wire.**
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Scan {
    /// The list.
    pub listing: Listing,
    /// The treatment of soft-deleted versions.
    pub deleted: Deleted,
    /// The [`Chunk::next`] of the previous chunk.
    pub from: Option<Position>,
}

/// A list of versions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Listing {
    /// The latest version of each subject that has this prefix. A subject is soft-deleted if all its versions are.
    Latest(String),
    /// All versions of the subjects that have this prefix.
    All(String),
    /// The versions that have this schema.
    Uses(SchemaId),
    /// The versions whose schemas refer to this version of a subject.
    Referrers(String, VersionSelector),
}

/// A place in a list. It stays valid if the list changes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Position {
    subject: String,
    version: i32,
    id: SchemaId,
}

/// A part of a list.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Chunk {
    /// The versions. There may be none although the list goes on.
    pub summaries: Vec<Summary>,
    /// The start of the next chunk; `None` at the list's end.
    pub next: Option<Position>,
}

impl Catalog {
    pub(super) fn scan(&self, Scan { listing, deleted, from }: &Scan) -> Result<Chunk, Error> {
        let from = from.as_ref();
        match listing {
            Listing::Latest(prefix) => {
                let latest = |(name, _): (&Arc<str>, _)| {
                    let live = self.versions(name, Deleted::Exclude).next_back();
                    live.or_else(|| self.versions(name, Deleted::Include).next_back())
                };
                self.chunk(self.subjects_from(prefix, from).filter_map(latest), *deleted)
            }
            Listing::All(prefix) => {
                let versions = self.subjects_from(prefix, from).flat_map(|(name, subject)| {
                    let first = from.filter(|from| from.subject == **name).map_or(i32::MIN, |from| from.version);
                    subject.versions.range(first..).map(move |(number, value)| VersionView::new(name, *number, *value))
                });
                self.chunk(versions, *deleted)
            }
            Listing::Uses(id) => {
                self.schema(SchemaKey::Id(*id))?;
                self.chunk(self.uses_at(*id, from), *deleted)
            }
            Listing::Referrers(subject, selector) => {
                let is_latest = *selector == VersionSelector::Latest;
                let target = self.version(subject, *selector, if is_latest { *deleted } else { Deleted::Include })?;
                let ids = self.referrers_of(target, from.map_or(ID_MIN, |from| from.id)..=ID_MAX);
                self.chunk(ids.flat_map(|id| self.uses_at(id, from)), *deleted)
            }
        }
    }

    fn subjects_from<'a>(
        &'a self,
        prefix: &'a str,
        from: Option<&'a Position>,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a Subject)> {
        let first = from.map_or(prefix, |from| &from.subject);
        self.subjects
            .range::<str, _>((Included(first), Unbounded))
            .take_while(move |(name, _)| name.starts_with(prefix))
    }

    fn uses_at<'a>(&'a self, id: SchemaId, from: Option<&Position>) -> impl Iterator<Item = VersionView<'a>> + use<'a> {
        match from.filter(|from| from.id == id) {
            Some(from) => self.uses_from(id, from.subject.as_str().into(), from.version),
            None => self.uses_from(id, Arc::default(), i32::MIN),
        }
    }

    fn chunk<'a>(&self, mut versions: impl Iterator<Item = VersionView<'a>>, deleted: Deleted) -> Result<Chunk, Error> {
        let selected = versions.by_ref().take(CHUNK_LEN_MAX).filter(|version| version.is_selected(deleted));
        let summaries = selected.map(|version| self.summarize(version)).collect::<Result<_, _>>()?;
        let next =
            versions.next().map(|it| Position { subject: it.subject.to_string(), version: it.number, id: it.id });
        Ok(Chunk { summaries, next })
    }
}
