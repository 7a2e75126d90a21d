//! `ottla outbox`, with a real PostgreSQL. `postgres.rs` runs that, and `relay.rs` the relay.

mod bad_rows;
mod example;
mod login;
mod postgres;
mod proof;
mod records;
mod relay;
mod tables;
mod takeover;
