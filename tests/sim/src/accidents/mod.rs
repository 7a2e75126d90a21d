//! Worlds in which an operator has accidents: older metadata comes back, files vanish, a setting is forgotten.
//!
//! ```text
//! changes and writes ► incident ► deletion has its chance ► writes, perhaps a restart ► remedies ► verdict ► again
//! ```
//!
//! A record leaves its last disk only if a client asked for that, or under the policy that a client last set. No id is
//! issued twice, and no wrong state is served. A loss is a health problem that names its offsets, until the operator has
//! dealt with it. Ordinary life needs no operator: nothing is reported, paused, skipped or rejected.
//!
//! - `plan.rs`: the seed's choices.
//! - `incident.rs`, `ordinary.rs`, `rollback.rs`, `damage.rs`: the incidents, and what each excuses.
//! - `client.rs`, `workload.rs`, `record.rs`: the clients. They take turns with the incidents, which keeps a seed cheap.
//! - `cluster.rs`, `operator.rs`: the responses to the errors of nodes, and to health problems.
//! - `ledger.rs`, `verdict.rs`: the promises, and their check. `acls.rs`: the same for revoked rights.

mod acls;
mod client;
mod cluster;
mod damage;
mod incident;
mod ledger;
mod operator;
mod ordinary;
mod plan;
mod record;
mod rollback;
mod verdict;
mod workload;

use std::collections::BTreeSet;
use std::time::Duration;

use history::Report;
use ottla_admin::TopicPartition;
use ottla_admin::elections::ElectionType;
use ottla_base::{Entropy, SeededEntropy};
use ottla_metadata::Image;
use ottla_net::timer;

use crate::journal::Journal;
use crate::nemesis::fault_count;
use crate::run::{Outcome, outcome};
use crate::storage::{Ending, pick};
use crate::tiering::EVICTED;
use crate::world::World;
use cluster::Cluster;
use ledger::{Due, Ledger};
use plan::Plan;
use verdict::Stage;
use workload::Workload;

/// The time for which a client retries a request that must succeed.
const PATIENCE: Duration = Duration::from_secs(10);
/// The same for a request that may fail.
const SHORT_PATIENCE: Duration = Duration::from_millis(300);

/// Longer than a broker's session.
const FENCED_WITHIN: Duration = Duration::from_secs(4);

/// The time in which retention, compaction and expiry run.
const DELETION_TIME: Duration = Duration::from_millis(700);

/// Twice the time in which a tiered topic evicts its records, so that incidents meet every stage of that.
const EVICTION_TIME_MS: u64 = 4000;

/// The state of a run. An error of any step is a violation, and ends the run.
struct Story {
    cluster: Cluster,
    ledger: Ledger,
    journal: Journal,
    entropy: SeededEntropy,
    report: Report,
    /// True if the current incident may have taken the metadata back.
    may_pause: bool,
    /// The broker that has other defaults, and the settings that it should have.
    correct_settings: Option<(usize, Vec<String>)>,
    /// The topic whose only current replica was on a broker that the operator has unregistered in the current incident.
    given_up: Option<&'static str>,
    /// The topics whose losses the operator has ever acknowledged.
    acknowledged: BTreeSet<String>,
}

/// Runs `seed` with so many brokers.
pub(crate) async fn run(seed: u64, brokers: u8, is_tiered: bool, prints: bool) -> Outcome {
    let entropy = SeededEntropy::new(seed);
    let plan = Plan::draw(seed, &entropy, brokers.into());
    let mut options = plan.draw_options(&entropy);
    if is_tiered {
        options.add_tiering(&entropy);
    }
    let mut world = World::new(options, entropy.fork(), prints);
    if is_tiered {
        world.add_store();
    }
    world.journal.trace(format_args!("seed {seed}: {plan:?}, {:?}", world.options.node));

    let mut story = Story {
        journal: world.journal.clone(),
        cluster: Cluster::new(world, plan, prints),
        ledger: Ledger::default(),
        entropy,
        report: Report::default(),
        may_pause: false,
        correct_settings: None,
        given_up: None,
        acknowledged: BTreeSet::new(),
    };
    if let Err(what) = Box::pin(story.tell()).await {
        story.journal.violation(format_args!("{what}"));
    }
    story.cluster.world.end().await;

    let Story { cluster, ledger, journal, mut report, .. } = story;
    let records = ledger.topics.values().flat_map(|topic| topic.records.values());
    report.measures.acknowledged = records.filter(|sent| sent.offset.is_some()).count();
    report.measures.faults = fault_count(&journal);
    report.measures.exercised.extend(is_tiered.then(|| (EVICTED, verdict::evicted(&cluster).len())));
    let committed = ledger.commits.values().filter(|commit| commit.due == Due::Served).count();
    outcome(seed, &cluster.world, Some(report), committed)
}

