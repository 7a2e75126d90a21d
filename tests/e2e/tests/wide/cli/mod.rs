//! The binary's command line: with a broker, next to other clients, and on its own.

mod altering;
mod cluster;
mod files;
pub(crate) mod groups;
mod kafka_tools;
mod records;
mod settings;
mod start;
mod topics;
mod transactions;
