//! `ottla config check`: validates a node's settings, without starting one.

use std::fmt::{self, Display};

use anyhow::ensure;
use ottla_base::OsEntropy;
use ottla_security::initial_users;
use ottla_settings::{BrokerSettings, Change, Examination, Layers, Warning};
use serde::Serialize;

use super::sources::Sources;
use crate::cli::terminal::output::Output;
use crate::cli::terminal::table::Table;

/// The arguments of `ottla config check`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Reads the file, the KAFKA_* variables and the overrides as `ottla start` does, without starting a node or opening a log directory.
The exit code is 1 if a node would not start, if a name in the file is misspelt, or if a restriction would have no effect.

Example:
    ottla config check server.properties --override num.partitions=6"
)]
pub(super) struct Check {
    #[command(flatten)]
    sources: Sources,

    #[command(flatten)]
    output: Output,
}

/// The settings of a node that is not started.
#[derive(Debug, Serialize)]
struct Report {
    /// True if a node starts with these settings.
    starts: bool,
    /// The settings that do not have their default.
    settings: Vec<Setting>,
    /// The values that have no effect, or another one than expected.
    warnings: Vec<String>,
    /// The values that have no effect because a source with higher precedence sets them too.
    overridden: Vec<String>,
    /// The reasons why a node does not start, and the mistakes with which it does.
    errors: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Setting {
    name: &'static str,
    /// The effective value; `None` if it is a secret.
    value: Option<String>,
    default: Option<String>,
    /// The line, variable or option that has the value.
    place: String,
}

pub(super) fn run(check: &Check) -> anyhow::Result<()> {
    let report = Report::of(&check.sources.examine()?);
    check.output.show(&report, &report)?;
    ensure!(report.starts, "a node cannot start with these settings");
    ensure!(report.errors.is_empty(), "these settings have errors, although a node would start and only log warnings");
    Ok(())
}

impl Report {
    fn of(examination: &Examination) -> Report {
        let mut warnings = examination.all_warnings();
        warnings.retain(|warning| !examination.mistakes.contains(warning));
        let mut warnings = Warning::lines(&warnings);
        let mut mistakes = Warning::lines(&examination.mistakes);
        let mut errors = match examination.clone().into_configuration() {
            Ok(loaded) => {
                warnings.extend(ottla_node::security_warnings(&loaded.broker, &loaded.layers));
                mistakes.extend(ottla_node::bucket_errors(&loaded.broker));
                [ottla_node::tls_errors, ottla_node::sasl_errors, initial_user_errors]
                    .map(|find| find(&loaded.broker, &loaded.layers))
                    .concat()
            }
            Err(_) => examination.errors.iter().map(ToString::to_string).collect(),
        };
        let starts = errors.is_empty();
        errors.extend(mistakes);
        Report {
            starts,
            settings: examination.changes().into_iter().map(Setting::of).collect(),
            warnings,
            overridden: Warning::lines(&examination.overridden),
            errors,
        }
    }
}

fn initial_user_errors(settings: &BrokerSettings, _: &Layers) -> Vec<String> {
    let users = initial_users::parse(settings.credentials.initial_users.expose(), &OsEntropy);
    users.err().iter().map(ToString::to_string).collect()
}

impl Setting {
    fn of(change: Change) -> Setting {
        let Change { name, value, default, origin } = change;
        Setting { name, value, default, place: origin.place() }
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.settings.is_empty() && self.starts {
            writeln!(f, "All settings have their default values.")?;
        } else if !self.settings.is_empty() {
            // The value is the last column, because it may be long.
            let mut table = Table::new(["name", "place", "value"]);
            for Setting { name, value, place, .. } in &self.settings {
                let value = value.clone().unwrap_or_else(|| "(hidden)".to_owned());
                table.row([(*name).to_owned(), place.clone(), value]);
            }
            table.fmt(f)?;
        }
        let lists = [("Warnings", &self.warnings), ("Overridden", &self.overridden), ("Errors", &self.errors)];
        for (title, messages) in lists.into_iter().filter(|(_, messages)| !messages.is_empty()) {
            writeln!(f, "\n{title}:")?;
            messages.iter().try_for_each(|message| writeln!(f, "- {message}"))?;
        }
        if self.starts { writeln!(f, "\nA node can start with these settings.") } else { Ok(()) }
    }
}
