//! [`serve_call`]: a client's call, from its bytes to those of its reply.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::Lane;
use ottla_coordinator::registry::Listing;
use ottla_net::{ConnectionInfo, offload};
use ottla_protocol::ErrorCode;
use ottla_protocol::registry::{Call, Deleted, Error, ErrorKind, Page, Reply, Resolved, SchemaKey};
use ottla_security::acl::Rights;

use super::access::{deny_schema, may_describe};
use super::audit::AuditLine;
use super::cache::Wanted;
use super::lists::checked_size;
use super::messages::{Request, Response, encode, unexpected};
use super::route::within;
use super::{Registry, subject};

/// The longest time for a call that takes several requests to the leader.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// The largest call, in bytes. It is decoded on a connection's thread.
const CALL_BYTES_MAX: usize = 4 << 20;

/// The most summaries that are encoded on a connection's thread.
const INLINE_SUMMARIES_MAX: usize = 1000;

/// Serves the encoded call of the client of `connection`, with that client's ACLs.
pub async fn serve_call(registry: Arc<Registry>, connection: ConnectionInfo, body: Bytes) -> Result<Bytes, ErrorCode> {
    let result = match decode(body) {
        Ok(call) => within(WAIT_MAX, registry.serve(&connection, call)).await,
        Err(error) => Err(error),
    };
    Ok(match &result {
        Ok(Reply::Versions(_)) => registry.encode_list(result).await,
        Ok(Reply::Summaries(summaries)) if summaries.len() > INLINE_SUMMARIES_MAX => registry.encode_list(result).await,
        _ => encode(&result),
    })
}

fn decode(body: Bytes) -> Result<Call, Error> {
    if body.len() > CALL_BYTES_MAX {
        let message = format!("The call has {} bytes, and the limit is {CALL_BYTES_MAX}", body.len());
        return Err(Error::new(ErrorKind::TooLarge, message));
    }
    let unknown = |_| Error::new(ErrorKind::NotPermitted, "This broker does not understand the call");
    let mut call = serde_json::from_slice(&body).map_err(unknown)?;
    subject::admit(&mut call).map(|()| call)
}

impl Registry {
    async fn serve(&self, connection: &ConnectionInfo, call: Call) -> Result<Reply, Error> {
        let rights = &self.authorization.rights_of_registry(connection);
        // The futures of the rarer paths are boxed, so that a look-up by id does not allocate and copy their state.
        if !rights.is_unlimited() {
            Box::pin(self.authorize(rights, &call)).await?;
        }
        match call {
            Call::IsInUse => Ok(Reply::IsInUse(self.cluster.image().registry_topic().is_some())),
            Call::GetSchema(key) => self.schema(rights, key).await.map(Reply::Schema),
            Call::ForeignEnds { topic, id } => Box::pin(self.foreign_ends(&topic, id)).await.map(Reply::ForeignEnds),
            call => Box::pin(self.serve_by_leader(connection, rights, call)).await,
        }
    }

    async fn serve_by_leader(&self, connection: &ConnectionInfo, rights: &Rights, call: Call) -> Result<Reply, Error> {
        let (listing, deleted, page) = match call {
            Call::Uses { id, deleted } => (Listing::Uses(id), deleted, Page::default()),
            Call::ReferencedBy { subject, version } => {
                (Listing::Referrers(subject, version), Deleted::Exclude, Page::default())
            }
            Call::ListSubjects { prefix, deleted, page } => (Listing::Latest(prefix), deleted, page),
            Call::ListSchemas { prefix, deleted, latest_only, page } => {
                let listing = if latest_only { Listing::Latest(prefix) } else { Listing::All(prefix) };
                let summaries = self.list(rights, listing, deleted, page).await?;
                return self.with_schemas(summaries).await.map(Reply::Versions);
            }
            call => return self.pass_on(connection, call).await,
        };
        self.list(rights, listing, deleted, page).await.map(Reply::Summaries)
    }

    async fn pass_on(&self, connection: &ConnectionInfo, call: Call) -> Result<Reply, Error> {
        let line = AuditLine::begin(self.authorization.audit(), connection, &call);
        let response = self.route.ask(Request::Call(Box::new(call))).await;
        self.on_response(&response);
        if let Some(line) = line {
            line.end(&response).await;
        }
        match response? {
            Response::Call { reply, .. } => Ok(reply),
            _ => Err(unexpected()),
        }
    }

    async fn schema(&self, rights: &Rights, key: SchemaKey) -> Result<Resolved, Error> {
        if self.route.leader.is_here() {
            return self.fetch_schema(rights, key).await.map(|(_, resolved)| resolved);
        }
        let wanted = Wanted::Describable(rights);
        let known = match self.read.get(key, wanted) {
            Some(known) => known,
            None => Box::pin(self.read.get_or_fetch(key, wanted, self.fetch_schema(rights, key))).await?,
        };
        Ok(known.resolved.clone())
    }

    /// The schema, and a subject that has it and that the client may describe.
    async fn fetch_schema(&self, rights: &Rights, key: SchemaKey) -> Result<(String, Resolved), Error> {
        let (resolved, mut subjects) = self.route.schema(key, None).await?;
        if let Some(index) = subjects.iter().position(|subject| may_describe(rights, subject)) {
            return Ok((subjects.swap_remove(index), resolved));
        }
        let first = Page { offset: 0, limit: Some(1) };
        match Box::pin(self.list(rights, Listing::Uses(resolved.schema.id), Deleted::Include, first)).await?.pop() {
            Some(summary) => Ok((summary.subject, resolved)),
            None => Err(deny_schema(rights, &subjects)),
        }
    }

    /// Encodes a long list on a worker. Escapes can make it much larger than its texts.
    async fn encode_list(&self, list: Result<Reply, Error>) -> Bytes {
        let work = move || {
            let encoded = encode(&list);
            checked_size(encoded.len()).map_or_else(|error| encode(&Err::<Reply, _>(error)), |_| encoded)
        };
        offload(&*self.workers, Lane::Reports, work).await
    }
}
