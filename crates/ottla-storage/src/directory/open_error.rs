//! [`OpenError`]: the reasons for which a node does not start on a log directory, each with its remedy.

use std::path::PathBuf;

use ottla_base::BrokerId;

use crate::disk::{self, LockError};
use crate::formats::meta_properties::{META_PROPERTIES_FILE, MalformedMetaProperties};
use crate::manifest::ManifestError;
use crate::manifest::fence::FENCE_FILE;

pub(super) const IDENTITY_REMEDY: &str = "put it back; without a copy, run `ottla quorum rebuild` on a single node, or move the \
    directory's content away on a node of a larger cluster";

/// The reason that a log directory was not opened.
#[derive(Clone, Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process, or another node in this process, holds the lock.
    #[error("log directory {} cannot be locked: {cause}", path.display())]
    Locked {
        /// The directory.
        path: PathBuf,
        /// The lock's error, which names its holder if that is known.
        cause: LockError,
    },
    /// A partition is a symbolic link whose target another log directory uses.
    #[error(
        "{} leads to the same files as {}, and two nodes must not share them. If this log directory is a copy, replace \
         its link by a copy of the files. If it takes the place of the other one, remove the link there",
        link.display(),
        original.display()
    )]
    SharedPartition {
        /// The link in this log directory.
        link: PathBuf,
        /// The link in the other one.
        original: PathBuf,
    },
    /// The directory's files are hard links to those of another one.
    #[error(
        "log directory {} is a copy made of hard links, and a node would overwrite the files of its original: start on a \
         real copy of it, as from `cp -a`. If it is the original, remove {}",
        path.display(),
        file.display()
    )]
    HardLinked {
        /// The directory.
        path: PathBuf,
        /// The file that names the original.
        file: PathBuf,
    },
    /// A file that is a link could not be replaced with a copy.
    #[error("a file is a link, and must be copied before it is written: {0}")]
    SharedFile(disk::Error),
    /// Two partitions are symbolic links with one target.
    #[error("{} and {} lead to the same files: correct or remove the wrong link", first.display(), second.display())]
    LinkedTwice {
        /// One link.
        first: PathBuf,
        /// The other one.
        second: PathBuf,
    },
    /// The directory belongs to another node.
    #[error(
        "log directory {} belongs to node {found}, this is node {expected}: to run on its data, set node.id={found}",
        path.display()
    )]
    OtherNode {
        /// The directory.
        path: PathBuf,
        /// `node.id` in its `meta.properties`.
        found: BrokerId,
        /// This node's id.
        expected: BrokerId,
    },
    /// The directory belongs to another cluster.
    #[error(
        "log directory {} belongs to cluster {found}, this is cluster {expected}: to run on its data, name the controllers of its \
         cluster in controller.quorum.voters; to join this cluster, start with empty log directories and keep the old ones",
        path.display()
    )]
    OtherCluster {
        /// The directory.
        path: PathBuf,
        /// `cluster.id` in its `meta.properties`.
        found: String,
        /// This node's cluster id.
        expected: String,
    },
    /// The directory seems to belong to Apache Kafka: it has `meta.properties` and no manifest.
    #[error(
        "{} is a log directory of Apache Kafka: it holds {META_PROPERTIES_FILE} (node {node_id} of cluster {cluster_id}), {partitions} \
         partitions and no manifest. Nothing in it was touched. Ottla cannot read Kafka's metadata: use another log directory, and \
         copy the records with `ottla mirror create`. If an older Ottla wrote it, copy its hidden files too; if they are lost, run \
         `date +%s%6N > {FENCE_FILE}` in it",
        path.display()
    )]
    Foreign {
        /// The directory.
        path: PathBuf,
        /// `node.id` in its `meta.properties`.
        node_id: BrokerId,
        /// `cluster.id` in its `meta.properties`.
        cluster_id: String,
        /// The number of partitions in the directory.
        partitions: usize,
    },
    /// The directory of an older release has a journal but no start counter, as after a copy that left out hidden files.
    #[error(
        "log directory {} has a journal but no {FENCE_FILE}: restore that file, or recreate it with the text \"N{journal}\", where N \
         is a number larger than its last value, such as the output of `date +%s%6N`",
        path.display()
    )]
    StartCounterLost {
        /// The directory.
        path: PathBuf,
        /// The text that names the journal in the start counter.
        journal: String,
    },
    /// The directory has partitions but no `meta.properties`, so their owner is unknown.
    #[error(
        "log directory {} holds partitions but no {META_PROPERTIES_FILE}: if it is new, move them back and start the \
         node once with it empty; if it has lost the file, {IDENTITY_REMEDY}",
        path.display()
    )]
    Anonymous {
        /// The directory.
        path: PathBuf,
    },
    /// `meta.properties` is damaged.
    #[error("read {}: {problem}; {IDENTITY_REMEDY}", path.display())]
    MetaProperties {
        /// The file.
        path: PathBuf,
        /// The damage.
        problem: MalformedMetaProperties,
    },
    /// The manifest cannot be read.
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] disk::Error),
}
