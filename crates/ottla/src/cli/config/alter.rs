//! `ottla config alter`, and its options for `ottla topic alter`.

use anyhow::ensure;
use ottla_admin::configs::{Config, ConfigChange, Operation, Resource};
use ottla_admin::topics::Hazard;

use super::{Choice, source_name, value};
use crate::cli::args::name_value;
use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::confirm_hazard;
use crate::cli::terminal::output::{Output, note};
use crate::cli::topic::retention::warn_of_large_segments;

/// The output of `--dry-run`.
pub(in crate::cli) const VALIDATED: &str = "the change is valid; nothing was changed\n";

/// The arguments of `ottla config alter`.
#[derive(Debug, clap::Args)]
#[command(mut_group("choice", |group| group.required(true)))]
#[command(after_help = "Examples:
    ottla config alter --cluster --set log.retention.ms=86400000
    ottla config alter --broker 2 --delete max.connections
    ottla config alter --topic orders --append cleanup.policy=compact
    ottla config alter --loggers 1 --set ottla_net=DEBUG")]
pub(super) struct Alter {
    #[command(flatten)]
    choice: Choice,

    #[command(flatten)]
    changes: Changes,

    /// Only validate the changes
    #[arg(long)]
    dry_run: bool,

    /// Do not ask for confirmation if the topic is internal
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The options that change configs.
#[derive(Debug, clap::Args)]
pub(in crate::cli) struct Changes {
    /// Set a config; like the next three options, it may be repeated
    #[arg(short = 'c', long, visible_alias = "config", value_name = "NAME=VALUE", value_parser = name_value::parse)]
    set: Vec<(String, String)>,

    /// Delete a config, which restores its default
    #[arg(long, value_name = "NAME")]
    delete: Vec<String>,

    /// Add values to a list config
    #[arg(long, value_name = "NAME=VALUES", value_parser = name_value::parse)]
    append: Vec<(String, String)>,

    /// Remove values from a list config
    #[arg(long, value_name = "NAME=VALUES", value_parser = name_value::parse)]
    subtract: Vec<(String, String)>,
}

pub(super) fn run(alter: &Alter) -> anyhow::Result<()> {
    let operations = alter.changes.operations();
    ensure!(!operations.is_empty(), "nothing to change: pass --set, --delete, --append or --subtract");
    alter.connect.run(async |admin| {
        let resource = alter.choice.resource(admin).await?;
        confirm_configs(&resource, &operations, alter.yes || alter.dry_run)?;
        let changes = admin.change_configs(&resource, &operations, alter.dry_run).await?;
        warn_of_ignored(&resource, &operations);
        if let Resource::Topic(topic) = &resource
            && !alter.dry_run
        {
            warn_of_large_segments(admin, topic, operations.iter().map(|(name, _)| name)).await;
        }

        let lines: String = changes.iter().map(describe_change).collect();
        alter.output.show(&changes, &if alter.dry_run { VALIDATED } else { &lines })
    })
}

impl Changes {
    /// The operation for each option.
    pub(in crate::cli) fn operations(&self) -> Vec<(String, Operation)> {
        let set = self.set.iter().cloned().map(|(name, value)| (name, Operation::Set(value)));
        let append = self.append.iter().cloned().map(|(name, value)| (name, Operation::Append(value)));
        let subtract = self.subtract.iter().cloned().map(|(name, value)| (name, Operation::Subtract(value)));
        let delete = self.delete.iter().cloned().map(|name| (name, Operation::Delete));
        set.chain(append).chain(subtract).chain(delete).collect()
    }
}

/// Warns if `operations` break an internal topic, and asks on a terminal unless `yes`.
pub(in crate::cli) fn confirm_configs(
    resource: &Resource,
    operations: &[(String, Operation)],
    yes: bool,
) -> anyhow::Result<()> {
    match (resource, Hazard::of_configs(operations)) {
        (Resource::Topic(topic), Some(hazard)) => confirm_hazard(topic, hazard, yes),
        _ => Ok(()),
    }
}

/// Warns on standard error of the configs in `operations` that have no effect.
pub(in crate::cli) fn warn_of_ignored(resource: &Resource, operations: &[(String, Operation)]) {
    resource.ignored_configs(operations).iter().for_each(note);
}

/// One line about a change.
pub(in crate::cli) fn describe_change(change: &ConfigChange) -> String {
    let state = |config: Option<&Config>| match config.and_then(|it| Some((value(it)?, source_name(it.source)))) {
        None => "not set".to_owned(),
        Some(("", source)) => format!("empty ({source})"),
        Some((value, source)) => format!("{value} ({source})"),
    };
    format!("{} is {}, was {}\n", change.name, state(change.after.as_ref()), state(change.before.as_ref()))
}
