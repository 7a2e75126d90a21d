//! `ottla quorum recover`: works on the data of a stopped node, without a cluster.

use ottla_base::{Generation, Uuid};
use ottla_node::recover_quorum;

use crate::cli::config::sources::Sources;
use crate::cli::start::{in_environment, load_for_tool};
use crate::cli::terminal::confirm::confirm;
use crate::cli::terminal::output::write_to_stdout;

/// The arguments of `ottla quorum recover`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The last resort when a majority of the voters is permanently lost, or was restored from an older copy. Stop all
controllers, and run this with the usual configuration of the one that has the newest metadata. Then start it: it is now
the only voter. The other controllers rejoin as observers when they start; promote them with `ottla quorum add`.

Run `ottla broker unregister` for each broker that is permanently lost, or its partitions keep waiting for it.
Deletion stays paused until `ottla cluster resume-deletion`.

The latest metadata changes may be lost. If a majority can still be started, start it instead: if it came back after a
recovery, there would be two clusters (split brain).

Run this on one controller only. If several were recovered, their errors name their metadata logs: stop them all, run
this again on one with --supersede, and start that one first.

Example:
    ottla quorum recover server.properties"
)]
pub(super) struct Recover {
    #[command(flatten)]
    sources: Sources,

    /// The metadata logs of controllers that were recovered separately, and are to rejoin this one
    #[arg(long, value_name = "LOG", value_delimiter = ',')]
    supersede: Vec<Uuid>,

    /// Do not prompt for confirmation
    #[arg(short, long)]
    yes: bool,
}

pub(super) fn run(recover: &Recover) -> anyhow::Result<()> {
    let loaded = load_for_tool(&recover.sources)?;
    let node = loaded.broker.node.node_id;
    if !recover.yes {
        confirm(&format!(
            "this makes node {node} the only voter, and its metadata log the cluster's. Continue only if a majority of the voters is \
             permanently lost or restored from an older copy: if it came back, there would be two clusters"
        ))?;
    }
    let superseded = Vec::from_iter(recover.supersede.iter().copied().map(Generation));
    let recovered = in_environment(&loaded, |environment, _| recover_quorum(&environment, &loaded, &superseded))?;
    let offset = recovered.metadata_offset.0;
    write_to_stdout(
        format!("recovered node {node} as the only voter, at metadata offset {offset}: start it now\n").as_bytes(),
    )
}
