//! The property that each fuzz target checks for arbitrary bytes. README.md describes how to run the targets and how to add one.

pub mod batch_validation;
pub mod frame;
pub mod recovery;
pub mod resp;
pub mod schema;

/// The parser of `ottla-resp` by itself. The whole crate would have every target compile the broker.
#[path = "../../../crates/ottla-resp/src/parser/mod.rs"]
mod parser;
