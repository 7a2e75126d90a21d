//! Share groups and queues: real clients and Kafka's tools, the examples, faults, and the promises on delayed and held jobs.

mod bulk;
mod clients;
mod commands;
mod delayed;
mod examples;
mod faults;
mod held;
mod kafkas_tools;
mod key_order;
mod node_package;
mod python_package;
pub(crate) mod support;
pub(crate) mod worker;
