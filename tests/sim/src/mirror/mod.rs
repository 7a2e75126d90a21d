//! Worlds of two clusters, one of which mirrors the other. Each has its own faults, which also strike the links between
//! them.
//!
//! ```text
//! start ► incident ► faults: create, pause, grow, delete records ► catch up ► disconnect
//!       ► faults: promote or fail over ► restart the destination ► verdict
//! ```
//!
//! - `plan.rs`: the choices of the seed. `site.rs`: a cluster. `incident.rs`: the events that interrupt a copy.
//! - `client.rs`: requests, and `ledger.rs`: their outcomes. `workload.rs`: producers, consumers and groups.
//!   `operator.rs`: the commands.
//! - `tombstones.rs`, `jobs.rs` and `schemas.rs`: a table, a queue and the registry, each with its client and its check.
//! - `finale.rs`: the last look at each cluster. `verdict.rs`: the properties of a promoted partition.

mod client;
mod finale;
mod incident;
mod jobs;
mod ledger;
mod operator;
mod plan;
mod schemas;
mod site;
mod tombstones;
mod verdict;
mod workload;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use futures_util::future::{join, join3};
use history::Report;
use history::measures::Measures;
use ottla_base::{Entropy, ProducerId, SeededEntropy};
use ottla_metadata::MirrorState;
use ottla_net::timer;

use crate::invariants::leaders;
use crate::nemesis::fault_count;
use crate::options::one_of;
use crate::run::{Outcome, outcome};
use crate::world::World;
use client::Isolation;
use finale::SourceEnd;
use operator::Operator;
use plan::{COMPACTED, Course, FIRST, FRAGILE, Incident, JOBS, MIRROR, PRUNED, Plan, SOUND, TABLE};
use site::{INTERVAL, Site, addresses, heal_links};
use workload::Transactor;

/// Time limit for each step, with its faults.
const STEP_MAX: Duration = Duration::from_secs(150);

/// The time without a response of the source after which no lag may be 0.
const SILENCE: Duration = Duration::from_millis(3200);

/// A group that has committed offset 0 and nothing else, and one that is far ahead of the records.
const IDLE_GROUP: &str = "idle";
const EAGER_GROUP: &str = "eager";

/// The features that only some seeds have.
const COLLISIONS: &str = "colliding producer ids";
const ABORTS: &str = "transactions aborted by a failover";
const PROMOTIONS: &str = "promotions among faults";
const FAILOVERS: &str = "failovers among faults";
const FAILURES: &str = "failed partitions";
const SKIPS: &str = "overtaken partitions that went on";
const FEATURES: [&str; 11] = [
    COLLISIONS,
    ABORTS,
    PROMOTIONS,
    FAILOVERS,
    FAILURES,
    SKIPS,
    tombstones::DELETIONS,
    tombstones::COMPACTIONS,
    jobs::HOLES,
    schemas::COPIED,
    schemas::LOST,
];

/// Runs `seed` with clusters of up to `nodes` nodes.
pub(crate) async fn run(seed: u64, nodes: u8, prints: bool) -> Outcome {
    let mut run = Run::new(seed, nodes, prints);
    if let Err(step) = Box::pin(run.execute()).await {
        run.operator.journal.violation(format_args!("{step} takes longer than {STEP_MAX:?}"));
    }
    let report = run.report();
    outcome(seed, &run.destination.world, Some(report), 0)
}

struct Run {
    plan: Plan,
    source: Site,
    destination: Site,
    operator: Operator,
    /// All nodes and clients.
    hosts: Vec<IpAddr>,
    /// The end of the copy of [`FRAGILE`] before the incident.
    fragile_end: i64,
    exercised: BTreeMap<&'static str, usize>,
}

/// The producers that wait for their time.
struct Reserves {
    /// It leaves a transaction open in the source.
    straggler: Transactor,
    /// The destination has given out this id, which first writes there after the last restart.
    late_id: ProducerId,
}

