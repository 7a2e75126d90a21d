//! The adapter to openraft: implements its traits with this broker's log, files and peers.

pub(crate) mod backoff;
pub(crate) mod encoding;
pub(crate) mod entry_batch;
pub(crate) mod heartbeat;
pub(crate) mod job;
pub(crate) mod log_store;
pub(crate) mod messages;
pub(crate) mod network;
pub(crate) mod quorum_state;
mod runtime;
pub(crate) mod snapshot;
pub(crate) mod snapshot_transfer;
pub(crate) mod state_machine;
#[cfg(test)]
mod tests;
pub(crate) mod types;
pub(crate) mod unconfirmed;
pub(crate) mod wire;
