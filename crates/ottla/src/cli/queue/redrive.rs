//! `ottla queue redrive`.

use ottla_admin::queues::{LetterId, Redriven};
use ottla_admin::text::counted;
use ottla_base::{Clock as _, SystemClock};

use super::{Named, advise, read_limits, title, title_of_dead};
use crate::cli::connect::Connect;
use crate::cli::terminal::output::{Output, note};

/// The arguments of `ottla queue redrive`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A dead job waits again at its old offset, with all its attempts, and only for this group. If retention has deleted it since,
it is added again from its dead letter. The letters stay in the dead-letter topic. After a failure, run the command again.

Examples:
    ottla queue redrive mail
    ottla queue redrive mail --letter 0:17
    ottla queue redrive mail --retrying"
)]
pub(super) struct Redrive {
    #[command(flatten)]
    queue: Named,

    /// Only this dead job, as `ottla queue describe --dead` names its letter
    #[arg(long, value_name = "PARTITION:OFFSET")]
    letter: Option<LetterId>,

    /// Leave dead jobs alone, and end the backoff of those that wait for a retry
    #[arg(long, conflicts_with = "letter")]
    retrying: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(redrive: &Redrive) -> anyhow::Result<()> {
    let name = redrive.queue.name();
    let advised = |error| advise(error, &name);
    let queue = if redrive.retrying { title(&name) } else { title_of_dead(&name) };
    redrive.connect.run(async |admin| {
        let retrying = admin.describe_queue(&name).await.map_err(advised)?.summary.jobs.retrying;
        if redrive.retrying {
            admin.retry_jobs_now(&name).await.map_err(advised)?;
            let text = format!("ended the backoff of {} in {queue}\n", counted(retrying, "job", "jobs"));
            return redrive.output.show(&serde_json::json!({ "retried": retrying }), &text);
        }
        let (limits, now) = (read_limits(), SystemClock::new().wall());
        let redriven = match redrive.letter {
            Some(letter) => admin.redrive_one(&name, letter, &limits, now).await,
            None => admin.redrive_all(&name, &limits, now).await,
        };
        let redriven @ Redriven { reopened, copied, gone } = redriven.map_err(advised)?;
        if gone > 0 {
            let count = counted(gone, "job is", "jobs are");
            note(format_args!(
                "{count} no longer in the topic and cannot be added again; the letters stay in the dead-letter topic"
            ));
        }
        let sent = format!("sent {} back to {queue}", counted(reopened + copied, "dead job", "dead jobs"));
        let text = match (reopened + gone, copied) {
            (0, 0) => format!("{queue} has no dead jobs\n"),
            (_, 0) => format!("{sent}\n"),
            _ => format!("{sent}, {copied} of them copied from the dead-letter topic\n"),
        };
        redrive.output.show(&redriven, &text)
    })
}
