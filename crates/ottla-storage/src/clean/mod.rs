//! Removal of old records: `retention.rs` deletes whole segments, and `compaction` the records whose key has a newer one.

pub(crate) mod compaction;
mod retention;

pub use compaction::{Compaction, CompactionOptions, CompactionReport, CompactionStep, SwapError};
pub(crate) use retention::is_older;
pub use retention::{Deletion, Expired, Reason};