impl Run {
    fn new(seed: u64, nodes: u8, prints: bool) -> Run {
        let entropy = SeededEntropy::new(seed);
        let plan = Plan::draw(seed, &entropy, nodes);
        let source = World::new(plan.source.clone(), entropy, prints);
        source.journal.trace(format_args!("seed {seed}: {plan:?}"));
        let destination = source.neighbour(plan.destination.clone());
        let (source_nodes, destination_nodes) = (addresses(&source), addresses(&destination));
        let source = Site::new(source, "source", &destination_nodes);
        let destination = Site::new(destination, "destination", &source_nodes);
        let clients = vec![source.client.context.address(), destination.client.context.address()];
        Run {
            operator: Operator::new(&source, &destination, plan.keep_ms),
            hosts: [source_nodes, destination_nodes, clients].concat(),
            exercised: FEATURES.map(|feature| (feature, 0)).into(),
            fragile_end: 0,
            plan,
            source,
            destination,
        }
    }

    /// Errors: the step that has timed out.
    async fn execute(&mut self) -> Result<(), &'static str> {
        step("the start", self.begin()).await?;
        let mut reserves = step("the start of the clients", self.start_clients()).await?;
        let source_end = if self.plan.course == Course::EarlyFailover {
            step("a transaction", reserves.straggler.begin(&[PRUNED])).await?;
            step("the early failover", self.fail_over_early()).await?;
            step("reading the source", self.close_source()).await?
        } else {
            step("the administration", self.administer()).await?;
            step("catching up", self.catch_up()).await?;
            step("the time before the end", self.prepare_end(&mut reserves.straggler)).await?;
            step("the end of the mirror", self.end_mirror()).await?
        };
        step("the promotion", self.await_promotion()).await?;
        step("serving the new producers", self.restart_destination(reserves.late_id)).await?;
        step("reading the destination", self.judge(&source_end)).await
    }

    /// Starts both clusters, and gives the source a past.
    async fn begin(&mut self) {
        let (source, destination) = (&mut self.source, &mut self.destination);
        join(source.nemesis.start_all(&mut source.world), destination.nemesis.start_all(&mut destination.world)).await;
        for partition in FIRST {
            self.operator.create_topic(partition).await;
            self.operator.source.write(partition, 2).await;
        }
        self.operator.create_topic(TABLE).await;
        self.operator.create_topic(JOBS).await;
        self.operator.source.write(JOBS, 2).await;
        self.create_queue(&self.operator.source_admin).await;
        // Inside a batch, between two, or at the end of the log.
        let log_start_offset = one_of(&self.source.world.entropy, &[1, 4, 5, 3, 6]);
        self.operator.delete_records(PRUNED, log_start_offset).await;
        self.operator.source.commit(IDLE_GROUP, COMPACTED, 0).await;
        if self.plan.course != Course::Promote {
            self.operator.source.commit(EAGER_GROUP, PRUNED, 1_000_000).await;
        }
        // The coordinators' topics are created while all nodes run.
        self.group_offsets(&self.operator.admin).await;
    }

    /// Starts the clients after the incident. Each producer id of the destination is used in the source too: the
    /// source's idempotent producers take those that its transactional ones have not got by themselves.
    async fn start_clients(&mut self) -> Reserves {
        let old = Transactor::start(self.source.new_client("transactor")).await;
        let straggler = Transactor::start(self.source.new_client("straggler")).await;
        let new = Transactor::start(self.destination.new_client("transactor")).await;
        let new_id = workload::new_producer_id(&mut self.operator.copy).await;
        let late_id = workload::new_producer_id(&mut self.operator.copy).await;
        if let Some(incident) = self.plan.incident {
            Box::pin(self.cause(incident)).await;
        }

        let source = &mut self.source;
        let taken = [old.producer_id(), straggler.producer_id()];
        for id in [new.producer_id(), new_id, late_id].into_iter().filter(|id| !taken.contains(id)) {
            source.spawn(workload::produce_idempotent(source.new_client(&format!("producer-{id}")), id, SOUND.into()));
        }
        source.spawn(workload::produce_plain(source.new_client("plain"), SOUND.into()));
        source.spawn(workload::commit_offsets(source.new_client("committer")));
        source.spawn(old.run());
        source.spawn(tombstones::write(source.new_client("table")));
        source.spawn(jobs::work(source.new_client("worker")));
        source.spawn(schemas::register(source.new_client("registrar"), source.new_admin()));

        let destination = &mut self.destination;
        let all = Vec::from_iter(SOUND.into_iter().chain(self.plan.incident.map(|_| FRAGILE)));
        destination.spawn(workload::produce_idempotent(destination.new_client("producer"), new_id, all.clone()));
        destination.spawn(workload::produce_plain(destination.new_client("plain"), all.clone()));
        destination.spawn(workload::consume(destination.new_client("consumer"), all));
        destination.spawn(new.run());
        Reserves { straggler, late_id }
    }

    async fn administer(&mut self) {
        let operator = &mut self.operator;
        let work = async {
            operator.source.rest(1000).await;
            operator.create_mirror().await;
            operator.resume(false).await;
            operator.do_chores(usize::MAX).await;
        };
        join3(self.source.storm(&self.hosts), self.destination.storm(&self.hosts), work).await;
    }

    async fn fail_over_early(&mut self) {
        let operator = &mut self.operator;
        let work = async {
            operator.source.rest(1500).await;
            operator.create_mirror().await;
            let chores = operator.source.context.entropy.below(4) as usize;
            operator.do_chores(chores).await;
            operator.fail_over().await;
        };
        let work = ends_within(self.plan.source.fault_duration, work);
        let (.., is_among_faults) =
            join3(self.source.storm(&self.hosts), self.destination.storm(&self.hosts), work).await;
        self.count(FAILOVERS, is_among_faults);
    }

    /// Waits until the records, the queue and the offset 0 are copied, and deals with the incident.
    async fn catch_up(&mut self) {
        for partition in SOUND {
            self.operator.await_copy(partition).await;
        }
        match self.plan.incident {
            Some(Incident::Overtaken) if self.plan.keep_ms.is_none() => {
                self.operator.await_copy(FRAGILE).await;
                self.count(SKIPS, true);
            }
            Some(incident) => self.expect_failure(incident).await,
            None => {}
        }
        // The survivors may not have reported their replicas when the faults ended.
        self.destination.elect_for_new_partitions().await;
        self.await_queue().await;
        while !self.group_offsets(&self.operator.admin).await.contains_key(&(IDLE_GROUP, COMPACTED)) {
            timer::sleep(5 * INTERVAL).await;
        }
    }

    /// Checks that the copy of [`FRAGILE`] fails for the right reason, and keeps its records. Skips a gap.
    async fn expect_failure(&mut self, incident: Incident) {
        let served_end = self.fragile_end;
        let (failure, copy) = loop {
            let failure = self.copy_of(FRAGILE).and_then(|(_, stored)| stored.failure);
            let copy = self.operator.copy.read(FRAGILE, 0, Isolation::Uncommitted).await;
            if failure.is_some() || copy.high_watermark != served_end {
                break (failure, copy);
            }
            timer::sleep(2 * INTERVAL).await;
        };
        let offsets = copy.log_start_offset..copy.high_watermark;
        if !failure.is_some_and(|failure| incident.explains(failure)) || offsets != (0..served_end) {
            let what = format!("the copy has {offsets:?} in place of 0..{served_end}, and the failure {failure:?}");
            self.operator.journal.violation(format_args!("{FRAGILE} was {incident:?}: {what}"));
        }
        self.count(FAILURES, true);
        if incident == Incident::Overtaken {
            self.operator.resume(true).await;
            self.operator.await_copy(FRAGILE).await;
        }
    }

    /// Opens a transaction, and disconnects the clusters for a while. The copy is behind afterwards.
    async fn prepare_end(&mut self, straggler: &mut Transactor) {
        let journal = self.operator.journal.clone();
        while !straggler.begin(&[PRUNED]).await {}
        if self.operator.try_promote(Duration::ZERO).await {
            journal.violation(format_args!("a promotion begins while the source has an open transaction"));
        }
        self.disconnect();
        let silence = timer::sleep(SILENCE);
        if self.plan.course == Course::Promote {
            join3(silence, self.source.finish_clients(), straggler.end(true)).await;
        } else {
            silence.await;
        }
        let description = self.operator.describe().await;
        if description.summary.lag == Some(0) || description.partitions().any(|(_, it)| it.lag == Some(0)) {
            journal.violation(format_args!("a lag is 0 after {SILENCE:?} without the source: {description:?}"));
        }
        if self.plan.course != Course::FailoverWithoutSource {
            heal_links(&self.source.world.network, &self.hosts);
        }
    }

    fn disconnect(&self) {
        self.operator.journal.fault(format_args!("the clusters do not hear each other"));
        for one in addresses(&self.source.world) {
            for other in addresses(&self.destination.world) {
                self.source.world.network.cut(one, other);
                self.source.world.network.cut(other, one);
            }
        }
    }

    /// Ends the mirror among faults, and closes the source at the time that the course has for it.
    async fn end_mirror(&mut self) -> SourceEnd {
        let (source_end, is_among_faults) = if self.plan.course == Course::FailoverWithoutSource {
            let source_end = self.close_source().await;
            let is_among_faults = self.ambush().await;
            self.destination.storm(&self.hosts).await;
            (source_end, is_among_faults)
        } else if self.destination.world.entropy.one_in(2) {
            let is_among_faults = self.ambush().await;
            let source_end = self.close_source().await;
            self.destination.storm(&self.hosts).await;
            (source_end, is_among_faults)
        } else {
            let work = ends_within(self.plan.source.fault_duration, self.operator.end_mirror(&self.plan));
            let (.., is_among_faults) =
                join3(self.source.storm(&self.hosts), self.destination.storm(&self.hosts), work).await;
            (self.close_source().await, is_among_faults)
        };
        self.count(if self.plan.course == Course::Promote { PROMOTIONS } else { FAILOVERS }, is_among_faults);
        source_end
    }

    /// Strikes the destination just after the mirror has begun to stop, which faults at random times seldom do. Returns
    /// true if it was still stopping.
    async fn ambush(&mut self) -> bool {
        let has_begun = async {
            while self.destination.image().mirrors[MIRROR].state.is_open() {
                timer::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::select! {
            biased;
            () = has_begun => {}
            () = self.operator.end_mirror(&self.plan) => {}
        }
        self.operator.copy.rest(60).await;
        let is_stopping = self.destination.image().mirrors[MIRROR].state == MirrorState::Stopping;
        Box::pin(self.destination.nemesis.strike(&mut self.destination.world)).await;
        is_stopping
    }

    async fn await_promotion(&self) {
        while self.destination.image().mirrors[MIRROR].state != MirrorState::Promoted {
            self.destination.elect_for_new_partitions().await;
            timer::sleep(INTERVAL).await;
        }
    }

    /// Has every node derive the state of its producers from its disk, and then lets one more collide.
    async fn restart_destination(&mut self, late_id: ProducerId) {
        let destination = &mut self.destination;
        match destination.world.entropy.one_in(3) {
            true => destination.nemesis.restart(&mut destination.world).await,
            false => destination.nemesis.power_cycle(&mut destination.world).await,
        }
        destination.spawn(workload::produce_idempotent(destination.new_client("late-producer"), late_id, FIRST.into()));
        destination.finish_clients().await;
    }

    fn count(&mut self, feature: &'static str, is_used: bool) {
        *self.exercised.entry(feature).or_default() += usize::from(is_used);
    }

    fn report(&self) -> Report {
        let journal = &self.operator.journal;
        for what in journal.with_log(|log| leaders::check(&log.partition_states)) {
            journal.violation(format_args!("{what}"));
        }
        let (source, destination) = (self.source.client.ledger.lock(), self.destination.client.ledger.lock());
        let report = Report::of(Measures {
            acknowledged: source.acknowledged + destination.acknowledged,
            polled: destination.polled,
            transactions: source.transactions + destination.transactions,
            faults: fault_count(journal),
            exercised: self.exercised.clone(),
            ..Measures::default()
        });
        for shortfall in &report.shortfalls {
            journal.violation(format_args!("the run proves nothing: {shortfall}"));
        }
        report
    }
}

/// Runs one step. Errors: its `name`, if it has timed out.
async fn step<F: Future>(name: &'static str, work: F) -> Result<F::Output, &'static str> {
    timer::timeout(STEP_MAX, Box::pin(work)).await.map_err(|_| name)
}

/// Runs `work` to its end. Returns true if that took less than `duration`.
async fn ends_within(duration: Duration, work: impl Future<Output = ()>) -> bool {
    let began_at = timer::now();
    work.await;
    began_at.elapsed() < duration
}
