//! [`downgrade_log_directories`]: lets an older release start on the log directories of a stopped node.

use anyhow::{Context, ensure};
use ottla_settings::Configuration;
use ottla_storage::META_PROPERTIES_FILE;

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
    directories.leave_as_found()?;
    Ok(directories.all().try_for_each(|directory| directory.admit_older_releases())?)
}
