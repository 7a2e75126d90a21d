//! Takes work to the leader of its stream, on this broker or another.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::BrokerId;
use ottla_coordinator::PartitionId;
use ottla_stream::Command;

use super::keys::Key;
use super::led::{Done, Fault, LedStream, Work};
use super::remote;
use crate::Broker;
use crate::queues::Retries;

/// Runs `work` on the leader that this broker knows, once.
pub(super) async fn run(broker: &Arc<Broker>, id: PartitionId, work: Work) -> Result<Done, Fault> {
    match leader_of(broker, id)? {
        leader if leader == broker.broker_id() => LedStream::open(broker, id)?.run(work).await,
        leader => remote::run(broker, leader, id, work).await,
    }
}

/// Waits until `read` should run again: it may find something, or its stream has been created, moved or deleted. Another broker watches
/// only for `wait`, because it does not learn that the client is gone.
pub(super) async fn watch(broker: Arc<Broker>, read: Command, wait: Duration) {
    let watched = async {
        let key = Key::parse(read.key()).map_err(Fault::Rejected)?;
        let Some(id) = key.find(&broker.image()).map_err(Fault::Rejected)? else {
            // XREADGROUP fails without its stream, which was deleted after the read.
            if read.group().is_none() {
                broker.cluster.published().satisfies(move |image| !matches!(key.find(image), Ok(None))).await;
            }
            return Ok(());
        };
        match leader_of(&broker, id)? {
            leader if leader == broker.broker_id() => LedStream::open(&broker, id)?.watch(read).await,
            leader => remote::watch(&broker, leader, id, &read, wait).await,
        }
    };
    if watched.await.is_err() {
        // The read finds out what is wrong. If it finds nothing, the two must not spin.
        Retries::new().pause().await;
    }
}

fn leader_of(broker: &Broker, (topic_id, index): PartitionId) -> Result<BrokerId, Fault> {
    broker.image().partition(topic_id, index).and_then(|partition| partition.leader).ok_or(Fault::Unavailable)
}
