//! [`rebuild_metadata`]: gives a single node new metadata after the old one was corrupted or lost.
//!
//! - `survey.rs`: the topics that the log directories have. `logged_ids.rs`: the epochs and producer ids in their logs.
//! - `read_positions.rs`: the partitions that groups, queues and streams have read.
//! - `identities.rs`: the log directories that are empty, or have lost their `meta.properties`.
//! - `unfinished.rs`: the file that marks an interrupted rebuild.

mod identities;
mod logged_ids;
mod read_positions;
mod survey;
mod unfinished;

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::{Context as _, anyhow, ensure};
use ottla_base::{BrokerId, Uuid};
use ottla_controller::{Remains, StartError};
use ottla_metadata::{Bootstrap, Context, Decide, HistoryPosition, Rebuild, RestoreCluster};
use ottla_net::TaskScope;
use ottla_security::initial_users;
use ottla_security::tls::Usage;
use ottla_settings::{BrokerSettings, Configuration};
use ottla_storage::{META_PROPERTIES_FILE, MetaProperties, QUORUM_FOLDER};

use self::identities::Identities;
use self::logged_ids::LoggedIds;
use self::survey::Survey;
use self::unfinished::Unfinished;
use super::{checkpoint, config};
use crate::environment::Environment;
use crate::logs::LogDirectories;

const REMEDY: &str = "if the metadata of a single node is corrupt or lost, run `ottla quorum rebuild`";

const NOT_SINGLE: &str = "only a single node can be rebuilt, and this one belongs to a cluster of several: replace the \
    node, or run `ottla quorum recover` on a controller that has the metadata or a backup of it";

const MAY_HAVE_PEERS: &str =
    "other nodes may have joined this one, and a rebuild would forget their replicas: if none has, pass --single-node";

/// The operator's word for what the files cannot tell.
#[derive(Clone, Copy, Debug, Default)]
pub struct RebuildOptions {
    /// No other node belongs to the cluster.
    pub is_single_node: bool,
    /// The TLS settings and the initial users of the static configuration are current.
    pub trusts_static_security: bool,
    /// The log directories without data, or no longer in `log.dirs`, are lost for good or were unused.
    pub allows_empty_log_dirs: bool,
}

/// The outcome of a rebuild.
#[derive(Clone, Debug, Default)]
pub struct Rebuilt {
    /// The number of topics.
    pub topics: usize,
    /// True if the old metadata was readable to its end, so that nothing is gone.
    pub is_complete: bool,
    /// True if some of the old metadata was readable.
    pub has_remains: bool,
    /// True if ACLs were added that deny everything.
    pub denies_all: bool,
    /// The partitions that have no directory, although they have left a trace.
    pub missing_partitions: BTreeSet<String>,
    /// The topics that have no directory, and count as deleted.
    pub dropped_topics: BTreeSet<String>,
    /// The log directories whose `meta.properties` was written again, with its content.
    pub identified: Vec<(PathBuf, MetaProperties)>,
    /// The quorum's directory, in which the old files end with `.damaged`.
    pub directory: PathBuf,
}

/// Rebuilds the metadata of a stopped single node from its partition directories, and pauses deletion. Blocks.
/// If anything is gone, the node does not start until `report` has told the operator.
///
/// Errors: the node is running or not the only one, its directories contradict each other, or one of `options` is
/// needed. The metadata is then as before.
pub fn rebuild_metadata(
    environment: &Environment,
    loaded: &Configuration,
    options: RebuildOptions,
    report: impl FnOnce(&Rebuilt) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let settings = &loaded.broker;
    ensure!(may_be_single(settings), NOT_SINGLE);
    let identified = Identities::read(environment, settings, options)?.restore(environment, settings, options)?;

    let directories = LogDirectories::open_for_rebuild(&environment.disk, settings, &*environment.entropy)?;
    let rebuilt = rebuild(environment, loaded, &directories, options);
    // The logs of partitions were not opened.
    directories.leave_as_found()?;

    let rebuilt = Rebuilt { identified, ..rebuilt? };
    report(&rebuilt)?;
    if !rebuilt.is_complete {
        Unfinished::remove(&*environment.disk, &rebuilt.directory)?;
    }
    Ok(())
}

