//! The world of moves with automatic balancing: its options, and what must hold once the faults and the clients have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerId, SeededEntropy};
use ottla_metadata::{AlterConfigs, ConfigChange, ConfigResource, Image, ResourceChange};
use ottla_net::timer;
use ottla_protocol::findings::Findings;
use ottla_protocol::messages::DescribeLogDirsRequest;

use crate::client::Operator;
use crate::nemesis::Fault;
use crate::options::{Options, one_of};
use crate::world::World;

/// The time without a change after which balancing has ended. It is longer than all its waits, and than those of retention.
const QUIET: Duration = Duration::from_secs(20);
const BALANCED_WITHIN: Duration = Duration::from_secs(900);
const POLL: Duration = Duration::from_millis(100);

/// The time for which each node is down in the rolling restart.
const DOWNTIME: Duration = Duration::from_secs(3);

/// The replicas of each partition, by its name.
type Assignment = BTreeMap<String, BTreeSet<BrokerId>>;

pub(crate) fn draw_options(entropy: &SeededEntropy, nodes: u8) -> Options {
    let mut options = Operator::with_moves(Options::draw(entropy, nodes));
    options.topics[0].partitions += 3;
    options.node.settings.extend([
        "auto.balance.enable=true".to_owned(),
        "auto.balance.interval.ms=400".to_owned(),
        "auto.balance.tolerance.bytes=0".to_owned(),
        "log.segment.delete.delay.ms=1000".to_owned(),
        format!("auto.balance.broker.timeout.ms={}", one_of(entropy, &[0, 2000, 8000])),
        format!("auto.balance.throttled.rate={}", one_of(entropy, &[100_000, 10_000_000])),
    ]);
    options
}

/// An operator's move to a node that never returns would never end.
pub(crate) fn has_operator(options: &Options) -> bool {
    !options.faults.contains(&Fault::LoseMachine)
}

/// Judges the balance, and returns how often each outcome has occurred.
pub(crate) async fn finish(world: &mut World) -> BTreeMap<&'static str, usize> {
    let has_lost_node = world.nodes.iter().any(|node| !node.is_running());
    let is_even = check(world, has_lost_node).await.inspect_err(|what| world.journal.violation(format_args!("{what}")));
    [("brokers within 10 %", is_even == Ok(true)), ("a broker that is gone", has_lost_node)]
        .map(|(name, is)| (name, usize::from(is)))
        .into()
}

async fn check(world: &mut World, has_lost_node: bool) -> Result<bool, String> {
    let balanced = timer::timeout(BALANCED_WITHIN, wait_until_quiet(world)).await;
    let balanced = balanced.map_err(|_| format!("balancing does not end: {:?}", image(world).balancing_status()))?;
    let is_even = Census::take(world).await?.judge(&balanced)?;

    // With a voter gone, a restart takes the quorum away.
    if !has_lost_node {
        timer::timeout(BALANCED_WITHIN, restart_in_turn(world, &balanced))
            .await
            .map_err(|_| "the rolling restart does not end")??;
    }
    Ok(is_even)
}

async fn wait_until_quiet(world: &World) -> Assignment {
    let (mut last, mut since) = (Assignment::new(), timer::now());
    while timer::now() < since + QUIET {
        let now = assignment(world);
        if now != last || !is_in_sync(world) {
            (last, since) = (now, timer::now());
        }
        timer::sleep(POLL).await;
    }
    last
}

async fn restart_in_turn(world: &mut World, balanced: &Assignment) -> Result<(), String> {
    let changes =
        vec![ConfigChange { name: "auto.balance.broker.timeout.ms".to_owned(), value: Some("900000".to_owned()) }];
    let resources = vec![ResourceChange { resource: ConfigResource::ClusterDefault, changes, based_on: None }];
    let submissions = world.nodes[0].running().expect("all nodes run").submissions();
    submissions.submit(AlterConfigs { resources, validate_only: false }).await.map_err(|error| error.to_string())?;
    drop(submissions);

    for index in 0..world.nodes.len() {
        world.nodes[index].stop().await;
        expect_no_move(world, balanced).await?;
        world.nodes[index].start().await.map_err(|error| format!("{error:#}"))?;
        expect_no_move(world, balanced).await?;
    }
    Ok(())
}

async fn expect_no_move(world: &World, balanced: &Assignment) -> Result<(), String> {
    let until = timer::now() + DOWNTIME;
    while timer::now() < until || !is_in_sync(world) {
        if assignment(world) != *balanced {
            return Err(format!("a rolling restart moves replicas: {:?}", image(world).balancing_status()));
        }
        timer::sleep(POLL).await;
    }
    Ok(())
}

