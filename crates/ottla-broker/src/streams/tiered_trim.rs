//! The trim of a tiered stream. Only the metadata deletes its records, and the stream's rounds do not wait for the controller.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Lane, Offset};
use ottla_metadata::{AlterBackup, LogStartChange, LogStartMove};
use ottla_net::offload;
use ottla_replica::Partition;

use super::Streams;

/// The least time between two trims, each of which writes a metadata record. It is also their time limit.
pub(super) const PAUSE: Duration = Duration::from_secs(5);

/// Moves the log start to `trim_point`. After an error that is still ahead, and the stream's task calls this again.
pub(super) async fn run(streams: Arc<Streams>, partition: Arc<Partition>, trim_point: Offset) {
    let checked = partition.clone();
    let check = move || checked.check_deletion(Some(trim_point));
    let Ok(start) = offload(&*streams.workers, Lane::Append, check).await else { return };

    let log_start_move = LogStartMove {
        topic_id: partition.topic_id(),
        partition: partition.topic_partition().partition,
        change: LogStartChange::Advance(start),
    };
    if streams.controller.decide(AlterBackup::MoveLogStarts(vec![log_start_move]), PAUSE).await.is_ok() {
        let _ = offload(&*streams.workers, Lane::Append, move || partition.delete_records(Some(trim_point))).await;
    }
}
