//! `ottla log downgrade`: works on the data of a stopped node, without a cluster.

use ottla_node::downgrade_log_directories;

use crate::cli::config::sources::Sources;
use crate::cli::start::{in_environment, load_for_tool};
use crate::cli::terminal::output::write_to_stdout;

/// The arguments of `ottla log downgrade`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A clean shutdown does the same until `ottla cluster upgrade`, after which there is no way back. Run this with the node's
usual configuration if it has crashed or does not start. It changes no record, and this release can still start afterwards.

Examples:
    ottla log downgrade server.properties"
)]
pub(super) struct Downgrade {
    #[command(flatten)]
    sources: Sources,
}

pub(super) fn run(downgrade: &Downgrade) -> anyhow::Result<()> {
    let loaded = load_for_tool(&downgrade.sources)?;
    in_environment(&loaded, |environment, _| downgrade_log_directories(&environment, &loaded))?;
    write_to_stdout(
        b"wrote the files of older releases, which can start on them unless `ottla cluster upgrade` has run\n",
    )
}
