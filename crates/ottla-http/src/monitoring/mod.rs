//! The HTTP server for metrics and health checks, and Prometheus' text format. A node and the outbox relay use both.

mod exposition;
mod server;

pub use exposition::{Exposition, Family, Kind};
pub use server::{ARRIVALS_MAX, Pages, serve};
