//! [`InternalAppender`]: appends the broker's own records, such as dead letters and audit events, to users' topics.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Clock, Lane, Offset, Timestamp, Workers};
use ottla_net::{offload, timer};
use ottla_protocol::ErrorCode;
use ottla_replica::{AppendResult, Error, Partition};

use crate::error::Failure;
use crate::partitions::acknowledged;
use crate::streams::{self, Streams};

/// Appends to partitions that this broker leads, with `acks=all`.
#[derive(Clone)]
pub(crate) struct InternalAppender {
    pub(crate) streams: Arc<Streams>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) workers: Arc<dyn Workers>,
}

impl InternalAppender {
    /// Runs `append` on a worker once the partition is ready for it, and waits up to `timeout` for the in-sync
    /// replicas. Returns the offset of the first record.
    pub(crate) async fn append(
        &self,
        partition: Arc<Partition>,
        timeout: Duration,
        append: impl FnOnce(&Arc<Partition>, Timestamp) -> Result<AppendResult, Error> + Send + 'static,
    ) -> Result<Offset, Failure> {
        streams::await_load(&self.streams, &partition).await;
        let now = self.clock.wall();
        let target = partition.clone();
        let appended = offload(&*self.workers, Lane::Append, move || append(&target, now)).await?;
        timer::timeout(timeout, acknowledged(&partition, &appended))
            .await
            .map_err(|_| ErrorCode::RequestTimedOut)??;
        Ok(appended.base_offset)
    }
}
