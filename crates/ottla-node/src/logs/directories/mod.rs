//! [`LogDirectories`]: all log directories of this node, opened together or not at all.
//!
//! They are locked and compared before any of them is changed: if they are inconsistent, startup fails and leaves every directory as it
//! was. The metadata log is in one of `log.dirs` or in a directory of its own, which then holds no partitions.

mod start_counter;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::{bail, ensure};
use ottla_base::{BrokerId, DirectoryId, Entropy};
use ottla_settings::BrokerSettings;
use ottla_storage::disk::Disk;
use ottla_storage::{
    LockedDirectory, LogDirectory, LogDirectoryOptions, PartitionFolder, QUORUM_FOLDER, ReplaceError, mark_lacking,
    settle_moves,
};
use tokio::sync::Notify;

use start_counter::{COUNT_STEP, note_start_counters};

/// The disk space that is reserved on each disk for when it is full, in bytes.
const BALLAST_BYTES: u64 = 16 << 20;

/// The log directories of a node, locked for as long as they live.
#[derive(Debug)]
pub(crate) struct LogDirectories {
    /// The directories of `log.dirs`, in their order.
    data: Vec<Arc<LogDirectory>>,
    /// The directory with the metadata log, which may also be in `data`.
    metadata: Arc<LogDirectory>,
    /// The highest start counter when they were opened.
    opened_with: u64,
    raise_requested: Arc<Notify>,
}

impl LogDirectories {
    /// Opens the log directories, and creates those that are missing. Errors: a directory cannot be read, written or locked or belongs to
    /// another node, or the directories are inconsistent. The message names the directories, whose partitions are unchanged.
    pub(crate) fn open(
        disk: &Arc<dyn Disk>,
        settings: &BrokerSettings,
        entropy: &dyn Entropy,
    ) -> anyhow::Result<LogDirectories> {
        // One of several voters never bootstraps a cluster alone: it replicates the metadata again.
        LogDirectories::open_with(disk, settings, entropy, !settings.is_sole_voter())
    }

    /// Like [`LogDirectories::open`], but the metadata log may be missing.
    pub(crate) fn open_for_rebuild(
        disk: &Arc<dyn Disk>,
        settings: &BrokerSettings,
        entropy: &dyn Entropy,
    ) -> anyhow::Result<LogDirectories> {
        LogDirectories::open_with(disk, settings, entropy, true)
    }

    fn open_with(
        disk: &Arc<dyn Disk>,
        settings: &BrokerSettings,
        entropy: &dyn Entropy,
        may_lack_metadata: bool,
    ) -> anyhow::Result<LogDirectories> {
        let data_paths = &settings.storage.log_dirs;
        let metadata_path = settings.metadata_log_dir();
        let mut paths: Vec<&Path> = Vec::new();
        for path in data_paths {
            ensure!(!paths.contains(&path.as_path()), "log.dirs names {} twice", path.display());
            paths.push(path);
        }
        let metadata_at = paths.iter().position(|path| *path == metadata_path).unwrap_or(paths.len());
        if metadata_at == paths.len() {
            paths.push(metadata_path);
        }
        check_nesting(&paths)?;

        let options = |path: &Path| LogDirectoryOptions {
            path: path.to_owned(),
            node_id: BrokerId(settings.node.node_id),
            ballast_bytes: BALLAST_BYTES,
        };
        let lock = |path: &&Path| LockedDirectory::lock(disk.clone(), options(path));
        let locked = paths.iter().map(lock).collect::<Result<Vec<_>, _>>()?;
        let cluster_id = common_cluster_id(&locked)?;
        if let Some((own, named)) = cluster_id.as_deref().zip(settings.cluster_id()) {
            ensure!(
                own == named,
                "the log directories belong to cluster {own}, but CLUSTER_ID (cluster.id) is {named}: correct it or remove it, or name \
                 the directories of that cluster in log.dirs"
            );
        }
        check_ids_differ(&locked)?;
        if let Some(cluster_id) = cluster_id.as_deref().filter(|_| settings.node.process_roles.controller) {
            check_metadata_log(&**disk, &locked, metadata_at, cluster_id, may_lack_metadata)?;
        }

        let has_votes = settings.node.process_roles.controller && !settings.is_sole_voter();
        let opened = open_all(locked, cluster_id.as_deref(), has_votes.then_some(metadata_path), entropy)?;
        let mut data: Vec<_> = opened.into_iter().map(Arc::new).collect();
        note_start_counters(&data);
        let metadata = data[metadata_at].clone();
        data.truncate(data_paths.len());
        settle_moves(&data, entropy)?;
        let opened_with = data.iter().fold(metadata.start_counter(), |highest, it| highest.max(it.start_counter()));
        Ok(LogDirectories { data, metadata, opened_with, raise_requested: Arc::default() })
    }

