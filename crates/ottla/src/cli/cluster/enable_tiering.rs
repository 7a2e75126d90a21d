//! `ottla cluster enable-tiering`.

use std::fmt;

use ottla_admin::cluster::TieredTopic;
use ottla_admin::text::{size, span};
use serde::Serialize;

use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::confirm;
use crate::cli::terminal::output::{Output, note};
use crate::cli::terminal::table::Table;

/// The arguments of `ottla cluster enable-tiering`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "All brokers need a bucket and remote.log.storage.system.enable=true. Afterwards the bucket has the only copy of
the records that leave the disks.

Examples:
    ottla cluster enable-tiering --dry-run
    ottla cluster enable-tiering --yes"
)]
pub(super) struct EnableTiering {
    /// Only list the topics concerned
    #[arg(long)]
    dry_run: bool,

    /// Do not prompt for confirmation
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `ottla cluster enable-tiering`.
#[derive(Debug, Serialize)]
struct Report {
    enabled: bool,
    topics: Vec<TieredTopic>,
}

pub(super) fn run(EnableTiering { dry_run, yes, connect, output }: &EnableTiering) -> anyhow::Result<()> {
    connect.run(async |admin| {
        admin.enable_tiering(true).await?;
        let report = Report { enabled: !dry_run, topics: admin.tiered_topics().await? };
        if *dry_run {
            return output.show(&report, &format_args!("{report}nothing was changed\n"));
        }

        let mut unshown = report.to_string();
        if !yes {
            note(std::mem::take(&mut unshown).trim_end());
            confirm("this lets brokers delete segments from their disks, so that the bucket has the only copy")?;
        }
        admin.enable_tiering(false).await?;
        output.show(&report, &format_args!("{unshown}enabled tiered storage\n"))
    })
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.topics.is_empty() {
            return writeln!(f, "no topic has remote.storage.enable=true yet");
        }
        let mut table = Table::new(["topic", "stays on disk"]);
        for topic in &self.topics {
            table.row([topic.topic.clone(), on_disk(topic)]);
        }
        write!(f, "{table}")
    }
}

fn on_disk(topic: &TieredTopic) -> String {
    let age = topic.local_retention_ms.map(|ms| format!("the last {}", span(ms as f64 / 1000.0)));
    let bytes = topic.local_retention_bytes.map(|bytes| format!("{} of each partition", size(bytes)));
    match (topic.stays_local, age, bytes) {
        (Some(obstacle), ..) => format!("everything, because of {obstacle}"),
        (None, Some(age), Some(bytes)) => format!("{age}, up to {bytes}"),
        (None, Some(limit), None) | (None, None, Some(limit)) => limit,
        (None, None, None) => "everything, until the disk is filling up".to_owned(),
    }
}
