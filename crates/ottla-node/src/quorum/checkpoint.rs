//! The file `cluster_position`: the [`HistoryPosition`] that this node has reached. **This shapes bytes on disk.**
//!
//! Every log directory has one, beside the partitions and outside the metadata log, so that it outlives a restore of
//! the metadata. It has a line of JSON, and a line with the CRC-32C of that in hexadecimal. It is written after each
//! change, and nothing waits for it: a failover must not take another sync.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Lane, LeaderEpoch, Offset};
use ottla_metadata::{HistoryPosition, Image, SeenMetadata};
use ottla_net::{TaskScope, offload, timer};
use ottla_storage::disk::{self, Disk, atomic_write, read_file};
use ottla_storage::{DirectoryFailure, LogDirectory};
use serde::{Deserialize, Serialize};

use super::Quorum;
use super::witness::Witness;
use crate::context::{DRAIN_MAX, NodeContext};
use crate::logs::LogDirectories;

/// No pattern for the metadata or for checkpoints matches this name, so the file is not restored along with them.
const FILE_NAME: &str = "cluster_position";
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The least time between two writes, so that a burst of changes shares one.
const WRITE_PAUSE: Duration = Duration::from_millis(20);

/// The backoff after a failed write.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The content of the file.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Checkpoint {
    #[serde(flatten)]
    position: HistoryPosition,
    /// The highest leader epoch of any partition.
    leader_epoch_max: Option<LeaderEpoch>,
    /// True if the metadata needs no migration. Earlier releases write the file without it.
    #[serde(default)]
    is_migrated: bool,
}

/// The tasks that keep the files current.
pub(crate) struct MetadataCheckpoints {
    scope: TaskScope,
}

impl MetadataCheckpoints {
    /// Starts a task for each directory, so that a disk that hangs delays no other.
    pub(crate) fn start(context: &NodeContext, quorum: &Quorum, directories: &LogDirectories) -> MetadataCheckpoints {
        let scope = context.scope.child("metadata checkpoints", context.environment.control.clone());
        for directory in directories.all() {
            scope.spawn(keep_current(context.clone(), quorum.clone(), directory.clone(), scope.stopping()));
        }
        MetadataCheckpoints { scope }
    }

    /// Writes the last position.
    pub(crate) async fn stop(&self) {
        self.scope.stop(DRAIN_MAX).await;
    }
}

async fn keep_current(
    context: NodeContext,
    quorum: Quorum,
    directory: Arc<LogDirectory>,
    stopping: impl Future<Output = ()>,
) {
    tokio::pin!(stopping);
    let mut images = quorum.images();
    let mut position = quorum.stored_position.clone().unwrap_or_else(|| quorum.image().position());
    let mut is_stopping = false;
    let mut witness = Witness::default();

    while directory.health().failure().is_none() {
        let image = images.borrow_and_update().clone();
        position = position.advanced_to(&image);
        let (target, reached) = (directory.clone(), position.clone());
        let work = move || (write(&target, reached, &image, &mut witness), witness);
        let written;
        (written, witness) = offload(&*context.environment.workers, Lane::Background, work).await;
        if is_stopping {
            return;
        }

        let mut pause = WRITE_PAUSE;
        if let Err(error) = written {
            // The other writers of the directory report a full disk.
            tracing::debug!(%error, "failed to write the metadata checkpoint");
            images.mark_changed();
            pause = RETRY_INTERVAL;
        }
        is_stopping = tokio::select! {
            biased;
            () = &mut stopping => true,
            changed = async { timer::sleep(pause).await; images.changed().await } => changed.is_err(),
        };
        if is_stopping && !images.has_changed().unwrap_or(false) {
            return;
        }
    }
}

fn write(
    directory: &LogDirectory,
    position: HistoryPosition,
    image: &Image,
    witness: &mut Witness,
) -> disk::Result<()> {
    let partitions = image.topics.iter().flat_map(|topic| &topic.partitions);
    let leader_epoch_max = partitions.map(|partition| partition.leader_epoch).max();
    let offset = position.offset;
    let text = encode(&Checkpoint { position, leader_epoch_max, is_migrated: !image.needs_migration() });

    atomic_write(&**directory.disk(), &directory.path().join(FILE_NAME), text.as_bytes()).inspect_err(|error| {
        // It may have been a sync of the directory, whose error no other writer would see again.
        if !error.is_no_space() && !error.is_out_of_descriptors() {
            directory.health().fail(DirectoryFailure::Disk(error.clone()));
        }
    })?;
    witness.replace(directory, offset, &text)
}

