//! `ottla backup`: shows, checks and controls the backup. `restore.rs` has `ottla cluster restore` and `ottla topic restore`.

mod points;
pub(super) mod restore;
mod status;

use ottla_admin::Admin;
use ottla_admin::backup::RestorePoint;
use ottla_admin::text::time;
use ottla_base::{Clock as _, SystemClock, Timestamp};
use serde_json::json;

use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::{Unprompted, confirm, warn_and_ask};
use crate::cli::terminal::output::{Output, note};

/// The arguments of `ottla backup`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "`ottla start --bucket URL` turns the backup on. To restore, see `ottla cluster restore` and `ottla topic restore`."
)]
pub(super) struct Backup {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Show the newest restore point and any problems; exit code 1 if there are some
    #[command(after_help = "Example:\n    ottla backup status")]
    Status(Target),
    /// List restore points, the newest first
    List(points::List),
    /// Write a restore point, and wait until it is in the bucket
    #[command(
        after_help = "The point has everything that was acknowledged with acks=all before.\n\nExample:\n    ottla backup now"
    )]
    Now(Target),
    /// Download and check the objects of the backup; exit code 1 if any is corrupt or missing
    Verify(points::Verify),
    /// Let a kept restore point expire
    Release(Release),
    /// Resume the backup, or take a bucket over
    Attach(Attach),
    /// Stop writing to the bucket, and leave its restore points as they are
    #[command(after_help = "Example:\n    ottla backup detach")]
    Detach(Target),
    /// End the running restore, and discard its downloads
    #[command(after_help = "Example:\n    ottla backup cancel-restore")]
    CancelRestore {
        #[command(flatten)]
        _yes: Unprompted,

        #[command(flatten)]
        target: Target,
    },
}

/// The arguments that all these commands have.
#[derive(Debug, clap::Args)]
struct Target {
    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The arguments of `ottla backup release`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A point is kept if it has records that the cluster lacks, or that the bucket's former owner has evicted.

Example:
    ottla backup release 1440"
)]
struct Release {
    /// Number of the point
    point: u64,

    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    target: Target,
}

/// The arguments of `ottla backup attach`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "After a takeover, a cluster that has written to the bucket until then stops doing so. Its newest point is kept if this
cluster lacks its records, and its older ones expire by this cluster's retention. A restored cluster takes the bucket over by itself
once the former owner has been silent; --take-over ends that wait.

Examples:
    ottla backup attach
    ottla backup attach --take-over"
)]
struct Attach {
    /// Also if the bucket is a new one, was changed, or belongs to another cluster
    #[arg(long)]
    take_over: bool,

    /// Do not ask for confirmation if the bucket's owner seems to be running
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    target: Target,
}

pub(super) fn run(backup: Backup) -> anyhow::Result<()> {
    match backup.action {
        Action::Status(target) => status::run(&target),
        Action::List(list) => points::list(&list),
        Action::Now(target) => points::now(&target),
        Action::Verify(verify) => points::verify(&verify),
        Action::Release(Release { point, yes, target }) => {
            if !yes {
                confirm(&format!(
                    "a kept point may have the last copy of some records, and this lets point {point} expire"
                ))?;
            }
            target.change(&format!("released point {point}"), async |admin| admin.release_restore_point(point).await)
        }
        Action::Attach(attach) => attach.run(),
        Action::Detach(target) => {
            target.change("detached the cluster from its bucket", Admin::detach_backup)?;
            note("until `ottla backup attach`, no restore points are written, and tiered topics evict nothing");
            Ok(())
        }
        Action::CancelRestore { target, .. } => target.change("cancelled the restore", Admin::cancel_restore),
    }
}

impl Attach {
    fn run(&self) -> anyhow::Result<()> {
        if self.take_over {
            self.target.connect.run(async |admin| {
                let warnings = admin.plan_takeover().await?;
                warnings.iter().try_for_each(|warning| warn_and_ask(warning, self.yes))
            })?;
        }
        self.target
            .change("attached the cluster to its bucket", async |admin| admin.attach_backup(self.take_over).await)
    }
}

impl Target {
    fn change(&self, done: &str, change: impl AsyncFnOnce(&Admin) -> ottla_admin::Result<()>) -> anyhow::Result<()> {
        self.connect.run(async |admin| {
            change(admin).await?;
            self.output.show(&json!({ "done": true }), &format_args!("{done}\n"))
        })
    }
}

fn parse_time(text: &str) -> Result<Timestamp, time::InvalidTime> {
    time::parse(text, SystemClock::new().wall())
}

fn named(point: &RestorePoint) -> String {
    format!("point {} of {}", point.number, time::format(Timestamp(point.timestamp)))
}
