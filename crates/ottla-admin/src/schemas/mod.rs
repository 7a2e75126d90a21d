//! The schema registry.
//!
//! - `call.rs`: [`Admin::registry`], which carries any call to a broker. `connections.rs` has its connections.
//! - `operations.rs`: the common calls, with typed results. `warnings.rs`: flaws that the registry accepts.
//! - `codec.rs`: [`Codec`], which converts keys and values to and from JSON.
//! - `archive.rs`: [`Archive`], the content of a whole registry. `import/` copies one into this cluster.
//! - `next_id.rs`: carries the ids that are used up from one registry to another.
//!
//! These operations fail with the registry's own [`Error`], whose kinds are the codes of its REST interface.
//!
//! [`Admin::registry`]: crate::Admin::registry

mod archive;
mod call;
mod codec;
mod connections;
mod import;
mod next_id;
mod operations;
#[cfg(test)]
mod tests;
mod warnings;

pub use archive::{Archive, ArchivedSubject, ArchivedVersion};
pub(crate) use codec::foreign_reason;
pub use codec::{Codec, Decoded, Encoder, Parsed, Place, Selector, names_schema};
pub(crate) use connections::Connections;
pub use import::{ImportReport, Problem};
pub use operations::FromReply;
use ottla_protocol::registry::Error;
pub use ottla_schema::wire::Part;
pub use ottla_schema::{DecimalStrings, protobuf_imports};

type Result<T> = std::result::Result<T, Error>;
