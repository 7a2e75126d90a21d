//! `ottla queue pause` and `resume`.

use ottla_admin::queues::QueueName;
use ottla_admin::text::first_few;
use serde::Serialize;

use super::{Named, advise, title};
use crate::cli::connect::Connect;
use crate::cli::terminal::output::{Output, note};

/// The arguments of `ottla queue pause`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Workers get no more jobs from this queue, and finish those that they hold. Jobs can still be added, and the
group's other topics go on.

Example:
    ottla queue pause mail"
)]
pub(super) struct Pause {
    #[command(flatten)]
    arguments: Arguments,
}

/// The arguments of `ottla queue resume`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
    ottla queue resume mail")]
pub(super) struct Resume {
    #[command(flatten)]
    arguments: Arguments,
}

#[derive(Debug, clap::Args)]
struct Arguments {
    #[command(flatten)]
    queue: Named,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of both commands.
#[derive(Debug, Serialize)]
struct Changed<'a> {
    #[serde(flatten)]
    name: &'a QueueName,
    paused: bool,
    /// The live brokers that may not have the change yet.
    unconfirmed_brokers: Vec<i32>,
}

pub(super) fn pause(pause: &Pause) -> anyhow::Result<()> {
    run(&pause.arguments, true)
}

pub(super) fn resume(resume: &Resume) -> anyhow::Result<()> {
    run(&resume.arguments, false)
}

fn run(Arguments { queue, connect, output }: &Arguments, paused: bool) -> anyhow::Result<()> {
    let name = &queue.name();
    connect.run(async |admin| {
        let unconfirmed_brokers = admin.set_queue_paused(name, paused).await.map_err(|error| advise(error, name))?;
        if !unconfirmed_brokers.is_empty() {
            let brokers = first_few(&unconfirmed_brokers);
            note(format_args!(
                "warning: some brokers have not confirmed this yet ({brokers}): see `ottla cluster describe`"
            ));
        }
        let text = format!("{} {}\n", if paused { "paused" } else { "resumed" }, title(name));
        output.show(&Changed { name, paused, unconfirmed_brokers }, &text)
    })
}
