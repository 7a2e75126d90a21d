//! The operator's part after the loss of a machine.
//!
//! A power cut can tear the unsynced end of a log in the middle, which recovery cannot tell from lost records. If that
//! happens to all in-sync survivors, the partition waits for the lost machine until an operator elects a leader. The
//! judges still demand every acknowledged record.

use std::path::PathBuf;
use std::time::Duration;

use ottla_base::{BrokerId, PartitionIndex};
use ottla_metadata::{ElectLeaders, ElectionReason, Partition, Topic};
use ottla_net::timer;
use ottla_storage::disk::read_file;

use crate::node::SimNode;
use crate::world::World;

/// The time for which the cluster is left to itself, and then the time for which the operator retries.
const PATIENCE: Duration = Duration::from_secs(15);

/// Time between two looks at the metadata.
const INTERVAL: Duration = Duration::from_millis(250);

/// Ends the wait of partitions with torn logs for the broker `lost`. Takes no time if there are none.
pub(super) async fn elect_leaders(world: &World, lost: BrokerId) {
    let began_at = timer::now();
    while began_at.elapsed() < 2 * PATIENCE {
        let mut is_settled = true;
        for machine in &world.nodes {
            let Some(node) = machine.running() else { continue };
            let image = node.image();
            for topic in image.topics.iter() {
                let waiting = topic.indexed_partitions().filter(|(_, partition)| waits_for(partition, lost));
                for (index, partition) in waiting.filter(|(index, _)| is_torn(machine, topic, *index)) {
                    is_settled = false;
                    if began_at.elapsed() > PATIENCE && partition.candidates.len() == partition.replicas.len() - 1 {
                        world.journal.trace(format_args!("the operator elects a leader of {}-{index}", topic.name));
                        if topic.name.as_str() == "__transaction_state" {
                            world.journal.expire_transactional_ids();
                        }
                        let partitions = Some(vec![(topic.topic_id, index)]);
                        let request = ElectLeaders { reason: ElectionReason::Unclean, partitions };
                        _ = timer::timeout(PATIENCE, node.submissions().submit(request)).await;
                    }
                }
            }
        }
        if is_settled {
            return;
        }
        timer::sleep(INTERVAL).await;
    }
}

/// With cached acks, an election could lose records.
fn waits_for(partition: &Partition, lost: BrokerId) -> bool {
    partition.durable_acks && partition.replicas.contains(&lost) && partition.leader.is_none_or(|leader| leader == lost)
}

fn is_torn(machine: &SimNode, topic: &Topic, index: PartitionIndex) -> bool {
    ["/data", "/more"].into_iter().any(|log_dir| {
        let path = PathBuf::from(format!("{log_dir}/{}-{index}/partition.metadata", topic.name));
        matches!(read_file(&**machine.disk(), &path, 4096), Ok(Some(text)) if text.ends_with(b"suspect: true"))
    })
}
