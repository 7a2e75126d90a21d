//! Applies the metadata to replicas.

pub(crate) mod partition_config;
pub(crate) mod publisher;
pub(crate) mod replica_store;
pub(crate) mod roles;
