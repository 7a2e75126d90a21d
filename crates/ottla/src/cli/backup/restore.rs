//! `ottla cluster restore` and `ottla topic restore`. The brokers do the work; these commands begin it and show its progress.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use anyhow::{Context as _, bail};
use ottla_admin::Admin;
use ottla_admin::backup::{RestorePlan, RestoreProgress, RestoreRequest};
use ottla_admin::text::{counted, size, time};
use ottla_base::{Clock as _, SystemClock, Timestamp};
use ottla_net::timer;

use super::{Target, named, parse_time};
use crate::cli::terminal::confirm::confirm;
use crate::cli::terminal::output::note;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The time between two lines of progress that go to a file.
const LINE_INTERVAL: Duration = Duration::from_secs(5);

/// The time for which a restore may be stuck or unknown. Brokers retry within that, and a new coordinator catches up.
const PATIENCE: Duration = Duration::from_secs(7);

const BAR_WIDTH: usize = 30;

/// The arguments of `ottla cluster restore`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Start any number of nodes on empty log directories, with the --bucket of the backup. Topics without records are
replaced, but one record prevents the restore: `ottla start --restore` keeps clients waiting, and needs no command.
The restore continues if this command or a node is interrupted: run the command again to follow it.
The cluster continues the backup once the bucket's former owner has been silent for five of its intervals.

Examples:
    ottla cluster restore
    ottla cluster restore --at 2026-11-24T10:00:00Z
    ottla cluster restore --drill"
)]
pub(in crate::cli) struct RestoreCluster {
    /// Never take the bucket over, even if the original cluster is stopped
    #[arg(long)]
    drill: bool,

    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    options: Options,
}

/// The arguments of `ottla topic restore`.
#[derive(Debug, clap::Args)]
#[command(after_help = "The topic gets its records at their offsets, its configs, and its readers' progress.
No existing topic is replaced. A deleted topic comes from the last point that has it.

Examples:
    ottla topic restore orders
    ottla topic restore orders --at 2h --as orders-before")]
pub(in crate::cli) struct RestoreTopic {
    /// Name of the topic in the backup
    topic: String,

    /// Name of the restored topic [default: the same]
    #[arg(long = "as", value_name = "NAME")]
    new_name: Option<String>,

    #[command(flatten)]
    options: Options,
}

/// The arguments that both have.
#[derive(Debug, clap::Args)]
struct Options {
    /// The last point up to this time, such as 2026-11-24T10:00:00Z (UTC without a zone), or 3h for three hours ago [default: the newest]
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    at: Option<Timestamp>,

    /// The point with this number
    #[arg(long, value_name = "NUMBER", conflicts_with = "at")]
    point: Option<u64>,

    /// Accept a point that lacks the newest records of some partitions
    #[arg(long)]
    allow_partial: bool,

    /// Verify the point first, and report the records of corrupt or missing objects as lost
    #[arg(long)]
    skip_corrupt: bool,

    /// Only show what would be restored
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    target: Target,
}

pub(in crate::cli) fn cluster(RestoreCluster { drill, yes, options }: &RestoreCluster) -> anyhow::Result<()> {
    options.run(RestoreRequest { is_drill: *drill, ..RestoreRequest::default() }, !drill && !yes)
}

pub(in crate::cli) fn topic(RestoreTopic { topic, new_name, options }: &RestoreTopic) -> anyhow::Result<()> {
    options.run(
        RestoreRequest { topic: Some(topic.clone()), new_name: new_name.clone(), ..RestoreRequest::default() },
        false,
    )
}

