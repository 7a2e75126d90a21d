//! A streams group whose threads come and go, while its coordinator crashes or is cut off.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_base::Entropy;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::streams_group_heartbeat_request::{Subtopology, TaskIds, TopicInfo, Topology};
use ottla_protocol::messages::{
    FindCoordinatorRequest, GroupId, StrBytes, StreamsGroupHeartbeatRequest, TopicName,
    streams_group_heartbeat_response,
};

use super::cluster::{Cluster, TOPIC, check, run};

const GROUP: &str = "counter";
const NODES: [i32; 3] = [1, 2, 3];

/// The size of the repartition topic. With the one task that reads the source topic, there is one more task than this.
const PARTITIONS: i32 = 5;

/// No session ends in a run, so a member that is fenced or unknown has been told what a failover took back.
const SETTINGS: [&str; 5] = [
    "offsets.topic.num.partitions=1",
    "group.streams.num.standby.replicas=1",
    "group.streams.assignment.interval.ms=0",
    "group.streams.session.timeout.ms=3600000",
    "group.streams.max.session.timeout.ms=3600000",
];

/// Subtopology ids with partition numbers.
type Tasks = BTreeSet<(String, i32)>;

/// A stream thread. The first letter of its name is its process.
#[derive(Debug, Default)]
struct Thread {
    name: &'static str,
    /// 0 while it joins, and -1 while it leaves.
    epoch: i32,
    active: Tasks,
    standby: Tasks,
    coordinator: Option<i32>,
}

#[test]
fn no_task_of_a_streams_group_runs_twice_across_failovers() {
    run(async |cluster| {
        for id in NODES {
            cluster.node(id).settings_mut().extend(SETTINGS.map(str::to_owned));
        }
        cluster.start(&NODES).await;
        cluster.create_topic(&NODES, 2).await;
        let mut threads = ["a1", "a2", "b1", "c1"].map(|name| Thread { name, ..Thread::default() });

        for round in 0..4 {
            settle(cluster, &mut threads).await;
            let victim = threads[0].coordinator.expect("it has just answered");
            let others = Vec::from_iter(NODES.into_iter().filter(|id| *id != victim));

            churn(cluster, &mut threads, 10).await;
            if round % 2 == 0 {
                cluster.cut(victim, &others);
                churn(cluster, &mut threads, 30).await;
                cluster.heal(victim, &others);
            } else {
                cluster.crash(&[victim]).await;
                churn(cluster, &mut threads, 30).await;
                cluster.start(&[victim]).await;
            }
        }
        settle(cluster, &mut threads).await;
    });
}

/// Has random threads send heartbeats, lose responses, leave and join again.
async fn churn(cluster: &mut Cluster, threads: &mut [Thread], steps: usize) {
    for _ in 0..steps {
        let entropy = &cluster.world.entropy;
        let (thread, is_lost) = (&mut threads[entropy.below(threads.len() as u64) as usize], entropy.one_in(6));
        if thread.epoch > 0 && entropy.one_in(4) {
            *thread = Thread { name: thread.name, epoch: -1, coordinator: thread.coordinator, ..Thread::default() };
        }

        thread.beat(cluster, is_lost).await;
        assert_exclusive(threads);
        timer::sleep(Duration::from_millis(100)).await;
    }
}

/// Sends heartbeats until all threads are in one epoch, with every task active and every state in a standby.
async fn settle(cluster: &mut Cluster, threads: &mut [Thread]) {
    for _ in 0..100 {
        let mut are_answered = true;
        for at in 0..threads.len() {
            are_answered &= threads[at].beat(cluster, false).await;
            assert_exclusive(threads);
        }

        let count = |of: fn(&Thread) -> &Tasks| threads.iter().map(|thread| of(thread).len() as i32).sum::<i32>();
        let is_complete = (count(|it| &it.active), count(|it| &it.standby)) == (1 + PARTITIONS, PARTITIONS);
        if are_answered && is_complete && threads.iter().all(|it| it.epoch == threads[0].epoch) {
            return;
        }
        timer::sleep(Duration::from_millis(300)).await;
    }
    panic!("the group does not settle: {threads:?}");
}

