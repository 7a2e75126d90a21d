//! [`Finale`]: the behaviour that a group must show once no more faults are injected. Each step has a deadline, and missing it is a
//! violation.
//!
//! ```text
//! new members join while the old ones are still counted ► the coordinator restarts and nothing changes ► a static member restarts without
//! a rebalance ► it dies, then another member, and the rest take over ► all members leave ► the coordinator restarts ► offsets expire
//! in time
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use history::Key;
use ottla_base::Entropy;
use ottla_net::{TaskScope, timer};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::client::Phase;
use crate::client::group::messages::Versions;
use crate::client::group::{Behaviour, Coordinator, Member, MemberStatus, Refusal, TopicPartition};
use crate::group_options::MemberPlan;
use crate::group_run::GroupRun;
use crate::nemesis::Nemesis;
use crate::world::World;

/// Time by which a heartbeat, a connection, a sync or a start may be late.
const SLACK: Duration = Duration::from_secs(6);

/// Pause between two checks of a condition.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The last steps of a run with groups.
pub(crate) struct Finale<'a> {
    run: &'a GroupRun,
    world: &'a mut World,
    nemesis: &'a mut Nemesis,
    /// A client that can send requests about any group.
    observer: Coordinator,
    phase: watch::Receiver<Phase>,
    topic_partitions: Vec<TopicPartition>,
    members: Vec<SteadyMember>,
    /// The number of members started so far.
    started: usize,
}

/// A member that works until its task is aborted.
struct SteadyMember {
    plan: MemberPlan,
    status: watch::Receiver<Option<MemberStatus>>,
    task: JoinHandle<()>,
}

impl SteadyMember {
    fn status(&self) -> Option<MemberStatus> {
        self.status.borrow().clone()
    }

    /// Aborts the member's task, without a LeaveGroup.
    async fn abort(self) -> MemberPlan {
        self.task.abort();
        // After this, the task has dropped everything that it held.
        let _ = self.task.await;
        self.plan
    }
}

