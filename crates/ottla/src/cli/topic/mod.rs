//! `ottla topic`: creates, lists, describes, alters and deletes topics.

mod alter;
mod create;
mod delete;
mod delete_records;
mod describe;
mod list;
mod readers;
pub(super) mod retention;

use super::backup::restore;

/// The arguments of `ottla topic`.
#[derive(Debug, clap::Args)]
pub(super) struct Topic {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Create a topic
    Create(create::Create),
    /// List topics
    List(list::List),
    /// Show the partitions, leaders, offsets, config overrides and readers of topics
    Describe(describe::Describe),
    /// Change a topic's configs, partition count or replication factor
    Alter(alter::Alter),
    /// Delete topics, with all their records
    Delete(delete::Delete),
    /// Delete the oldest records of a topic
    DeleteRecords(delete_records::DeleteRecords),
    /// Restore a topic from the backup in a bucket
    Restore(restore::RestoreTopic),
}

pub(super) fn run(topic: Topic) -> anyhow::Result<()> {
    match topic.action {
        Action::Create(create) => create::run(&create),
        Action::List(list) => list::run(&list),
        Action::Describe(describe) => describe::run(&describe),
        Action::Alter(alter) => alter::run(&alter),
        Action::Delete(delete) => delete::run(&delete),
        Action::DeleteRecords(delete) => delete_records::run(&delete),
        Action::Restore(arguments) => restore::topic(&arguments),
    }
}
