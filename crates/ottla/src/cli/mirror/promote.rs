//! `ottla mirror promote` and `failover`.

use std::pin::pin;
use std::time::Duration;

use anyhow::{bail, ensure};
use ottla_admin::mirrors::{MirrorDescription, Obstacle, Outcome, Promotion};
use ottla_admin::text::{counted, first_few, span};
use ottla_net::timer;
use serde::Serialize;

use super::{Target, obstacles, outcome};
use crate::cli::args::duration;
use crate::cli::terminal::confirm::confirm;
use crate::cli::terminal::output::note;

/// The time after which a promotion says that it is waiting.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// The arguments of `ottla mirror promote`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Stop the producers and consumers of the source first. The promotion waits until the source has stopped growing, all records
and group offsets are copied, and no transaction is open. It cannot be undone. Then restart the clients with this cluster's
address. The exit code is 1 unless the topics are writable.

Examples:
    ottla mirror promote old
    ottla mirror promote old --topic orders --wait 10m"
)]
pub(super) struct Promote {
    /// Promote although groups have members in the source, which may read records again here
    #[arg(long)]
    ignore_active_groups: bool,

    #[command(flatten)]
    ending: Ending,
}

/// The arguments of `ottla mirror failover`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "For a source that is lost. Records that are not copied yet stay behind, and open transactions are aborted; the command lists
both. It cannot be undone. Then restart the clients with this cluster's address, and keep them away from the source. The exit
code is 1 unless the topics are writable.

Examples:
    ottla mirror failover standby
    ottla mirror failover standby --topic orders --yes"
)]
pub(super) struct Failover {
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    ending: Ending,
}

#[derive(Debug, clap::Args)]
struct Ending {
    /// This topic only, while the others are still copied; may be repeated
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,

    /// The longest wait for each step
    #[arg(long, value_name = "DURATION", default_value = "60s", allow_hyphen_values = true, value_parser = duration::parse)]
    wait: Duration,

    #[command(flatten)]
    mirror: Target,
}

/// The output of both commands.
#[derive(Debug, Serialize)]
struct Report<'a> {
    name: &'a str,
    /// False if nothing was changed.
    has_begun: bool,
    obstacles: &'a [String],
    /// The offsets that the source was known to have, and that were not copied.
    missing: Option<u64>,
    #[serde(flatten)]
    outcome: Option<&'a Outcome>,
}

pub(super) fn promote(Promote { ignore_active_groups, ending }: &Promote) -> anyhow::Result<()> {
    let Ending { topics, wait, mirror } = ending;
    mirror.run(async |admin| {
        let mut promotion = pin!(admin.promote_mirror(&mirror.name, topics, *ignore_active_groups, *wait));
        let promotion = match timer::timeout(SILENCE_MAX, &mut promotion).await {
            Ok(promotion) => promotion,
            Err(_) => {
                note(format_args!(
                    "waiting up to {} until nothing would be lost or repeated",
                    span(wait.as_secs_f64())
                ));
                promotion.await
            }
        };
        match promotion? {
            Promotion::Begun(outcome) => ending.show(&outcome, outcome::of_promotion(&outcome)),
            Promotion::NotReady(obstacles) => ending.reject(&obstacles, &mirror.source(admin).await),
        }
    })
}

pub(super) fn fail_over(Failover { yes, ending }: &Failover) -> anyhow::Result<()> {
    let Ending { topics, wait, mirror } = ending;
    mirror.run(async |admin| {
        if !yes {
            confirm(&failover_warning(&admin.describe_mirror(&mirror.name).await?, topics))?;
        }
        let outcome = admin.fail_over_mirror(&mirror.name, topics, *wait).await?;
        ending.show(&outcome, outcome::of_failover(&outcome))
    })
}

fn failover_warning(mirror: &MirrorDescription, topics: &[String]) -> String {
    let subject = if topics.is_empty() { format!("mirror {}", mirror.summary.name) } else { first_few(topics) };
    let chosen =
        mirror.topics.iter().filter(|it| !it.state.has_ended() && (topics.is_empty() || topics.contains(&it.name)));
    let lag = chosen.map(|topic| topic.lag).try_fold(0, |sum: u64, lag| Some(sum.saturating_add(lag?)));
    let lag = lag.map_or_else(|| "unknown".to_owned(), |lag| counted(lag, "record", "records"));
    let omissions = outcome::omission_lines(&mirror.omissions());
    format!(
        "{omissions}This ends the copy of {subject} for good. Records that are not copied stay behind, and the lag is {lag}"
    )
}

impl Ending {
    /// Prints `outcome`, which `details` has in words. Errors: clients cannot write yet.
    fn show(&self, outcome: &Outcome, details: String) -> anyhow::Result<()> {
        let Target { name, output, .. } = &self.mirror;
        let report =
            Report { name, has_begun: true, obstacles: &[], missing: outcome.missing(), outcome: Some(outcome) };
        output.show(&report, &(details + &outcome::next_step(outcome)))?;
        ensure!(outcome.is_complete, "the promotion goes on by itself: see `ottla mirror describe {name}`");
        Ok(())
    }

    /// Always fails, after it has printed the `obstacles`.
    fn reject(&self, obstacles: &[Obstacle], source: &str) -> anyhow::Result<()> {
        let Target { name, output, .. } = &self.mirror;
        let lines = Vec::from_iter(obstacles.iter().map(ToString::to_string));
        let report = Report { name, has_begun: false, obstacles: &lines, missing: None, outcome: None };
        output.show(&report, &obstacles::render(obstacles, name, source))?;
        bail!("nothing was promoted")
    }
}
