//! `ottla log stray`: the data that a node has set aside. `adopt` asks the running cluster; the other commands
//! work on the files, whether or not the node runs.

mod adopt;
mod delete;
mod export;
mod list;
mod scan;

/// The arguments of `ottla log stray`.
#[derive(Debug, clap::Args)]
pub(super) struct Stray {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the stray directories and .cut files of this node
    List(list::List),
    /// Serve set-aside records again, at their offsets
    Adopt(Box<adopt::Adopt>),
    /// Print their intact records as JSON, which `ottla produce --from-json` reads
    Export(export::Export),
    /// Delete stray directories and .cut files
    Delete(delete::Delete),
}

pub(super) fn run(stray: &Stray) -> anyhow::Result<()> {
    match &stray.action {
        Action::List(list) => list::run(list),
        Action::Adopt(adopt) => adopt::run(adopt),
        Action::Export(export) => export::run(export),
        Action::Delete(delete) => delete::run(delete),
    }
}
