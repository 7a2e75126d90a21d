//! [`Identities`]: which log directories are known, empty, absent or without their `meta.properties`.
//!
//! This comes before they are opened, which would give an empty mount point an identity of its own.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use ottla_base::{BrokerId, DirectoryId, Uuid};
use ottla_controller::Remains;
use ottla_metadata::Image;
use ottla_settings::BrokerSettings;
use ottla_storage::disk::Disk;
use ottla_storage::{
    AnonymousDirectory, LockedDirectory, LogDirectory, LogDirectoryOptions, META_PROPERTIES_FILE, MetaProperties,
    QUORUM_FOLDER,
};

use super::{MAY_HAVE_PEERS, RebuildOptions, check_owner};
use crate::environment::Environment;

/// The log directories of the node. The used ones are locked.
#[derive(Default)]
pub(super) struct Identities {
    known: Vec<LockedDirectory>,
    anonymous: Vec<AnonymousDirectory>,
}

impl Identities {
    /// Changes no data. Blocks. Errors: the node is running, or a disk may not be mounted.
    pub(super) fn read(
        environment: &Environment,
        settings: &BrokerSettings,
        confirmed: RebuildOptions,
    ) -> anyhow::Result<Identities> {
        let (disk, node_id) = (&environment.disk, BrokerId(settings.node.node_id));
        let metadata_path = settings.metadata_log_dir();
        let paths: BTreeSet<&Path> =
            settings.storage.log_dirs.iter().map(PathBuf::as_path).chain([metadata_path]).collect();

        let mut identities = Identities::default();
        let mut empty = Vec::new();
        for &path in &paths {
            if let Some(anonymous) = AnonymousDirectory::lock(&**disk, path)? {
                identities.anonymous.push(anonymous);
                continue;
            }
            if disk.entry(&path.join(META_PROPERTIES_FILE))?.is_none() {
                empty.push(path.display().to_string());
                continue;
            }
            let options = LogDirectoryOptions { path: path.to_owned(), node_id, ballast_bytes: 0 };
            let known = LockedDirectory::lock(disk.clone(), options)?;
            // A start that found the metadata log has written the file into every mount point, even if it failed.
            if path != metadata_path && known.folders()?.live.is_empty() {
                empty.push(path.display().to_string());
            }
            identities.known.push(known);
        }

        ensure!(
            !identities.known.is_empty() || !identities.anonymous.is_empty(),
            "no directory of log.dirs has a {META_PROPERTIES_FILE}: run this with the node's configuration; if Ottla has \
             written a directory and its manifest is lost too, first run `echo 1 > .start_counter` in it"
        );
        ensure!(
            empty.is_empty() || confirmed.allows_empty_log_dirs,
            "found no data of this node in {}, and a rebuild would forget what belongs there: mount the disk; if it is \
             lost for good or was unused, pass --allow-empty-log-dirs",
            empty.join(", ")
        );
        if !confirmed.allows_empty_log_dirs {
            paths.iter().try_for_each(|path| identities.check_none_absent(&**disk, path))?;
        }
        Ok(identities)
    }

    /// Errors: the directory at `path` has been used with one that is not among these.
    fn check_none_absent(&self, disk: &dyn Disk, path: &Path) -> anyhow::Result<()> {
        let mut absent = LogDirectory::noted_directories(disk, path)?;
        absent.retain(|id| self.known.iter().all(|known| known.id() != Some(*id)));
        // A directory that has lost its id may be any one of them.
        let anonymous = self.anonymous.iter().filter(|other| other.path != path).count();
        ensure!(
            absent.len() <= anonymous,
            "log.dirs lacks a directory that this node has used (directory.id {}), and a rebuild would forget what \
             belongs there: add it; if it is lost for good or was unused, pass --allow-empty-log-dirs",
            Vec::from_iter(absent.iter().map(ToString::to_string)).join(", ")
        );
        Ok(())
    }

    /// Writes the `meta.properties` that are lost or corrupt, and returns them by directory. Blocks.
    pub(super) fn restore(
        self,
        environment: &Environment,
        settings: &BrokerSettings,
        confirmed: RebuildOptions,
    ) -> anyhow::Result<Vec<(PathBuf, MetaProperties)>> {
        if self.anonymous.is_empty() {
            return Ok(Vec::new());
        }
        let node_id = BrokerId(settings.node.node_id);
        let random = || Uuid::random(&*environment.entropy);
        let quorum = settings.metadata_log_dir().join(QUORUM_FOLDER);
        let remains = Remains::read(&environment.disk, &quorum).context("read the old metadata")?;
        ensure!(remains.image.cluster_id.is_some() || confirmed.is_single_node, MAY_HAVE_PEERS);

        let of_others = self.known.iter().find_map(|known| known.cluster_id().map(str::to_owned));
        let cluster_id = of_others
            .or_else(|| remains.image.cluster_id.map(|id| id.to_string()))
            .or_else(|| settings.cluster_id())
            .unwrap_or_else(|| random().to_string());
        check_owner(&remains, Some(&cluster_id), node_id)?;

        let mut taken: BTreeSet<_> = self.known.iter().filter_map(LockedDirectory::id).collect();
        let mut restored = Vec::new();
        for directory in &self.anonymous {
            let own = directory.id.filter(|id| !taken.contains(id));
            let id =
                own.or_else(|| former_id(&remains.image, directory, &taken)).unwrap_or_else(|| DirectoryId(random()));
            taken.insert(id);
            let properties = MetaProperties { cluster_id: cluster_id.clone(), node_id, directory_id: Some(id) };
            directory.identify(&*environment.disk, &properties)?;
            restored.push((directory.path.clone(), properties));
        }
        Ok(restored)
    }
}

/// The id under which `image` expects the partitions of `directory`. With another one, they would be on an absent disk.
fn former_id(image: &Image, directory: &AnonymousDirectory, taken: &BTreeSet<DirectoryId>) -> Option<DirectoryId> {
    directory.partitions.iter().find_map(|name| {
        let topic = image.topics.by_name(name.topic.as_str())?;
        let id = *image.partition(topic.topic_id, name.partition)?.directories.first()?;
        (!taken.contains(&id)).then_some(id)
    })
}
