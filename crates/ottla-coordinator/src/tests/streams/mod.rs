//! Streams groups (KIP-1071), and the tools that their stories share.

mod assignor;
mod histories;
mod members;
mod topologies;

use std::sync::Arc;

use crate::testing::{Coordinator, GROUP, REBALANCE, TestCluster, committing, config, partition};
use crate::{
    CommitOffsets, Config, DescribedStreamsGroup, Error, InternalTopic, Role, StreamsHeartbeat, StreamsReply,
    Subtopology, Task, Tasks, Topology,
};

/// A coordinator in a cluster that has the topics of [`counting`], with two partitions each.
struct World {
    coordinator: Coordinator,
    cluster: Arc<TestCluster>,
    config: Config,
}

impl World {
    fn new() -> World {
        let cluster = Arc::new(TestCluster::default());
        let config = Config { cluster: cluster.clone(), ..config() };
        for name in ["orders", "shuffled", "state"] {
            cluster.put(name, 2);
        }
        World { coordinator: Coordinator::new().fail_over_with(config.clone()), cluster, config }
    }

    fn fail_over(self) -> World {
        World { coordinator: self.coordinator.fail_over_with(self.config.clone()), ..self }
    }

    fn send(&mut self, request: &StreamsHeartbeat) -> Result<StreamsReply, Error> {
        let began_at = self.coordinator.shard.list_groups().wait_for;
        let outcome = self.coordinator.shard.streams_heartbeat(request, self.coordinator.now);

        let end = self.coordinator.shard.list_groups().wait_for;
        assert!(outcome.wait_for == end || began_at == end, "a response waits for its own records");
        self.coordinator.shard.assert_replays(self.coordinator.now);
        outcome.response
    }

    /// Sends a heartbeat that must succeed. Returns the member's epoch, and its tasks as in [`tasks`] or `unchanged`.
    #[track_caller]
    fn beat(&mut self, request: &StreamsHeartbeat) -> (i32, String) {
        let reply = self.send(request).unwrap();
        (reply.member_epoch, reply.tasks.as_ref().map_or("unchanged".to_owned(), text_of))
    }

    fn commit(&mut self, member_id: &str, epoch: i32, topic: &str, index: i32) -> Result<(), Error> {
        let member_id = member_id.to_owned();
        let request = CommitOffsets { member_id, generation_id: epoch, ..committing(partition(topic, index), 7) };
        self.coordinator.commit(&request).map(drop)
    }

    fn describe(&self) -> DescribedStreamsGroup {
        self.coordinator.shard.describe_streams_group(GROUP).response.unwrap()
    }

    fn state(&self) -> &'static str {
        self.describe().state.as_str()
    }
}

fn internal(name: &str) -> InternalTopic {
    InternalTopic { name: name.into(), ..InternalTopic::default() }
}

/// A subtopology without state that reads `sources` and the repartition topics `reads`, and writes the repartition topics `writes`.
fn subtopology(id: &str, sources: &[&str], reads: &[&str], writes: &[&str]) -> Subtopology {
    Subtopology {
        id: id.into(),
        source_topics: sources.iter().copied().map(Arc::from).collect(),
        repartition_sources: reads.iter().copied().map(internal).collect(),
        repartition_sinks: writes.iter().copied().map(Arc::from).collect(),
        ..Subtopology::default()
    }
}

/// `orders` ─► subtopology 0 ─► `shuffled` ─► subtopology 1, whose changelog is `state`.
fn counting() -> Vec<Subtopology> {
    let counter =
        Subtopology { changelog_topics: vec![internal("state")], ..subtopology("1", &[], &["shuffled"], &[]) };
    vec![subtopology("0", &["orders"], &[], &["shuffled"]), counter]
}

/// The join of a member that runs [`counting`]. The first letter of its id names its process.
fn joining(member_id: &str) -> StreamsHeartbeat {
    joining_with(member_id, counting())
}

fn joining_with(member_id: &str, subtopologies: Vec<Subtopology>) -> StreamsHeartbeat {
    StreamsHeartbeat {
        rebalance_timeout_ms: Some(REBALANCE.as_millis() as i32),
        topology: Some(Arc::new(Topology { epoch: 0, subtopologies })),
        process_id: Some(member_id[..1].into()),
        ..running(member_id, 0, "")
    }
}

/// A heartbeat that names no tasks.
fn staying(member_id: &str, member_epoch: i32) -> StreamsHeartbeat {
    StreamsHeartbeat { group_id: GROUP.to_owned(), member_id: member_id.into(), member_epoch, ..Default::default() }
}

fn running(member_id: &str, member_epoch: i32, owned: &str) -> StreamsHeartbeat {
    StreamsHeartbeat { owned: Some(tasks(owned)), ..staying(member_id, member_epoch) }
}

/// Reads tasks such as `0_1 (1_0)`, in which standbys are in parentheses.
fn tasks(text: &str) -> Tasks {
    Tasks::from_iter(text.split_whitespace().map(|word| {
        let (subtopology, partition) = word.trim_matches(['(', ')']).split_once('_').unwrap();
        let role = if word.starts_with('(') { Role::Standby } else { Role::Active };
        (Task { subtopology: subtopology.into(), partition: partition.parse().unwrap() }, role)
    }))
}

fn text_of(tasks: &Tasks) -> String {
    let words = tasks.iter().map(|(Task { subtopology, partition }, role)| match role {
        Role::Active => format!("{subtopology}_{partition}"),
        Role::Standby => format!("({subtopology}_{partition})"),
    });
    Vec::from_iter(words).join(" ")
}
