//! The APIs by which share consumers fetch and acknowledge records (KIP-932). They go to the leaders of partitions.

mod member_request;
pub(super) mod share_acknowledge;
pub(super) mod share_fetch;
mod worker_call;
