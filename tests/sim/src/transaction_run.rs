//! [`TransactionRun`]: the transactions of one run: their clients, what they must show after the last fault, and the verdict.
//!
//! ```text
//! every client is served ► the cluster is whole ► read to the end ► power cut ► the cluster is whole ► read to the end ► verdict
//! ```

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use history::Report;
use ottla_net::timer;
use ottla_protocol::messages::metadata_response::MetadataResponsePartition;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::client::cluster::ClusterClient;
use crate::client::transaction::{Application, Ledger, Reader, Subject, TOPIC, find_coordinator};
use crate::client::{ClientContext, Phase, messages};
use crate::invariants::Monitor;
use crate::journal::PartitionId;
use crate::nemesis::Nemesis;
use crate::transaction_options::TransactionsPlan;
use crate::world::World;

/// Time for which a transaction may outlast its timeout in a whole cluster: its coordinator loads, notices, and has the markers written.
const GRACE: Duration = Duration::from_secs(4);

/// Time limit for each step after the last fault.
const STEP_MAX: Duration = Duration::from_secs(60);

/// Time limit for a response with metadata.
const METADATA_TIMEOUT: Duration = Duration::from_secs(2);

/// The transactions of a run.
pub(crate) struct TransactionRun {
    plan: TransactionsPlan,
    ledger: Ledger,
    monitor: Monitor,
}

/// A client's name, its address and its task.
type Client = (String, IpAddr, JoinHandle<()>);

impl TransactionRun {
    pub(crate) fn new(world: &World, plan: TransactionsPlan, monitor: Monitor) -> TransactionRun {
        TransactionRun { plan, ledger: Ledger::new(world.journal.clone()), monitor }
    }

    /// Has the topics of the coordinators created while all nodes run. Retries until that succeeds; the caller sets a deadline.
    pub(crate) async fn begin(&self, world: &mut World) {
        let mut cluster = world.cluster_client();
        for subject in [Subject::Transaction("any".to_owned()), Subject::Group("any".to_owned())] {
            while find_coordinator(&mut cluster, &subject).await.is_none() {
                cluster.back_off().await;
            }
        }
    }

    /// Starts the applications and a reader.
    pub(crate) fn start_clients(&self, world: &mut World, phase: &watch::Sender<Phase>) -> Vec<Client> {
        let mut clients = Vec::new();
        for (number, plan) in (0..).zip(&self.plan.applications) {
            let name = format!("application-{number}");
            let context = ClientContext::new(world, name.clone(), &self.monitor, phase.subscribe());
            let (address, scope) = (context.address(), world.clients.clone());
            let application = Application::new(context, self.ledger.clone(), scope, number, *plan, self.plan.timeout);
            clients.push((name, address, world.clients.spawn(application.run())));
        }
        let context = ClientContext::new(world, "reader".to_owned(), &self.monitor, phase.subscribe());
        let (address, reader) = (context.address(), Reader::new(context, self.ledger.clone()));
        clients.push(("reader".to_owned(), address, world.clients.spawn(reader.run())));
        clients
    }

    /// Reads everything before and after a power cut of all nodes, and reports all anomalies. Returns the checker's report, and the end of
    /// each partition if that was reached.
    pub(crate) async fn finish(
        &self,
        world: &mut World,
        nemesis: &mut Nemesis,
    ) -> (Report, Option<BTreeMap<PartitionId, i64>>) {
        world.renew_clients();
        let mut ends = self.read_all(world).await;
        if ends.is_ok() {
            Box::pin(nemesis.power_cycle(world)).await;
            ends = self.read_all(world).await;
        }
        let report = self.ledger.judge();
        report.excused.iter().for_each(|anomaly| world.journal.trace(format_args!("excused: {anomaly}")));
        report.anomalies.iter().for_each(|anomaly| world.journal.violation(format_args!("{anomaly}")));
        if let Err(what) = ends {
            world.journal.violation(format_args!("{what} within {STEP_MAX:?}"));
        }
        for shortfall in &report.shortfalls {
            world.journal.violation(format_args!("the run proves nothing: {shortfall}"));
        }
        (report, ends.ok())
    }

    /// The run as a cluster sees it that was restored from a point after the time `after`.
    pub(crate) fn rewound(&self, world: &World, after: Duration) -> TransactionRun {
        TransactionRun {
            plan: self.plan.clone(),
            ledger: self.ledger.rewound(after),
            monitor: Monitor::new(world.journal.clone()),
        }
    }

    /// Reads everything once, and runs the checker. Errors: the first anomaly.
    pub(crate) async fn judge(&self, world: &mut World) -> anyhow::Result<Report> {
        world.renew_clients();
        self.read_all(world).await.map_err(|what| anyhow::anyhow!("{what} within {STEP_MAX:?}"))?;
        let report = self.ledger.judge();
        anyhow::ensure!(report.anomalies.is_empty(), "{}", report.anomalies[0]);
        Ok(report)
    }

    /// Waits until the cluster is whole, and has a new reader read all records and offsets. It has to wait for abandoned transactions.
    async fn read_all(&self, world: &mut World) -> Result<BTreeMap<PartitionId, i64>, &'static str> {
        let (_phase, healed) = watch::channel(Phase::Healed);
        let mut context = ClientContext::new(world, "drain".to_owned(), &self.monitor, healed);
        let whole = timer::timeout(STEP_MAX, wait_until_whole(&mut context.cluster)).await;
        whole.map_err(|_| "not every partition takes records")?;
        self.ledger.heal(self.plan.timeout + GRACE);
        let mut reader = Reader::new(context, self.ledger.clone());
        let ends = timer::timeout(STEP_MAX, Box::pin(reader.read_records_to_end())).await;
        let ends = ends.map_err(|_| "not every record becomes stable")?;
        let fetched = timer::timeout(STEP_MAX, Box::pin(reader.fetch_all_offsets())).await;
        fetched.map_err(|_| "not every committed offset becomes stable")?;
        Ok(ends)
    }
}

/// Waits until every partition that transactions write to has a leader and enough in-sync replicas.
async fn wait_until_whole(cluster: &mut ClusterClient) {
    let takes_records = |partition: &MetadataResponsePartition| {
        partition.leader_id.0 >= 0 && partition.isr_nodes.len() >= partition.replica_nodes.len().min(2)
    };
    for topic in [TOPIC, "__transaction_state", "__consumer_offsets"] {
        let request = messages::metadata(topic);
        loop {
            let topics = cluster.call(messages::METADATA, &request, METADATA_TIMEOUT).await.unwrap_or_default().topics;
            if topics.first().is_some_and(|topic| topic.error_code == 0 && topic.partitions.iter().all(takes_records)) {
                break;
            }
            cluster.back_off().await;
        }
    }
}
