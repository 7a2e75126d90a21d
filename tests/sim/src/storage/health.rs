//! Finds out if a cluster is whole, so that the next fault touches one of three sound replicas.

use std::time::Duration;

use ottla_controller::{QuorumRequest, QuorumResponse};
use ottla_net::timer;

use super::census::{Census, Record, in_bucket};
use super::survival::{acknowledged, deleted_below, directory_name};
use crate::invariants::Monitor;
use crate::world::World;

/// Checks that all replicas are in sync and all voters have caught up. All nodes must be running.
pub(super) async fn check_members(world: &World) -> Result<(), String> {
    for node in &world.nodes {
        for topic in node.running().expect("all nodes run").image().topics.iter() {
            for (index, partition) in topic.partitions.iter().enumerate() {
                let is_in_sync = |id| partition.isr.contains(id) || partition.adding.contains(id);
                if partition.leader.is_none() || !partition.replicas.iter().all(is_in_sync) {
                    return Err(format!("{}-{index} is not in sync: {partition:?}", topic.name));
                }
            }
        }
    }
    if world.options.has_own_controller() {
        return Ok(());
    }
    let submissions = world.nodes[0].running().expect("all nodes run").submissions();
    let response = timer::timeout(Duration::from_secs(1), submissions.ask_quorum(QuorumRequest::Describe)).await;
    let Ok(Ok(QuorumResponse::Description(quorum))) = response else { return Err("there is no quorum".to_owned()) };
    let current = quorum.voters.iter().filter(|voter| voter.log_end_offset >= Some(quorum.high_watermark));
    if current.count() == world.nodes.len() { Ok(()) } else { Err(format!("a voter is missing: {quorum:?}")) }
}

/// Checks that the in-sync replicas of a running node are intact, and have every acknowledged record.
pub(super) fn check_disk(world: &World, monitor: &Monitor, index: usize) -> Result<(), String> {
    let node = &world.nodes[index];
    let id = index as i32 + 1;
    let (census, in_bucket) = ([Census::of(node.disk())], in_bucket(world));
    let image = node.running().expect("all nodes run").image();
    for (partition, records) in acknowledged(world) {
        let topic = image.topics.by_name(&world.options.topics[partition.topic].name).ok_or("a topic is gone")?;
        let is_in_sync = topic.partitions[partition.partition as usize].isr.iter().any(|member| member.0 == id);
        let start = deleted_below(world, monitor, partition, &census);
        let local_start = census[0].first_offsets.get(&directory_name(world, partition)).copied().unwrap_or(0);
        let has = |it: &&Record| census[0].in_segments.contains(*it) || it.0 < local_start && in_bucket.contains(*it);

        // The last records may be in a write buffer.
        let last_written = records.iter().filter(has).map(|record| record.0).max();
        let is_buffered = |it: &Record| Some(it.0) > last_written && census[0].in_journal.contains(it);
        let missing = records.iter().filter(|record| record.0 >= start).find(|it| !has(it) && !is_buffered(it));
        if let Some((offset, _)) = missing.filter(|_| is_in_sync) {
            return Err(format!(
                "node {id} is in sync without offset {offset} of {}",
                directory_name(world, partition)
            ));
        }
    }
    // Nothing reads the deleted records at the start of a segment, so nothing repairs them.
    let corrupt = census[0].corrupt.iter().find(|path| !path.to_string_lossy().contains(crate::client::PRUNED));
    corrupt.map_or(Ok(()), |path| Err(format!("{} of node {id} is corrupt", path.display())))
}
