//! Tiered storage: the chunks of the newest confirmed root are the older part of tiered partitions.
//!
//! ```text
//!   a root has the partition ► the leader has its log start recorded ► a root has its chunks ► they are read back ► segments are evicted
//! ```
//!
//! - `chunks.rs`: finds a partition's blocks, through the cache. `reader.rs`: serves reads. `search.rs`: and lookups by time.
//!   `short_reads.rs`: gets them past gaps. `estimate.rs`: the age of a record, without a download.
//! - `evict.rs`: frees the disks. `expire.rs`: moves the log starts. `passes.rs`: times both. `health.rs`: their problems.
//! - `forgotten.rs`: notices metadata that has gone back. `inherit.rs`: carries the records across a takeover.

mod chunks;
mod estimate;
mod evict;
mod expire;
mod forgotten;
mod health;
mod inherit;
mod passes;
mod reader;
mod search;
mod short_reads;

use std::sync::Arc;

pub(crate) use self::forgotten::confirm_starts;
pub(crate) use self::health::{evicted_bytes, problems};
pub(crate) use self::inherit::{inherit, own_local_starts};
pub(crate) use self::reader::Reader;
use crate::context::Context;

/// Evicts and expires until it is dropped. Only the evictions wait for the store.
pub(crate) async fn run(context: Arc<Context>) {
    tokio::join!(biased; Box::pin(expire::run(&context)), Box::pin(evict::run(&context)));
}
