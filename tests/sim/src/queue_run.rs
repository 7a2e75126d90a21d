//! [`QueueRun`]: the queues of one run: their clients, what they must show after the last fault, and the verdict.
//!
//! ```text
//! every client is served ► the schedules run and are deleted ► drain ► others work past a held job
//! ► power cut ► drain ► read the dead letters and the jobs of the schedules ► verdict
//! ```

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use history::Report;
use history::queues::Group;
use ottla_net::timer;
use ottla_protocol::queue::QueueStatus;
use ottla_records::Compression;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::client::queue::{JobProducer, Ledger, LetterReader, QueueOperator, Scheduler, Taker, Worker, commands};
use crate::client::transaction::{Subject, find_coordinator};
use crate::client::{ClientContext, Phase};
use crate::invariants::Monitor;
use crate::journal::PartitionId;
use crate::nemesis::Nemesis;
use crate::queue_options::{JobProducerPlan, LOCKS_MAX, QueuesPlan, WorkerPlan};
use crate::world::World;

/// Time limit for each step after the last fault. In a slow climate, a worker needs seconds for each fetch.
const STEP_MAX: Duration = Duration::from_secs(300);

/// The pause between two looks at the queues.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// The time in which a node has answered a worker's fetch that finds nothing.
const FETCH_ENDS_WITHIN: Duration = Duration::from_secs(1);

/// The producer after the last fault.
const LAST_PRODUCER: JobProducerPlan = JobProducerPlan {
    is_transactional: false,
    delayed_one_in: None,
    repeats_ids: false,
    claims_ids: false,
    shared_keys: None,
    sets_retries: false,
    compression: Compression::Lz4,
    batch_records_max: 1,
    rest_max: Duration::ZERO,
};

/// The queues of a run.
pub(crate) struct QueueRun {
    plan: QueuesPlan,
    ledger: Ledger,
    monitor: Monitor,
}

/// A client's name, its address and its task.
type Client = (String, IpAddr, JoinHandle<()>);

/// The end offset of each partition of the jobs.
type Ends = BTreeMap<PartitionId, i64>;

impl QueueRun {
    pub(crate) fn new(world: &World, plan: QueuesPlan, monitor: Monitor) -> QueueRun {
        QueueRun { ledger: Ledger::new(world.journal.clone(), &plan), plan, monitor }
    }

    /// Configures the groups, and has the internal topics created while all nodes run. The caller sets a deadline.
    pub(crate) async fn begin(&self, world: &mut World) {
        let mut context = self.calm_context(world, "admin");
        for group in &self.plan.groups {
            commands::configure(&mut context, group).await;
        }
        for subject in [Subject::Transaction("any".to_owned()), Subject::Group("any".to_owned())] {
            while find_coordinator(&mut context.cluster, &subject).await.is_none() {
                context.cluster.back_off().await;
            }
        }
        // The second group's queues are created under faults, unless retention has to wait for them.
        for group in self.plan.groups.iter().take(if self.plan.is_trimmed { usize::MAX } else { 1 }) {
            Box::pin(self.calm_worker(world, group.group, 1).touch_queues()).await;
        }
    }

