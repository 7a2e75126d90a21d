//! Encoding and decoding of Kafka's wire messages, with record data left as bytes.
//!
//! A request frame begins with a [`RequestHeader`], whose [`ApiKey`] says which [`Request`] follows. Each request has a type of
//! [`Response`], which is encoded into an [`Encoded`]; its record data is not copied but refers to the slices that the broker passed in.
//! The crate encodes and decodes both requests and responses, as brokers are clients of one another and tests are clients of brokers.
//! [`consumer`] has the subscriptions and assignments that the members of a group embed in their requests.
//!
//! The messages themselves come from the `kafka-protocol` crate, generated from Kafka's schemas, and are exported in [`messages`].
//! The fields that Ottla adds to them are registered in [`tags`].
//!
//! **Architecture invariant:** this crate does not know the format of records, only `Bytes`; and no other crate names `kafka-protocol`.

pub mod adoption;
mod api;
mod broker_clock;
mod broker_problems;
mod charge;
pub mod consumer;
pub mod dead;
mod encoded;
mod error_code;
mod fetch_window;
pub mod fields;
pub mod findings;
mod follower_log;
mod follower_proof;
mod forwarded_client;
mod full_disk;
mod header;
pub mod job;
mod json_field;
pub mod losses;
mod malformed;
pub mod messages;
mod metered;
pub mod plain_json;
pub mod queue;
pub mod registry;
pub mod report;
mod resource_type;
pub mod schedule;
pub mod share;
mod splice;
pub mod strays;
pub mod tags;
pub mod worker;

pub use api::{ApiKey, Request, Response, UnknownApi};
pub use broker_clock::{BrokerClock, BrokerClockJump};
pub use broker_problems::BrokerProblems;
pub use charge::{PRODUCE_OVERHEAD_MAX, memory_charge};
pub use encoded::{Chunk, Encoded};
pub use error_code::ErrorCode;
pub use fetch_window::FetchWindow;
pub use follower_log::FollowerLog;
pub use follower_proof::{BrokerProof, follower_proof, is_follower_proof, is_proven_follower, prove_follower};
pub use forwarded_client::ForwardedClient;
pub use full_disk::{has_full_disk, mark_full_disk};
pub use header::RequestHeader;
pub use malformed::{Malformed, Unencodable};
pub use resource_type::ResourceType;
