//! `ottla outbox`, with a real PostgreSQL. `postgres.rs` runs that, and `relay.rs` the relay.

mod bad_rows;
mod example;
mod login;
pub(crate) mod postgres;
mod proof;
mod records;
pub(crate) mod relay;
mod tables;
mod takeover;
