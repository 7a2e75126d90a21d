//! [`StreamRun`]: the Redis stream of one run: its clients, what it must show after the last fault, and the verdict.
//!
//! ```text
//! every client is served ► power cut ► inspect ► write in both protocols ► drain the group ► consume ► verdict
//! ```

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use history::Report;
use history::measures::Measures;
use history::streams::{self, Outcome, StreamHistory};
use ottla_net::timer;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::client::stream::{KEY, PARTITION, Step, StreamClient};
use crate::client::{ClientContext, Phase};
use crate::invariants::Monitor;
use crate::journal::PartitionId;
use crate::nemesis::{Nemesis, fault_count};
use crate::stored;
use crate::stream_options::StreamPlan;
use crate::world::World;

/// Time limit for each step after the last fault.
const STEP_MAX: Duration = Duration::from_secs(120);

/// The maximum number of anomalies that are reported; the first ones are enough to find the cause.
const REPORTED_MAX: usize = 20;

/// The name of each client, the step that it repeats, and its longest pause in milliseconds.
const CLIENTS: [(&str, Step, u64); 9] = [
    ("writer-0", Step::Add, 800),
    ("writer-1", Step::Add, 1600),
    ("producer", Step::Produce, 1200),
    ("remover", Step::Remove, 2000),
    ("follower", Step::Follow, 600),
    ("worker-0", Step::Work, 800),
    ("worker-1", Step::Work, 1600),
    ("claimer", Step::Claim, 4000),
    ("inspector", Step::Inspect, 3000),
];

/// The steps after the last power cut. The Kafka producer comes before XADD, so its IDs depend on the stored last ID alone.
const FINALE: [Step; 5] = [Step::Inspect, Step::Produce, Step::Add, Step::Drain, Step::Consume];

/// The stream of a run.
pub(crate) struct StreamRun {
    plan: StreamPlan,
    history: Arc<Mutex<StreamHistory>>,
    monitor: Monitor,
}

impl StreamRun {
    pub(crate) fn new(plan: StreamPlan, monitor: Monitor) -> StreamRun {
        StreamRun { plan, history: Arc::default(), monitor }
    }

    /// Creates the group, and with it `__queue_state`, while all nodes run. The caller sets a deadline.
    pub(crate) async fn begin(&self, world: &mut World) {
        self.calm_client(world, "admin").retry(Step::CreateGroup).await;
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
            let client = StreamClient::new(context, self.plan, self.history.clone());
            (name.to_owned(), address, world.clients.spawn(client.run(step, Duration::from_millis(pause_ms_max))))
        };
        CLIENTS.into_iter().map(start).collect()
    }

    /// Drains the stream and reports all anomalies. Returns the figures of the run, and the end that the replicas must reach.
    pub(crate) async fn finish(
        &self,
        world: &mut World,
        nemesis: &mut Nemesis,
    ) -> (Report, Option<BTreeMap<PartitionId, i64>>) {
        Box::pin(nemesis.power_cycle(world)).await;
        let finale = Box::pin(self.finale(world)).await;
        let mut history = self.history.lock();
        history.is_drained = finale.is_ok();
        for anomaly in streams::check(&history).iter().take(REPORTED_MAX) {
            world.journal.violation(format_args!("{anomaly}"));
        }
        if let Err(step) = finale {
            world.journal.violation(format_args!("the step {step:?} does not succeed within {STEP_MAX:?}"));
        }
        let report = Report::of(Measures {
            acknowledged: history.writes.values().filter(|(outcome, _)| matches!(outcome, Outcome::Added(_))).count(),
            polled: history.deliveries.len(),
            faults: fault_count(&world.journal),
            ..Measures::default()
        });
        for shortfall in &report.shortfalls {
            world.journal.violation(format_args!("the run proves nothing: {shortfall}"));
        }
        (report, history.consumed.last().map(|last| BTreeMap::from([(PARTITION, last.offset as i64 + 1)])))
    }

    /// The number of records that were consumed in the end, and that are on no disk.
    pub(crate) fn evicted_entries(&self, world: &World) -> usize {
        let folder = format!("{KEY}-0");
        let replicas = world.nodes.iter().filter_map(|node| stored::read_replica(node.disk(), 0, &folder).ok()?);
        let first_on_disk = replicas.map(|replica| replica.first_offset).min().unwrap_or(0);

        self.history.lock().consumed.iter().filter(|record| (record.offset as i64) < first_on_disk).count()
    }

    /// Errors: the step that has timed out.
    async fn finale(&self, world: &mut World) -> Result<(), Step> {
        world.renew_clients();
        let mut client = self.calm_client(world, "finisher");
        for step in FINALE {
            timer::timeout(STEP_MAX, client.retry(step)).await.map_err(|_| step)?;
        }
        Ok(())
    }

    /// A client for a time without faults. It trims nothing, so the log ends with a record.
    fn calm_client(&self, world: &mut World, name: &str) -> StreamClient {
        let context = ClientContext::new(world, name.to_owned(), &self.monitor, watch::channel(Phase::Healed).1);
        let plan = StreamPlan { maxlen: None, response_timeout: Duration::from_secs(30), ..self.plan };
        StreamClient::new(context, plan, self.history.clone())
    }
}
