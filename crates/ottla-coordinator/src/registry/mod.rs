//! The schema registry's state, in the only partition of `__schemas`.
//!
//! - `shard.rs`: [`RegistryShard`], which the broker calls. It decides, appends and applies.
//! - `catalog.rs`: the state, and the effect of each record. `record.rs`: the stored format.
//! - `schema.rs`: [`SchemaEntry`], one schema. `fingerprint.rs`: its identity.
//! - `submission.rs`, `registration.rs`: the look-up, check and registration of a schema.
//! - `deletion.rs`, `settings.rs`: the other changes. `listing.rs`: lists, a [`Chunk`] at a time.
//!
//! Nothing here parses a schema, so no stored schema can keep a leader from loading. The broker parses outside the
//! shard's lock, when a [`Step`] asks for it.

mod catalog;
mod deletion;
mod fingerprint;
mod listing;
mod record;
mod registration;
mod schema;
mod settings;
mod shard;
mod submission;
#[cfg(test)]
mod tests;

pub use fingerprint::Digest;
pub use listing::{Chunk, Listing, Position, Scan};
pub use record::subject_of_version;
pub use schema::SchemaEntry;
pub use shard::{RegistryShard, Usage};
pub use submission::{Baseline, Findings, Inputs, NewId, Parsed, Purpose, Step, Submission};
