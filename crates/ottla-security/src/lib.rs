//! Finds out who a client is, and what it may do.
//!
//! [`tls`] and [`sasl`] give a connection its principal, and [`acl`] decides on that principal's requests. [`audit`] keeps
//! the record of refusals and changes, and [`problems`] finds settings that are unsafe. [`web`] is an HTTP client.
//!
//! **Architecture invariant:** whatever is missing, unreadable or in doubt ends in a refusal. No secret reaches a log or an error.

pub mod acl;
pub mod audit;
pub mod client;
pub mod credentials;
pub mod files;
pub mod initial_users;
pub mod problems;
pub mod sasl;
pub mod tls;
pub mod web;
