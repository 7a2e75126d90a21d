//! [`Identity`]: the cluster and the node that a log directory is for, as `kafka-storage format` or a node has written them down.
//!
//! A node takes a directory with `meta.properties` for one that has been in its cluster, and misses the data. So `format` writes the same
//! lines into [`FORMAT_FILE`]. That file counts until the node has joined its cluster and has written `meta.properties`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use ottla_settings::BrokerSettings;
use ottla_storage::disk::{Disk, read_file};
use ottla_storage::{META_PROPERTIES_FILE, MetaProperties, QUORUM_FOLDER};

/// Its name has no dot in front, so that `rm -r data/*` removes it.
pub(in crate::cli) const FORMAT_FILE: &str = "format.properties";

/// The largest file that is read, in bytes.
const FILE_LEN_MAX: u64 = 64 << 10;

/// The owner of a log directory.
#[derive(Debug)]
pub(in crate::cli) struct Identity {
    /// The file that names the owner.
    pub(in crate::cli) file: PathBuf,
    pub(in crate::cli) properties: MetaProperties,
}

impl Identity {
    /// Returns `None` for a directory that is new or missing. Changes nothing, and takes no lock.
    pub(in crate::cli) fn read(disk: &dyn Disk, directory: &Path) -> anyhow::Result<Option<Identity>> {
        for file in [META_PROPERTIES_FILE, FORMAT_FILE].map(|name| directory.join(name)) {
            if let Some(bytes) = read_file(disk, &file, FILE_LEN_MAX)? {
                let properties = MetaProperties::decode(&bytes).with_context(|| format!("read {}", file.display()))?;
                return Ok(Some(Identity { file, properties }));
            }
        }
        Ok(None)
    }

    /// True if no node has joined a cluster with the directory.
    pub(in crate::cli) fn is_only_formatted(&self) -> bool {
        self.file.ends_with(FORMAT_FILE)
    }

    /// Errors: the directory is another cluster's or another node's. The messages begin as Kafka's.
    pub(in crate::cli) fn check(&self, cluster_id: &str, node_id: i32) -> anyhow::Result<()> {
        let (file, MetaProperties { cluster_id: found, node_id: stored, .. }) = (self.file.display(), &self.properties);
        ensure!(found == cluster_id, "Invalid cluster.id in: {file}. Expected {cluster_id}, but read {found}");
        ensure!(
            stored.0 == node_id,
            "Stored node id {stored} doesn't match previous node id {node_id} in {file}. If you moved your data, make sure your \
             configured node id matches."
        );
        Ok(())
    }
}

/// All log directories of a node, that of the metadata too.
pub(in crate::cli) fn directories(settings: &BrokerSettings) -> BTreeSet<&Path> {
    settings.storage.log_dirs.iter().map(PathBuf::as_path).chain([settings.metadata_log_dir()]).collect()
}

/// Sets `metadata.log.dir`, if that is unset, to the only log directory that has the metadata log. `log.dirs` may have been reordered.
pub(in crate::cli) fn find_metadata_log(disk: &dyn Disk, settings: &mut BrokerSettings) {
    let has_it = |directory: &&PathBuf| matches!(disk.entry(&directory.join(QUORUM_FOLDER)), Ok(Some(_)));
    if let [only] = Vec::from_iter(settings.storage.log_dirs.iter().filter(has_it))[..] {
        settings.quorum.metadata_log_dir.get_or_insert_with(|| only.clone());
    }
}

/// Sets `cluster.id` to the one that new log directories were formatted with. Errors: they disagree with each other or with the settings.
pub(in crate::cli) fn adopt_cluster_id(disk: &dyn Disk, settings: &mut BrokerSettings) -> anyhow::Result<()> {
    // The node itself reports a directory that cannot be read, and a damaged meta.properties.
    let has = |directory: &Path, name| matches!(disk.entry(&directory.join(name)), Ok(Some(_)));
    let mut formatted = Vec::new();
    for directory in directories(settings) {
        if has(directory, FORMAT_FILE) && !has(directory, META_PROPERTIES_FILE) {
            formatted.extend(Identity::read(disk, directory)?);
        }
    }
    let Some(first) = formatted.first() else { return Ok(()) };
    let cluster_id = settings.cluster_id().unwrap_or_else(|| first.properties.cluster_id.clone());
    formatted.iter().try_for_each(|identity| identity.check(&cluster_id, settings.node.node_id))?;
    settings.node.cluster_id = Some(cluster_id);
    Ok(())
}