    /// The directories that hold partitions, in the order of `log.dirs`.
    pub(crate) fn data(&self) -> &[Arc<LogDirectory>] {
        &self.data
    }

    /// The directory that holds the metadata log.
    pub(crate) fn metadata(&self) -> &Arc<LogDirectory> {
        &self.metadata
    }

    /// All directories, each once.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<LogDirectory>> {
        let is_apart = !self.data.iter().any(|directory| directory.id() == self.metadata.id());
        self.data.iter().chain(is_apart.then_some(&self.metadata))
    }

    /// The ids of the directories that hold partitions and are online, in the order of `log.dirs`. New partitions go to the one with
    /// the fewest partitions first.
    pub(crate) fn online(&self) -> Vec<DirectoryId> {
        let online = self.data.iter().filter(|directory| directory.health().failure().is_none());
        online.map(|directory| directory.id()).collect()
    }

    /// Returns true if the previous shutdown was clean in all directories that it had. Markers of different shutdowns do not count.
    pub(crate) fn was_clean(&self) -> bool {
        let mut marks = self.data.iter().filter(|directory| !directory.is_new()).map(|dir| dir.clean_shutdown());
        let Some(Some(first)) = marks.next() else { return false };
        marks.all(|mark| mark == Some(first))
    }

    /// See [`LogDirectory::leave_as_found`].
    pub(crate) fn leave_as_found(&self) -> Result<(), ReplaceError> {
        self.all().try_for_each(|directory| directory.leave_as_found())
    }

    /// Makes the directories part of cluster `cluster_id`. Errors: one belongs to another cluster.
    pub(crate) fn adopt_cluster(&self, cluster_id: &str) -> anyhow::Result<()> {
        Ok(self.all().try_for_each(|directory| directory.adopt_cluster(cluster_id))?)
    }

    /// The paths of the data directories, for a log line.
    pub(crate) fn names(&self) -> String {
        self.data.iter().map(|directory| directory.path().display().to_string()).collect::<Vec<_>>().join(",")
    }
}

/// Opens each directory, with one start counter for all. Errors: a directory cannot be written. The clean shutdown markers are then
/// restored, so that a later start has as little to recover as this one.
fn open_all(
    locked: Vec<LockedDirectory>,
    cluster_id: Option<&str>,
    votes_path: Option<&Path>,
    entropy: &dyn Entropy,
) -> anyhow::Result<Vec<LogDirectory>> {
    let mut opened = Vec::new();
    let open = || {
        for locked in locked {
            opened.push(locked.open(cluster_id, entropy)?);
        }
        let start_counter = opened.iter().map(LogDirectory::start_counter).max().unwrap_or_default();
        for directory in &opened {
            let is_old_copy = opened.iter().any(|other| other.has_seen_newer(directory));
            if is_old_copy {
                LogDirectory::count_old_copy(&opened)?;
                directory.mark_old_copy()?;
            }
            // A crash while the counters are raised leaves a difference of one step.
            let has_missed_run = !directory.is_new() && start_counter - directory.start_counter() > COUNT_STEP;
            let is_outdated = is_old_copy || has_missed_run;
            if is_outdated {
                mark_outdated(directory)?;
            }
            // The cluster must go on rejecting an outdated copy of a controller's votes.
            if !is_outdated || votes_path != Some(directory.path()) {
                directory.raise_start_counter(start_counter)?;
            }
        }
        anyhow::Ok(())
    };
    let begun = open();
    if begun.is_err() {
        for directory in &opened {
            if let Err(error) = directory.leave_as_found() {
                tracing::warn!(
                    code = "unclean-shutdown",
                    %error,
                    "failed to restore the clean shutdown marker; the next startup will recover the logs"
                );
            }
        }
    }
    begun.map(|()| opened)
}

