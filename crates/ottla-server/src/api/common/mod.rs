//! The parts that handlers of several subjects share.

pub(crate) mod by_partition;
pub(crate) mod by_topic;
pub(crate) mod named_partitions;
pub(crate) mod sync_wait;
