//! [`Health`]: the state of the brokers, their disks, the quorum and the partitions.

use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{Clock as _, SystemClock};
use ottla_client::{BrokerClient, BrokerError, Topics};
use ottla_net::timer;
use ottla_net::transport::{Endpoint, LookupProblem};
use ottla_protocol::messages::{BrokerId, DescribeClusterRequest};
use ottla_protocol::{BrokerClock, BrokerClockJump, BrokerProblems, ErrorCode, tags};
use schemars::JsonSchema;
use serde::Serialize;

use super::{Broker, ClockJump, ClockOffset, DiskUsage, Problem, VERSIONS, problems};
use crate::log_dirs::fetch_log_dirs;
use crate::quorum::Quorum;
use crate::{Admin, Result};

/// The timeout of each request to a single broker, so that one dead broker does not hold up the report.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// A health report of the cluster.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Health {
    /// The cluster id.
    pub cluster_id: String,
    /// The broker that accepts requests for the controller, which may be any.
    pub controller: Option<i32>,
    /// The registered brokers, sorted by id.
    pub brokers: Vec<BrokerHealth>,
    /// The log directories of the brokers that reported them.
    pub log_dirs: Vec<DiskUsage>,
    /// The metadata quorum; `None` if there is no active controller, or the brokers do not support DescribeQuorum.
    pub quorum: Option<Quorum>,
    /// Empty if the cluster is healthy. Not serialized: a front adds its own remedies.
    #[serde(skip)]
    pub problems: Vec<Problem>,
    /// The work of automatic balancing, or else an imbalance.
    #[serde(skip)]
    pub(crate) balance: Option<String>,
}

/// A registered broker, and the result of probing it.
#[derive(Debug, Serialize, JsonSchema)]
pub struct BrokerHealth {
    /// The registration.
    #[serde(flatten)]
    pub broker: Broker,
    /// `None` if the broker did not report its time.
    #[serde(flatten)]
    pub clock: Option<ClockOffset>,
    /// True if the broker is not fenced and has not failed the probe.
    #[serde(skip)]
    pub is_reachable: bool,
    /// The cause of a failed probe, if this client has found no address for the broker's name.
    #[serde(skip)]
    pub(super) lookup_problem: Option<LookupProblem>,
    /// The problems that the broker has found in its own configuration.
    #[serde(skip)]
    pub(super) config_warnings: Vec<String>,
    /// The status of automatic balancing, if that is on.
    #[serde(skip)]
    pub(super) balancing: Option<String>,
    /// The jump of its clock that retention does not count yet.
    #[serde(skip)]
    pub(crate) clock_jump: Option<ClockJump>,
    /// A pause of deletion that is no problem yet.
    #[serde(skip)]
    pub(crate) deletion_note: Option<String>,
}

impl BrokerHealth {
    /// A broker that has not responded.
    pub(super) fn new(broker: Broker) -> BrokerHealth {
        BrokerHealth {
            broker,
            clock: None,
            is_reachable: false,
            lookup_problem: None,
            config_warnings: Vec::new(),
            balancing: None,
            clock_jump: None,
            deletion_note: None,
        }
    }
}

