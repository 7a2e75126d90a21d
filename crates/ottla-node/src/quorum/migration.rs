//! Holds a node back until its cluster can migrate the data of a release that this one cannot run beside.
//!
//! Opening a log directory migrates it, and the first active controller migrates the metadata. There is no way back from either. So a node
//! changes no file until a majority of the voters runs this release, and its former release can still start until then.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use ottla_base::{BrokerId, Incarnation, Uuid};
use ottla_controller::Remains;
use ottla_metadata::{AlterConfigs, Image};
use ottla_net::timer;
use ottla_peer::{
    Connections, ControllerIdentity, Identity, LocalNode, MetadataFeed, OWN_VERSION, VERSIONS, meet_voters,
};
use ottla_storage::{LockedDirectory, LogDirectoryOptions, QUORUM_FOLDER};
use tokio::sync::watch;

use super::{Quorum, checkpoint, config, location, tasks};
use crate::admin::AdminEndpoint;
use crate::context::NodeContext;
use crate::listeners::bind_endpoints;
use crate::name_monitor::NameMonitor;
use crate::security::Security;

/// The time between two handshakes with the other voters.
const INTERVAL: Duration = Duration::from_millis(250);

/// The time after which a node first says why it waits, and between two lines about that.
const PATIENCE: Duration = Duration::from_secs(2);
const REMINDER_INTERVAL: Duration = Duration::from_secs(20);

/// Returns when the node may open its log directories, with the versions that it offers other nodes until the metadata is migrated.
pub(crate) async fn await_majority(context: &NodeContext) -> anyhow::Result<RangeInclusive<i16>> {
    let Some(locked) = lock_unless_migrated(context)? else { return Ok(VERSIONS) };
    if !context.settings.node.process_roles.controller {
        meanwhile(context, async |context| await_migrated_feed(context, &locked).await).await?;
        return Ok(VERSIONS);
    }

    let folder = context.settings.metadata_log_dir().join(QUORUM_FOLDER);
    let stored =
        Remains::read(&context.environment.disk, &folder).with_context(|| format!("read {}", folder.display()))?;
    if !stored.image.needs_migration() {
        return Ok(VERSIONS);
    }

    if stored.voters().len() > 1 {
        meanwhile(context, async |context| await_voters(context, &locked, stored).await).await?;
    }
    Ok(OWN_VERSION)
}

impl Quorum {
    /// Waits until the metadata is migrated. That does not happen while a new node has joined the cluster of an older release.
    pub(crate) async fn await_migration(&self) -> anyhow::Result<()> {
        let trigger = async {
            // The active controller migrates with its first decision.
            self.submit(AlterConfigs { resources: Vec::new(), validate_only: false }).await?;
            std::future::pending().await
        };
        tokio::select! {
            biased;
            migrated = migrated(self.images()) => migrated,
            failed = trigger => failed,
        }
    }
}

/// A log directory of a cluster, unless the node is new or has had migrated metadata. Blocks.
fn lock_unless_migrated(context: &NodeContext) -> anyhow::Result<Option<LockedDirectory>> {
    let NodeContext { settings, environment, node_id, .. } = context;
    let data = settings.storage.log_dirs.iter().map(PathBuf::as_path);
    let paths: Vec<&Path> = [settings.metadata_log_dir()].into_iter().chain(data).collect();
    if paths.iter().any(|path| checkpoint::is_migrated(&*environment.disk, path)) {
        return Ok(None);
    }

    let Some(path) = paths.into_iter().find(|path| LockedDirectory::has_cluster(&*environment.disk, path)) else {
        return Ok(None);
    };
    let options = LogDirectoryOptions { path: path.to_owned(), node_id: *node_id, ballast_bytes: 0 };
    Ok(Some(LockedDirectory::lock(environment.disk.clone(), options)?))
}

/// Runs `wait` in a scope of its own, whose listeners are closed on return. Probes find a node that is starting.
async fn meanwhile(
    context: &NodeContext,
    wait: impl AsyncFnOnce(&NodeContext) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let scope = context.scope.child("migration", context.environment.control.clone());
    let context = NodeContext { scope: scope.clone(), ..context.clone() };
    let run = async {
        AdminEndpoint::start(&context, &NameMonitor::of(&context)).await?;
        wait(&context).await
    };
    let outcome = scope.enter(run).await;

    scope.abort();
    scope.ended().await;
    outcome
}

