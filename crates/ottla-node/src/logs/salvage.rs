//! [`salvage_partition`]: salvages one corrupt log of a stopped node.

use anyhow::{Context, bail, ensure};
use ottla_base::{Entropy, TopicPartition};
use ottla_settings::Configuration;
use ottla_storage::{Checkpoint, Journal, LogDirectory, PartitionFolder, QUORUM_FOLDER, Salvage, SalvageReport};

use super::LogDirectories;
use crate::environment::Environment;

/// Replaces the corrupt batches of `partition` by empty ones, and records the loss. An intact log stays as it is.
/// Blocks. Even a dry run replays the journal, as the next start would.
///
/// Errors: the node is running or has no such partition, or the disk has failed.
pub fn salvage_partition(
    environment: &Environment,
    loaded: &Configuration,
    partition: &TopicPartition,
    is_dry_run: bool,
) -> anyhow::Result<SalvageReport> {
    let name = partition.to_string();
    ensure!(name != QUORUM_FOLDER, "the metadata log cannot be salvaged, because each record depends on earlier ones");
    // Opening would create the log directories of a mistaken configuration.
    let mut holders = Vec::new();
    for (at, log_dir) in loaded.broker.storage.log_dirs.iter().enumerate() {
        holders.extend(environment.disk.entry(&log_dir.join(&name))?.map(|_| at));
    }
    let at = match holders[..] {
        [at] => at,
        [] => bail!("no directory of log.dirs has {name}: run this on the node's machine, with its configuration"),
        _ => bail!("several directories of log.dirs have {name}: move all but one away"),
    };

    let directories = LogDirectories::open(&environment.disk, &loaded.broker, &*environment.entropy)
        .context("open the log directories of the node, which must be stopped")?;
    let salvaged = salvage(&directories.data()[at], partition, is_dry_run, &*environment.entropy);
    // The other logs are untouched, and this one is synced.
    directories.leave_as_found()?;
    salvaged
}

fn salvage(
    directory: &LogDirectory,
    partition: &TopicPartition,
    is_dry_run: bool,
    entropy: &dyn Entropy,
) -> anyhow::Result<SalvageReport> {
    let replayed = Journal::replay(directory, &directory.folders()?.live);
    if let Some(error) = replayed.error.or(replayed.failed.into_values().next()) {
        return Err(error).context("replay the journal");
    }
    let checkpointed = |checkpoint| directory.manifest().offset(checkpoint, partition).unwrap_or_default();
    let salvage = Salvage {
        disk: &**directory.disk(),
        directory: &directory.partition_path(partition),
        log_start_offset: checkpointed(Checkpoint::LogStartOffset),
        recovery_point: checkpointed(Checkpoint::RecoveryPoint),
        was_clean: directory.clean_shutdown().is_some(),
    };
    if is_dry_run {
        return Ok(salvage.examine()?);
    }
    // Its entries name positions in the original segments.
    Journal::discard(directory)?;
    Ok(salvage.run(&directory.path().join(PartitionFolder::stray_name(partition, entropy)))?)
}