impl Admin {
    /// Probes every broker, the quorum and the partitions. An unhealthy cluster is not an error: see [`Health::problems`].
    pub async fn health(&self) -> Result<Health> {
        let cluster = self.describe_cluster().await?;
        let brokers = self.probe_all(cluster.brokers).await;

        let (quorum, mut problems) = match self.try_describe_quorum().await {
            Ok(quorum) => {
                let problems = problems::of_quorum(&quorum);
                (Some(quorum), problems)
            }
            Err(error) if error.is_unsupported() => (None, Vec::new()),
            Err(error) if error.code() == Some(ErrorCode::ClusterAuthorizationFailed) => return Err(error),
            Err(error) => (None, vec![Problem::NoActiveController(error)]),
        };
        let topics = self.list_topics().await?;
        // Without an active controller, this request would only wait for its timeout too.
        let has_controller = !matches!(problems[..], [Problem::NoActiveController(_)]);
        let reassignments = match if has_controller { self.try_list_reassignments().await } else { Ok(Vec::new()) } {
            Err(error) if error.is_unsupported() || error.is_transient() => Vec::new(),
            reassignments => reassignments?,
        };
        let reachable = Vec::from_iter(brokers.iter().filter(|it| it.is_reachable).map(|it| it.broker.id));
        let log_dirs = join_all(reachable.into_iter().map(|id| self.disk_usage(id, brokers.len() == 1))).await.concat();
        // Without them, a partition with an empty ISR seems to wait for all its replicas.
        let eligible = timer::timeout(PROBE_TIMEOUT, self.eligible_replicas(&topics)).await;
        let eligible = eligible.ok().and_then(Result::ok).unwrap_or_default();

        problems.extend(problems::of_brokers(&brokers));
        problems.extend(problems::of_offline(&topics, &eligible, &brokers));
        problems.extend(problems::of_under_replicated(&topics, &reassignments));
        problems.extend(problems::of_hosts(&brokers));
        problems.extend(log_dirs.iter().filter_map(problems::of_disk));
        problems.extend(log_dirs.iter().flat_map(problems::of_findings));

        let mut health = Health {
            cluster_id: cluster.id,
            controller: cluster.controller,
            brokers,
            log_dirs,
            quorum,
            problems,
            balance: None,
        };
        // The first broker is the one that balances.
        if let Some(status) = health.brokers.iter().find(|it| it.is_reachable).and_then(|it| it.balancing.as_ref()) {
            health.balance = (!status.is_empty()).then(|| format!("automatic balancing {status}"));
        } else if reassignments.is_empty() && health.brokers.iter().all(|it| it.is_reachable) {
            let found = timer::timeout(PROBE_TIMEOUT, Box::pin(self.find_imbalance(&health, &topics))).await;
            health.balance = found.ok().and_then(Result::ok).flatten();
        }
        Ok(health)
    }

    pub(super) async fn probe_all(&self, brokers: Vec<Broker>) -> Vec<BrokerHealth> {
        // This also gives the client the brokers' addresses.
        let is_only = self.cluster.metadata(Topics::None).await.is_ok_and(|metadata| metadata.brokers.len() == 1);
        join_all(brokers.into_iter().map(|broker| self.probe(broker, is_only))).await
    }

    async fn probe(&self, broker: Broker, is_only: bool) -> BrokerHealth {
        let mut health = BrokerHealth::new(broker);
        if !health.broker.fenced {
            let outcome = timer::timeout(PROBE_TIMEOUT, self.read_clock_and_warnings(&mut health, is_only)).await;
            health.is_reachable = matches!(outcome, Ok(Ok(())));

            let endpoint = Endpoint::new(&health.broker.host, u16::try_from(health.broker.port).unwrap_or_default());
            health.lookup_problem = self.cluster.lookup_problem(&endpoint).filter(|problem| !problem.has_address);
        }
        health
    }

    /// Both are tagged fields of the DescribeCluster response, which only Ottla's brokers send.
    async fn read_clock_and_warnings(&self, health: &mut BrokerHealth, is_only: bool) -> Result<()> {
        let Some(client) = self.connect_for_probe(health.broker.id, is_only).await? else { return Ok(()) };
        let local = SystemClock::new();
        let sent = local.wall();
        let response = match client.call(VERSIONS, &DescribeClusterRequest::default()).await {
            Err(BrokerError::NotServed { .. }) => return Ok(()),
            response => response?,
        };
        if let Some(BrokerClock(now)) = BrokerClock::of(&response) {
            let broker = health.broker.id;
            health.clock = Some(ClockOffset::new(sent, now, local.wall()));
            health.clock_jump = BrokerClockJump::of(&response).map(|jump| ClockJump { broker, now, pending: jump.0 });
        }

        let text = |tag: i32| Some(String::from_utf8_lossy(response.unknown_tagged_fields.get(&tag)?).into_owned());
        health.config_warnings = BrokerProblems::of(&response).0;
        health.balancing = text(tags::BALANCING);
        health.deletion_note = text(tags::DELETION_NOTE);
        Ok(())
    }

    /// Empty if the broker does not respond, which is reported as a problem of its own.
    async fn disk_usage(&self, broker: i32, is_only: bool) -> Vec<DiskUsage> {
        let fetch = async { fetch_log_dirs(&self.connect_for_probe(broker, is_only).await.ok()??, true).await.ok() };
        let log_dirs = timer::timeout(PROBE_TIMEOUT, fetch).await.ok().flatten().unwrap_or_default();
        log_dirs.iter().map(|log_dir| DiskUsage::new(broker, log_dir)).collect()
    }

    /// The only broker of a cluster is the one that has responded so far, whatever address it advertises.
    async fn connect_for_probe(&self, broker: i32, is_only: bool) -> Result<Option<BrokerClient>> {
        Ok(if is_only { Some(self.cluster.any().await?) } else { self.cluster.broker(BrokerId(broker)).await? })
    }
}
