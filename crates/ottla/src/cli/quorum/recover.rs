//! `ottla quorum recover`: works on the data of a stopped node, without a cluster.

use ottla_node::recover_quorum;

use crate::cli::config::sources::Sources;
use crate::cli::confirm::confirm;
use crate::cli::output::write_to_stdout;
use crate::cli::start::in_environment;

/// The arguments of `ottla quorum recover`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The last resort, if so many controllers are lost for good that no majority is left. Run it on one of those that are
left, while it is stopped, with the configuration that the node starts with. Then start the node: it goes on as the only
controller with a vote. The others join it when they start, and get their votes by `ottla quorum add`.

Run `ottla broker unregister` for each broker that is lost for good: partitions wait for it otherwise.

What the lost controllers decided last may be missing. While a majority can still be started, start it instead: if it comes
back later, there are two clusters.

Example:
    ottla quorum recover server.properties"
)]
pub(super) struct Recover {
    #[command(flatten)]
    sources: Sources,

    /// Do not ask
    #[arg(short, long)]
    yes: bool,
}

pub(super) fn run(recover: &Recover) -> anyhow::Result<()> {
    let loaded = recover.sources.examine()?.into_configuration()?;
    let node = loaded.broker.node.node_id;
    if !recover.yes {
        confirm(&format!(
            "this makes node {node} the only controller with a vote, and its metadata that of the cluster. Go on only if a majority of the \
             controllers is lost for good: if it came back, there would be two clusters"
        ))?;
    }
    let recovered = in_environment(&loaded, |environment, _| recover_quorum(&environment, &loaded))?;
    let offset = recovered.metadata_offset.0;
    let words = format!(
        "node {node} goes on from offset {offset} of the metadata as the only controller with a vote: start it now\n"
    );
    write_to_stdout(words.as_bytes())
}
