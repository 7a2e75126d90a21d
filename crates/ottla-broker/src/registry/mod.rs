//! [`Registry`]: the schema registry, as every broker serves it.
//!
//! ```text
//!   client ──► any broker: subjects, ACLs, cache, audit log ──► the leader of __schemas: parser, shard
//! ```
//!
//! - `calls.rs`: a client's call. `subject.rs`, `access.rs`, `audit.rs`: its subjects, its rights and its audit line.
//! - `lists.rs`: gathers and filters lists. `cache.rs`: the schemas that this broker has fetched.
//! - `route.rs`: creates the topic and reaches its leader, with the requests of `messages.rs`.
//! - `leader.rs`: serves those from the shard. `analysis.rs`: parses and checks a schema on a worker.
//! - `mirrored.rs`: the records whose ids are those of another registry.
//! - `ids.rs`: reserves the ids of new schemas in the metadata.

mod access;
mod analysis;
mod audit;
mod cache;
mod calls;
mod ids;
mod leader;
mod lists;
mod messages;
mod mirrored;
mod route;
mod subject;

use std::fmt;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use ottla_base::Workers;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::registry::{Error, ErrorKind, Resolved, SchemaKey};
use ottla_schema::Schema;

pub use calls::serve_call;
pub use ids::SchemaIds;
pub(crate) use leader::SchemaStore;
pub use ottla_coordinator::registry::Usage;

use self::cache::{Cache, Wanted};
use self::messages::{Request, Response, encode};
use self::route::Route;
use crate::cluster::inter_broker::InterBroker;
use crate::error::Failure;
use crate::topics::creation::TopicCreator;
use crate::{Authorization, BrokerParts, ClusterView};

/// The registry's service. It has no topic until it is used.
pub struct Registry {
    cluster: ClusterView,
    authorization: Arc<Authorization>,
    workers: Arc<dyn Workers>,
    route: Route,
    /// The schemas that clients have read by id.
    read: Cache,
    /// The schemas of validated records. They are kept apart, so that readers do not evict them.
    validated: Cache,
}

/// A schema that is known to belong to a subject.
#[derive(Debug)]
pub struct Known {
    /// The schema.
    pub resolved: Resolved,
    parsed: OnceLock<Result<Schema, ottla_schema::Error>>,
}

/// The reason for which the registry cannot tell now. The caller may retry.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
pub struct Unavailable(pub String);

impl Registry {
    pub(crate) fn new(parts: &BrokerParts, brokers: &InterBroker, topic_creator: Arc<TopicCreator>) -> Registry {
        Registry {
            cluster: parts.cluster.clone(),
            authorization: parts.authorization.clone(),
            workers: parts.workers.clone(),
            route: Route::new(parts, brokers, topic_creator),
            read: Cache::new(),
            validated: Cache::new(),
        }
    }

    /// The schema `key`, if `subject` was recently found to have it. This neither waits nor allocates.
    pub fn cached(&self, key: SchemaKey, subject: &str) -> Option<Arc<Known>> {
        self.validated.get(key, Wanted::Subject(subject))
    }

    /// The schema `key`; `None` if no version of `subject` has it, or only soft-deleted ones. That is never cached,
    /// because a producer uses an id as soon as it has registered it.
    pub async fn resolve(&self, key: SchemaKey, subject: &str) -> Result<Option<Arc<Known>>, Unavailable> {
        let fetch = async {
            let (resolved, _) = self.route.schema(key, Some(subject.to_owned())).await?;
            Ok((subject.to_owned(), resolved))
        };
        match self.validated.get_or_fetch(key, Wanted::Subject(subject), fetch).await {
            Ok(known) => Ok(Some(known)),
            Err(Error { kind: ErrorKind::SchemaNotFound, .. }) => Ok(None),
            Err(Error { message, .. }) => Err(Unavailable(message)),
        }
    }

    /// The parsed form of `known`, which is the schema `key`: see [`Known::schema`]. The cache counts its memory.
    pub(crate) fn parse<'a>(
        &self,
        key: SchemaKey,
        known: &'a Arc<Known>,
    ) -> Result<&'a Schema, &'a ottla_schema::Error> {
        if !known.is_parsed() && known.schema().is_ok() {
            self.validated.count_parsed(key, known);
        }
        known.schema()
    }

    /// Keeps the ids that were issued without a reservation, as by an older version, from being issued again. Returns
    /// when the node stops.
    pub async fn protect_ids(self: Arc<Self>) {
        let mut images = self.cluster.published().clone();
        loop {
            if self.route.leader.protect_ids().await.is_err() {
                timer::sleep(route::WAIT_MAX).await;
            } else if !images.changed().await {
                return;
            }
        }
    }

    /// The size of the registry; `None` unless this broker leads it.
    pub fn usage(&self) -> Option<Usage> {
        self.route.leader.usage()
    }

    /// Serves the encoded request of another broker.
    pub async fn serve_leader_call(self: Arc<Self>, body: Bytes) -> Result<Bytes, ErrorCode> {
        let request: Request = serde_json::from_slice(&body).map_err(|_| ErrorCode::InvalidRequest)?;
        drop(body);
        let response = self.route.ask_here(request).await;
        self.on_response(&response);
        Ok(encode(&response))
    }

    /// Makes a deletion show at once on the brokers that it has passed through.
    fn on_response(&self, response: &Result<Response, Error>) {
        if response.as_ref().is_ok_and(Response::is_deletion) {
            self.read.expire();
            self.validated.expire();
        }
    }
}

impl Known {
    /// A schema that is not parsed yet.
    pub fn new(resolved: Resolved) -> Known {
        Known { resolved, parsed: OnceLock::new() }
    }

    /// The parsed schema. The first call parses it, and belongs on a worker. Errors: it was imported as opaque text.
    pub fn schema(&self) -> Result<&Schema, &ottla_schema::Error> {
        self.parsed.get_or_init(|| Schema::of(&self.resolved)).as_ref()
    }

    /// Returns true if [`Known::schema`] returns at once.
    pub fn is_parsed(&self) -> bool {
        self.parsed.get().is_some()
    }
}

/// For a producer. All retry after this code, without asking for metadata, and know that nothing was appended.
impl From<Unavailable> for Failure {
    fn from(cause: Unavailable) -> Failure {
        Failure::new(ErrorCode::NotEnoughReplicas, cause)
    }
}

fn unavailable(reason: impl fmt::Display) -> Error {
    Error::new(ErrorKind::Unavailable, format!("The schema registry is not available: {reason}"))
}
