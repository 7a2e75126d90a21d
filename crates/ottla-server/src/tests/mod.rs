//! Tests of the broker's services through the handlers, one file for each subject.

mod configs;
mod controller;
mod groups;
mod lost_leaders;
mod mirrored_topics;
mod quotas;
mod registry;
mod schema_validation;
mod share_groups;
mod streams;
mod takes;
mod telemetry;
mod transaction_coordinator;
mod transaction_partition;
