//! [`StableOffsets`]: watches how long open transactions hold up the readers of a topic.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use ottla_protocol::messages::ListOffsetsResponse;
use testkit::{Client, Cluster, requests, wait};

use super::support::PARTITIONS;

const LATEST: i64 = -1;

pub(crate) struct StableOffsets {
    nodes: Vec<SocketAddr>,
    topic: &'static str,
    /// For each partition, the last stable offset that is below the high watermark, and the time when it was first seen.
    held: [Option<(i64, Instant)>; PARTITIONS as usize],
    /// The longest time for which one of them has stood still.
    pub(crate) held_max: Duration,
}

impl StableOffsets {
    pub(crate) fn new(cluster: &mut Cluster, topic: &'static str) -> StableOffsets {
        let nodes = cluster.ids().map(|id| cluster.node(id).address()).collect();
        StableOffsets { nodes, topic, held: Default::default(), held_max: Duration::ZERO }
    }

    /// Asks the leaders. Returns true if all have answered, and no transaction is open.
    pub(crate) fn look(&mut self) -> bool {
        let mut settled = 0;
        for node in self.nodes.clone() {
            let Some([ends, stable]) = self.ask(node) else { continue };
            for (end, stable) in ends.topics[0].partitions.iter().zip(&stable.topics[0].partitions) {
                if end.error_code == 0 && stable.error_code == 0 {
                    settled += i32::from(stable.offset >= end.offset);
                    self.note(stable.partition_index, (stable.offset < end.offset).then_some(stable.offset));
                }
            }
        }
        settled == PARTITIONS
    }

    /// The high watermarks of the partitions that `node` leads, and then their last stable offsets.
    fn ask(&self, node: SocketAddr) -> Option<[ListOffsetsResponse; 2]> {
        let mut request = requests::list_offsets(self.topic, 0, LATEST);
        let first = request.topics[0].partitions[0].clone();
        request.topics[0].partitions = (0..PARTITIONS).map(|index| first.clone().with_partition_index(index)).collect();
        let mut client = Client::connect(node).ok()?;
        let ends = client.call(requests::LIST_OFFSETS_VERSION, &request).ok()?;
        let stable = client.call(requests::LIST_OFFSETS_VERSION, &request.with_isolation_level(1)).ok()?;
        Some([ends, stable])
    }

    fn note(&mut self, partition: i32, held_at: Option<i64>) {
        let held = &mut self.held[partition as usize];
        match *held {
            Some((offset, since)) if held_at == Some(offset) => self.held_max = self.held_max.max(since.elapsed()),
            _ => *held = held_at.map(|offset| (offset, wait::now())),
        }
    }
}
