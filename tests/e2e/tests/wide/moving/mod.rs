//! Partitions that move between brokers, and applications that move in from Apache Kafka.

mod applications;
mod balancing;
mod commands;
mod partitions;
mod recreated;
mod support;
