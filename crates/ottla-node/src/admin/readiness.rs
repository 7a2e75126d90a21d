//! [`Readiness`]: signals to a rolling update that it may proceed to the next node.
//!
//! A node is ready once it has joined, has its vote if it is to have one, and its replicas have caught up. Later lag does not revoke that:
//! a load balancer would take a node away from clients for which it still leads.

use std::sync::atomic::{AtomicBool, Ordering};

use ottla_base::{BrokerId, Incarnation};
use ottla_broker::PublishedImage;
use ottla_metadata::{Image, Partition};

use crate::quorum::Quorum;

/// Remembers that the node has been ready.
#[derive(Debug)]
pub(crate) struct Readiness {
    /// The incarnation of the node, if it is one of several controllers.
    controller: Option<Incarnation>,
    was_ready: AtomicBool,
}

impl Readiness {
    /// The readiness of a node that has just joined `quorum`.
    pub(crate) fn of(quorum: &Quorum) -> Readiness {
        Readiness::new(quorum.is_one_of_several_controllers().then_some(quorum.incarnation))
    }

    fn new(controller: Option<Incarnation>) -> Readiness {
        Readiness { controller, was_ready: AtomicBool::new(false) }
    }

    /// Checks each image until the node is ready.
    pub(super) async fn follow(&self, published: &PublishedImage, node_id: BrokerId) {
        loop {
            let image = published.get();
            if self.obstacle(&image, node_id).is_none() {
                return;
            }
            published.reaches(image.metadata_offset + 1).await;
        }
    }

    /// The reason why a node that has joined is not ready; `None` if it is.
    pub(super) fn obstacle(&self, image: &Image, node_id: BrokerId) -> Option<String> {
        if self.was_ready.load(Ordering::Relaxed) {
            return None;
        }
        if image.awaits_restore() {
            return Some("the cluster is being restored: see `ottla backup status`".to_owned());
        }
        let own = image.controllers.get(&node_id).filter(|own| Some(own.incarnation) == self.controller);
        if self.controller.is_some() && own.is_none_or(|own| own.is_vote_due()) {
            return Some("the controller is catching up with the metadata quorum".to_owned());
        }
        let partitions = image.topics.iter().flat_map(|topic| &topic.partitions);
        let lagging = partitions.filter(|partition| lags(partition, node_id)).count();
        self.was_ready.store(lagging == 0, Ordering::Relaxed);
        (lagging > 0).then(|| format!("{lagging} replicas of this node are not in the ISR yet"))
    }
}

/// True if the partition's redundancy waits for this node. A replica that a reassignment adds or removes is beyond that.
fn lags(partition: &Partition, node_id: BrokerId) -> bool {
    let is_in = |replicas: &[BrokerId]| replicas.contains(&node_id);
    is_in(&partition.replicas) && !is_in(&partition.isr) && !is_in(&partition.adding) && !is_in(&partition.removing)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::testing::{image_of, partition};

    #[test]
    fn a_node_is_ready_once_its_replicas_have_caught_up_and_stays_so() {
        let with_isr = |isr: &[i32]| image_of(&[partition(Some(1), &[1, 2], isr), partition(Some(1), &[1, 3], &[1])]);
        let unregistered = Readiness::new(Some(Incarnation(ottla_base::Uuid::ZERO)));
        assert!(unregistered.obstacle(&with_isr(&[1, 2]), BrokerId(2)).is_some());
        let readiness = Readiness::new(None);
        let obstacle = |isr: &[i32]| readiness.obstacle(&with_isr(isr), BrokerId(2));
        assert_eq!(obstacle(&[1]).as_deref(), Some("1 replicas of this node are not in the ISR yet"));
        assert_eq!(obstacle(&[1, 2]), None);
        assert_eq!(obstacle(&[1]), None);
    }
}
