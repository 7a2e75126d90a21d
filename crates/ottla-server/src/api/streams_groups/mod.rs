//! The APIs of streams groups (KIP-1071).

mod internal_topics;
mod request;
pub(crate) mod streams_group_describe;
pub(crate) mod streams_group_heartbeat;