fn assert_exclusive(threads: &[Thread]) {
    let (mut active, mut in_process) = (BTreeSet::new(), BTreeSet::new());
    for thread in threads {
        assert!(thread.active.iter().all(|task| active.insert(task)), "an assignment was taken back: {threads:?}");
        let mut held = thread.active.iter().chain(&thread.standby);
        assert!(
            held.all(|task| in_process.insert((&thread.name[..1], task))),
            "an assignment was taken back: {threads:?}"
        );
    }
}

impl Thread {
    /// Returns true if the thread has got a response without an error.
    async fn beat(&mut self, cluster: &mut Cluster, is_lost: bool) -> bool {
        let Some(node) = self.find_coordinator(cluster).await else { return false };
        let Ok(response) = cluster.try_call(node, 1, &self.request()).await else {
            self.coordinator = None;
            return false;
        };
        match check(response.error_code) {
            Ok(()) if is_lost => return false,
            Ok(()) => self.epoch = response.member_epoch.max(0),
            // An earlier attempt to leave has succeeded.
            Err(ErrorCode::UnknownMemberId) if self.epoch == -1 => self.epoch = 0,
            Err(code) => {
                assert!(code.is_retriable(), "an assignment was taken back: {code} for {self:?}");
                self.coordinator = None;
                return false;
            }
        }

        if let (Some(active), Some(standby)) = (&response.active_tasks, &response.standby_tasks) {
            (self.active, self.standby) = (tasks_of(active), tasks_of(standby));
        }
        true
    }

    async fn find_coordinator(&mut self, cluster: &mut Cluster) -> Option<i32> {
        let running = Vec::from_iter(NODES.into_iter().filter(|id| cluster.node(*id).is_running()));
        if !self.coordinator.is_some_and(|id| running.contains(&id)) {
            let any = running[cluster.world.entropy.below(running.len() as u64) as usize];
            let found = cluster.try_call(any, 3, &FindCoordinatorRequest::default().with_key(GROUP.into())).await;
            self.coordinator = found.ok().map(|found| found.node_id.0).filter(|id| running.contains(id));
        }
        self.coordinator
    }

    fn request(&self) -> StreamsGroupHeartbeatRequest {
        let ids = |tasks: &Tasks| {
            let id = |(id, partition): &(String, i32)| {
                TaskIds::default().with_subtopology_id(id.clone().into()).with_partitions(vec![*partition])
            };
            Some(tasks.iter().map(id).collect())
        };
        StreamsGroupHeartbeatRequest::default()
            .with_group_id(GroupId(GROUP.into()))
            .with_member_id(self.name.into())
            .with_member_epoch(self.epoch)
            .with_rebalance_timeout_ms(i32::MAX)
            .with_process_id(Some(self.name[..1].into()))
            .with_topology((self.epoch == 0).then(topology))
            .with_active_tasks(ids(&self.active))
            .with_standby_tasks(ids(&self.standby))
            .with_warmup_tasks(Some(Vec::new()))
    }
}

fn topology() -> Topology {
    let name = |name: &'static str| TopicName(StrBytes::from_static_str(name));
    let source = Subtopology::default()
        .with_subtopology_id("0".into())
        .with_source_topics(vec![name(TOPIC)])
        .with_repartition_sink_topics(vec![name("shuffled")]);
    let counter = Subtopology::default()
        .with_subtopology_id("1".into())
        .with_repartition_source_topics(vec![
            TopicInfo::default().with_name(name("shuffled")).with_partitions(PARTITIONS),
        ])
        .with_state_changelog_topics(vec![TopicInfo::default().with_name(name("state"))]);
    Topology::default().with_subtopologies(vec![source, counter])
}

fn tasks_of(ids: &[streams_group_heartbeat_response::TaskIds]) -> Tasks {
    ids.iter()
        .flat_map(|ids| ids.partitions.iter().map(|partition| (ids.subtopology_id.to_string(), *partition)))
        .collect()
}
