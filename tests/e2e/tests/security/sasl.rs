//! SASL as real clients, operators and other nodes use it.
#![expect(clippy::disallowed_methods, reason = "files for the processes under test, outside of any simulation")]

#[path = "sasl/clients.rs"]
mod clients;
#[path = "sasl/nodes.rs"]
mod nodes;
#[path = "sasl/refusals.rs"]
mod refusals;
#[path = "sasl/support.rs"]
mod support;
