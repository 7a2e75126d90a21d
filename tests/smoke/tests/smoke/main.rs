//! The real binary with librdkafka and with its own command line: one test for each way of running it. `tests/e2e` has the details, and the
//! other clients.

mod admin;
mod cluster;
mod node;
mod queues;
mod registry;
mod security;
mod transactions;