impl<'a> Finale<'a> {
    pub(crate) fn new(run: &'a GroupRun, world: &'a mut World, nemesis: &'a mut Nemesis) -> Finale<'a> {
        world.clients = TaskScope::new("finale", Handle::current(), Arc::new(world.entropy.fork()));
        let (_, phase) = watch::channel(Phase::Healed);
        let group = run.plan.groups[0].name.clone();
        let observer = run.coordinator(world, ("finale", &group), phase.clone(), Versions::NEWEST, None);
        let context = &observer.context;
        let topic_partitions = context
            .partitions()
            .into_iter()
            .map(|partition| TopicPartition::shared(&context.topics, partition))
            .collect();
        Finale { run, world, nemesis, observer, phase, topic_partitions, members: Vec::new(), started: 0 }
    }

    /// Runs all steps, or stops at the first that fails.
    pub(crate) async fn run(mut self) {
        let result = self.steps().await;
        if let Err(what) = result {
            self.world.journal.violation(format_args!("{what}"));
        }
        self.world.clients.abort();
        self.world.clients.ended().await;
    }

    async fn steps(&mut self) -> Result<(), String> {
        let mut plans = self.run.plan.groups[0].members.clone();
        if plans.iter().all(|plan| plan.instance_id.is_none()) {
            plans.push(self.static_member());
        }
        for plan in plans {
            self.start(plan);
        }
        // The coordinator still answers a join whose client has gone, and the session of that member begins only then.
        let generation = self.settle("the members of old are gone", 2 * self.takeover()).await?;
        self.step("a restart of the coordinator");
        self.restart_coordinator(generation).await?;
        // In a cluster the group may have rebalanced while its coordinator moved.
        let generation = match self.world.nodes.len() {
            1 => generation,
            _ => self.settle("the coordinator has moved", self.takeover()).await?,
        };
        let (index, name) = self.a_static_member();
        self.step(&format!("{name} comes back"));
        self.restart_static_member(index, generation).await?;
        self.step(&format!("{name} dies"));
        let generation = self.lose_member(index, generation).await?;
        if self.members.len() > 1 {
            let index = self.world.entropy.below(self.members.len() as u64) as usize;
            self.step("a member dies");
            self.lose_member(index, generation).await?;
        }
        self.step("all leave");
        self.leave_and_expire().await
    }

    fn step(&self, what: &str) {
        self.world.journal.trace(format_args!("finale: {what}"));
    }

    /// The maximum time in which the group recovers from the loss of members, old or new.
    fn takeover(&self) -> Duration {
        self.members.iter().map(|member| member.plan.takeover()).fold(self.run.plan.takeover(), Duration::max)
    }

    fn static_member(&self) -> MemberPlan {
        let instance_id = format!("{}-static", self.run.plan.groups[0].name);
        self.run.ledger.add_instance(&instance_id);
        let first = &self.run.plan.groups[0].members[0];
        MemberPlan { instance_id: Some(instance_id), versions: Versions::NEWEST, ..first.clone() }
    }

    fn start(&mut self, mut plan: MemberPlan) {
        plan.fit_timeouts(&self.world.options);
        let group = self.run.plan.groups[0].name.clone();
        self.started += 1;
        let name = format!("steady-{}", self.started);
        let retention_min = Some(self.run.plan.retention_min);
        let coordinator =
            self.run.coordinator(self.world, (&name, &group), self.phase.clone(), plan.versions, retention_min);
        let member = Member::new(coordinator, plan.clone(), Behaviour::Steady);
        let status = member.status();
        let task = self.world.clients.spawn(member.run());
        self.members.push(SteadyMember { plan, status, task });
    }

    /// The common generation of all members, if they share one and own every partition exactly once.
    fn settled(&self) -> Option<i32> {
        let statuses: Vec<_> = self.members.iter().map(SteadyMember::status).collect::<Option<_>>()?;
        let generation = statuses.first()?.identity.generation;
        let owned: usize = statuses.iter().map(|status| status.keys.len()).sum();
        let keys: BTreeSet<Key> = statuses.iter().flat_map(|status| status.keys.iter().copied()).collect();
        let is_settled =
            statuses.iter().all(|status| status.identity.generation == generation && status.heartbeats > 0)
                && owned == self.topic_partitions.len()
                && keys.len() == owned;
        is_settled.then_some(generation)
    }

    /// Waits until all members share a generation and own all partitions.
    async fn settle(&mut self, when: &str, within: Duration) -> Result<i32, String> {
        let within = within + SLACK;
        let mut settled = None;
        self.wait_until(within, |finale| {
            settled = finale.settled();
            settled.is_some()
        })
        .await;
        settled.ok_or_else(|| {
            let statuses: Vec<_> = self.members.iter().map(SteadyMember::status).collect();
            format!("a group is not settled {within:?} after this: {when}; its members are at {statuses:?}")
        })
    }

    /// Waits until `holds` returns true, and returns false if that takes longer than `within`.
    async fn wait_until(&self, within: Duration, mut holds: impl FnMut(&Finale<'_>) -> bool) -> bool {
        let begin = timer::now();
        while !holds(self) {
            if begin.elapsed() > within {
                return false;
            }
            timer::sleep(CHECK_INTERVAL).await;
        }
        true
    }

    /// The description of a group. Retries until the coordinator answers.
    async fn describe(&mut self, group: &str) -> Result<(String, String), String> {
        let begin = timer::now();
        self.observer.set_group(group);
        loop {
            match self.observer.describe().await {
                Ok(result) => return Ok(result),
                Err(refusal) if begin.elapsed() > SLACK => {
                    return Err(format!("{group} cannot be described: {refusal:?}"));
                }
                Err(_) => self.observer.back_off().await,
            }
        }
    }

    /// Fetches and records the offsets of every group. Returns the partitions that have one.
    async fn fetch_all_offsets(&mut self) -> Result<Vec<String>, String> {
        let begin = timer::now();
        let mut there = Vec::new();
        for group in self.run.group_names() {
            self.observer.set_group(&group);
            let topic_partitions = self.topic_partitions.clone();
            let found = loop {
                match self.observer.fetch(&topic_partitions, false).await {
                    Ok(found) => break found,
                    Err(refusal) if begin.elapsed() > SLACK => {
                        return Err(format!("the offsets of {group} cannot be fetched: {refusal:?}"));
                    }
                    Err(_) => self.observer.back_off().await,
                }
            };
            let found = topic_partitions.iter().zip(found).filter(|(_, found)| found.is_some());
            there.extend(found.map(|(topic_partition, _)| {
                format!("{group}: {} {}", topic_partition.topic, topic_partition.partition)
            }));
            if self.run.plan.groups.iter().any(|plan| plan.name == group) {
                // The checker of the history reports the pinned offset if it is missing.
                let _ = self.observer.fetch(&[GroupRun::pinned()], false).await;
            }
        }
        Ok(there)
    }

    async fn restart_coordinator(&mut self, generation: i32) -> Result<(), String> {
        let groups: Vec<_> = self.run.plan.groups.iter().map(|group| group.name.clone()).collect();
        let begin = timer::now();
        for other in &groups[1..] {
            // The members of the other groups have died, so their sessions must expire.
            while self.describe(other).await?.0 != "Empty" {
                if begin.elapsed() > self.run.plan.takeover() + SLACK {
                    return Err(format!("members of {other} that have died are still counted"));
                }
                timer::sleep(CHECK_INTERVAL).await;
            }
        }
        let mut before = Vec::new();
        for group in &groups {
            before.push(self.describe(group).await?);
        }
        self.fetch_all_offsets().await?;
        Box::pin(self.nemesis.restart(self.world)).await;
        for (group, before) in groups.iter().zip(before) {
            let after = self.describe(group).await?;
            // Among several nodes, members may need longer than their sessions to find each new coordinator, and then rebalance.
            if after != before && self.world.nodes.len() == 1 {
                return Err(format!("{group} was {before:?} before a restart, and is {after:?} after it"));
            }
        }
        self.fetch_all_offsets().await?;
        let seen: Vec<_> = self.members.iter().map(SteadyMember::status).collect();
        let is_heard_again = |finale: &Finale<'_>| {
            let statuses = finale.members.iter().map(SteadyMember::status);
            statuses.zip(&seen).all(|(now, then)| {
                let heartbeats = |status: Option<&MemberStatus>| status.map(|status| status.heartbeats);
                now.as_ref().is_some_and(|now| now.identity.generation != generation)
                    || heartbeats(now.as_ref()) > heartbeats(then.as_ref())
            })
        };
        if !self.wait_until(SLACK, is_heard_again).await {
            return Err(format!("members are not heard within {SLACK:?} after a restart"));
        }
        match self.settled() {
            Some(settled) if settled == generation => Ok(()),
            _ if self.world.nodes.len() > 1 => Ok(()),
            settled => Err(format!("a restart has moved a group from generation {generation} to {settled:?}")),
        }
    }

    /// A random static member: its index and its instance id.
    fn a_static_member(&self) -> (usize, String) {
        let named = self
            .members
            .iter()
            .enumerate()
            .filter_map(|(index, member)| Some((index, member.plan.instance_id.clone()?)));
        let named: Vec<_> = named.collect();
        named[self.world.entropy.below(named.len() as u64) as usize].clone()
    }

    /// Restarts a static member within its session timeout. It must get the same partitions in the same generation.
    async fn restart_static_member(&mut self, index: usize, generation: i32) -> Result<(), String> {
        let member = self.members.remove(index);
        let before = member.status();
        let plan = member.abort().await;
        self.start(plan);
        // `start` appends the new member; move it to the index of the old one.
        let member = self.members.pop().expect("it has just been started");
        self.members.insert(index, member);
        let settled = self.settle("a static member has come back", Duration::ZERO).await?;
        let after = self.members[index].status();
        let keys = |status: Option<MemberStatus>| status.map(|status| status.keys);
        if settled != generation || keys(before.clone()) != keys(after.clone()) {
            return Err(format!("a static member was at {before:?}, and has come back to {after:?}"));
        }
        Ok(())
    }

    /// Aborts a member, and waits until the others have taken over its partitions.
    async fn lose_member(&mut self, index: usize, generation: i32) -> Result<i32, String> {
        let plan = self.members.remove(index).abort().await;
        let rebalance = self.members.iter().map(|member| member.plan.rebalance_timeout).max().unwrap_or_default();
        let within = plan.session_timeout + rebalance.max(plan.rebalance_timeout);
        let mut settled = None;
        let is_taken_over = |finale: &Finale<'_>| {
            settled = finale.settled().filter(|settled| *settled > generation);
            settled.is_some()
        };
        self.wait_until(within + SLACK, is_taken_over).await;
        settled.ok_or_else(|| {
            let statuses: Vec<_> = self.members.iter().map(SteadyMember::status).collect();
            format!("what a dead member ({plan:?}) had is not taken over; the others are at {statuses:?}")
        })
    }

