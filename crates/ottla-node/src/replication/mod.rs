//! [`ReplicationService`]: the unit for the traffic between brokers.
//!
//! - `isr.rs`: [`IsrProposer`], which proposes ISR changes to the controller.
//! - `replica_monitor.rs`: [`ReplicaMonitor`], which takes full and corrupt replicas out of the ISR.
//! - `scrub.rs`: the slow read of all replicas that finds corruption.

mod isr;
mod replica_monitor;
mod scrub;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{BrokerEpoch, BrokerId};
use ottla_metadata::Broker;
use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{TaskScope, timer};
use ottla_peer::{Connections, Follower, LeaderAddress, ProgressReports, Replication};
use ottla_replica::Partition;
use ottla_server::LostLeaders;
use tokio::sync::watch;

use crate::Environment;
use crate::lifecycle::NodeContext;
use crate::logs::Storage;
use crate::quorum::Quorum;
use crate::security::Security;

pub(crate) use isr::IsrProposer;
pub(crate) use replica_monitor::ReplicaMonitor;

/// The connections to other brokers, and the tasks that use them.
pub(crate) struct ReplicationService {
    /// Connects to the inter-broker listener of other brokers.
    pub(crate) transport: Arc<dyn Transport>,
    /// Runs on a data thread, apart from the quorum, because its tasks wait for partitions whose disk may hang.
    pub(crate) scope: TaskScope,
    /// The leaders to which the fetchers have lost their connection, each with the time of the loss.
    lost_leaders: watch::Sender<BTreeMap<BrokerId, timer::Instant>>,
}

/// The follower side of replication.
#[derive(Debug)]
pub(crate) struct Fetchers {
    replication: Replication,
    progress: ProgressReports,
    /// The name of the inter-broker listener.
    listener: String,
}

impl ReplicationService {
    /// Errors: the TLS or SASL settings for connections to other brokers are invalid.
    pub(crate) fn start(context: &NodeContext, security: &Security) -> anyhow::Result<ReplicationService> {
        Ok(ReplicationService {
            scope: context.scope.child("replication", context.environment.data[0].clone()),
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
        node.serve_followers(storage.replicas.clone(), clock.clone());
        // Progress reports have their own connections: a detour over the quorum's thread would delay every acknowledgement.
        let connections = Connections::new(self.transport.clone(), self.scope.clone());
        connections.introduce(node.clone());
        let follower = Follower {
            broker_id: context.node_id,
            broker_epoch,
            images: quorum.images(),
            throttles: storage.replicas.throttles().clone(),
            has_several_disks: storage.directories.data().len() > 1,
            lost_leaders: self.lost_leaders.clone(),
            transport: self.transport.clone(),
            scope: self.scope.clone(),
            workers: workers.clone(),
            clock: clock.clone(),
        };
        Some(Fetchers {
            replication: Replication::new(follower),
            progress: ProgressReports::new(connections, broker_epoch, self.scope.clone()),
            listener: context.settings.inter_broker_listener().map_or_else(String::new, |own| own.listener.clone()),
        })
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
                self.progress.follow(replica, &leader);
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
