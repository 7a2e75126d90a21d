//! The parts that handlers of several subjects share.

pub(crate) mod assigned_groups;
pub(crate) mod by_partition;
pub(crate) mod by_topic;
pub(crate) mod client_view;
pub(crate) mod current_leaders;
pub(crate) mod meter;
pub(crate) mod mutations;
pub(crate) mod named_partitions;
pub(crate) mod queries;
pub(crate) mod sync_wait;