fn rebuild(
    environment: &Environment,
    loaded: &Configuration,
    directories: &LogDirectories,
    confirmed: RebuildOptions,
) -> anyhow::Result<Rebuilt> {
    let settings = &loaded.broker;
    let options = config::options(settings, &loaded.layers, directories.metadata())?;
    let stored = checkpoint::read(directories)?;
    let remains = Remains::read(&environment.disk, &options.directory).context("read the old metadata")?;
    let unfinished = Unfinished::read(&*environment.disk, &options.directory)?;
    let cluster_id = check_owner(&remains, directories.metadata().cluster_id().as_deref(), options.node_id)?;

    let context = Context { image: &remains.image, entropy: &*environment.entropy, defaults: &options.defaults };
    let metadata_offset = remains.next_offset(stored.as_ref());
    let now = environment.clock.wall();
    let mut rebuilt = Rebuilt {
        is_complete: unfinished.is_none() && remains.is_complete(stored.as_ref()),
        has_remains: remains.image.cluster_id.is_some(),
        directory: options.directory.clone(),
        ..Rebuilt::default()
    };
    let image = if rebuilt.is_complete {
        remains.image.apply(&RestoreCluster { now }.decide(&context).records, metadata_offset)
    } else {
        check_confirmed(settings, stored.as_ref(), confirmed)?;
        let mut survey = Survey::run(directories, settings, &context)?;
        let LoggedIds { leader_epoch_max, producer_id_max, mut with_append_time, with_records } =
            LoggedIds::read(directories)?;
        let positions = read_positions::read(directories)?;
        survey.add_positions(&positions, directories);
        // With `CreateTime`, the next IDs of an empty stream may lie below those that its clients have seen.
        let streams = survey.topics.iter().filter(|it| positions.streams.contains(&it.topic_id));
        with_append_time.extend(streams.map(|it| it.name.clone()).filter(|name| !with_records.contains(name)));
        // Clients also remember the epochs in which nothing was written.
        let seen = checkpoint::read_seen(directories)?.leader_epoch_max;
        let leader_epoch_max = seen.map_or(leader_epoch_max, |seen| seen.max(leader_epoch_max));

        let mut unfinished = unfinished.unwrap_or_default();
        unfinished.missing_partitions.extend(survey.missing_partitions.iter().map(ToString::to_string));
        unfinished.dropped_topics.extend(survey.dropped_topics.iter().map(ToString::to_string));
        unfinished.write(&*environment.disk, &options.directory)?;
        survey.record_losses(directories)?;
        let Unfinished { missing_partitions, dropped_topics } = unfinished;

        // Without an authorizer too: the node may be started with settings that this command was not given.
        let denies_all =
            !settings.authorization.has_authorizer() || settings.authorization.allow_everyone_if_no_acl_found;
        rebuilt = Rebuilt { denies_all, missing_partitions, dropped_topics, ..rebuilt };
        let bootstrap = Bootstrap { cluster_id: Some(cluster_id), ..Bootstrap::default() };
        let node_id = options.node_id;
        Rebuild {
            node_id,
            bootstrap,
            topics: survey.topics,
            with_append_time,
            share_groups: positions.share_groups,
            leader_epoch_max,
            producer_id_max,
            denies_all,
            now,
        }
        .image(&context, metadata_offset)
    };

    let scope = TaskScope::new("rebuild", environment.control.clone(), environment.entropy.clone());
    let seams = config::seams(&scope, environment, directories.metadata());
    remains.replace(&options, &seams, &image).context("write the new metadata")?;
    checkpoint::remove(directories)?;
    Ok(Rebuilt { topics: image.topics.len(), ..rebuilt })
}

