//! [`GroupRun`]: the groups of one run: their clients, the offsets that are pinned at the start, and the verdict.

use std::net::IpAddr;
use std::time::Duration;

use history::groups::GroupAnomaly;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::client::group::messages::Versions;
use crate::client::group::{
    Behaviour, Committer, Coordinator, Holdings, Member, Observer, StreamThread, TopicDeleter, TopicPartition,
};
use crate::client::{ClientContext, Phase, topics};
use crate::group_ledger::GroupLedger;
use crate::group_options::{APPLICATION, GroupsPlan};
use crate::invariants::Monitor;
use crate::world::World;

/// A topic without records, for which every group has a committed offset.
const PINNED_TOPIC: &str = "pinned";

/// The retention of pinned offsets: longer than any run, whatever its clocks do.
const PINNED_FOR: Duration = Duration::from_secs(24 * 3600);

/// The groups of a run.
pub(crate) struct GroupRun {
    pub(crate) plan: GroupsPlan,
    pub(crate) ledger: GroupLedger,
    monitor: Monitor,
}

/// A client's name, its address and its task.
type Client = (String, IpAddr, JoinHandle<()>);

impl GroupRun {
    pub(crate) fn new(world: &World, plan: GroupsPlan, monitor: Monitor) -> GroupRun {
        let ledger = GroupLedger::new(world.journal.clone(), world.nodes.len());
        let members = plan.groups.iter().flat_map(|group| &group.members);
        members.filter_map(|member| member.instance_id.as_deref()).for_each(|name| ledger.add_instance(name));
        GroupRun { plan, ledger, monitor }
    }

    /// Creates a client of the coordinator of `group`. `retention_min` is the minimum retention of its commits, if that is known.
    pub(crate) fn coordinator(
        &self,
        world: &mut World,
        (name, group): (&str, &str),
        phase: watch::Receiver<Phase>,
        versions: Versions,
        retention_min: Option<Duration>,
    ) -> Coordinator {
        let context = ClientContext::new(world, name.to_owned(), &self.monitor, phase);
        Coordinator::new(context, self.ledger.clone(), versions, group, retention_min)
    }

    /// The groups with members, followed by those without.
    pub(crate) fn group_names(&self) -> Vec<String> {
        let alone = (0..self.plan.committers.len()).map(alone);
        let application = self.plan.application.as_ref().map(|_| APPLICATION.to_owned());
        self.plan.groups.iter().map(|group| group.name.clone()).chain(application).chain(alone).collect()
    }

    /// The partition whose committed offset outlives the run in every group with members. Without it, a group would be deleted when its
    /// other offsets expire, and its generations would begin again.
    pub(crate) fn pinned() -> TopicPartition {
        TopicPartition::temporary(PINNED_TOPIC, 0)
    }

    /// Commits the pinned offset of every group with members. Retries until that succeeds; the caller sets a deadline.
    pub(crate) async fn begin(&self, world: &mut World) {
        let mut cluster = world.cluster_client();
        topics::create(&mut cluster, &world.journal, PINNED_TOPIC, 1, &[]).await;
        for group in &self.plan.groups {
            let (_healed, phase) = watch::channel(Phase::Healed);
            let mut coordinator = self.coordinator(world, ("pin", &group.name), phase, Versions::NEWEST, None);
            while coordinator.commit(None, &[GroupRun::pinned()], Some(PINNED_FOR)).await.is_err() {
                coordinator.back_off().await;
            }
        }
    }

    /// Starts all clients of groups.
    pub(crate) fn start_clients(&self, world: &mut World, phase: &watch::Sender<Phase>) -> Vec<Client> {
        let mut clients = Vec::new();
        let retention_min = Some(self.plan.retention_min);
        for group in &self.plan.groups {
            for (number, plan) in group.members.iter().enumerate() {
                let name = format!("{}-{number}", group.name);
                let coordinator =
                    self.coordinator(world, (&name, &group.name), phase.subscribe(), plan.versions, retention_min);
                let member = Member::new(coordinator, plan.clone(), Behaviour::Erratic);
                clients.push((name, member.address(), world.clients.spawn(member.run())));
            }
        }
        if let Some(application) = &self.plan.application {
            let holdings = Holdings::new(world.journal.clone());
            for plan in &application.threads {
                let name = format!("thread-{}-{}", plan.id.process, plan.id.number);
                let coordinator =
                    self.coordinator(world, (&name, APPLICATION), phase.subscribe(), Versions::NEWEST, retention_min);
                let thread = StreamThread::new(coordinator, holdings.clone(), application, plan);
                clients.push((name, thread.address(), world.clients.spawn(thread.run())));
            }
        }
        for (number, retention) in self.plan.committers.iter().enumerate() {
            let name = alone(number);
            let versions = Versions::ALL[number % Versions::ALL.len()];
            let coordinator = self.coordinator(world, (&name, &name), phase.subscribe(), versions, retention_min);
            let committer = Committer::new(coordinator, *retention);
            clients.push((name, committer.address(), world.clients.spawn(committer.run())));
        }
        if self.plan.deletes_topics {
            let name = "forgetter";
            let coordinator = self.coordinator(world, (name, name), phase.subscribe(), Versions::NEWEST, None);
            let deleter = TopicDeleter::new(coordinator);
            clients.push((name.to_owned(), deleter.address(), world.clients.spawn(deleter.run())));
        }
        let names = self.group_names();
        let coordinator = self.coordinator(world, ("observer", &names[0]), phase.subscribe(), Versions::NEWEST, None);
        let observer = Observer::new(coordinator, names);
        clients.push(("observer".to_owned(), observer.address(), world.clients.spawn(observer.run())));
        clients
    }

    /// Reports all anomalies in the ledger, and a violation if the run did too little to prove anything.
    pub(crate) fn judge(&self, world: &World) {
        // Rebalances are only in the memory of a coordinator. One that is cut off goes on for a moment beside its successor, as in Kafka,
        // and both count the next generation.
        let may_have_two = |anomaly: &GroupAnomaly| {
            let is_of_generations = matches!(
                anomaly,
                GroupAnomaly::StaleGeneration { .. }
                    | GroupAnomaly::Disagreement { .. }
                    | GroupAnomaly::TwoOwners { .. }
            );
            is_of_generations && world.nodes.len() > 1
        };
        for anomaly in self.ledger.judge().into_iter().filter(|anomaly| !may_have_two(anomaly)) {
            world.journal.violation(format_args!("{anomaly}"));
        }
        let (committed, found, synced) = self.ledger.counts();
        if committed == 0 || found == 0 || synced == 0 {
            let counts = format!("{committed} commits, {found} fetches, {synced} syncs");
            world.journal.violation(format_args!("the run proves nothing about groups: {counts}"));
        }
    }
}

/// The name of a committer, which is also the id of its group.
fn alone(number: usize) -> String {
    format!("alone-{number}")
}
