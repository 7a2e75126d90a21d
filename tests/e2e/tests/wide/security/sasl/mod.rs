//! SASL as real clients, operators and other nodes use it.
#![expect(clippy::disallowed_methods, reason = "files for the processes under test, outside of any simulation")]

mod clients;
mod nodes;
mod refusals;
pub(crate) mod support;
