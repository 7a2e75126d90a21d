//! Worlds in which all nodes lose their power at once, under load.
//!
//! This file checks the leaders after the cut. Records and replicas are judged as in every run.

use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{Entropy, SeededEntropy};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::BrokerId;
use ottla_protocol::messages::metadata_response::MetadataResponsePartition;

use crate::client::cluster::ClusterClient;
use crate::client::messages;
use crate::journal::Event;
use crate::nemesis::Nemesis;
use crate::options::{Options, Promise, TopicPlan};
use crate::run::{Kind, Workload};
use crate::world::World;

/// Time limit for leaders. A partition may wait for a session, and then ten seconds for a better replica.
const SETTLED_WITHIN: Duration = Duration::from_secs(30);

/// Time between two looks at the metadata.
const INTERVAL: Duration = Duration::from_millis(250);

/// Draws the options of such a world. Each node leads a partition of each topic.
pub(crate) fn draw_options(entropy: &SeededEntropy, Workload { kind, nodes }: Workload) -> Options {
    let topic = |name: &str, promise| TopicPlan {
        name: name.to_owned(),
        partitions: nodes.into(),
        promise,
        is_replicated: true,
        configs: vec![("write.caching", (promise == Promise::Cached).to_string())],
    };
    let mut topics = vec![topic("durable", Promise::Durable)];
    // A partition with cached acks may wait for a lost node for ever, and could not be read at the end.
    topics.extend((kind == Kind::PowerCut).then(|| topic("cached", Promise::Cached)));
    let fault_duration = Duration::from_millis(500 + entropy.below(2500));
    let drawn = Options::draw(entropy, nodes);
    Options { topics, consumers: 1, admins: 0, misbehaving_clients: 0, faults: Vec::new(), fault_duration, ..drawn }
}

/// Lets the clients work, cuts the power of all nodes, and starts those that return.
pub(crate) async fn inject(world: &mut World, nemesis: &mut Nemesis, kind: Kind) {
    timer::sleep(world.options.fault_duration).await;
    if timer::timeout(SETTLED_WITHIN, next_acknowledgement(world)).await.is_err() {
        world.journal.violation(format_args!("the run proves nothing: no record is acknowledged before the power cut"));
    }
    world.journal.fault(format_args!("power cut of all nodes"));
    world.journal.power_cut();
    join_all(world.nodes.iter_mut().map(|node| Box::pin(node.crash()))).await;

    if kind == Kind::PowerCutWithLoss || !world.entropy.one_in(3) {
        let missing = world.entropy.below(world.nodes.len() as u64) as usize;
        start_without(world, nemesis, Some(missing)).await;
    }
    if kind == Kind::PowerCut {
        start_without(world, nemesis, None).await;
    }
}

/// Waits until a record is acknowledged with acks=all. A promise that was given too early is broken by a cut in this moment.
async fn next_acknowledgement(world: &World) {
    let seen = world.journal.with_log(|log| log.entries.len());
    let acknowledges = |event: &Event| match event {
        Event::SendEnded { sent, acks: -1, .. } => sent.iter().any(|sent| sent.offset.is_some()),
        _ => false,
    };
    while !world.journal.with_log(|log| log.entries[seen..].iter().any(|entry| acknowledges(&entry.event))) {
        timer::sleep(Duration::from_millis(1)).await;
    }
}

/// Starts all nodes but `missing`, and waits until each of them describes every partition as [settled](is_settled).
async fn start_without(world: &mut World, nemesis: &mut Nemesis, missing: Option<usize>) {
    nemesis.set_lost_machine(missing);
    Box::pin(nemesis.start_all(world)).await;
    let (mut client, begin) = (world.cluster_client(), timer::now());
    while let Err(what) = check_metadata(world, &mut client, missing).await {
        if begin.elapsed() > SETTLED_WITHIN {
            return world.journal.violation(format_args!("{SETTLED_WITHIN:?} after the start, {what}"));
        }
        timer::sleep(INTERVAL).await;
    }
}

async fn check_metadata(world: &World, client: &mut ClusterClient, missing: Option<usize>) -> Result<(), String> {
    let missing_id = missing.map(|index| BrokerId(index as i32 + 1));
    for node in (0..world.nodes.len()).filter(|node| Some(*node) != missing) {
        for TopicPlan { name, promise, partitions, .. } in &world.options.topics {
            let response = client.call_node(node, messages::METADATA, &messages::metadata(name), SETTLED_WITHIN).await;
            let response = response.map_err(|error| format!("node {node} does not answer: {error}"))?;
            let described = &response.topics[0].partitions;
            if described.iter().filter(|it| is_settled(it, *promise, missing_id)).count() != *partitions as usize {
                return Err(format!("node {node} describes {name} as {described:?}"));
            }
            let offline = described.iter().filter(|partition| partition.leader_id.0 < 0).count();
            world.journal.trace(format_args!("node {node} names {offline} offline partitions of {name}"));
        }
    }
    Ok(())
}

/// True if the partition has a leader, and does not wait for the missing replica. With cached acks it may instead be named as offline,
/// together with that replica.
///
/// Followers need not be in sync yet: on slow disks a producer without acks outruns them. They must be equal at the end of the run.
fn is_settled(partition: &MetadataResponsePartition, promise: Promise, missing: Option<BrokerId>) -> bool {
    let MetadataResponsePartition { error_code, leader_id, isr_nodes, offline_replicas, .. } = partition;
    if *error_code == ErrorCode::LeaderNotAvailable.code() {
        return promise == Promise::Cached && missing.is_some_and(|missing| *offline_replicas == [missing]);
    }
    isr_nodes.contains(leader_id) && missing.is_none_or(|missing| !isr_nodes.contains(&missing))
}
