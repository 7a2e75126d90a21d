//! The requests of a broker to the leader of `__schemas`, as JSON. **The names of fields and variants are on the wire.**
//!
//! The sender has checked its client's rights. Each response has at most a few MiB.

use bytes::Bytes;
use ottla_coordinator::registry::{Chunk, Scan};
use ottla_protocol::registry::{Call, Error, Reply, Resolved, SchemaId, SchemaKey, Stored};
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// A client's call that is neither a list of several subjects nor a look-up by id.
    Call(Box<Call>),
    /// A schema, with `subject` only if that has it.
    Schema {
        key: SchemaKey,
        subject: Option<String>,
    },
    Scan(Scan),
    Schemas(Vec<SchemaId>),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Response {
    Call {
        reply: Reply,
        is_change: bool,
    },
    /// The schema, and some of the subjects that have it.
    Schema {
        resolved: Resolved,
        subjects: Vec<String>,
    },
    Scan(Chunk),
    /// The first one or more of the schemas; `None` for those that are deleted.
    Schemas(Vec<Option<Stored>>),
}

impl Response {
    pub(super) fn is_deletion(&self) -> bool {
        matches!(self, Response::Call { reply: Reply::Deleted(_), .. })
    }
}

pub(super) fn encode(message: &impl Serialize) -> Bytes {
    serde_json::to_vec(message).expect("texts and numbers are JSON").into()
}

/// The error for a response that does not fit its request.
pub(super) fn unexpected() -> Error {
    super::unavailable("its leader has sent an unexpected response")
}