    async fn leave_and_expire(&mut self) -> Result<(), String> {
        let group = self.run.plan.groups[0].name.clone();
        self.observer.set_group(&group);
        let mut standings = Vec::new();
        for member in std::mem::take(&mut self.members) {
            let status = member.status().ok_or("a settled member has no place")?;
            member.abort().await;
            standings.push(status.identity);
        }
        let left_at = self.world.elapsed();
        for identity in standings {
            match self.observer.leave(&identity).await {
                // While responses wait for slow syncs, the short session of an aborted member can expire first.
                Err(Refusal::UnknownMember) if !self.world.options.node.sync_time.is_zero() => {}
                left => left.map_err(|refusal| format!("{identity:?} cannot leave: {refusal:?}"))?,
            }
        }
        let begin = timer::now();
        while self.describe(&group).await?.0 != "Empty" {
            if begin.elapsed() > SLACK {
                return Err("a group is not empty though all have left".to_owned());
            }
            timer::sleep(CHECK_INTERVAL).await;
        }
        let empty_at = self.world.elapsed();
        if !self.run.plan.has_short_retention() {
            self.fetch_all_offsets().await?;
            Box::pin(self.nemesis.restart(self.world)).await;
            return self.fetch_all_offsets().await.map(drop);
        }
        let retention = self.run.plan.retention;
        // A new coordinator must count the retention from the same time as the old one.
        self.sleep_until(left_at + retention / 2).await;
        Box::pin(self.nemesis.restart(self.world)).await;
        self.sleep_until(left_at + retention - Duration::from_millis(500)).await;
        self.fetch_all_offsets().await?;
        self.sleep_until(empty_at + retention + self.run.plan.check_interval + SLACK).await;
        self.expect_no_offsets().await?;
        Box::pin(self.nemesis.restart(self.world)).await;
        self.expect_no_offsets().await
    }

    async fn expect_no_offsets(&mut self) -> Result<(), String> {
        let there = self.fetch_all_offsets().await?;
        if there.is_empty() { Ok(()) } else { Err(format!("offsets have outlived their retention: {there:?}")) }
    }

    async fn sleep_until(&self, at: Duration) {
        timer::sleep(at.saturating_sub(self.world.elapsed())).await;
    }
}
