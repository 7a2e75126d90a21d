//! Reads replicas from the disk of a node that has stopped.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use history::replicas::{Replica, StoredBatch};
use ottla_records::{Batch, batches};
use ottla_storage::checkpoint_file::decode_lines;
use ottla_storage::disk::sim::SimDisk;
use ottla_storage::disk::{Disk, read_file};

/// Larger than any file of a simulated node.
const FILE_LEN_MAX: u64 = 1 << 30;

/// Reads the replica in the folder `name` of any log directory; `None` if there is no such folder. Errors: a file is damaged.
pub fn read_replica(disk: &SimDisk, node: usize, name: &str) -> Result<Option<Replica>, String> {
    let Some(folder) = find_folder(disk, name)? else {
        return Ok(None);
    };
    let epochs = decode_lines(&read(disk, &folder.join("leader-epoch-checkpoint"))?, |fields| {
        let &[epoch, start_offset] = fields else { return None };
        Some((epoch.parse().ok()?, start_offset.parse().ok()?))
    });
    // The names are sorted, and so are the base offsets in them.
    let files = disk.list(&folder).map_err(|error| error.to_string())?;
    let mut replica = Replica {
        node,
        first_offset: files.iter().find_map(|file| file.name.strip_suffix(".log")?.parse().ok()).unwrap_or(0),
        batches: Vec::new(),
        epochs: epochs.map_err(|error| format!("{}: {error}", folder.display()))?,
    };
    for file in files {
        if file.name.ends_with(".log") {
            let path = folder.join(&file.name);
            for batch in batches(read(disk, &path)?) {
                let batch = batch.map_err(|error| format!("{}: {error}", path.display()))?;
                replica.batches.push(StoredBatch {
                    base_offset: batch.header().base_offset.0,
                    last_offset: batch.header().last_offset().0,
                    leader_epoch: batch.header().leader_epoch.0,
                    bytes: batch.bytes(),
                });
            }
        }
    }

    // A log that is wholly evicted has no epochs, and its files may still await their deletion.
    let end = replica.batches.last().map(|batch| batch.last_offset + 1).filter(|_| replica.epochs.is_empty());
    if let Some(end) = end.filter(|end| checkpointed_log_start(disk, &folder, name) >= Some(*end)) {
        (replica.first_offset, replica.batches) = (end, Vec::new());
    }
    Ok(Some(replica))
}

/// Reads a replica from a disk in which bits were flipped. It begins behind the last corrupt batch below its log start offset: nothing
/// reads the deleted records at the start of a segment, so nothing repairs them.
pub(crate) fn read_damaged_replica(disk: &SimDisk, node: usize, name: &str) -> Result<Option<Replica>, String> {
    let Some(mut replica) = read_replica(disk, node, name)? else { return Ok(None) };
    let log_start = find_folder(disk, name)?.and_then(|folder| checkpointed_log_start(disk, &folder, name));
    let deleted = replica.batches.iter().take_while(|batch| Some(batch.last_offset) < log_start).count();

    let is_corrupt = |batch: &StoredBatch| !Batch::parse(batch.bytes.clone()).is_ok_and(|batch| batch.crc_is_valid());
    if let Some(last) = replica.batches[..deleted].iter().rposition(is_corrupt) {
        replica.first_offset = replica.batches[last].last_offset + 1;
        replica.batches.drain(..=last);
    }
    Ok(Some(replica))
}

fn find_folder(disk: &SimDisk, name: &str) -> Result<Option<PathBuf>, String> {
    let directories = disk.list(Path::new("/")).map_err(|error| error.to_string())?;
    let mut folders = directories.iter().map(|directory| Path::new("/").join(&directory.name).join(name));
    Ok(folders.find(|folder| matches!(disk.entry(folder), Ok(Some(_)))))
}

fn checkpointed_log_start(disk: &SimDisk, folder: &Path, name: &str) -> Option<i64> {
    let checkpoint = read(disk, &folder.with_file_name("log-start-offset-checkpoint")).ok()?;
    let (topic, partition) = name.rsplit_once('-')?;
    let prefix = format!("{topic} {partition} ");
    str::from_utf8(&checkpoint).ok()?.lines().find_map(|line| line.strip_prefix(&prefix)?.parse().ok())
}

/// The bytes of a file; none if it is missing, as the epoch file of a partition without records is.
fn read(disk: &SimDisk, path: &Path) -> Result<Bytes, String> {
    let bytes = read_file(disk, path, FILE_LEN_MAX).map_err(|error| error.to_string())?;
    Ok(bytes.unwrap_or_default().into())
}