    /// Starts the producers, the workers, two readers of dead letters, and any operator and scheduler.
    pub(crate) fn start_clients(&self, world: &mut World, phase: &watch::Sender<Phase>) -> Vec<Client> {
        let mut clients = Vec::new();
        let new_context = |world: &mut World, name| ClientContext::new(world, name, &self.monitor, phase.subscribe());
        for (number, plan) in self.plan.producers.iter().enumerate() {
            let context = new_context(world, format!("producer-{number}"));
            let (name, address) = (context.name.clone(), context.address());
            let producer = JobProducer::new(context, self.ledger.clone(), *plan, self.plan.response_timeout);
            clients.push((name, address, world.clients.spawn(producer.run())));
        }
        for (number, plan) in self.plan.workers.iter().enumerate() {
            let context = new_context(world, format!("worker-{number}"));
            let (name, address) = (context.name.clone(), context.address());
            let worker = Worker::new(context, self.ledger.clone(), *plan, &self.plan);
            clients.push((name, address, world.clients.spawn(worker.run())));
        }
        let context = new_context(world, "taker".to_owned());
        let (name, address) = (context.name.clone(), context.address());
        let taker = Taker::new(context, self.ledger.clone(), &self.plan);
        clients.push((name, address, world.clients.spawn(taker.run())));
        for number in 0..2 {
            let context = new_context(world, format!("redriver-{number}"));
            let (name, address) = (context.name.clone(), context.address());
            let reader = LetterReader::new(context, self.ledger.clone(), &self.plan);
            clients.push((name, address, world.clients.spawn(reader.run())));
        }
        if self.plan.has_operator {
            let context = new_context(world, "operator".to_owned());
            let (name, address) = (context.name.clone(), context.address());
            let operator = QueueOperator::new(context, self.ledger.clone(), &self.plan);
            clients.push((name, address, world.clients.spawn(operator.run())));
        }
        if let Some(period) = self.plan.schedule_period {
            let context = new_context(world, "scheduler".to_owned());
            let (name, address) = (context.name.clone(), context.address());
            let scheduler = Scheduler::new(context, self.ledger.clone(), period);
            clients.push((name, address, world.clients.spawn(scheduler.run())));
        }
        clients
    }

    /// Empties the queues and reports all anomalies. Returns the figures of the run, and the ends that the replicas must reach.
    pub(crate) async fn finish(&self, world: &mut World, nemesis: &mut Nemesis) -> (Report, Option<Ends>) {
        let ends = Box::pin(self.finale(world, nemesis)).await;
        if let Err(what) = &ends {
            world.journal.violation(format_args!("after {STEP_MAX:?}, {what}"));
        }
        let report = self.ledger.judge(ends.is_ok());
        for shortfall in &report.shortfalls {
            world.journal.violation(format_args!("the run proves nothing: {shortfall}"));
        }
        // Retention may have left no batch that shows where a replica ends.
        (report, ends.ok().filter(|_| !self.plan.is_trimmed))
    }

    async fn finale(&self, world: &mut World, nemesis: &mut Nemesis) -> Result<Ends, String> {
        world.renew_clients();
        if let Some(scheduler) = self.calm_scheduler(world) {
            timer::timeout(STEP_MAX, Box::pin(scheduler.finish())).await.map_err(|_| "a schedule does not run")?;
        }
        end_clients(world).await;
        self.drain(world).await?;
        self.work_past_held_job(world).await?;
        Box::pin(nemesis.power_cycle(world)).await;
        let ends = self.drain(world).await?;
        world.renew_clients();
        let reader = LetterReader::new(self.calm_context(world, "reader"), self.ledger.clone(), &self.plan);
        timer::timeout(STEP_MAX, Box::pin(reader.read_all())).await.map_err(|_| "the dead letters are not read")?;
        if let Some(scheduler) = self.calm_scheduler(world).filter(|_| !self.plan.is_trimmed) {
            timer::timeout(STEP_MAX, Box::pin(scheduler.read_jobs())).await.map_err(|_| "the jobs are not read")?;
        }
        Ok(ends)
    }

    /// Has one worker of each group accept jobs until the leaders say that none is left.
    async fn drain(&self, world: &mut World) -> Result<Ends, String> {
        world.journal.trace(format_args!("the queues are drained"));
        world.renew_clients();
        for group in &self.plan.groups {
            let worker = self.calm_worker(world, group.group, 500);
            world.clients.spawn(worker.accept_all(false));
        }
        let mut context = self.calm_context(world, "observer");
        let mut ends = Ends::new();
        for partition in 0..world.options.topics[0].partitions {
            let confirmed_end = self.ledger.confirmed_end(partition);
            let is_drained = |statuses: &[QueueStatus]| {
                let end = statuses.iter().map(|status| status.end_offset.0).fold(confirmed_end, i64::max);
                statuses.iter().all(|status| unfinished(status) == 0 && status.start_offset.0 == end)
            };
            let statuses = self.wait_until(&mut context, partition, is_drained).await?;
            ends.insert(PartitionId { topic: 0, partition }, statuses[0].end_offset.0);
        }
        end_clients(world).await;
        Ok(ends)
    }

