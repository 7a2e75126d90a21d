//! [`Reports`]: the state of this broker that Kafka's protocol has no request for. The console, `ottla group describe`
//! and `/metrics` show it.
//!
//! - `lag.rs`: measures the lag of the groups that this node coordinates, from the positions of their offsets.
//! - `positions.rs`: looks those up in this node's logs, or asks the leaders. `dead_jobs.rs`: counts dead jobs.
//! - `rewind.rs`: corrects the offsets that a rollback has left beyond their partitions.
//! - `readers.rs`: measures queues and Redis groups. `monitor.rs`: shares a measurement between those who ask.
//! - `doubts.rs`: finds the reasons for which readers may be missing.
//! - `void_tails.rs`: remembers which logs end with aborted transactions.
//! - `history.rs`: keeps samples of traffic and lag in bounded rings. `topics.rs`: the sizes and rates of topics.
//!
//! A client sees the topics and groups that it may describe. History and clients need DESCRIBE on the cluster.

mod dead_jobs;
mod doubts;
mod history;
mod lag;
mod monitor;
mod positions;
mod readers;
mod rewind;
mod topics;
mod void_tails;

use std::sync::{Arc, OnceLock};

use futures_util::future::join3;
use ottla_base::{Clock, Lane, Workers};
use ottla_metadata::AclOperation::{ClusterAction, Describe};
use ottla_net::{Clients, Forwarded, Session, TaskScope, offload, timer};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::DescribeClusterResponse;
use ottla_protocol::report::{
    ClientReport, GroupReport, QueueReport, RedisGroupReport, Report, ReportRequest, Selection,
};
use ottla_security::acl::{Resource, Rights};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use self::history::History;
pub use self::history::keep_history;
use self::lag::Scope;
pub use self::lag::{Lags, lags_within};
use self::monitor::Monitor;
use self::positions::Positions;
pub use self::readers::{Readers, redis_groups_within};
pub use self::rewind::Rewind;
use crate::cluster::inter_broker::InterBroker;
use crate::log_dirs::LogDirs;
use crate::streams::Streams;
use crate::{BrokerParts, ClusterView, Coordinators, Partitions, Queues, RequestMetrics};

/// The state behind the reports of a broker.
pub struct Reports {
    lag: Monitor<Lags>,
    queue_readers: Monitor<Readers<QueueReport>>,
    redis_groups: Monitor<Readers<RedisGroupReport>>,
    redis_thread: OnceLock<Handle>,
    positions: Positions,
    history: Mutex<History>,
    clients: OnceLock<Clients>,
    cluster: ClusterView,
    partitions: Partitions,
    log_dirs: LogDirs,
    coordinators: Arc<Coordinators>,
    queues: Arc<Queues>,
    streams: Arc<Streams>,
    request_metrics: Arc<RequestMetrics>,
    clock: Arc<dyn Clock>,
    workers: Arc<dyn Workers>,
    scope: TaskScope,
}

impl Reports {
    pub(crate) fn new(
        parts: &BrokerParts,
        brokers: &InterBroker,
        queues: Arc<Queues>,
        streams: Arc<Streams>,
        request_metrics: Arc<RequestMetrics>,
    ) -> Reports {
        Reports {
            lag: Monitor::new(),
            queue_readers: Monitor::new(),
            redis_groups: Monitor::new(),
            redis_thread: OnceLock::new(),
            positions: Positions::new(brokers),
            history: Mutex::new(History::new(parts.clock.now())),
            clients: OnceLock::new(),
            cluster: parts.cluster.clone(),
            partitions: parts.partitions.clone(),
            log_dirs: parts.log_dirs.clone(),
            coordinators: parts.coordinators.clone(),
            queues,
            streams,
            request_metrics,
            clock: parts.clock.clone(),
            workers: parts.workers.clone(),
            scope: parts.scope.clone(),
        }
    }

    /// Names the thread of Redis clients, on which reports load streams from now on.
    pub fn load_streams_on(&self, thread: &Handle) {
        self.redis_thread.get_or_init(|| thread.clone());
    }

    /// Lists `clients` in reports from now on.
    pub fn show_clients(&self, clients: &Clients) {
        self.clients.get_or_init(|| clients.clone());
    }
}

/// Checks the rights for the parts of a report that are not filtered.
pub fn authorize(
    cluster: &ClusterView,
    rights: &Rights,
    session: &Session,
    request: &ReportRequest,
) -> Result<(), ErrorCode> {
    if request.history || request.clients {
        rights.check(Describe, Resource::CLUSTER)?;
    }
    if let Some((proof, _)) = &request.probes {
        rights.check(ClusterAction, Resource::CLUSTER)?;
        cluster.accepts(proof).then_some(()).ok_or(ErrorCode::ClusterAuthorizationFailed)?;
        session.mark_as_broker();
    }
    Ok(())
}