impl Options {
    fn run(&self, request: RestoreRequest, asks: bool) -> anyhow::Result<()> {
        let Options { at, point, allow_partial: allows_partial, skip_corrupt: skips_corrupt, dry_run, .. } = *self;
        let request = RestoreRequest { at, point, allows_partial, skips_corrupt, ..request };
        request.check_time(SystemClock::new().wall()).map_err(anyhow::Error::msg)?;

        let Target { connect, output } = &self.target;
        connect.run(async |admin| {
            let plan = admin.plan_restore(&request).await?;
            let subject = subject(&request, &plan);
            plan.warnings.iter().for_each(|warning| note(format_args!("warning: {warning}")));
            if dry_run {
                return output.show(&plan, &format_args!("would restore {subject}\n"));
            }
            if asks && !plan.resumed && !plan.drill {
                confirm(&format!(
                    "this restores {subject}, and takes the bucket over once the original cluster has been silent for five of its \
                     intervals (--drill never does)"
                ))?;
            }

            let chosen = RestoreRequest { point: Some(plan.point.number), allows_partial: !plan.point.complete, ..request.clone() };
            let mut begun = admin.begin_restore(&chosen).await?;
            begun.warnings.retain(|warning| !plan.warnings.contains(warning));
            begun.warnings.iter().for_each(|warning| note(format_args!("warning: {warning}")));
            begun.warnings.splice(..0, plan.warnings);

            follow(admin, &begun.id).await?;
            output.show(&begun, &format_args!("restored {subject}\n"))?;
            if skips_corrupt {
                note("`ottla cluster describe` shows the offsets of any records that were skipped");
            }
            if request.topic.is_none() && !begun.drill {
                note("the backup continues once the bucket's former owner has stayed silent: see `ottla backup status`");
            }
            note("deletion is paused in the restored topics: check their retention, then run `ottla cluster resume-deletion`");
            Ok(())
        })
    }
}

fn subject(request: &RestoreRequest, plan: &RestorePlan) -> String {
    let topics = match &request.topic {
        Some(_) => format!("topic {}", plan.topics.concat()),
        None => counted(plan.topics.len(), "topic", "topics"),
    };
    let local = time::format_local(Timestamp(plan.point.timestamp));
    let local = local.map(|local| format!(" ({local} local time)")).unwrap_or_default();
    format!("{topics} ({}) from {}{local}", size(plan.bytes), named(&plan.point))
}

/// Shows the progress until the restore `id` has finished.
async fn follow(admin: &Admin, id: &str) -> anyhow::Result<()> {
    let (mut bar, mut delays, mut sound_at) =
        (Bar { printed_at: timer::now(), is_open: false }, Vec::new(), timer::now());
    loop {
        let status = admin.backup_status().await.context("the restore continues, but its progress is unknown")?;
        if status.finished_restores.iter().any(|finished| finished == id) {
            return Ok(admin.wait_for_restored_topics().await?);
        }

        if let Some(cancelled) = status.cancelled_restore.filter(|cancelled| cancelled.id == id) {
            bail!(
                "the restore has given way to producers, and its downloads are discarded: {}. Free or add disk space, and begin it again",
                cancelled.delays.join("; ")
            );
        }

        match status.restore.filter(|restore| restore.id == id) {
            Some(restore) if !restore.stuck => {
                for delay in restore.delays.iter().filter(|delay| !delays.contains(*delay)) {
                    bar.clear();
                    note(format_args!("waiting: {delay}"));
                }
                bar.show(&restore);
                (delays, sound_at) = (restore.delays, timer::now());
            }
            _ if sound_at.elapsed() < PATIENCE => {}
            Some(restore) => bail!(
                "the restore is stuck: {}. It continues once that is repaired. Otherwise run `ottla backup cancel-restore`; \
                 for a damaged object, then choose another point or add --skip-corrupt",
                restore.delays.join("; ")
            ),
            None => bail!("the restore was cancelled"),
        }
        timer::sleep(POLL_INTERVAL).await;
    }
}

pub(super) fn progress_line(restore: &RestoreProgress) -> String {
    let (filled, percent) = ("#".repeat((restore.fraction() * BAR_WIDTH as f64) as usize), restore.fraction() * 100.0);
    format!("[{filled:-<BAR_WIDTH$}] {percent:3.0}%  {} of {}", size(restore.done_bytes), size(restore.total_bytes))
}

/// The progress on standard error: one line that changes on a terminal, and otherwise a line now and then.
struct Bar {
    printed_at: timer::Instant,
    is_open: bool,
}

impl Bar {
    fn show(&mut self, restore: &RestoreProgress) {
        if io::stderr().is_terminal() {
            self.is_open = write!(io::stderr(), "\r{}\x1b[K", progress_line(restore)).is_ok();
        } else if self.printed_at.elapsed() >= LINE_INTERVAL {
            self.printed_at = timer::now();
            note(progress_line(restore));
        }
    }

    fn clear(&mut self) {
        if std::mem::take(&mut self.is_open) {
            let _ = write!(io::stderr(), "\r\x1b[K");
        }
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        self.clear();
    }
}