/// Puts all logs in doubt of a directory that has missed a run of the node: it was absent, or is an old copy.
fn mark_outdated(directory: &LogDirectory) -> anyhow::Result<()> {
    tracing::warn!(
        code = "log-dir-outdated",
        directory = %directory.path().display(),
        "log directory is older than the others; its replicas count as out of sync"
    );
    for partition in directory.folders()?.live {
        let mark = || mark_lacking(&**directory.disk(), &directory.partition_path(&partition));
        match mark() {
            Err(error) if error.is_no_space() && directory.ballast().release()? => mark()?,
            marked => marked?,
        }
    }
    Ok(())
}

/// The id of the cluster that the directories belong to; `None` if all are new. Errors: they belong to different clusters.
fn common_cluster_id(locked: &[LockedDirectory]) -> anyhow::Result<Option<String>> {
    let mut known = locked.iter().filter_map(|directory| Some((directory.path(), directory.cluster_id()?)));
    let Some((path, cluster_id)) = known.next() else { return Ok(None) };
    if let Some((other_path, other)) = known.find(|(_, other)| *other != cluster_id) {
        bail!(
            "log directory {} belongs to cluster {cluster_id}, and {} to cluster {other}: check which disks are mounted, and name only \
             directories of one cluster in log.dirs and metadata.log.dir",
            path.display(),
            other_path.display()
        );
    }
    Ok(Some(cluster_id.to_owned()))
}

/// Rejects a directory that lies within another one under a partition's name. It would be set aside as a stray.
fn check_nesting(paths: &[&Path]) -> anyhow::Result<()> {
    let paths = paths.iter().map(std::path::absolute).collect::<Result<Vec<_>, _>>()?;
    for inner in &paths {
        for outer in &paths {
            let name = inner.strip_prefix(outer).ok().and_then(|below| below.iter().next()?.to_str());
            ensure!(
                name.is_none_or(|name| name == QUORUM_FOLDER || PartitionFolder::parse(name).is_none()),
                "log directory {} would be taken for a partition of log directory {}: rename it, or move it out of there",
                inner.display(),
                outer.display()
            );
        }
    }
    Ok(())
}

fn check_ids_differ(locked: &[LockedDirectory]) -> anyhow::Result<()> {
    let mut seen = BTreeMap::new();
    for directory in locked {
        let Some(id) = directory.id() else { continue };
        if let Some(other) = seen.insert(id, directory.path()) {
            let (one, two) = (other.display(), directory.path().display());
            bail!(
                "log directories {one} and {two} have the same id ({id}): if one is a copy of the other, remove it from \
                 log.dirs; if it only has the other's meta.properties, put its own back"
            );
        }
    }
    Ok(())
}

/// Checks that a controller that belongs to a cluster has its metadata log in the expected directory. Without the log, a sole voter would
/// bootstrap a second cluster.
fn check_metadata_log(
    disk: &dyn Disk,
    locked: &[LockedDirectory],
    metadata_at: usize,
    cluster_id: &str,
    may_be_missing: bool,
) -> anyhow::Result<()> {
    let has_it = |directory: &LockedDirectory| disk.entry(&directory.path().join(QUORUM_FOLDER)).map(|it| it.is_some());
    if has_it(&locked[metadata_at])? {
        return Ok(());
    }
    let expected = locked[metadata_at].path().display();
    for other in locked {
        if has_it(other)? {
            let found = other.path().display();
            bail!("the metadata log is not in {expected} but in {found}: set metadata.log.dir={found}");
        }
    }
    ensure!(
        may_be_missing,
        "there is no metadata log in {expected}, but the node already belongs to cluster {cluster_id}: restore the directory \
         {QUORUM_FOLDER}, or set metadata.log.dir to its location; if it is lost and the cluster has other nodes, start this node with \
         empty log directories, and keep these until all partitions have leaders; on a single node, run `ottla quorum rebuild`"
    );
    Ok(())
}

#[cfg(test)]
mod tests;
