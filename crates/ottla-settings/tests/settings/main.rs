//! Tests of the settings against those of Apache Kafka.

mod kafka_verdicts;
mod shipped;
