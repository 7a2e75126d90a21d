//! The APIs that write, read and delete records.

pub(crate) mod delete_records;
pub(crate) mod fetch;
mod known_losses;
pub(crate) mod list_offsets;
pub(crate) mod offset_for_leader_epoch;
pub(crate) mod produce;
pub(crate) mod replica_fetch;
