//! The Kafka API: one file for each API key.
//!
//! - `table.rs`: the table of served APIs. To add an API, write its handler in a file of its own and name it there.
//! - `handler.rs`: [`handler::Handler`], which each API implements, and how a request is decoded, handled and answered.
//! - `internal_calls.rs`: the table of Ottla's own calls between brokers.
//! - `access/`: the rights that an API needs.
//! - `records/`, `topics/`, `groups/`, `share_groups/`, `streams_groups/`, `queues/`, `transactions/`, `cluster/`, `configs/`,
//!   `security/`, `telemetry/`: the handlers.
//! - `common/`: the parts that handlers of several subjects share.

mod access;
pub(crate) mod cluster;
pub(crate) mod common;
pub(crate) mod configs;
pub(crate) mod groups;
pub(crate) mod handler;
mod internal_calls;
pub(crate) mod queues;
pub(crate) mod records;
pub(crate) mod security;
pub(crate) mod share_groups;
pub(crate) mod streams_groups;
pub(crate) mod table;
pub(crate) mod telemetry;
#[cfg(test)]
mod tests;
pub(crate) mod topics;
pub(crate) mod transactions;

pub(crate) use cluster::api_versions::unsupported as unsupported_api_versions;
pub(crate) use handler::{Call, Outcome};
pub(crate) use table::{Api, TABLE, find};
