//! [`StreamThread`]: a member of a streams group (KIP-1071). It stalls, leaves and dies at random while faults are injected, and ends
//! once all tasks run.
//!
//! Its application reads the world's topics, and counts their keys behind a repartition topic.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ottla_base::Entropy;
use ottla_net::timer;
use ottla_protocol::messages::streams_group_heartbeat_request::{Subtopology, TaskIds, TopicInfo, Topology};
use ottla_protocol::messages::{GroupId, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use testkit::requests::topic_name;

use super::TopicPartition;
use super::coordinator::{Coordinator, MemberIdentity, Refusal};
use super::holdings::{Holdings, Role, Task, ThreadId};
use crate::group_options::{APPLICATION, ApplicationPlan, STREAMS_HEARTBEAT_INTERVAL, STREAMS_LEASE, ThreadPlan};

/// The subtopology that reads the world's topics, and the one with the state.
const READER: &str = "0";
const COUNTER: &str = "1";

/// The size of the repartition topic.
const COUNTERS: usize = 3;

/// The epochs with which a member joins and leaves, and with which a static member leaves for a while.
const JOIN: i32 = 0;
const LEAVE: i32 = -1;
const PAUSE: i32 = -2;

type Tasks = BTreeMap<Task, Role>;

/// A thread of a Kafka Streams application.
pub(crate) struct StreamThread {
    coordinator: Coordinator,
    holdings: Holdings,
    id: ThreadId,
    /// The session timeout, which is also the rebalance timeout.
    timeout: Duration,
    inputs: Vec<TopicPartition>,
    identity: MemberIdentity,
    /// The tasks of the last response that had any.
    assigned: Tasks,
    /// Those, and the ones that it has not closed yet.
    owned: Tasks,
    /// The tasks that the coordinator knows it to own.
    reported: Option<Tasks>,
}

impl StreamThread {
    /// Creates a thread that has not joined yet.
    pub(crate) fn new(
        coordinator: Coordinator,
        holdings: Holdings,
        application: &ApplicationPlan,
        plan: &ThreadPlan,
    ) -> StreamThread {
        let context = &coordinator.context;
        let inputs = context.partitions().into_iter().map(|it| TopicPartition::shared(&context.topics, it)).collect();
        let instance_id = plan.is_static.then(|| context.name.clone());
        let identity = MemberIdentity { member_id: context.name.clone(), instance_id, generation: JOIN };

        StreamThread {
            coordinator,
            holdings,
            id: plan.id,
            timeout: application.timeout,
            inputs,
            identity,
            assigned: Tasks::new(),
            owned: Tasks::new(),
            reported: None,
        }
    }

    pub(crate) fn address(&self) -> IpAddr {
        self.coordinator.context.address()
    }

    pub(crate) async fn run(mut self) {
        let readers = self.inputs.iter().map(|input| input.partition as usize + 1).max().unwrap_or_default();
        loop {
            timer::sleep(STREAMS_HEARTBEAT_INTERVAL).await;
            if !self.coordinator.context.is_healed() {
                self.act_erratically().await;
            } else if self.holdings.has_settled(readers + COUNTERS, COUNTERS) {
                break;
            }
            self.work().await;
        }

        while matches!(self.leave(LEAVE).await, Err(Refusal::NoAnswer | Refusal::NotNow)) {
            self.coordinator.back_off().await;
        }
    }

    /// Sends a heartbeat. Sometimes it also commits, and closes the tasks that it is to give up.
    async fn work(&mut self) {
        match self.heartbeat().await {
            Ok(()) => {}
            // A join that arrives late would take the tasks of its retry, as in Kafka.
            Err(Refusal::NoAnswer) if self.identity.generation == JOIN => self.restart(),
            Err(Refusal::NoAnswer | Refusal::NotNow) => {}
            Err(_) => self.reset(),
        }
        if self.one_in(3) {
            self.commit().await;
        }
        if self.one_in(2) {
            self.close_revoked();
        }
    }

    async fn heartbeat(&mut self) -> Result<(), Refusal> {
        let is_news = self.reported.take().as_ref() != Some(&self.owned);
        let request = self.request(is_news);
        let begun = self.coordinator.context.journal.elapsed();
        let response = self.coordinator.streams_heartbeat(&request).await?;

        self.reported = Some(self.owned.clone());
        self.identity.generation = response.member_epoch;
        if let Some(tasks) = tasks_of(&response) {
            let context = &self.coordinator.context;
            context.journal.trace(format_args!("{:?} is assigned {tasks:?}", self.identity));
            self.assigned = tasks;
        }

        // While it has tasks to give up, its rebalance timeout runs, which no heartbeat renews.
        if self.owned.keys().all(|task| self.assigned.contains_key(task)) {
            self.assigned
                .iter()
                .for_each(|(task, role)| self.holdings.hold(self.id, task, *role, begun + STREAMS_LEASE));
        }
        let standbys = self.assigned.iter().filter(|(_, role)| **role == Role::Standby);
        standbys.for_each(|(task, _)| self.holdings.demote(self.id, task));
        self.owned.extend(self.assigned.clone());
        Ok(())
    }

    /// Commits and fetches the offsets of the world's topics that it reads.
    async fn commit(&mut self) {
        let task = |input: &TopicPartition| (READER.to_owned(), input.partition);
        let read = Vec::from_iter(self.inputs.iter().filter(|input| self.owned.contains_key(&task(input))).cloned());
        if read.is_empty() {
            return;
        }

        let begun = self.coordinator.context.journal.elapsed();
        if self.coordinator.commit(Some(&self.identity), &read, None).await.is_ok() {
            read.iter().for_each(|input| self.holdings.check_commit(self.id, &task(input), begun));
        }
        // The history has the result.
        let _ = self.coordinator.fetch(&read, false).await;
    }

    async fn act_erratically(&mut self) {
        match self.coordinator.context.entropy.below(100) {
            // The thread stalls, and then commits as if nothing had happened.
            0..2 => {
                self.rest().await;
                self.commit().await;
            }
            2..5 => {
                let _ = self.leave(if self.identity.instance_id.is_some() { PAUSE } else { LEAVE }).await;
                self.restart();
                self.rest().await;
            }
            5 => {
                self.coordinator.context.cluster.close();
                self.restart();
                self.rest().await;
            }
            6 => self.reset(),
            _ => {}
        }
    }

    async fn leave(&mut self, epoch: i32) -> Result<(), Refusal> {
        self.reset();
        self.identity.generation = epoch;
        self.coordinator.streams_heartbeat(&self.request(true)).await.map(drop)
    }

    /// Closes all tasks, in order to join again with the same member id.
    fn reset(&mut self) {
        self.assigned.clear();
        self.close_revoked();
        self.identity.generation = JOIN;
        self.reported = None;
    }

    /// Closes all tasks, in order to join as a new member.
    fn restart(&mut self) {
        self.reset();
        self.identity.member_id = format!("{}-{}", self.coordinator.context.name, self.coordinator.ledger.number());
    }

    fn close_revoked(&mut self) {
        for (task, _) in self.owned.extract_if(.., |task, _| !self.assigned.contains_key(task)) {
            self.holdings.release(self.id, &task);
        }
    }

    fn one_in(&self, n: u64) -> bool {
        self.coordinator.context.entropy.one_in(n)
    }

    /// Sleeps for longer than the session half of the time.
    async fn rest(&self) {
        let ms = self.coordinator.context.entropy.below(2 * self.timeout.as_millis() as u64);
        timer::sleep(Duration::from_millis(ms)).await;
    }

    fn request(&self, names_tasks: bool) -> StreamsGroupHeartbeatRequest {
        let id = |((subtopology, partition), _): (&Task, _)| {
            TaskIds::default().with_subtopology_id(subtopology.clone().into()).with_partitions(vec![*partition])
        };
        let ids = |role| names_tasks.then(|| self.owned.iter().filter(|(_, it)| **it == role).map(id).collect());

        StreamsGroupHeartbeatRequest::default()
            .with_group_id(GroupId(APPLICATION.into()))
            .with_member_id(self.identity.member_id.clone().into())
            .with_instance_id(self.identity.instance_id.clone().map(Into::into))
            .with_member_epoch(self.identity.generation)
            .with_rebalance_timeout_ms(self.timeout.as_millis() as i32)
            .with_process_id(Some(self.id.process.to_string().into()))
            .with_topology((self.identity.generation == JOIN).then(|| self.topology()))
            .with_active_tasks(ids(Role::Active))
            .with_standby_tasks(ids(Role::Standby))
            .with_warmup_tasks(names_tasks.then(Vec::new))
    }

    fn topology(&self) -> Topology {
        let sources = self.inputs.iter().filter(|input| input.partition == 0).map(|input| topic_name(&input.topic));
        let reader = Subtopology::default()
            .with_subtopology_id(READER.into())
            .with_source_topics(sources.collect())
            .with_repartition_sink_topics(vec![topic_name("shuffled")]);

        let internal = |name| TopicInfo::default().with_name(topic_name(name));
        let counter = Subtopology::default()
            .with_subtopology_id(COUNTER.into())
            .with_repartition_source_topics(vec![internal("shuffled").with_partitions(COUNTERS as i32)])
            .with_state_changelog_topics(vec![internal("counts")]);
        Topology::default().with_subtopologies(vec![reader, counter])
    }
}

/// The tasks in a response; `None` if they have not changed.
fn tasks_of(response: &StreamsGroupHeartbeatResponse) -> Option<Tasks> {
    let mut tasks = Tasks::new();
    for (role, listed) in [(Role::Active, &response.active_tasks), (Role::Standby, &response.standby_tasks)] {
        for ids in listed.as_ref()? {
            tasks.extend(ids.partitions.iter().map(|partition| ((ids.subtopology_id.to_string(), *partition), role)));
        }
    }
    Some(tasks)
}
