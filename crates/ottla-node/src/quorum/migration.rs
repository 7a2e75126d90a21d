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
use ottla_storage::{QUORUM_FOLDER, UnopenedDirectory};
use tokio::sync::watch;

use super::{Quorum, checkpoint, config, location, tasks};
use crate::admin::AdminEndpoint;
use crate::context::NodeContext;
use crate::listeners::{advertise, bind_endpoints};
use crate::name_monitor::NameMonitor;
use crate::security::Security;

/// Versions of the protocol between nodes.
type Versions = RangeInclusive<i16>;

/// The time between two handshakes with the other voters.
const INTERVAL: Duration = Duration::from_millis(250);

/// The time after which a node first says why it waits, and between two lines about that.
const PATIENCE: Duration = Duration::from_secs(2);
const REMINDER_INTERVAL: Duration = Duration::from_secs(20);

/// Returns when the node may open its log directories, with the versions that it offers other nodes until the metadata is migrated.
pub(crate) async fn await_majority(context: &NodeContext) -> anyhow::Result<Versions> {
    let Some(directory) = directory_unless_migrated(context)? else { return Ok(VERSIONS) };
    if !context.settings.node.process_roles.controller {
        return meanwhile(context, async |context| await_controllers(context, &directory).await).await;
    }

    let folder = context.settings.metadata_log_dir().join(QUORUM_FOLDER);
    let stored =
        Remains::read(&context.environment.disk, &folder).with_context(|| format!("read {}", folder.display()))?;
    if !stored.image.needs_migration() {
        return Ok(VERSIONS);
    }

    let versions = match stored.voters().len() {
        ..=1 => OWN_VERSION,
        _ => meanwhile(context, async |context| await_voters(context, &directory, stored).await).await?,
    };
    if versions == OWN_VERSION {
        tracing::info!("migrating the data of an older release; there is no way back to it");
    }
    Ok(versions)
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
            migrated = migrated(self.images(), false) => migrated,
            failed = trigger => failed,
        }
    }
}

/// A log directory of a cluster, unless the node is new or has had migrated metadata. Blocks.
fn directory_unless_migrated(context: &NodeContext) -> anyhow::Result<Option<UnopenedDirectory>> {
    let NodeContext { settings, environment, node_id, .. } = context;
    let data = settings.storage.log_dirs.iter().map(PathBuf::as_path);
    let paths: Vec<&Path> = [settings.metadata_log_dir()].into_iter().chain(data).collect();
    if paths.iter().any(|path| checkpoint::is_migrated(&*environment.disk, path)) {
        return Ok(None);
    }

    let read = |path| UnopenedDirectory::read(&*environment.disk, path, *node_id).transpose();
    Ok(paths.into_iter().find_map(read).transpose()?)
}

