//! Takes work to the leader of its stream, on this broker or another.

use std::sync::Arc;
use std::time::Duration;

use ottla_coordinator::PartitionId;
use ottla_net::Backoff;
use ottla_stream::Command;

use super::Streams;
use super::keys::Key;
use super::leader::{Done, Fault, LeaderStream, Work};
use super::remote;

/// Runs `work` on the leader that this broker knows, once.
pub(super) async fn run(streams: &Arc<Streams>, id: PartitionId, work: Work) -> Result<Done, Fault> {
    match streams.cluster.leader_of(id).ok_or(Fault::Unavailable)? {
        leader if leader == streams.cluster.broker_id() => LeaderStream::open(streams, id)?.run(streams, work).await,
        leader => remote::run(streams, leader, id, work).await,
    }
}

/// Waits until `read` should run again: it may find something, or its stream has been created, moved or deleted.
/// Another broker watches only for `wait`, because it does not learn that the client is gone.
pub(super) async fn watch(streams: Arc<Streams>, read: Command, wait: Duration) {
    let watched = async {
        let key = Key::parse(read.key()).map_err(Fault::Rejected)?;
        let Some(id) = key.find(&streams.cluster.image()).map_err(Fault::Rejected)? else {
            // XREADGROUP fails without its stream, which was deleted after the read.
            if read.group().is_none() {
                streams.cluster.published().satisfies(move |image| !matches!(key.find(image), Ok(None))).await;
            }
            return Ok(());
        };
        match streams.cluster.leader_of(id).ok_or(Fault::Unavailable)? {
            leader if leader == streams.cluster.broker_id() => LeaderStream::open(&streams, id)?.watch(read).await,
            leader => remote::watch(&streams, leader, id, &read, wait).await,
        }
    };
    if watched.await.is_err() {
        // The read finds out what is wrong. If it finds nothing, the two must not spin.
        Backoff::default().wait().await;
    }
}
