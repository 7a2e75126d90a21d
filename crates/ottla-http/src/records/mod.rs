//! The reading of records that the console and the API share.
//!
//! - `query.rs`: the parameters that select records. `json.rs`: a record as JSON.
//! - `events.rs`: follows a topic as server-sent events. `download.rs`: files of records, and whole values.

pub(crate) mod download;
pub(crate) mod events;
pub(crate) mod json;
pub(crate) mod query;
