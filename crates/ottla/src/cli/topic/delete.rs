//! `ottla topic delete`.

use ottla_admin::topics::Hazard;

use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::confirm_hazard;
use crate::cli::terminal::deletion::{self, Deletion, Kind};
use crate::cli::terminal::output::Output;

/// The arguments of `ottla topic delete`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
    ottla topic delete orders")]
pub(super) struct Delete {
    /// The topics' names
    #[arg(required = true, value_name = "TOPIC")]
    topics: Vec<String>,

    /// Succeed if a topic does not exist
    #[arg(long)]
    if_exists: bool,

    /// Do not ask for confirmation if the topic is internal
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(delete: &Delete) -> anyhow::Result<()> {
    delete.topics.iter().try_for_each(|topic| confirm_hazard(topic, Hazard::Delete, delete.yes))?;
    delete.connect.run(async |admin| {
        super::readers::warn_of_backlog(admin, &delete.topics).await;
        let outcomes = admin.delete_topics(&delete.topics).await?;
        let deletion = |(topic, rejection)| Deletion::new(Kind::Topic, topic, rejection, delete.if_exists);
        deletion::show(&Vec::from_iter(outcomes.into_iter().map(deletion)), delete.output)
    })
}
