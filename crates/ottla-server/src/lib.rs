//! Serves Kafka's requests with the services of `ottla-broker`: dispatch, and one file for each API key.
//!
//! - `dispatch/`: [`Dispatcher`], which hands each frame to the handler of its API.
//! - `api/`: the handlers, by subject. Dispatch, ApiVersions and the documentation derive from `api/table.rs`.
//!
//! **Architecture invariant:** a handler keeps no state that outlasts a connection. Such state belongs to a service.

mod api;
mod dispatch;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use dispatch::Dispatcher;
