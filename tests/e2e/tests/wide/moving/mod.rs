//! Partitions that move between brokers, and applications that move in from Apache Kafka.

mod applications;
mod commands;
mod partitions;
mod support;
