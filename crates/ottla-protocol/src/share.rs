//! The values of ShareFetch's `ShareAcquireMode`.

/// The acquire mode in which `max_records` is rounded up to the end of a batch. Version 1 has no other.
pub const BATCH_OPTIMIZED: i8 = 0;

/// The acquire mode in which `max_records` is exact (KIP-1206).
pub const RECORD_LIMIT: i8 = 1;
