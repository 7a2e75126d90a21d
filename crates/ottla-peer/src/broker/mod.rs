//! The traffic between a broker and the controllers: heartbeats, probes and metadata.

pub(crate) mod feed;
pub(crate) mod heartbeats;
pub(crate) mod probe;