/// Waits until a majority of the `stored` voters runs this release. No other release passes the handshake.
async fn await_voters(context: &NodeContext, locked: &LockedDirectory, stored: Remains) -> anyhow::Result<()> {
    let NodeContext { settings, environment, scope, .. } = context;
    let security = Security::start(context, None)?;
    let sockets = bind_endpoints(context, settings.controller_listeners(), &security, &environment.control).await?;
    let connections = Connections::by(security.to_controllers()?, scope.clone());

    let (voters, configured) = (stored.voters(), config::voters(settings));
    let (_, images) = watch::channel(Arc::new(stored.image));
    let controller = locked.id().map(|id| ControllerIdentity { is_empty: false, ..ControllerIdentity::new(id, true) });
    let identity = Identity { versions: OWN_VERSION, controller, ..identity(context, locked) };
    let node = LocalNode::new(identity, images.clone(), None);
    location::configure_voters(context, &node);
    connections.introduce(node.clone());
    tasks::accept_peers(context, &node, images, sockets, security.authorizer.clone(), &security.sasl);

    let mut reminder = timer::now() + PATIENCE;
    loop {
        let upgraded = meet_voters(&connections, &node, &configured, &voters).await;
        if upgraded.len() > voters.len() / 2 {
            return Ok(());
        }
        if timer::now() >= reminder {
            reminder = timer::now() + REMINDER_INTERVAL;
            report_waiting(Some(&(&voters - &upgraded)));
        }
        timer::sleep(INTERVAL).await;
    }
}

/// Waits until the controllers have migrated metadata. A broker has none on its disks.
async fn await_migrated_feed(context: &NodeContext, locked: &LockedDirectory) -> anyhow::Result<()> {
    let NodeContext { settings, environment, scope, .. } = context;
    let connections = Connections::by(Security::start(context, None)?.to_controllers()?, scope.clone());
    let feed = MetadataFeed::start(connections.clone(), config::voters(settings), environment.workers.clone(), scope);
    let node = LocalNode::new(identity(context, locked), feed.images(), None);
    location::configure_voters(context, &node);
    connections.introduce(node);

    tokio::select! {
        biased;
        failure = feed.failed() => Err(failure.into()),
        migrated = migrated(feed.images()) => migrated,
    }
}

/// Waits for an image that needs no migration.
async fn migrated(mut images: watch::Receiver<Arc<Image>>) -> anyhow::Result<()> {
    let mut patience = PATIENCE;
    loop {
        let is_migrated = |image: &Arc<Image>| image.cluster_id.is_some() && !image.needs_migration();
        if let Ok(found) = timer::timeout(patience, images.wait_for(is_migrated)).await {
            return Ok(found.map(drop)?);
        }
        if images.borrow().needs_migration() {
            report_waiting(None);
            patience = REMINDER_INTERVAL;
        }
    }
}

/// The identity of a node that has not counted its start. It names no directory and no position, so it passes for no old copy and no
/// witness.
fn identity(context: &NodeContext, locked: &LockedDirectory) -> Identity {
    Identity {
        versions: VERSIONS,
        node_id: context.node_id,
        incarnation: Incarnation(Uuid::random(&*context.environment.entropy)),
        start_counter: 0,
        directories: Vec::new(),
        cluster_id: locked.cluster_id().and_then(|id| id.parse().ok()),
        is_new: false,
        generation: None,
        position: None,
        is_broker: context.settings.node.process_roles.broker,
        controller: None,
    }
}

fn report_waiting(missing_voters: Option<&BTreeSet<BrokerId>>) {
    let missing_voters = missing_voters.map(|ids| Vec::from_iter(ids.iter().map(BrokerId::to_string)).join(","));
    tracing::warn!(
        code = "full-stop-required",
        missing_voters,
        "waiting until a majority of the voters runs this release, because a rolling upgrade works only from 0.6 after its `ottla \
         cluster upgrade`: stop all nodes and start them all with this release, or start this node with its former release again"
    );
}
