//! [`Tiers`]: the cache of tiered storage, and the progress of evictions.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::Offset;
use parking_lot::Mutex;

use super::cache::Cache;
use crate::error::Error;
use crate::format::{Contents, PartitionKey};

/// The state of tiered storage on a broker.
#[derive(Default)]
pub(crate) struct Tiers {
    pub(crate) cache: Arc<Cache>,
    /// The end of the segments that each leader wants to copy or to evict. The next round puts their records into chunks.
    pub(crate) wanted: Mutex<BTreeMap<PartitionKey, Offset>>,
    /// The causes for which partitions have failed to read their segments back.
    pub(crate) stalled: Mutex<BTreeMap<PartitionKey, Error>>,
}

impl Tiers {
    pub(crate) fn wanted_end(&self, key: PartitionKey) -> Offset {
        self.wanted.lock().get(&key).copied().unwrap_or_default()
    }

    /// The archives of the last root that was read.
    pub(crate) fn archives(&self) -> Option<Arc<Contents>> {
        self.cache.last_root()
    }

    /// The bytes in the cache, and the bytes of records that were ever downloaded into it.
    pub(crate) fn cache_usage(&self) -> (u64, u64) {
        self.cache.usage()
    }
}
