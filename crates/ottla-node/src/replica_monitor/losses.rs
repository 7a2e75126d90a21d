//! Tells the in-sync replicas of a partition about its unacknowledged losses, so that the report outlives the disk on which
//! they were found.

use std::time::Duration;

use ottla_base::BrokerId;
use ottla_net::timer;
use ottla_peer::Repairs;
use ottla_replica::Replicas;

use crate::quorum::Quorum;

const INTERVAL: Duration = Duration::from_secs(1);

/// Repeats the reports until they are acknowledged, because any replica may be replaced meanwhile.
pub(super) async fn share(broker_id: BrokerId, replicas: &Replicas, quorum: &Quorum, repairs: &Repairs) {
    loop {
        timer::sleep(INTERVAL).await;

        for replica in replicas.all().into_iter().filter(|replica| !replica.losses().is_empty()) {
            let image = quorum.images().borrow().clone();
            let (topic_id, index) = (replica.topic_id(), replica.topic_partition().partition);
            let Some(partition) = image.partition(topic_id, index) else { continue };
            for target in partition.isr.iter().filter(|id| **id != broker_id) {
                repairs.report_losses(&image, *target, (topic_id, index), replica.losses()).await;
            }
        }
    }
}
