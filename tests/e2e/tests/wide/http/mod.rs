//! The console's routes and the HTTP API, as programs use them.
//!
//! - On a secured cluster (`secured.rs`): `rights.rs` sends the request that `cases.rs` has for each route as each kind of user, and checks
//!   the responses with `openapi.rs`. `sessions.rs` logs in.
//! - On one open node: `gate.rs` has origins, limits and switches, `producing.rs` and `reading.rs` the records.
//!   `readers.rs` compares what all fronts say about the readers of a topic. `schemas.rs` has records with a schema.
//!   `jobs.rs` has single jobs, pauses and schedules.
//! - On three open nodes, of which one is killed: `failover.rs` and `lag.rs`.
//! - On both: `queues.rs` has the workers and the retries.

mod cases;
mod failover;
mod gate;
mod job_options;
mod jobs;
mod lag;
mod openapi;
mod producing;
mod queues;
mod readers;
mod reading;
mod rights;
mod rolling_restart;
mod schemas;
mod secured;
mod sessions;
pub(crate) mod support;
