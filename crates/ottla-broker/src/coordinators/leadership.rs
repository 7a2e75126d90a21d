//! [`Leadership`]: decides when clients may see a coordinator's reply.
//!
//! That is once the high watermark has passed all records that the reply depends on, and while the node still leads in
//! the same epoch.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{LeaderEpoch, Offset};
use ottla_metadata::Image;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_replica::Partition;

use crate::PublishedImage;

/// A reply that no client may see before the high watermark has reached `wait_for`.
#[derive(Debug)]
pub struct Unacknowledged<R> {
    reply: R,
    wait_for: Offset,
}

impl<R> Unacknowledged<R> {
    /// A reply that clients may see once the high watermark reaches `wait_for`.
    pub fn new(reply: R, wait_for: Offset) -> Unacknowledged<R> {
        Unacknowledged { reply, wait_for }
    }

    /// Takes the reply. The caller has checked [`Leadership::is_acknowledged`], or waits for the high watermark itself.
    pub fn into_inner(self) -> R {
        self.reply
    }
}

/// This node's leadership of a coordinator's partition, in one epoch.
#[derive(Clone, Debug)]
pub struct Leadership {
    /// The partition that holds the shard.
    pub partition: Arc<Partition>,
    /// The epoch in which this node leads it.
    pub leader_epoch: LeaderEpoch,
    /// The longest time that a reply waits for the high watermark (`offsets.commit.timeout.ms`).
    pub(crate) acknowledgement_timeout: Duration,
}

impl Leadership {
    /// Returns true while the node leads the partition in this epoch.
    pub(crate) fn lasts(&self) -> bool {
        self.partition.leader_epoch().is_ok_and(|epoch| epoch == self.leader_epoch)
    }

    /// Returns true if clients may see `reply` now.
    pub(crate) fn is_acknowledged<R>(&self, reply: &Unacknowledged<R>) -> bool {
        self.partition.high_watermark() >= reply.wait_for && self.lasts()
    }

    /// Waits until the node has published the image that made it the leader, or a later one.
    pub(crate) async fn appears_in(&self, published: &PublishedImage) {
        let topic_id = self.partition.topic_id();
        let index = self.partition.topic_partition().partition;
        let leader_epoch = self.leader_epoch;
        let has_leadership =
            move |image: &Image| image.partition(topic_id, index).is_some_and(|it| it.leader_epoch >= leader_epoch);
        published.satisfies(has_leadership).await;
    }

    /// Waits until clients may see `reply`, and returns it. Errors: NOT_COORDINATOR if the node has ceased to lead; as
    /// in Kafka, COORDINATOR_NOT_AVAILABLE after `offsets.commit.timeout.ms`.
    pub async fn acknowledged<R>(&self, reply: Unacknowledged<R>) -> Result<R, ErrorCode> {
        let reached = timer::timeout(self.acknowledgement_timeout, self.reaches(reply.wait_for)).await;
        reached.unwrap_or(Err(ErrorCode::CoordinatorNotAvailable)).map(|()| reply.reply)
    }

    /// Waits until the high watermark has reached `offset`, without a deadline. Errors: NOT_COORDINATOR if the node has
    /// ceased to lead.
    pub async fn reaches(&self, offset: Offset) -> Result<(), ErrorCode> {
        loop {
            // The wait is created before the checks, so that it does not miss an interruption between them and the
            // await. The high watermark is read first: that of a later epoch may count other records.
            let wait = self.partition.wait_for_high_watermark(offset);
            let is_reached = self.partition.high_watermark() >= offset;
            if !self.lasts() {
                return Err(ErrorCode::NotCoordinator);
            }
            if is_reached {
                return Ok(());
            }
            let _ = wait.await;
        }
    }
}
