//! `ottla queue delete`.

use anyhow::{bail, ensure};
use ottla_admin::Error;
use ottla_admin::queues::{self, PartKind, QueueName, QueuePart};
use serde::Serialize;

use super::{Named, title};
use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::{ask, can_ask};
use crate::cli::terminal::output::Output;

/// The arguments of `ottla queue delete`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Deletes the topic with all its records, the dead-letter topic, and the group with its settings. A topic that another
group uses is kept, and so is a group that has other topics. Stop the group's workers first.

Examples:
    ottla queue delete mail
    ottla queue delete signups --group welcome-mail --keep-topic"
)]
pub(super) struct Delete {
    #[command(flatten)]
    queue: Named,

    /// Keep the topic and its records
    #[arg(long)]
    keep_topic: bool,

    /// Succeed if the queue does not exist
    #[arg(long)]
    if_exists: bool,

    /// Do not ask for confirmation on a terminal
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `ottla queue delete`.
#[derive(Debug, Serialize)]
struct Deleted<'a> {
    #[serde(flatten)]
    name: &'a QueueName,
    deleted: bool,
    parts: &'a [QueuePart],
}

pub(super) fn run(delete: &Delete) -> anyhow::Result<()> {
    let name = &delete.queue.name();
    let queue = title(name);
    delete.connect.run(async |admin| {
        let plan = match admin.plan_queue_deletion(name, delete.keep_topic).await {
            Err(Error::Queue(queues::Error::UnknownQueue(_))) if delete.if_exists => {
                let nothing = Deleted { name, deleted: false, parts: &[] };
                return delete.output.show(&nothing, &format_args!("{queue} does not exist\n"));
            }
            Err(Error::Queue(queues::Error::UnknownQueue(_))) => {
                bail!("{queue} does not exist: see `ottla queue list`")
            }
            Err(error @ Error::Queue(queues::Error::UnknownReaders { .. })) => {
                bail!("{error}; nothing was changed: see `ottla cluster describe`, or use `ottla topic delete`")
            }
            plan => plan?,
        };
        if !delete.yes && can_ask() {
            let steps = lines(&plan.parts, "delete", "keep");
            ensure!(ask(&format!("This deletes {queue} with its jobs:\n{steps}Continue?"))?, "nothing was changed");
        }
        admin.delete_queue(&plan).await?;
        let text = format!("deleted {queue}\n{}", lines(&plan.parts, "deleted", "kept"));
        delete.output.show(&Deleted { name, deleted: true, parts: &plan.parts }, &text)
    })
}

/// One line for each part, which begins with one of the two verbs.
fn lines(parts: &[QueuePart], delete: &str, keep: &str) -> String {
    let line = |QueuePart { kind, name, kept_because }: &QueuePart| {
        let part = match kind {
            PartKind::Topic | PartKind::DeadLetterTopic => format!("topic {name}"),
            PartKind::Group => format!("group {name} with its settings"),
        };
        match kept_because {
            Some(reason) => format!("  {keep} {part}: {reason}\n"),
            None => format!("  {delete} {part}\n"),
        }
    };
    parts.iter().map(line).collect()
}
