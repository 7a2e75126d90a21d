//! `ottla group`: lists, describes and deletes consumer groups, and changes their offsets.

mod delete;
mod delete_offsets;
pub(super) mod describe;
mod list;
mod reset_offsets;
pub(super) mod selection;
mod skip;

/// The arguments of `ottla group`.
#[derive(Debug, clap::Args)]
pub(super) struct Group {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List groups
    List(list::List),
    /// Show the members, assignments, committed offsets and lag of groups
    Describe(describe::Describe),
    /// Reset the committed offsets of an empty group
    ResetOffsets(reset_offsets::ResetOffsets),
    /// Skip the record that an empty group is stuck at, and keep a copy
    Skip(skip::Skip),
    /// Delete empty groups, with their committed offsets
    Delete(delete::Delete),
    /// Delete a group's committed offsets for topics that it no longer consumes
    DeleteOffsets(delete_offsets::DeleteOffsets),
}

pub(super) fn run(group: Group) -> anyhow::Result<()> {
    match group.action {
        Action::List(list) => list::run(&list),
        Action::Describe(describe) => describe::run(&describe),
        Action::ResetOffsets(reset) => reset_offsets::run(&reset),
        Action::Skip(skip) => skip::run(&skip),
        Action::Delete(delete) => delete::run(&delete),
        Action::DeleteOffsets(delete) => delete_offsets::run(&delete),
    }
}