/// Adds the report for an [authorized](authorize) `request` to `response`.
pub async fn add_to(
    response: DescribeClusterResponse,
    reports: Arc<Reports>,
    rights: Rights,
    request: ReportRequest,
) -> DescribeClusterResponse {
    let mut report = Report::default();
    if !rights.has_any() {
        return report.add_to(response);
    }
    let ReportRequest { topics, groups, queues, redis_groups, doubts, history, clients, probes } = request;
    if let Some((_, probes)) = probes {
        report.positions = positions::as_leader(&reports, probes).await;
        // Brokers of the previous release also ask for the queues, to count dead jobs.
        let queues = readers::queues(&reports, queues.as_ref()).await;
        report.queues.clone_from(&queues.items);
        report.lacks_groups = queues.is_partial;
        // The coordinator does not wait long, and a disk that hangs may hold the worker.
        return report.add_to(response);
    }
    if doubts {
        report.doubts = doubts::find(&reports).await;
    }
    let lags = async {
        let scope = match (groups.as_ref()?, &queues) {
            // Decisions rest on the readers of one topic, and a reused measurement may lack a new group.
            (Selection::All, Some(Selection::One(topic))) => Scope::Topic(topic.clone()),
            (Selection::All, _) => return Some(lag::of_all(&reports).await),
            (Selection::One(group), _) if rights.allows(Describe, Resource::group(group)) => {
                Scope::Group(group.clone())
            }
            (Selection::One(_), _) => return None,
        };
        Some(Arc::new(lag::measure(&reports, scope).await))
    };
    let queues = readers::queues(&reports, queues.as_ref());
    let redis_groups = readers::redis_groups(&reports, redis_groups.as_ref());
    let (lags, queues, redis_groups) = join3(lags, queues, redis_groups).await;
    let workers = reports.workers.clone();
    let finish = move || {
        if let Some(lags) = lags {
            let with_history = matches!(groups, Some(Selection::One(_)));
            report.groups = lags.groups.iter().filter_map(|it| visible(&reports, &rights, it, with_history)).collect();
            report.lacks_groups = !lags.is_complete;
            report.dead_jobs.clone_from(&lags.dead_jobs);
            report.dead_jobs.retain(|(group, _)| rights.allows(Describe, Resource::group(group)));
        }
        let is_visible = |group: &str, topic: &str| {
            rights.allows(Describe, Resource::group(group)) && rights.allows(Describe, Resource::topic(topic))
        };
        report.queues = queues.items.iter().filter(|it| is_visible(&it.group, &it.topic)).cloned().collect();
        report.redis_groups =
            redis_groups.items.iter().filter(|it| is_visible(&it.group, &it.topic)).cloned().collect();
        report.lacks_groups |= queues.is_partial || redis_groups.is_partial;
        report.topics = topics.map(|selection| topics::report(&reports, &rights, &selection)).unwrap_or_default();
        report.history = if history { reports.history.lock().samples() } else { Vec::new() };
        report.clients = if clients { connected_clients(&reports) } else { Vec::new() };
        report.add_to(response)
    };
    offload(&*workers, Lane::Reports, finish).await
}

/// The part of `group` that a client with `rights` may see.
fn visible(reports: &Reports, rights: &Rights, group: &GroupReport, with_history: bool) -> Option<GroupReport> {
    // As in ListGroups, the right on the cluster shows the group, though not its offsets.
    let may_describe = rights.allows(Describe, Resource::group(&group.group));
    let mut shown = (may_describe || rights.allows(Describe, Resource::CLUSTER)).then(|| group.clone())?;
    shown.topics.retain(|lag| may_describe && rights.allows(Describe, Resource::topic(&lag.topic)));
    // The history is a sum over all topics.
    if with_history && shown.topics.len() == group.topics.len() {
        shown.history = reports.history.lock().of_group(&group.group);
    }
    Some(shown)
}

fn connected_clients(reports: &Reports) -> Vec<ClientReport> {
    let mut connections = reports.clients.get().map(Clients::all).unwrap_or_default();
    let now = timer::now();
    connections
        .retain(|(connection, _)| !connection.session.is_broker() && connection.session.get::<Forwarded>().is_none());
    let reports = connections.into_iter().map(|(connection, accepted_at)| ClientReport {
        address: connection.peer_address,
        listener: connection.listener.to_string(),
        principal: connection.session.principal().to_string(),
        client_id: connection.client.client_id().map(str::to_owned),
        software: connection.client.software().map(|(name, version)| format!("{name} {version}")),
        connected_ms: u64::try_from(now.saturating_duration_since(accepted_at).as_millis()).unwrap_or(u64::MAX),
    });
    reports.collect()
}