impl Story {
    async fn tell(&mut self) -> Result<(), String> {
        self.cluster.start_all().await?;
        Box::pin(operator::restore_health(self)).await?;
        let enabled = timer::timeout(PATIENCE, self.cluster.world.enable_tiering());
        self.cluster.during(enabled).await?.map_err(|_| "tiering is not enabled")?;
        self.work(PATIENCE, async |clients| clients.create_topics().await.and(clients.write_records().await)).await??;

        for incident in self.cluster.plan.incidents.clone() {
            let topics = self.ledger.live_topics();
            self.cluster.world.set_store_faulty(true);
            self.change().await?;
            self.write().await?;
            for name in topics.iter().filter(|name| self.ledger.topics[*name].is_deleted) {
                verdict::check_freed(&self.cluster, name)?;
            }
            verdict::check_disks(&self.cluster, &mut self.ledger)?;

            self.journal.trace(format_args!("incident: {incident:?}"));
            *self.report.measures.exercised.entry(incident.label()).or_default() += 1;
            self.cluster.may_fail = !incident.is_ordinary();
            Box::pin(incident.happen(self)).await.map_err(|what| format!("in {incident:?}: {what}"))?;
            Box::pin(self.get_over_it()).await.map_err(|what| format!("after {incident:?}: {what}"))?;
        }
        Ok(())
    }

    /// Takes the cluster from an incident to health, and judges it on the way.
    async fn get_over_it(&mut self) -> Result<(), String> {
        // The operator is slow. The replica that has suffered leads again, and clients go on.
        self.cluster.start_all().await?;
        self.await_replicas().await?;
        self.elect(ElectionType::Preferred, None).await?;
        self.let_deletion_run().await?;
        self.check_state(Stage::Impaired).await?;
        self.try_write().await?;

        // Neither a pause nor the report of a loss may end with the process.
        if self.entropy.one_in(if self.cluster.plan.brokers == 1 { 2 } else { 5 }) {
            self.end(self.cluster.plan.nodes()).await;
            self.cluster.start_all().await?;
            self.let_deletion_run().await?;
        }

        self.cluster.world.set_store_faulty(false);
        Box::pin(operator::restore_health(self)).await?;
        if self.correct_settings.is_some() {
            return Err("no health problem says that the brokers' defaults differ".to_owned());
        }
        if let Some(name) = self.ledger.live_topics().iter().find(|name| self.cluster.partition(name).is_none()) {
            return Err(format!("{name} is gone, and no health problem has led to its adoption"));
        }
        self.check_state(Stage::Remedied).await?;
        self.work(PATIENCE, async |clients| clients.write_records().await).await??;
        self.let_deletion_run().await?;
        // A consumer has to wait for a download that hangs.
        let mut client = self.cluster.client(self.cluster.world.store_hangs_for() + PATIENCE);
        self.report.measures.polled +=
            self.cluster.during(verdict::check_records(&mut client, &mut self.ledger)).await??;
        verdict::check_metadata(&self.cluster)?;

        self.may_pause = false;
        self.given_up = None;
        self.ledger.reported.clear();
        self.cluster.check_no_false_alarm()?;
        self.cluster.end_incident();
        Ok(())
    }

    async fn let_deletion_run(&mut self) -> Result<(), String> {
        self.cluster.rest(DELETION_TIME).await?;
        if !self.may_pause && self.cluster.images().any(|image| image.is_deletion_paused()) {
            return Err("deletion is paused, although the quorum has not gone back".to_owned());
        }
        verdict::check_disks(&self.cluster, &mut self.ledger)
    }

