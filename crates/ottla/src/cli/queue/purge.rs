//! `ottla queue purge`.

use ottla_admin::queues::{JobCounts, LetterId};
use ottla_admin::text::counted;

use super::list::warn;
use super::{Named, advise, title, title_of_dead};
use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::confirm;
use crate::cli::terminal::output::Output;

/// The arguments of `ottla queue purge`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Finishes all waiting, active, retrying and delayed jobs without running them. Their records stay in the topic, and other
groups keep their jobs. Their unique ids still count until the end of queue.unique.window.ms.

Examples:
    ottla queue purge mail
    ottla queue purge mail --dead --yes
    ottla queue purge mail --dead --letter 0:17"
)]
pub(super) struct Purge {
    #[command(flatten)]
    queue: Named,

    /// Drop the dead jobs instead, so that no redrive sends them back
    #[arg(long)]
    dead: bool,

    /// Only this dead job, as `ottla queue describe --dead` names its letter
    #[arg(long, value_name = "PARTITION:OFFSET", requires = "dead")]
    letter: Option<LetterId>,

    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(purge: &Purge) -> anyhow::Result<()> {
    let name = purge.queue.name();
    let advised = |error| advise(error, &name);
    let queue = if purge.dead { title_of_dead(&name) } else { title(&name) };
    let kind = if purge.dead { "dead" } else { "unfinished" };
    let jobs = |count: u64| counted(count, &format!("{kind} job"), &format!("{kind} jobs"));
    let show = |purged: u64| {
        purge
            .output
            .show(&serde_json::json!({ "purged": purged }), &format_args!("dropped {} of {queue}\n", jobs(purged)))
    };
    purge.connect.run(async |admin| {
        if let Some(letter) = purge.letter {
            admin.remove_dead_job(&name, letter).await.map_err(advised)?;
            return show(1);
        }

        let summary = admin.describe_queue(&name).await.map_err(advised)?.summary;
        warn(&summary);
        let JobCounts { waiting, active, retrying, delayed, .. } = summary.jobs;
        let is_counted = summary.unavailable_partitions.is_empty();
        let count = if purge.dead { summary.dead } else { is_counted.then_some(waiting + active + retrying + delayed) };
        // Jobs that arrive after a count of 0 are not dropped unasked.
        if count != Some(0) && !purge.yes {
            confirm(&format!(
                "This drops {} of {queue} for good",
                count.map_or_else(|| format!("all {kind} jobs"), jobs)
            ))?;
        }
        let purged = match count {
            Some(0) => 0,
            _ if purge.dead => admin.purge_dead_jobs(&name).await.map_err(advised)?,
            _ => admin.purge_queue(&name).await.map(|()| waiting + active + retrying + delayed).map_err(advised)?,
        };
        show(purged)
    })
}
