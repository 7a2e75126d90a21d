//! Tests, one file for each subject.

mod cluster;
pub(crate) mod docs;
mod fetch_session;
mod pipelining;
mod replica_fetch;
pub(super) mod reports;
mod requests;
