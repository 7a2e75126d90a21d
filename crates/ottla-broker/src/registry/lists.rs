//! Lists. This broker fetches them a chunk at a time, and filters them by its client's rights before it takes a page.

use std::vec;

use ottla_coordinator::registry::{Listing, Scan};
use ottla_protocol::registry::{Deleted, Error, ErrorKind, Page, Stored, Summary, Version};
use ottla_security::acl::Rights;

use super::Registry;
use super::access::may_describe;
use super::messages::{Request, Response, unexpected};
use super::route::Route;

/// The largest list, in bytes.
const LIST_BYTES_MAX: usize = 32 << 20;

/// The size of an item besides its texts.
const ITEM_BYTES: usize = 100;

/// The most schemas that one request asks for.
const SCHEMAS_MAX: usize = 1024;

/// Reads a list from the leader.
pub(super) struct Cursor<'a> {
    route: &'a Route,
    fetched: vec::IntoIter<Summary>,
    /// The request for the next chunk, if there is one.
    scan: Option<Scan>,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(route: &'a Route, listing: Listing, deleted: Deleted) -> Cursor<'a> {
        Cursor { route, fetched: Vec::new().into_iter(), scan: Some(Scan { listing, deleted, from: None }) }
    }

    pub(super) async fn next(&mut self) -> Result<Option<Summary>, Error> {
        loop {
            if let Some(summary) = self.fetched.next() {
                return Ok(Some(summary));
            }
            let Some(scan) = self.scan.take() else { return Ok(None) };
            if scan.from.is_some() {
                // A local leader may respond without a wait, and this thread has other connections.
                tokio::task::yield_now().await;
            }
            let chunk = self.route.scan(scan.clone()).await?;
            self.fetched = chunk.summaries.into_iter();
            self.scan = chunk.next.map(|next| Scan { from: Some(next), ..scan });
        }
    }
}

impl Registry {
    /// One page of the versions in `listing` that the client may describe.
    pub(super) async fn list(
        &self,
        rights: &Rights,
        listing: Listing,
        deleted: Deleted,
        page: Page,
    ) -> Result<Vec<Summary>, Error> {
        let limit = if rights.has_any() { page.limit.unwrap_or(usize::MAX) } else { 0 };
        let mut cursor = Cursor::new(&self.route, listing, deleted);
        let mut summaries = Vec::new();
        let mut to_skip = page.offset;
        let mut bytes = 0;
        while summaries.len() < limit
            && let Some(summary) = cursor.next().await?
        {
            if !may_describe(rights, &summary.subject) {
                continue;
            }
            if to_skip > 0 {
                to_skip -= 1;
                continue;
            }
            bytes = checked_size(bytes + ITEM_BYTES + summary.subject.len())?;
            summaries.push(summary);
        }
        Ok(summaries)
    }

    /// Adds the schemas to `summaries`, and leaves out those that were deleted meanwhile.
    pub(super) async fn with_schemas(&self, summaries: Vec<Summary>) -> Result<Vec<Version>, Error> {
        let mut rest = summaries.into_iter();
        let mut versions = Vec::new();
        let mut bytes = 0;
        while !rest.as_slice().is_empty() {
            let ids = rest.as_slice().iter().take(SCHEMAS_MAX).map(|summary| summary.id).collect();
            let Response::Schemas(schemas) = self.route.ask(Request::Schemas(ids)).await? else {
                return Err(unexpected());
            };
            for (schema, Summary { subject, version, is_deleted, .. }) in schemas.into_iter().zip(&mut rest) {
                let Some(schema) = schema else { continue };
                bytes = checked_size(bytes + ITEM_BYTES + subject.len() + size_of_schema(&schema))?;
                versions.push(Version { subject, version, is_deleted, schema });
            }
            tokio::task::yield_now().await;
        }
        Ok(versions)
    }
}

/// The approximate size of a schema, in bytes.
pub(super) fn size_of_schema(Stored { definition, .. }: &Stored) -> usize {
    let references = definition.references.iter().map(|it| ITEM_BYTES + it.name.len() + it.subject.len());
    let json = definition.metadata.iter().chain(&definition.rule_set).map(|json| json.to_string().len());
    definition.text.len() + references.chain(json).sum::<usize>()
}

/// Errors: `TooLarge` above [`LIST_BYTES_MAX`].
pub(super) fn checked_size(bytes: usize) -> Result<usize, Error> {
    if bytes <= LIST_BYTES_MAX {
        return Ok(bytes);
    }
    let message = format!("The list has more than {LIST_BYTES_MAX} bytes: ask for a part, with a prefix or a limit");
    Err(Error::new(ErrorKind::TooLarge, message))
}
