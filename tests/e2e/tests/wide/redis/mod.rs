//! Redis Streams: the same replies as Redis, both protocols on one log, faults, memory, security, and real clients.

mod clients;

mod connection;
pub(crate) mod faults;
mod mapping;
mod memory;
mod oracle;
mod security;
