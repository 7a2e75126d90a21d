//! Malformed input: the broker stays up, answers as Kafka does or closes the connection, and stays within its memory budget.

mod dense;
mod forged;
mod frames;
mod memory;
mod records;
mod refusals;
#[path = "../../../../../crates/ottla-protocol/tests/protocol/samples.rs"]
mod samples;
mod support;
