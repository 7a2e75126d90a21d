//! Partitions that move between brokers, and applications that move in from Apache Kafka.

#[path = "moving/applications.rs"]
mod applications;
#[path = "moving/commands.rs"]
mod commands;
#[path = "moving/partitions.rs"]
mod partitions;
#[path = "moving/support.rs"]
mod support;
