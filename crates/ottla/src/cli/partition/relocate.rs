//! `ottla partition relocate`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{bail, ensure};
use ottla_net::timer;
use ottla_protocol::has_full_disk;

use super::{Name, show};
use crate::cli::connect::{Connect, Session};
use crate::cli::log_dirs::{begin_move, locations, log_dirs_of};
use crate::cli::output::{Output, counted, note};

/// The time between two looks at the progress.
const INTERVAL: Duration = Duration::from_millis(500);

/// The arguments of `ottla partition relocate`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Clients go on meanwhile, and so does the move if the command is interrupted. To cancel it, name the directory that
the replicas are in. The broker's replica.alter.log.dirs.io.max.bytes.per.second limits its speed.

Example:
    ottla partition relocate orders --broker 1 --to /disk2/ottla"
)]
pub(super) struct Relocate {
    /// The topic's name
    topic: String,

    /// Partitions, as in 0,2; all that the broker has if not given
    #[arg(short, long, value_delimiter = ',')]
    partition: Vec<i32>,

    /// The broker whose replicas move
    #[arg(long, value_name = "ID")]
    broker: i32,

    /// One of the broker's log.dirs, as an absolute path
    #[arg(long, value_name = "DIRECTORY")]
    to: PathBuf,

    /// End as soon as the move has begun
    #[arg(long)]
    no_wait: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(relocate: &Relocate) -> anyhow::Result<()> {
    relocate.connect.run(async |session| {
        let names = relocate.chosen(session).await?;
        for name in &names {
            begin_move(session, relocate.broker, name, &relocate.to).await?;
        }
        if !relocate.no_wait {
            relocate.wait_for(session, &names).await?;
        }
        let done = format!("{} {}", relocate.to.display(), if relocate.no_wait { "gets" } else { "has" });
        show(&names.into_iter().map(|name| (name, None)).collect(), &done, relocate.output)
    })
}

impl Relocate {
    /// The partitions to move. Errors: the broker lacks one of them, or a directory that would take them.
    async fn chosen(&self, session: &Session) -> anyhow::Result<Vec<Name>> {
        let Relocate { topic, partition, broker, to, .. } = self;
        let directories = log_dirs_of(session, *broker).await?;
        let Some(target) = directories.iter().find(|directory| Path::new(directory.log_dir.as_str()) == to) else {
            let paths: Vec<&str> = directories.iter().map(|directory| directory.log_dir.as_str()).collect();
            bail!("broker {broker} has no log directory {}: it has {}", to.display(), paths.join(", "));
        };
        let mut replicas = locations(&directories);
        replicas
            .retain(|name, _| name.topic == *topic && (partition.is_empty() || partition.contains(&name.partition)));
        for name in partition.iter().map(|index| Name::new(topic, *index)) {
            ensure!(replicas.contains_key(&name), "broker {broker} has no replica of {name}");
        }
        ensure!(!replicas.is_empty(), "broker {broker} has no replica of a topic {topic}");
        ensure!(target.error_code == 0, "{} is offline", to.display());
        let only_cancels = replicas.values().all(|location| location.directory == *to);
        ensure!(only_cancels || !has_full_disk(target), "the disk of {} is full", to.display());
        Ok(replicas.into_keys().collect())
    }

    async fn wait_for(&self, session: &Session, names: &[Name]) -> anyhow::Result<()> {
        let mut told = 0;
        loop {
            let replicas = locations(&log_dirs_of(session, self.broker).await?);
            let mut moving = 0;
            for name in names {
                match replicas.get(name) {
                    Some(location) if location.future.as_ref() == Some(&self.to) => moving += 1,
                    Some(location) if location.directory == self.to => {}
                    _ => bail!("the move of {name} was cancelled or has failed: see the log of broker {}", self.broker),
                }
            }
            if moving == 0 {
                return Ok(());
            }
            if std::mem::replace(&mut told, moving) != moving {
                note(format_args!("{} to go", counted(moving, "partition", "partitions")));
            }
            timer::sleep(INTERVAL).await;
        }
    }
}