/// Runs `wait` in a scope of its own, whose listeners are closed on return. Probes find a node that is starting.
async fn meanwhile(
    context: &NodeContext,
    wait: impl AsyncFnOnce(&NodeContext) -> anyhow::Result<Versions>,
) -> anyhow::Result<Versions> {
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

/// Waits until a majority of the `stored` voters runs this release, or until another one shows that the stored metadata only lags.
async fn await_voters(
    context: &NodeContext,
    directory: &UnopenedDirectory,
    stored: Remains,
) -> anyhow::Result<Versions> {
    let NodeContext { settings, environment, scope, .. } = context;
    let security = Security::start(context, None)?;
    let sockets = bind_endpoints(context, settings.controller_listeners(), &security, &environment.control).await?;
    let (voters, image) = (stored.voters(), Arc::new(stored.image));
    let (_, images) = watch::channel(image.clone());

    // No other release passes a handshake with this identity.
    let own = identity(context, directory);
    let member = |id| ControllerIdentity { is_empty: false, ..ControllerIdentity::new(id, true) };
    let controller = directory.properties.directory_id.map(member);
    let node = LocalNode::new(Identity { versions: OWN_VERSION, controller, ..own.clone() }, images.clone(), None);
    location::configure_voters(context, &node);
    location::configure_own(context, &node, &advertise::names(&sockets), &image).await;
    let connections = Connections::by(security.to_controllers()?, scope.clone());
    connections.introduce(node.clone());
    tasks::accept_peers(context, &node, images, sockets, security.authorizer.clone(), &security.sasl);

    let mut elsewhere = start_feed(context, &security, own)?.images();
    tokio::select! {
        biased;
        Ok(_) = elsewhere.wait_for(|image| is_migrated(image)) => Ok(VERSIONS),
        versions = meet_majority(context, &connections, &node, &voters) => Ok(versions),
    }
}

async fn meet_majority(
    context: &NodeContext,
    connections: &Connections,
    node: &LocalNode,
    voters: &BTreeSet<BrokerId>,
) -> Versions {
    let configured = config::voters(&context.settings);
    let mut reminder = timer::now() + PATIENCE;
    loop {
        let met = meet_voters(connections, node, &configured, voters).await;
        if met.len() > voters.len() / 2 {
            // A voter that admits the previous release has migrated metadata, and the active controller may run that release.
            return if met.values().any(|offered| *offered == VERSIONS) { VERSIONS } else { OWN_VERSION };
        }

        if timer::now() >= reminder {
            reminder = timer::now() + REMINDER_INTERVAL;
            let missing = Vec::from_iter(voters.iter().filter(|id| !met.contains_key(id)).map(BrokerId::to_string));
            report_waiting(Some(&missing.join(",")));
        }
        timer::sleep(INTERVAL).await;
    }
}

/// Waits until the controllers have migrated metadata. A broker has none on its disks.
async fn await_controllers(context: &NodeContext, directory: &UnopenedDirectory) -> anyhow::Result<Versions> {
    let feed = start_feed(context, &*Security::start(context, None)?, identity(context, directory))?;
    tokio::select! {
        biased;
        failure = feed.failed() => Err(failure.into()),
        migrated = migrated(feed.images(), directory.admits_older_releases) => migrated.map(|()| VERSIONS),
    }
}

/// Reads the metadata from controllers of any release.
fn start_feed(context: &NodeContext, security: &Security, identity: Identity) -> anyhow::Result<MetadataFeed> {
    let NodeContext { settings, environment, scope, .. } = context;
    let connections = Connections::by(security.to_controllers()?, scope.clone());
    let feed = MetadataFeed::start(connections.clone(), config::voters(settings), environment.workers.clone(), scope);
    let node = LocalNode::new(identity, feed.images(), None);
    location::configure_voters(context, &node);
    connections.introduce(node);
    Ok(feed)
}

fn is_migrated(image: &Image) -> bool {
    image.cluster_id.is_some() && !image.needs_migration()
}

/// Waits for an image that needs no migration. Without any image, it reports that only if the node `has_older_data`.
async fn migrated(mut images: watch::Receiver<Arc<Image>>, has_older_data: bool) -> anyhow::Result<()> {
    let mut patience = PATIENCE;
    loop {
        if let Ok(found) = timer::timeout(patience, images.wait_for(|image| is_migrated(image))).await {
            return Ok(found.map(drop)?);
        }
        if has_older_data || images.borrow().needs_migration() {
            report_waiting(None);
            patience = REMINDER_INTERVAL;
        }
    }
}

/// The identity of a node that has not counted its start. It names no directory and no position, so it passes for no old copy and no
/// witness.
fn identity(context: &NodeContext, directory: &UnopenedDirectory) -> Identity {
    Identity {
        versions: VERSIONS,
        node_id: context.node_id,
        incarnation: Incarnation(Uuid::random(&*context.environment.entropy)),
        start_counter: 0,
        directories: Vec::new(),
        cluster_id: directory.properties.cluster_id.parse().ok(),
        is_new: false,
        generation: None,
        position: None,
        is_broker: context.settings.node.process_roles.broker,
        controller: None,
    }
}

fn report_waiting(missing_voters: Option<&str>) {
    tracing::warn!(
        code = "full-stop-required",
        missing_voters,
        "waiting until a majority of the voters runs this release, because a rolling upgrade works only from 0.6 after its `ottla \
         cluster upgrade`: stop all nodes and start them all with this release, or start this node with the release \
         of the others, on empty log directories if it is new"
    );
}
