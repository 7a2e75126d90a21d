//! The startup sequence.
//!
//! ```text
//! lock directories ► recover logs ► bind ► join the quorum ► register ► apply the metadata ► unfence ► serve
//! ```
//!
//! Except on the data of another release, the steps before the quorum need no other node, so that nodes that start together find each
//! other. A controller-only node registers no broker, and has no partitions and no client listeners; all other steps are the same.

use std::net::SocketAddr;

use ottla_base::{Incarnation, Uuid};
use ottla_security::initial_users;

use super::Node;
use crate::admin::{AdminEndpoint, NodeView, QuorumMonitor, Readiness, RoleChanges};
use crate::audit::AuditLog;
use crate::background::{ClockMonitor, DueIndexer, Housekeeping, LogCleaner, start_draining_write_buffers};
use crate::broker::BrokerRole;
use crate::context::NodeContext;
use crate::credentials;
use crate::environment::Environment;
use crate::listeners::Listeners;
use crate::logs::{LogDirectories, Storage};
use crate::name_monitor::NameMonitor;
use crate::problems::NodeProblems;
use crate::quorum::{
    MetadataCheckpoints, Quorum, await_majority, check_has_metadata, forget_if_emptied, note_restore,
    with_rebuild_remedy,
};
use crate::reconcile::Reconciler;
use crate::redis::RedisListeners;
use crate::registry::{self, RegistryListeners};
use crate::replication::{IsrProposer, ReplicationService};
use crate::security::Security;
use crate::{backup, balancer, coordinators, mirrors, restore_gate, server};

