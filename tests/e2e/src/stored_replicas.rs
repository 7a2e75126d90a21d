//! Reads the replicas of a partition from the folders of nodes that have stopped.
#![expect(clippy::disallowed_methods, reason = "reads what the processes under test left, outside of any simulation")]

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};
use history::replicas::{Replica, StoredBatch};
use ottla_records::batches;

/// Reads the replica in `folder`, which is that of a partition on `node`. Errors: there is none, or it is damaged.
pub(crate) fn stored_replica(node: u8, folder: &Path) -> Result<Replica> {
    let mut replica = Replica { node: node.into(), epochs: epochs(folder)?, ..Replica::default() };
    let listed = fs::read_dir(folder).with_context(|| format!("list {}", folder.display()))?;
    let mut files = listed.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    // The names contain the base offsets, with leading zeros.
    files.sort();
    for file in files.into_iter().filter(|file| file.extension().is_some_and(|extension| extension == "log")) {
        for batch in batches(fs::read(&file)?.into()) {
            let batch = batch.with_context(|| format!("read {}", file.display()))?;
            replica.batches.push(StoredBatch {
                base_offset: batch.header().base_offset.0,
                last_offset: batch.header().last_offset().0,
                leader_epoch: batch.header().leader_epoch.0,
                bytes: batch.bytes(),
            });
        }
    }
    Ok(replica)
}

/// Reads Kafka's `leader-epoch-checkpoint`: after its version and the number of entries, a line for each epoch with its start offset.
fn epochs(folder: &Path) -> Result<Vec<(i32, i64)>> {
    let path = folder.join("leader-epoch-checkpoint");
    let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
    let entry = |line: &str| {
        let (epoch, start_offset) = line.split_once(' ')?;
        Some((epoch.parse().ok()?, start_offset.parse().ok()?))
    };
    text.lines().skip(2).map(|line| entry(line).with_context(|| format!("{}: {line}", path.display()))).collect()
}
