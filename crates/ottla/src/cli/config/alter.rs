//! `ottla config alter`, and its options for `ottla topic alter`.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::ensure;
use ottla_settings::Operation;
use serde::Serialize;

use super::setting::NOT_SET;
use super::{Choice, Resource, Setting, settings};
use crate::cli::connect::{Connect, Session};
use crate::cli::name_value;
use crate::cli::output::Output;

/// The output of `--dry-run`.
pub(in crate::cli) const ALLOWED: &str = "this is allowed; nothing was changed\n";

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

    /// Only check that the changes are allowed
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The options that change settings.
#[derive(Debug, clap::Args)]
pub(in crate::cli) struct Changes {
    /// Give a setting a value; like the next three, it may be given more than once
    #[arg(short = 'c', long, visible_alias = "config", value_name = "NAME=VALUE", value_parser = name_value::parse)]
    set: Vec<(String, String)>,

    /// Take a setting's value away, so that its default counts again
    #[arg(long, value_name = "NAME")]
    delete: Vec<String>,

    /// Add to a setting that is a list
    #[arg(long, value_name = "NAME=VALUES", value_parser = name_value::parse)]
    append: Vec<(String, String)>,

    /// Remove from a setting that is a list
    #[arg(long, value_name = "NAME=VALUES", value_parser = name_value::parse)]
    subtract: Vec<(String, String)>,
}

/// A setting before and after a change; `None` while the broker does not list it.
#[derive(Debug, Serialize)]
pub(in crate::cli) struct Altered {
    name: String,
    before: Option<Setting>,
    after: Option<Setting>,
}

pub(super) fn run(alter: &Alter) -> anyhow::Result<()> {
    ensure!(!alter.changes.is_empty(), "say what to change: --set, --delete, --append or --subtract");
    alter.connect.run(async |session| {
        let resource = alter.choice.resource(session).await?;
        let altered = alter.changes.apply(session, &resource, alter.dry_run).await?;
        let lines: String = altered.iter().map(ToString::to_string).collect();
        alter.output.show(&altered, &if alter.dry_run { ALLOWED } else { &lines })
    })
}

impl Changes {
    /// True if no option is given.
    pub(in crate::cli) fn is_empty(&self) -> bool {
        self.operations().is_empty()
    }

    /// Makes all changes or none, and returns their effect. A dry run has none.
    pub(in crate::cli) async fn apply(
        &self,
        session: &Session,
        resource: &Resource,
        dry_run: bool,
    ) -> anyhow::Result<Vec<Altered>> {
        let (operations, mut names) = (self.operations(), BTreeSet::new());
        for (name, _) in &operations {
            ensure!(names.insert(name), "{name} is named twice: a command can make one change to each setting");
        }
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let mut before = settings(session, resource).await?;
        resource.alter(session, &operations, dry_run).await?;
        if dry_run {
            return Ok(Vec::new());
        }
        let mut after = settings(session, resource).await?;
        let take = |all: &mut Vec<Setting>, name: &str| all.extract_if(.., |setting| setting.name == name).next();
        let altered = |name: &String| Altered {
            name: name.clone(),
            before: take(&mut before, name),
            after: take(&mut after, name),
        };
        Ok(names.into_iter().map(altered).collect())
    }

    fn operations(&self) -> Vec<(String, Operation)> {
        let set = self.set.iter().cloned().map(|(name, value)| (name, Operation::Set(value)));
        let append = self.append.iter().cloned().map(|(name, value)| (name, Operation::Append(value)));
        let subtract = self.subtract.iter().cloned().map(|(name, value)| (name, Operation::Subtract(value)));
        let delete = self.delete.iter().cloned().map(|name| (name, Operation::Delete));
        set.chain(append).chain(subtract).chain(delete).collect()
    }
}

impl fmt::Display for Altered {
    /// Writes a line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |setting: &Option<Setting>| match setting.as_ref().map(|it| (it.shown(), it.source.in_words())) {
            None | Some((NOT_SET, _)) => "not set".to_owned(),
            Some(("", source)) => format!("empty ({source})"),
            Some((value, source)) => format!("{value} ({source})"),
        };
        writeln!(f, "{} is {}, was {}", self.name, shown(&self.after), shown(&self.before))
    }
}