/// Starts the units of a node.
pub(super) async fn start(context: NodeContext) -> anyhow::Result<Node> {
    let NodeContext { settings, environment: Environment { disk, entropy, .. }, .. } = &context;
    let initial_users = initial_users::parse(settings.credentials.initial_users.expose(), &**entropy)?;
    let versions = await_majority(&context).await?;
    let directories = LogDirectories::open(disk, settings, &**entropy)?;
    forget_if_emptied(&directories)?;
    note_restore(settings, directories.metadata())?;
    let audit_log = AuditLog::start(&context)?;
    let security = Security::start(&context, audit_log.as_ref())?;
    let names = NameMonitor::of(&context);
    // The admin endpoint comes before the slow steps, and reports meanwhile that the node is starting.
    let admin = AdminEndpoint::start(&context, &names).await?;
    let coordinators = coordinators::start(&context);
    let incarnation = Incarnation(Uuid::random(&**entropy));
    let replication = ReplicationService::start(&context, &security)?;
    let storage = Storage::start(&context, directories).await?;
    ClockMonitor::compare_with_logs(&context, &storage).await;
    // The registration names the bound ports. Clients that connect now wait in the backlog.
    let sockets = Listeners::bind(&context, &security).await?;
    let redis_sockets = RedisListeners::bind(&context, &security).await?;
    let registry_listeners = RegistryListeners::bind(&context).await?;

    // Join the cluster.
    let is_restart = storage.directories.metadata().cluster_id().is_some();
    check_has_metadata(settings, &storage.directories)?;
    let quorum = Quorum::start(&context, &storage.directories, &security, incarnation, versions).await;
    let quorum = quorum.map_err(|error| with_rebuild_remedy(settings, error))?;
    let join = async {
        let cluster_id = quorum.cluster_id()?;
        storage.directories.adopt_cluster(&cluster_id)?;
        quorum.reach_stored_position().await?;
        quorum.await_migration().await?;
        quorum.report_restore(&context, storage.directories.metadata()).await?;
        quorum.compare_logs(&context, &storage.logs).await?;
        let (broker, reconciler) = if settings.node.process_roles.broker {
            restore_gate::await_restore_if_new(&context, &quorum).await?;
            let (broker, reconciler) =
                BrokerRole::start(&context, &quorum, &storage, &replication, &coordinators, &sockets).await?;
            if is_restart {
                restore_gate::give_up_if_unwanted(&context, &quorum, &reconciler.published).await?;
            }
            (Some(broker), reconciler)
        } else {
            (None, Reconciler::start_without_broker(&context, &quorum, &storage, &coordinators))
        };
        credentials::add_initial_users(&quorum, &reconciler.published, initial_users).await?;
        Ok((cluster_id, broker, reconciler))
    };
    let (cluster_id, broker, reconciler) = quorum.unless_failed(join).await?;
    let (published, broker_epoch) = (&reconciler.published, broker.as_ref().map(BrokerRole::epoch));
    context.live_settings.overridden().iter().for_each(|line| tracing::warn!(code = "config-overridden", "{line}"));
    security.on_joined(quorum.images()).await;

    // Start the background work.
    let metadata_checkpoints = MetadataCheckpoints::start(&context, &quorum, &storage.directories);
    let lease = broker.as_ref().map(|broker| broker.lease.clone()).unwrap_or_default();
    let housekeeping = Housekeeping::start(&context, &storage, published, &lease);
    start_draining_write_buffers(&context, &storage);
    if let Some(broker_epoch) = broker_epoch {
        IsrProposer::start(&context, &quorum, &storage, broker_epoch);
        // Expiry needs a checked clock, and only brokers compare theirs.
        credentials::start_token_expiry(&context, &quorum);
    }
    let cleaner = LogCleaner::start(&context, &storage, published, &lease);
    DueIndexer::start(&context, &storage);
    ClockMonitor::start(&context, &replication, published);
    if quorum.peers.is_some() {
        names.start(&context, published);
    }

    // Serve clients.
    let cluster = server::cluster_view(&context, &storage, published, broker.as_ref());
    let server = server::start(&context, &security, &storage, &quorum, &replication, &coordinators, cluster);
    if let Some(audit_log) = &audit_log {
        audit_log.start_topic(&server);
    }
    let problems = NodeProblems::attach(&server, &names, &security);
    let backup = backup::start(&context, &server, &lease)?;
    let listeners = Listeners::start(&context, sockets, server::service(&server, &security, &quorum), published);
    let mirrors = mirrors::start(&context, &listeners, &server);
    let redis = RedisListeners::start(&context, redis_sockets, &listeners, &server, &security)?;
    let registry_addresses = match registry_listeners {
        Some(bound) => bound.start(&context, &cluster_id, &listeners, &server, &security)?,
        None => Vec::new(),
    };
    server::start_reports(&context, &server, &listeners);
    balancer::start(&context, &listeners, &server);
    admin.show(NodeView {
        context: context.clone(),
        cluster_id: cluster_id.clone(),
        broker_epoch,
        storage: storage.clone(),
        security,
        problems,
        listeners: listeners.clone(),
        redis: redis.clone(),
        mirrors: mirrors.clone(),
        backup: backup.clone(),
        server,
        cleaner,
        quorum: QuorumMonitor::start(&context, &quorum, broker.as_ref()),
        role_changes: RoleChanges::default(),
        readiness: Readiness::of(&quorum),
    });
    log_started(&context, &cluster_id, &storage, &listeners.addresses);
    if !redis.addresses.is_empty() {
        tracing::info!("serving Redis Streams on {}", in_words(&redis.addresses));
    }
    registry::announce(&context.settings, &registry_addresses);
    admin.announce(&context.settings);

    Ok(Node {
        context,
        audit_log,
        coordinators,
        replication,
        storage,
        quorum,
        metadata_checkpoints,
        broker,
        reconciler,
        housekeeping,
        listeners,
        redis,
        mirrors,
        backup,
    })
}

fn log_started(context: &NodeContext, cluster_id: &str, storage: &Storage, addresses: &[SocketAddr]) {
    let data = storage.directories.names();
    tracing::info!(%cluster_id, node_id = context.node_id.0, data, "{}", greeting(addresses));
}

fn greeting(addresses: &[SocketAddr]) -> String {
    if addresses.is_empty() {
        return "started controller; this node has no broker role".to_owned();
    }
    format!("listening on {}", in_words(addresses))
}

fn in_words(addresses: &[SocketAddr]) -> String {
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ")
}