    async fn check_state(&mut self, stage: Stage) -> Result<(), String> {
        let mut client = self.cluster.client(if stage == Stage::Impaired { SHORT_PATIENCE } else { PATIENCE });
        if stage == Stage::Remedied || !self.may_pause {
            let brokers = self.cluster.plan.brokers;
            self.cluster.during(acls::check(&mut client, brokers, &self.ledger.denied, stage)).await??;
        }
        let evicted = verdict::evicted(&self.cluster);
        self.cluster.during(verdict::check_log_starts(&mut client, &self.ledger, &evicted)).await??;
        self.cluster.during(verdict::check_state(&mut client, &mut self.ledger, stage)).await?
    }

    /// Waits for a few seconds at most, until all partitions that have a leader are in sync.
    async fn await_replicas(&mut self) -> Result<(), String> {
        for _ in 0..25 {
            self.cluster.rest(Duration::from_millis(200)).await?;
            if self.cluster.images().all(|image| is_in_sync(&image)) {
                break;
            }
        }
        Ok(())
    }

    /// Gives the clients a turn. The inner error names a request that was not served.
    async fn work<T>(
        &mut self,
        patience: Duration,
        turn: impl AsyncFnOnce(&mut Workload<'_>) -> Result<T, String>,
    ) -> Result<Result<T, String>, String> {
        let running = (0..self.cluster.plan.brokers).filter(|index| self.cluster.world.nodes[*index].is_running());
        let mut workload = Workload {
            client: self.cluster.client(patience),
            ledger: &mut self.ledger,
            journal: self.journal.clone(),
            entropy: self.entropy.fork(),
            is_tiered: self.cluster.world.store.is_some(),
            brokers: running.map(|index| index as i32 + 1).collect(),
        };
        self.cluster.during(Box::pin(turn(&mut workload))).await
    }

    async fn change(&mut self) -> Result<(), String> {
        if self.cluster.plan.has_acls {
            let topics = [format!("secret{}", self.journal.new_number())].into();
            self.work(PATIENCE, async |clients| acls::revoke(&clients.client, &topics).await).await??;
            self.ledger.denied.extend(topics);
        }
        self.work(PATIENCE, async |clients| clients.change().await).await?
    }

    async fn write(&mut self) -> Result<(), String> {
        self.work(PATIENCE, async |clients| clients.write().await).await??;
        if self.cluster.world.store.is_some() {
            self.cluster.rest(Duration::from_millis(self.entropy.below(EVICTION_TIME_MS))).await?;
        }
        Ok(())
    }

    /// Writes to a cluster that need not serve.
    async fn try_write(&mut self) -> Result<(), String> {
        self.work(SHORT_PATIENCE, async |clients| clients.write().await).await.map(drop)
    }

    /// Asks for an election, which may be rejected.
    async fn elect(&mut self, election: ElectionType, partitions: Option<&[TopicPartition]>) -> Result<(), String> {
        self.journal.trace(format_args!("election: {election:?} of {partitions:?}"));
        let client = self.cluster.client(Duration::from_secs(2));
        self.cluster.during(client.admin.elect_leaders(election, partitions)).await.map(drop)
    }

    /// Ends `nodes` in a way that the seed chooses.
    async fn end(&mut self, nodes: impl IntoIterator<Item = usize>) {
        self.cluster.end(nodes, Ending::draw(&self.entropy)).await;
    }

    fn draw_node(&self) -> usize {
        self.entropy.below(self.cluster.plan.nodes().len() as u64) as usize
    }

    fn draw_broker(&self) -> usize {
        self.entropy.below(self.cluster.plan.brokers as u64) as usize
    }

    /// Mostly draws the preferred leader, because followers take over a leader's mistakes.
    fn draw_replica(&self, topic: &str) -> usize {
        let replicas = self.cluster.replicas(topic);
        if self.entropy.one_in(3) { pick(&self.entropy, &replicas) } else { replicas[0] }
    }
}

fn is_in_sync(image: &Image) -> bool {
    let mut partitions = image.topics.iter().flat_map(|topic| topic.partitions.iter());
    partitions.all(|partition| partition.leader.is_none() || partition.isr.len() == partition.replicas.len())
}
