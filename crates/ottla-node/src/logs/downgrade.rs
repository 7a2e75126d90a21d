//! [`downgrade_log_directories`]: lets an older release start on the log directories of a stopped node.

use anyhow::{Context, ensure};
use ottla_settings::Configuration;
use ottla_storage::{Journal, LogDirectory, META_PROPERTIES_FILE};

use super::LogDirectories;
use crate::environment::Environment;

/// Does what a clean shutdown does before `ottla cluster upgrade`, for a node that has crashed or cannot start. Blocks.
///
/// Errors: the node is running or has no data, or the disk has failed.
pub fn downgrade_log_directories(environment: &Environment, loaded: &Configuration) -> anyhow::Result<()> {
    // Opening would create the log directories of a mistaken configuration.
    let metadata = loaded.broker.metadata_log_dir();
    ensure!(
        environment.disk.entry(&metadata.join(META_PROPERTIES_FILE))?.is_some(),
        "{} has no data: run this on the node's machine, with its configuration",
        metadata.display()
    );

    let directories = LogDirectories::open(&environment.disk, &loaded.broker, &*environment.entropy)
        .context("open the log directories of the node, which must be stopped")?;
    directories.all().try_for_each(|directory| replay_journal(directory))?;
    directories.leave_as_found()?;
    Ok(directories.all().try_for_each(|directory| directory.admit_older_releases())?)
}

/// An older release replays the journal again, but takes a segment whose name a power cut has lost for a removed one.
fn replay_journal(directory: &LogDirectory) -> anyhow::Result<()> {
    if directory.clean_shutdown().is_some() {
        return Ok(());
    }

    let replayed = Journal::replay(directory, &directory.folders()?.live);
    let error = replayed.error.or(replayed.failed.into_values().next());
    error.map_or(Ok(()), Err).with_context(|| format!("replay the journal of {}", directory.path().display()))
}