    /// One worker holds a job of the drained queues, and another must finish more later ones than there are locks.
    async fn work_past_held_job(&self, world: &mut World) -> Result<(), String> {
        // A fetch that the drain has left behind would use up a job's only attempt.
        timer::sleep(FETCH_ENDS_WITHIN).await;
        world.journal.trace(format_args!("a job is held"));
        world.renew_clients();
        let context = self.calm_context(world, "producer");
        let mut producer = JobProducer::new(context, self.ledger.clone(), LAST_PRODUCER, self.plan.response_timeout);
        let mut hoarder = self.calm_worker(world, Group(0), 1);
        let held = async {
            producer.add(0, 1).await;
            hoarder.take_job(0).await;
        };
        timer::timeout(STEP_MAX, Box::pin(held)).await.map_err(|_| "a new job is not delivered")?;
        world.clients.spawn(hoarder.hoard());
        let worker = self.calm_worker(world, Group(0), LOCKS_MAX as i32 / 2);
        world.clients.spawn(worker.accept_all(true));
        let added = timer::timeout(STEP_MAX, Box::pin(producer.add(0, LOCKS_MAX as u64 * 3 / 2))).await;
        added.map_err(|_| "new jobs are not confirmed")?;
        let (mut context, end) = (self.calm_context(world, "observer"), self.ledger.confirmed_end(0));
        self.wait_until(&mut context, 0, |statuses| statuses[0].end_offset.0 >= end && unfinished(&statuses[0]) <= 1)
            .await?;
        end_clients(world).await;
        Ok(())
    }

    /// Waits until the queues of all groups in `partition` are `as_wanted`, and returns their states.
    async fn wait_until(
        &self,
        context: &mut ClientContext,
        partition: i32,
        as_wanted: impl Fn(&[QueueStatus]) -> bool,
    ) -> Result<Vec<QueueStatus>, String> {
        let deadline = context.journal.elapsed() + STEP_MAX;
        loop {
            let mut statuses = Vec::new();
            for group in &self.plan.groups {
                statuses.extend(commands::describe(context, group.group, partition).await);
            }
            if statuses.len() == self.plan.groups.len() && as_wanted(&statuses) {
                return Ok(statuses);
            }
            if context.journal.elapsed() > deadline {
                return Err(format!("jobs are left in partition {partition}: {statuses:?}"));
            }
            timer::sleep(LOOK_INTERVAL).await;
        }
    }

    /// A client for a time without faults.
    fn calm_context(&self, world: &mut World, name: &str) -> ClientContext {
        ClientContext::new(world, name.to_owned(), &self.monitor, watch::channel(Phase::Healed).1)
    }

    fn calm_scheduler(&self, world: &mut World) -> Option<Scheduler> {
        let period = self.plan.schedule_period?;
        Some(Scheduler::new(self.calm_context(world, "scheduler"), self.ledger.clone(), period))
    }

    fn calm_worker(&self, world: &mut World, group: Group, records_max: i32) -> Worker {
        let plan = WorkerPlan {
            group,
            version: 2,
            records_max,
            is_limit_exact: true,
            writes_notes: false,
            lifetime_max: Duration::MAX,
        };
        Worker::new(self.calm_context(world, "worker"), self.ledger.clone(), plan, &self.plan)
    }
}

fn unfinished(status: &QueueStatus) -> u64 {
    status.waiting + status.active + status.retrying + status.delayed + status.dying
}

async fn end_clients(world: &World) {
    world.clients.abort();
    world.clients.ended().await;
}
