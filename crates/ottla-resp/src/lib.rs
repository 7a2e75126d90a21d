//! Serves Redis clients, in RESP2 and RESP3.
//!
//! - `service.rs`: [`RespService`], which a listener hands its connections to.
//! - `connection.rs`: the loop of one connection. `client.rs`: its login, name and protocol. `multi.rs`: its open MULTI.
//! - `link/`: its socket and its two buffers, with their limits and the memory that all connections share.
//! - `parser/`: turns bytes into requests.
//! - `step.rs`: turns a request into the step that serves it. `batch.rs`: hands a pipeline's stream commands over together.
//! - `commands/`: the commands that are not about one stream. `glob.rs`: their patterns.
//!
//! **Architecture invariant:** resp knows no log, no leader and no ACL. It reaches streams only through `ottla_broker::StreamClient`.

mod batch;
mod client;
mod commands;
mod connection;
mod glob;
mod link;
mod multi;
mod parser;
mod service;
mod step;

pub use link::CommandMemory;
pub use service::{Counts, RespService};
