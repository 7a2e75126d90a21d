//! The unit that handles Kafka requests. It assembles the services of `ottla-broker` from the other units,
//! and stops with the listeners.

use std::sync::Arc;

use ottla_broker::{
    Authorization, Broker, BrokerConfig, BrokerParts, ClusterView, ControllerChannel, Coordinators, LogDirs,
    Partitions, PublishedImage,
};
use ottla_net::Service;
use ottla_peer::PeerService;
use ottla_server::Dispatcher;

use crate::broker::BrokerRole;
use crate::context::NodeContext;
use crate::environment::Environment;
use crate::listeners::Listeners;
use crate::logs::Storage;
use crate::quorum::Quorum;
use crate::replication::ReplicationService;
use crate::restore_gate::RestoreGate;
use crate::security::Security;

/// The cluster as the request handlers see it.
pub(crate) fn cluster_view(
    context: &NodeContext,
    storage: &Storage,
    published: &PublishedImage,
    broker: Option<&BrokerRole>,
) -> ClusterView {
    let cluster = ClusterView::new(context.node_id, &context.settings, published.clone());
    match broker.and_then(BrokerRole::membership) {
        Some(membership) => cluster.with_isolation_check(
            membership.isolation_check(storage.replicas.clone(), context.environment.clock.clone()),
        ),
        None => cluster,
    }
}

/// Creates the state that the request handlers share, and starts its tasks.
pub(crate) fn start(
    context: &NodeContext,
    security: &Security,
    storage: &Storage,
    quorum: &Quorum,
    replication: &ReplicationService,
    coordinators: &Arc<Coordinators>,
    cluster: ClusterView,
) -> Arc<Broker> {
    let Environment { clock, workers, loggers, .. } = context.environment.clone();
    let broker = Arc::new(Broker::new(BrokerParts {
        config: BrokerConfig::new(context.settings.clone(), context.live_settings.clone(), loggers),
        authorization: Arc::new(Authorization::new(security.authorizer.clone(), security.audit.clone(), &cluster)),
        partitions: Partitions::new(storage.replicas.clone(), storage.unserved.clone(), &cluster),
        log_dirs: LogDirs::new(
            storage.directories.data().to_vec(),
            storage.moves.clone(),
            clock.clone(),
            workers.clone(),
        ),
        controller: ControllerChannel::new(quorum.submissions.clone(), &cluster),
        cluster,
        coordinators: coordinators.clone(),
        lost_leaders: replication.lost_leaders(),
        clock: context.cluster_clock.clone(),
        own_clock: clock,
        workers,
        entropy: context.environment.entropy.clone(),
        served_apis: Dispatcher::served_apis(),
        to_brokers: replication.transport.clone(),
        scope: replication.scope.clone(),
    }));
    context.scope.spawn(broker.quotas.follow_metadata());
    context.scope.spawn(broker.registry.clone().protect_ids());
    context.scope.spawn(ottla_broker::load_job_queues(broker.queues.clone()));
    context.scope.spawn(ottla_broker::delete_places(broker.queues.clone()));
    replication.scope.spawn(ottla_broker::tend_queues(broker.share_groups.clone()));
    for thread in &*replication.threads {
        thread.spawn(ottla_broker::end_transactions(broker.transactions.clone()));
    }
    broker
}

/// The service of the client listeners: SASL, then the requests of other nodes and of clients.
pub(crate) fn service(broker: &Arc<Broker>, security: &Security, quorum: &Quorum) -> Arc<dyn Service> {
    let dispatcher = RestoreGate::guard(Arc::new(Dispatcher::new(broker.clone())), broker.cluster.published());
    let service: Arc<dyn Service> = match &quorum.peers {
        Some(peers) => Arc::new(PeerService::new(peers.node.clone(), security.authorizer.clone()).beside(dispatcher)),
        None => dispatcher,
    };
    security.sasl.guard(service, quorum.images())
}

/// Gives the reports their clients, and keeps the history for the console unless that is switched off.
pub(crate) fn start_reports(context: &NodeContext, broker: &Arc<Broker>, listeners: &Listeners) {
    broker.reports.show_clients(listeners.acceptor.clients());
    // The console of another node may show it, so `auto` keeps it too.
    if context.settings.node.process_roles.broker && context.settings.console.access != "off" {
        context.scope.spawn(ottla_broker::keep_history(broker.reports.clone()));
    }
}