/// The newest position in any directory. Blocks.
pub(super) fn read(directories: &LogDirectories) -> disk::Result<Option<HistoryPosition>> {
    Ok(read_newest(directories)?.map(|checkpoint| checkpoint.position))
}

/// The position in one directory, if it can be read. Blocks.
pub(super) fn read_in(directory: &LogDirectory) -> Option<HistoryPosition> {
    read_at(directory, &directory.path().join(FILE_NAME))
}

/// The position in the file at `path`, if it can be read. Blocks.
pub(super) fn read_at(directory: &LogDirectory, path: &Path) -> Option<HistoryPosition> {
    let bytes = read_file(&**directory.disk(), path, FILE_BYTES_MAX).ok()??;
    Some(decode(&bytes)?.position)
}

/// True if the node has had migrated metadata on the log directory at `path`, which need not be open. Blocks.
pub(super) fn is_migrated(disk: &dyn Disk, path: &Path) -> bool {
    let bytes = read_file(disk, &path.join(FILE_NAME), FILE_BYTES_MAX).ok().flatten();
    bytes.and_then(|bytes| decode(&bytes)).is_some_and(|checkpoint| checkpoint.is_migrated)
}

/// Orders the positions of one node.
pub(super) fn progress(position: &HistoryPosition) -> (usize, Offset) {
    (position.earlier.len(), position.offset)
}

/// The facts that a recovery has to continue beyond. Blocks.
pub(super) fn read_seen(directories: &LogDirectories) -> disk::Result<SeenMetadata> {
    let Some(Checkpoint { position, leader_epoch_max, .. }) = read_newest(directories)? else {
        return Ok(SeenMetadata::default());
    };
    let generations = position.earlier.into_iter().chain(position.generation).collect();
    Ok(SeenMetadata { generations, leader_epoch_max, node_id: None })
}

fn read_newest(directories: &LogDirectories) -> disk::Result<Option<Checkpoint>> {
    let mut checkpoints = Vec::new();
    for directory in directories.all() {
        let path = directory.path().join(FILE_NAME);
        let Some(bytes) = read_file(&**directory.disk(), &path, FILE_BYTES_MAX)? else { continue };
        match decode(&bytes) {
            Some(checkpoint) => checkpoints.push(checkpoint),
            None => {
                tracing::warn!(code = "metadata-checkpoint-corrupt", file = %path.display(), "ignored a corrupt metadata checkpoint")
            }
        }
    }
    Ok(checkpoints.into_iter().max_by_key(|it| progress(&it.position)))
}

/// Forgets the position that a running node has stored after `rm -r data/*`. It is new now, like one on an empty disk. Blocks.
pub(crate) fn forget_if_emptied(directories: &LogDirectories) -> disk::Result<()> {
    if directories.all().all(|directory| directory.is_new()) { remove(directories) } else { Ok(()) }
}

/// Removes the files, so that the node accepts the metadata that it has. Blocks.
pub(super) fn remove(directories: &LogDirectories) -> disk::Result<()> {
    for directory in directories.all() {
        match directory.disk().remove_file(&directory.path().join(FILE_NAME)) {
            Err(error) if error.is_not_found() => {}
            removed => removed.and_then(|()| directory.sync_names())?,
        }
    }
    Ok(())
}

fn encode(checkpoint: &Checkpoint) -> String {
    let json = serde_json::to_string(checkpoint).expect("all keys are strings");
    format!("{json}\n{:08x}\n", crc32c::crc32c(json.as_bytes()))
}

fn decode(bytes: &[u8]) -> Option<Checkpoint> {
    let (json, checksum) = str::from_utf8(bytes).ok()?.split_once('\n')?;
    if u32::from_str_radix(checksum.trim(), 16) != Ok(crc32c::crc32c(json.as_bytes())) {
        return None;
    }
    serde_json::from_str(json).ok()
}

#[cfg(test)]
mod tests {
    use ottla_base::{Offset, Uuid};

    use super::*;

    #[test]
    fn a_flipped_bit_never_gives_another_position() {
        let position = HistoryPosition {
            generation: None,
            earlier: Vec::new(),
            term: Some(Uuid([7; 16])),
            offset: Offset(41),
            next_producer_id: None,
        };
        let checkpoint = Checkpoint { position, leader_epoch_max: Some(LeaderEpoch(3)), is_migrated: true };
        let bytes = encode(&checkpoint).into_bytes();
        assert_eq!(decode(&bytes).as_ref(), Some(&checkpoint));

        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(decode(&flipped).is_none_or(|decoded| decoded == checkpoint), "bit {bit}");
        }
    }
}
