//! [`ReplicationService`]: the unit for the traffic between brokers.
//!
//! - `isr.rs`: [`IsrProposer`], which proposes ISR changes to the controller.

mod isr;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId};
use ottla_broker::LostLeaders;
use ottla_metadata::{Broker, Image};
use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{TaskScope, timer};
use ottla_peer::{Connections, FetchSettings, Follower, LeaderAddress, ProgressReports, Repairs, Replication};
use ottla_replica::Partition;
use ottla_settings::LiveSettings;
use tokio::sync::watch;

use crate::context::NodeContext;
use crate::environment::Environment;
use crate::logs::Storage;
use crate::quorum::Quorum;
use crate::security::Security;

pub(crate) use isr::IsrProposer;

/// The connections to other brokers, and the tasks that use them.
pub(crate) struct ReplicationService {
    /// Connects to the inter-broker listener of other brokers.
    pub(crate) transport: Arc<dyn Transport>,
    /// Runs on a data thread, apart from the quorum, because its tasks wait for partitions whose disk may hang.
    pub(crate) scope: TaskScope,
    /// A child of `scope` on each data thread.
    pub(crate) threads: Arc<[TaskScope]>,
    /// The leaders to which the fetchers have lost their connection, each with the time of the loss.
    lost_leaders: watch::Sender<BTreeMap<BrokerId, timer::Instant>>,
}

/// The follower side of replication.
#[derive(Debug)]
pub(crate) struct Fetchers {
    replication: Arc<Replication>,
    /// One for each data thread. The reports to a leader are sent from the thread of its first fetcher.
    progress: Vec<ProgressReports>,
    /// The name of the inter-broker listener.
    listener: String,
}

impl ReplicationService {
    /// Errors: the TLS or SASL settings for connections to other brokers are invalid.
    pub(crate) fn start(context: &NodeContext, security: &Security) -> anyhow::Result<ReplicationService> {
        let data = &context.environment.data;
        let scope = context.scope.child("replication", data[0].clone());
        Ok(ReplicationService {
            threads: data.iter().map(|runtime| scope.child("replication", runtime.clone())).collect(),
            scope,
            transport: security.to_brokers()?,
            lost_leaders: watch::Sender::default(),
        })
    }

    /// Serves followers from now on, and returns the fetchers of this broker. `None` on a node that no other node can reach.
    pub(crate) fn start_fetchers(
        &self,
        context: &NodeContext,
        quorum: &Quorum,
        storage: &Storage,
        broker_epoch: BrokerEpoch,
    ) -> Option<Fetchers> {
        let node = &quorum.peers.as_ref()?.node;
        let Environment { workers, clock, .. } = &context.environment;
        node.serve_followers(storage.replicas.clone(), clock.clone(), workers.clone());
        // Progress reports have their own connections: a detour over the quorum's thread would delay every acknowledgement.
        let progress_reports = |scope: &TaskScope| {
            let connections = Connections::new(self.transport.clone(), scope.clone());
            connections.introduce(node.clone());
            ProgressReports::new(connections, broker_epoch, scope.clone())
        };
        let settings = &context.settings.replication;
        let follower = Follower {
            broker_id: context.node_id,
            broker_epoch,
            images: quorum.images(),
            throttles: storage.replicas.throttles().clone(),
            has_several_disks: storage.directories.data().len() > 1,
            serves_consumers: settings.replica_selector_class.is_some(),
            lost_leaders: self.lost_leaders.clone(),
            transport: self.transport.clone(),
            threads: self.threads.clone(),
            settings: FetchSettings {
                partition_bytes_max: settings.replica_fetch_max_bytes,
                response_bytes_max: settings.replica_fetch_response_max_bytes,
                lag_time_max: settings.replica_lag_time_max.unwrap_or(Duration::MAX),
            },
            workers: workers.clone(),
            clock: clock.clone(),
        };
        let replication = Arc::new(Replication::new(follower));
        self.scope.spawn(balance_fetchers(replication.clone(), context.live_settings.clone(), quorum.images()));
        Some(Fetchers {
            replication,
            progress: self.threads.iter().map(progress_reports).collect(),
            listener: inter_broker_listener(context),
        })
    }

    /// The repairs of this broker's replicas. `None` on a node that no other node can reach.
    pub(crate) fn repairs(&self, context: &NodeContext, quorum: &Quorum, broker_epoch: BrokerEpoch) -> Option<Repairs> {
        let connections = Connections::new(self.transport.clone(), self.scope.clone());
        connections.introduce(quorum.peers.as_ref()?.node.clone());
        let (listener, workers) = (inter_broker_listener(context), context.environment.workers.clone());
        Some(Repairs { connections, broker_epoch, listener, workers })
    }

    /// The leaders to which the fetchers have lost their connection.
    pub(crate) fn lost_leaders(&self) -> LostLeaders {
        LostLeaders::new(self.lost_leaders.subscribe())
    }

    /// Aborts all traffic to other brokers.
    pub(crate) fn stop(&self) {
        self.scope.abort();
    }
}

impl Fetchers {
    /// Makes `replica` fetch from `leader`. Stops its fetching if there is no leader, or if that has no inter-broker listener.
    pub(crate) fn follow(&self, replica: &Arc<Partition>, leader: Option<&Broker>) {
        match leader.and_then(|leader| self.address(leader)) {
            Some(leader) => {
                self.replication.follow(replica, &leader);
                self.progress[self.replication.thread_of(leader.broker_id)].follow(replica, &leader);
            }
            None => self.unfollow(replica),
        }
    }

    /// Stops fetching for `replica`.
    pub(crate) fn unfollow(&self, replica: &Partition) {
        self.replication.unfollow(replica);
    }

    fn address(&self, leader: &Broker) -> Option<LeaderAddress> {
        let listener = leader.listener(&self.listener)?;
        Some(LeaderAddress { broker_id: leader.broker_id, endpoint: Endpoint::new(&listener.host, listener.port) })
    }
}

fn inter_broker_listener(context: &NodeContext) -> String {
    context.settings.inter_broker_listener().map_or_else(String::new, |own| own.listener.clone())
}

/// Adapts the number of fetchers to the setting or the load, once the cluster has another broker.
async fn balance_fetchers(
    replication: Arc<Replication>,
    settings: LiveSettings,
    mut images: watch::Receiver<Arc<Image>>,
) {
    if images.wait_for(|image| image.brokers.iter().count() > 1).await.is_err() {
        return;
    }
    loop {
        timer::sleep(Replication::BALANCE_INTERVAL).await;
        let is_set = settings.layers().is_set("num.replica.fetchers");
        replication.balance(is_set.then(|| settings.get().replication.num_replica_fetchers));
    }
}