fn may_be_single(settings: &BrokerSettings) -> bool {
    let roles = settings.node.process_roles;
    roles.broker && roles.controller && (settings.is_sole_voter() || settings.alone().is_some())
}

/// Returns the cluster's id. Errors: `remains` are of another cluster, or name another node.
fn check_owner(remains: &Remains, cluster_id: Option<&str>, node_id: BrokerId) -> anyhow::Result<Uuid> {
    let image = &remains.image;
    let cluster_id = cluster_id.and_then(|id| id.parse::<Uuid>().ok());
    let cluster_id =
        cluster_id.with_context(|| format!("{META_PROPERTIES_FILE} has no valid cluster id: remove the file"))?;
    ensure!(
        image.cluster_id.is_none_or(|id| id == cluster_id),
        "{QUORUM_FOLDER} belongs to another cluster than {cluster_id}: move it out of the log directory, or remove \
         {META_PROPERTIES_FILE} if the id in that file is wrong"
    );
    let mut nodes = image.brokers.iter().map(|broker| broker.broker_id).chain(image.controllers.keys().copied());
    ensure!(remains.members() <= 1 && nodes.all(|id| id == node_id), NOT_SINGLE);
    Ok(cluster_id)
}

/// Checks that the operator has ruled out the lost changes that would make a rebuild unsafe.
fn check_confirmed(
    settings: &BrokerSettings,
    stored: Option<&HistoryPosition>,
    confirmed: RebuildOptions,
) -> anyhow::Result<()> {
    let may_have_peers = match stored {
        Some(stored) => stored.generation.is_some(),
        None => settings.controller_listeners().next().is_some(),
    };
    ensure!(!may_have_peers || confirmed.is_single_node, MAY_HAVE_PEERS);

    let has_initial_users = !settings.credentials.initial_users.expose().trim().is_empty();
    ensure!(
        (!has_initial_users && Usage::all(settings).is_empty()) || confirmed.trusts_static_security,
        "dynamic TLS settings and changes of users are lost, so the static configuration may admit clients that were \
         locked out: bring its ssl.* settings and {} up to date, and pass --trust-static-security",
        initial_users::SETTING
    );
    Ok(())
}

/// Keeps a sole voter that already belongs to a cluster from bootstrapping empty metadata over its partitions, and
/// any node from starting on an unfinished rebuild. Blocks.
pub(crate) fn check_has_metadata(settings: &BrokerSettings, directories: &LogDirectories) -> anyhow::Result<()> {
    let directory = directories.metadata();
    let folder = directory.path().join(QUORUM_FOLDER);
    ensure!(
        Unfinished::read(&**directory.disk(), &folder)?.is_none(),
        "a rebuild of the metadata was interrupted: run `ottla quorum rebuild` again, which lists what is gone"
    );

    let Some(cluster_id) = directory.cluster_id().filter(|_| settings.is_sole_voter()) else { return Ok(()) };
    ensure!(
        Remains::has_cluster(&**directory.disk(), &folder).context("read the metadata log")?,
        "the metadata log in {} is corrupt or empty, but the node already belongs to cluster {cluster_id}: restore the \
         directory; {REMEDY}",
        folder.display()
    );
    Ok(())
}

/// Names the rebuild in the error of a controller that may be a single node's, and has failed to start.
pub(crate) fn with_rebuild_remedy(settings: &BrokerSettings, error: anyhow::Error) -> anyhow::Error {
    let has_remedy =
        |error: &StartError| matches!(error, StartError::VoteLost { .. } | StartError::NotSoleVoter { .. });
    let lacks_remedy = error.downcast_ref().is_some_and(|error| !has_remedy(error));
    if may_be_single(settings) && lacks_remedy { anyhow!("{error:#}; {REMEDY}") } else { error }
}
