//! `ottla mirror pause` and `resume`.

use anyhow::ensure;
use ottla_admin::TopicPartition;
use ottla_admin::mirrors::MirrorDescription;
use ottla_admin::text::{counted, first_few};
use serde::Serialize;

use super::Target;
use crate::cli::terminal::confirm::confirm;
use crate::cli::terminal::output::note;

/// The arguments of `ottla mirror pause`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The topics stay readable and read-only. The source's retention goes on, and may delete records that are not copied yet.

Example:
    ottla mirror pause old"
)]
pub(super) struct Pause {
    #[command(flatten)]
    mirror: Target,
}

/// The arguments of `ottla mirror resume`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A partition fails if the source has deleted records that were not copied, or has them in message format 0 or 1. With
--skip-gaps, such a partition drops its records here and continues at the source's log start.

Examples:
    ottla mirror resume old
    ottla mirror resume old --skip-gaps --yes"
)]
pub(super) struct Resume {
    /// Restart the partitions that have failed at records that cannot be copied
    #[arg(long)]
    skip_gaps: bool,

    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    mirror: Target,
}

/// The output of both commands.
#[derive(Debug, Serialize)]
struct Changed<'a> {
    name: &'a str,
    paused: bool,
    /// The partitions that continue at the source's log start.
    restarted: &'a [TopicPartition],
}

pub(super) fn pause(Pause { mirror }: &Pause) -> anyhow::Result<()> {
    let name = &mirror.name;
    mirror.run(async |admin| {
        admin.pause_mirror(name).await?;
        mirror.output.show(&Changed { name, paused: true, restarted: &[] }, &format_args!("paused mirror {name}\n"))
    })
}

pub(super) fn resume(Resume { skip_gaps, yes, mirror }: &Resume) -> anyhow::Result<()> {
    let name = &mirror.name;
    mirror.run(async |admin| {
        let description = admin.describe_mirror(name).await?;
        let (restarted, failed_count) = failed_partitions(&description, *skip_gaps);
        let named = format!("{} ({})", counted(restarted.len(), "partition", "partitions"), first_few(&restarted));
        if !restarted.is_empty() && !yes {
            confirm(&format!("This drops the records here of {named}, which the source may no longer have"))?;
            let (now, _) = failed_partitions(&admin.describe_mirror(name).await?, true);
            ensure!(
                now == restarted,
                "other partitions have failed meanwhile, so nothing was changed: run the command again"
            );
        }
        admin.resume_mirror(name, !restarted.is_empty()).await?;
        if *skip_gaps && restarted.is_empty() {
            note(format_args!("nothing was skipped, because no partition has failed at a gap yet"));
        }
        if failed_count > 0 {
            let failed = counted(failed_count, "partition stays", "partitions stay");
            note(format_args!("warning: {failed} failed: see `ottla mirror describe {name}`"));
        }
        let detail = if restarted.is_empty() { String::new() } else { format!(", and restarted {named}") };
        let text = format!("resumed mirror {name}{detail}\n");
        mirror.output.show(&Changed { name, paused: false, restarted: &restarted }, &text)
    })
}

/// The failed partitions that would be restarted, and the number of the others.
fn failed_partitions(mirror: &MirrorDescription, skips_gaps: bool) -> (Vec<TopicPartition>, usize) {
    let failures = mirror.partitions().filter_map(|(topic, it)| Some((topic, it.partition, it.failure?)));
    let (restarted, others): (Vec<_>, Vec<_>) = failures.partition(|(.., it)| skips_gaps && it.is_skippable());
    (restarted.iter().map(|(topic, index, _)| TopicPartition::new(&topic.name, *index)).collect(), others.len())
}
