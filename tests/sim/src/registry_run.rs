//! [`RegistryRun`]: the schema registry of one run: its clients, what it must show after the last fault, and the
//! verdict.
//!
//! ```text
//! every client is served ► delete the highest id ► compaction ► power cut ► register ► read everything ► verdict
//! ```

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use history::Report;
use history::measures::Measures;
use history::registry::{self, Action, RegistryHistory};
use ottla_net::timer;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::client::consumer::list_offset;
use crate::client::registry::{PARTITION, RegistryClient, STRICT_SUBJECT, Step};
use crate::client::{ClientContext, Phase, messages};
use crate::invariants::Monitor;
use crate::journal::PartitionId;
use crate::nemesis::{Nemesis, fault_count};
use crate::registry_options::RegistryPlan;
use crate::stored::read_replica;
use crate::world::World;

/// Time limit for each step after the last fault.
const STEP_MAX: Duration = Duration::from_secs(120);

/// The maximum number of anomalies that are reported; the first ones are enough to find the cause.
const REPORTED_MAX: usize = 20;

/// The name of each client, the step that it repeats, and its longest pause in milliseconds.
const CLIENTS: [(&str, Step, u64); 8] = [
    ("registrar-0", Step::Register, 400),
    ("registrar-1", Step::Register, 800),
    ("racer", Step::Race, 1600),
    ("deleter", Step::Delete, 1600),
    ("seeker", Step::LookUp, 600),
    ("reader-0", Step::Read, 300),
    ("reader-1", Step::Read, 600),
    ("producer", Step::Produce, 600),
];

/// The steps before the last power cut. They leave a log in which no schema has the highest id.
const BEFORE_POWER_CUT: [Step; 4] = [Step::DeleteHighestId, Step::Roll, Step::Roll, Step::Roll];

/// The most further rolls while nothing is compacted. The cleaner waits for checkpoints, which are rare in some worlds.
const MORE_ROLLS_MAX: usize = 10;

/// The steps after the last power cut.
const FINALE: [Step; 3] = [Step::RegisterNew, Step::TryRules, Step::ReadAll];

/// The registry of a run.
pub(crate) struct RegistryRun {
    plan: RegistryPlan,
    history: Arc<Mutex<RegistryHistory>>,
    monitor: Monitor,
}

impl RegistryRun {
    pub(crate) fn new(plan: RegistryPlan, monitor: Monitor) -> RegistryRun {
        let history = RegistryHistory { transitive_subjects: [STRICT_SUBJECT.to_owned()].into(), ..Default::default() };
        RegistryRun { plan, history: Arc::new(Mutex::new(history)), monitor }
    }

    /// Sets the level, which creates `__schemas`, and gives the topic a schema. The caller sets a deadline.
    pub(crate) async fn begin(&self, world: &mut World) {
        let mut client = self.calm_client(world, "admin");
        for step in [Step::SetLevel, Step::RegisterNew] {
            client.retry(step).await;
        }
    }

    /// Starts all clients, and returns their names, addresses and tasks.
    pub(crate) fn start_clients(
        &self,
        world: &mut World,
        phase: &watch::Sender<Phase>,
    ) -> Vec<(String, IpAddr, JoinHandle<()>)> {
        let start = |(name, step, pause_ms_max): (&str, Step, u64)| {
            let context = ClientContext::new(world, name.to_owned(), &self.monitor, phase.subscribe());
            let address = context.address();
            let client = RegistryClient::new(context, self.plan, self.history.clone());
            (name.to_owned(), address, world.clients.spawn(client.run(step, Duration::from_millis(pause_ms_max))))
        };
        CLIENTS.into_iter().map(start).collect()
    }

    /// Reports all anomalies. Returns the figures of the run, and the end that the topic's replicas must reach.
    pub(crate) async fn finish(
        &self,
        world: &mut World,
        nemesis: &mut Nemesis,
    ) -> (Report, Option<BTreeMap<PartitionId, i64>>) {
        let finale = Box::pin(self.finale(world, nemesis)).await;
        let history = self.history.lock();
        for anomaly in registry::check(&history).iter().take(REPORTED_MAX) {
            world.journal.violation(format_args!("{anomaly}"));
        }
        if let Err(step) = finale {
            world.journal.violation(format_args!("the step {step:?} does not succeed within {STEP_MAX:?}"));
        }
        let count = |is_it: fn(&Action) -> bool| history.operations.iter().filter(|(action, _)| is_it(action)).count();
        let report = Report::of(Measures {
            acknowledged: count(|action| matches!(action, Action::Register { result: Some(Some(_)), .. })),
            polled: count(|action| matches!(action, Action::Read { found: Some(_), .. })),
            faults: fault_count(&world.journal),
            ..Measures::default()
        });
        let own = registry::shortfalls(&history).into_iter().chain((!is_compacted(world)).then_some("no compaction"));
        for shortfall in report.shortfalls.iter().map(ToString::to_string).chain(own.map(str::to_owned)) {
            world.journal.violation(format_args!("the run proves nothing: {shortfall}"));
        }
        (report, finale.ok().flatten().map(|end| BTreeMap::from([(PARTITION, end)])))
    }

    /// Returns the end of the topic, if its leader responds. Errors: the step that has timed out.
    async fn finale(&self, world: &mut World, nemesis: &mut Nemesis) -> Result<Option<i64>, Step> {
        self.run_steps(world, &BEFORE_POWER_CUT).await?;
        for _ in 0..MORE_ROLLS_MAX {
            if is_compacted(world) {
                break;
            }
            self.run_steps(world, &[Step::Roll]).await?;
        }
        Box::pin(nemesis.power_cycle(world)).await;
        self.run_steps(world, &FINALE).await?;
        Ok(list_offset(&mut self.calm_context(world, "surveyor"), PARTITION, messages::LATEST).await)
    }

    async fn run_steps(&self, world: &mut World, steps: &[Step]) -> Result<(), Step> {
        world.renew_clients();
        let mut client = self.calm_client(world, "finisher");
        for &step in steps {
            timer::timeout(STEP_MAX, client.retry(step)).await.map_err(|_| step)?;
        }
        Ok(())
    }

    /// A client for a time without faults.
    fn calm_client(&self, world: &mut World, name: &str) -> RegistryClient {
        let plan = RegistryPlan { response_timeout: Duration::from_secs(30), ..self.plan };
        RegistryClient::new(self.calm_context(world, name), plan, self.history.clone())
    }

    fn calm_context(&self, world: &mut World, name: &str) -> ClientContext {
        ClientContext::new(world, name.to_owned(), &self.monitor, watch::channel(Phase::Healed).1)
    }
}

/// True if compaction has removed a batch from some replica of `__schemas`.
fn is_compacted(world: &World) -> bool {
    let replicas = world.nodes.iter().enumerate().map(|(index, node)| read_replica(node.disk(), index, "__schemas-0"));
    replicas
        .flatten()
        .flatten()
        .any(|replica| replica.batches.windows(2).any(|pair| pair[1].base_offset > pair[0].last_offset + 1))
}
