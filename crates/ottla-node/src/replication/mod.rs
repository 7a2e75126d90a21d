//! Replication between brokers.

pub(crate) mod isr;
pub(crate) mod replica_monitor;
