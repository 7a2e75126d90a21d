//! [`end_transactions`]: takes each decided transaction of this node's coordinators through its markers to its
//! completion.

use std::sync::Arc;
use std::time::Duration;

use ottla_coordinator::{Ending, TransactionVersion};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_replica::Marker;
use tokio::sync::watch;

use super::Transactions;
use super::markers::{Fenced, deliver};
use crate::coordinators::{Leadership, TaskQueue};

/// The pause of a coordinator that a partition takes for replaced. If it is, its shard ends long before the pause is
/// over.
const FENCED_PAUSE: Duration = Duration::from_secs(10);

/// The decided transactions that [`end_transactions`] has not taken yet. Each shard has at most one for a transactional
/// id.
pub(super) type Endings = TaskQueue<Delivery>;

/// A decided transaction, and the shard that has decided it.
#[derive(Debug)]
pub(super) struct Delivery {
    pub(super) ending: Ending,
    pub(super) leadership: Leadership,
    /// Closes when the shard ends. The next coordinator then finds the transaction in the log.
    pub(super) resigned: watch::Receiver<()>,
}

/// Ends the transactions that this node's coordinators decide, each at its own pace. Never returns. Several tasks may
/// run this, one on each thread: they take new transactions in turn.
pub async fn end_transactions(service: Arc<Transactions>) {
    let endings = &service.coordinators.transactions.shared().endings;
    endings.run(|delivery| end_unless_resigned(&service, delivery)).await;
}

async fn end_unless_resigned(service: &Transactions, Delivery { ending, leadership, mut resigned }: Delivery) {
    tokio::select! {
        biased;
        _ = resigned.changed() => {}
        // An error means that the shard is about to end.
        _ = end(service, ending, &leadership) => {}
    }
}

async fn end(service: &Transactions, ending: Ending, leadership: &Leadership) -> Result<(), ErrorCode> {
    let Ending { transactional_id, producer, result, version, partitions, wait_for } = ending;
    // Until then a failover can erase the decision, and the next coordinator may take the other one.
    leadership.reaches(wait_for).await?;
    // A shard begins before the node publishes the image that made it the leader. An older image may lack a topic of
    // the transaction, which would count as deleted and get no marker.
    leadership.appears_in(service.cluster.published()).await;
    let index = leadership.partition.topic_partition().partition;
    let leader_epoch = leadership.leader_epoch;
    let marker = Marker {
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        result,
        coordinator_epoch: leader_epoch.0,
        has_raised_epoch: version == TransactionVersion::V2,
    };
    loop {
        match deliver(service, marker, partitions.clone()).await {
            Ok(()) => break,
            Err(Fenced::Producer) => {
                tracing::warn!(
                    code = "transaction-marker-fenced",
                    transactional_id = &*transactional_id,
                    "partition rejected a transaction marker: it has a newer producer epoch"
                );
                break;
            }
            Err(Fenced::Coordinator) => {
                timer::sleep(FENCED_PAUSE).await;
                tracing::warn!(
                    code = "transaction-marker-fenced",
                    transactional_id = &*transactional_id,
                    "partition rejected a transaction marker: it has a newer coordinator epoch"
                );
            }
        }
    }
    let hosted = service.coordinators.transactions.of_partition(index)?;
    if hosted.leadership().leader_epoch != leader_epoch {
        return Err(ErrorCode::NotCoordinator);
    }
    hosted.operate(|coordinator, now| coordinator.complete(&transactional_id, now))
}
