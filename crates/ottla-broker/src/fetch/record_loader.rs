//! [`RecordLoader`]: brings the records of Fetch responses into memory before they are sent.
//!
//! A response holds slices of the log's maps, and no copies. Its first piece is in memory when it is made, and an error
//! of the disk is told to the client as an error of that partition. The rest is loaded piece by piece as the client
//! takes it. If the disk cannot read one of these, the connection ends, because the response has begun to go out. From
//! then on each response is loaded whole before it is sent, so that the client's next attempt gets everything before
//! the damage, and then the error.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use ottla_base::{Lane, Workers};
use ottla_net::transport::BoxFuture;
use ottla_net::{PIECE_BYTES, offload};
use ottla_storage::disk;

/// Loads records on workers.
pub struct RecordLoader {
    workers: Arc<dyn Workers>,
    /// True once the disk has failed to read a piece of a response that was being sent.
    has_failed: AtomicBool,
}

impl RecordLoader {
    pub(crate) fn new(workers: Arc<dyn Workers>) -> RecordLoader {
        RecordLoader { workers, has_failed: AtomicBool::new(false) }
    }

    /// The number of bytes of a response that must be in memory before it is sent.
    pub(crate) fn bytes_ahead(&self) -> usize {
        if self.has_failed.load(Ordering::Relaxed) { usize::MAX } else { PIECE_BYTES }
    }

    /// Brings `records` into memory; `None` if they are there. Errors: the disk cannot read them.
    pub fn load(self: &Arc<Self>, records: &[Bytes]) -> Option<BoxFuture<io::Result<()>>> {
        if records.iter().all(|records| disk::is_in_memory(records)) {
            return None;
        }
        let loader = self.clone();
        let records = records.to_vec();
        let load = move || records.iter().try_for_each(|records| disk::load(records));
        Some(Box::pin(async move {
            let loaded = offload(&*loader.workers, Lane::ColdRead, load).await;
            if let Err(error) = &loaded
                && !loader.has_failed.swap(true, Ordering::Relaxed)
            {
                tracing::error!(
                    code = "disk-read-failed",
                    %error,
                    "failed to read records from disk for a Fetch response"
                );
            }
            loaded
        }))
    }
}