fn image(world: &World) -> Arc<Image> {
    let images = world.nodes.iter().filter_map(|node| Some(node.running()?.image()));
    images.max_by_key(|image| image.metadata_offset).expect("a node runs")
}

fn assignment(world: &World) -> Assignment {
    let mut assignment = Assignment::new();
    for topic in image(world).topics.iter() {
        for (index, partition) in topic.indexed_partitions() {
            assignment.insert(format!("{}-{index}", topic.name), partition.replicas.iter().copied().collect());
        }
    }
    assignment
}

/// True if nothing moves, and the running nodes have caught up.
fn is_in_sync(world: &World) -> bool {
    let image = image(world);
    let mut partitions = image.topics.iter().flat_map(|topic| &topic.partitions).filter(|it| it.leader.is_some());
    let is_down = |id: &BrokerId| !world.nodes[id.0 as usize - 1].is_running();
    partitions.all(|it| !it.is_moving() && it.replicas.iter().all(|id| it.isr.contains(id) || is_down(id)))
}

/// The reports of the running brokers.
#[derive(Default)]
struct Census {
    running: BTreeSet<BrokerId>,
    /// The size of each partition's largest replica.
    sizes: BTreeMap<String, i64>,
    /// The partitions that must not move.
    in_doubt: BTreeSet<String>,
}

impl Census {
    async fn take(world: &mut World) -> Result<Census, String> {
        world.renew_clients();
        let (mut client, mut census) = (world.cluster_client(), Census::default());
        let request = Findings::request(DescribeLogDirsRequest::default().with_topics(None));
        for index in (0..world.nodes.len()).filter(|index| world.nodes[*index].is_running()) {
            census.running.insert(BrokerId(index as i32 + 1));
            for log_dir in
                client.call_node(index, 4, &request, QUIET).await.map_err(|error| format!("{error:?}"))?.results
            {
                census.in_doubt.extend(Findings::of(&log_dir).damaged_partitions().map(str::to_owned));
                for (topic, replica) in
                    log_dir.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it)))
                {
                    let size =
                        census.sizes.entry(format!("{}-{}", topic.name.as_str(), replica.partition_index)).or_default();
                    *size = replica.partition_size.max(*size);
                }
            }
        }

        for topic in image(world).topics.iter() {
            let unsettled = topic.indexed_partitions().filter(|(_, partition)| !partition.is_settled());
            census.in_doubt.extend(unsettled.map(|(index, _)| format!("{}-{index}", topic.name)));
        }
        Ok(census)
    }

    /// Returns true if the brokers are within 10 %. Errors: one move or one exchange would bring two of them there, or much closer.
    fn judge(&self, assignment: &Assignment) -> Result<bool, String> {
        let movable = || assignment.iter().filter(|(name, _)| !self.in_doubt.contains(*name));
        if let Some((name, replicas)) = movable().find(|(_, replicas)| !replicas.is_subset(&self.running)) {
            return Err(format!("{name} stays on a broker that is gone: {replicas:?}"));
        }

        let size = |name: &String| self.sizes.get(name).copied().unwrap_or(0);
        let load = |id| {
            assignment.iter().filter(|(_, replicas)| replicas.contains(id)).map(|(name, _)| size(name)).sum::<i64>()
        };
        let only_on = |one, other| {
            movable().filter(move |(_, it)| it.contains(one) && !it.contains(other)).map(|(name, _)| size(name))
        };
        let are_close = |one: i64, other: i64| one.max(other) * 10 <= one.min(other) * 11;

        let mut is_even = true;
        for (full, empty) in self.running.iter().flat_map(|full| self.running.iter().map(move |empty| (full, empty))) {
            let (most, least) = (load(full), load(empty));
            if most <= least || are_close(most, least) {
                continue;
            }
            is_even = false;

            let mut shifts =
                only_on(full, empty).flat_map(|given| only_on(empty, full).chain([0]).map(move |it| given - it));
            if shifts.any(|it| are_close(most - it, least + it))
                || only_on(full, empty).any(|it| it > 0 && 2 * it <= most - least)
            {
                return Err(format!(
                    "broker {full} keeps {most} bytes and {empty} has {least}: {assignment:?}, {:?}",
                    self.sizes
                ));
            }
        }
        Ok(is_even)
    }
}
