//! `ottla schema config`.

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use ottla_admin::Admin;
use ottla_protocol::registry::{self, Call, Error, ErrorKind, Level, Mode};
use serde::Serialize;

use super::with_registry;
use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;
use crate::cli::terminal::table::Table;

/// The arguments of `ottla schema config`.
#[derive(Debug, clap::Args)]
#[command(after_help = "A subject inherits the settings of the registry, unless it has its own.

BACKWARD: a new schema must read the data of the latest version, so consumers upgrade first. FORWARD: the reverse. FULL: both.
_TRANSITIVE levels check all versions.

Examples:
    ottla schema config
    ottla schema config users-value --compatibility FULL_TRANSITIVE
    ottla schema config --mode READONLY")]
pub(super) struct Config {
    /// The subject [default: the whole registry]
    subject: Option<String>,

    /// Set the compatibility level
    #[arg(long, value_name = "LEVEL", ignore_case = true)]
    #[arg(value_parser = PossibleValuesParser::new(Level::ALL.map(Level::name)).try_map(|name| name.parse::<Level>()))]
    compatibility: Option<Level>,

    /// Set whether all schemas are normalized
    #[arg(long, value_name = "BOOLEAN")]
    normalize: Option<bool>,

    /// Set the mode
    #[arg(long, ignore_case = true)]
    #[arg(value_parser = PossibleValuesParser::new(Mode::ALL.map(Mode::name)).try_map(|name| name.parse::<Mode>()))]
    mode: Option<Mode>,

    /// Allow the mode IMPORT although there are schemas
    #[arg(long, requires = "mode")]
    force: bool,

    /// Remove the subject's own settings and mode
    #[arg(long, requires = "subject", conflicts_with_all = ["compatibility", "normalize", "mode"])]
    reset: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `ottla schema config`.
#[derive(Debug, Serialize)]
struct Settings<'a> {
    subject: Option<&'a str>,
    compatibility: Level,
    normalize: bool,
    mode: Mode,
    /// The names of the settings that come from the registry.
    inherited: Vec<&'static str>,
}

pub(super) fn run(config: &Config) -> anyhow::Result<()> {
    let settings = with_registry(&config.connect, async |admin| {
        for call in config.changes() {
            match admin.registry(call).await {
                Err(Error { kind: ErrorKind::ConfigNotFound | ErrorKind::ModeNotFound, .. }) => {}
                Err(Error { kind: ErrorKind::SubjectNotFound, .. }) if config.reset => {}
                outcome => drop(outcome?),
            }
        }
        Ok(describe(admin, config.subject.as_deref()).await?)
    })?;
    config.output.show(&settings, &settings.table())
}

impl Config {
    fn changes(&self) -> Vec<Call> {
        let subject = || self.subject.clone();
        if self.reset {
            return vec![Call::DeleteMode { subject: subject() }, Call::DeleteConfig { subject: subject() }];
        }
        let config = registry::Config { level: self.compatibility, normalize: self.normalize };
        let set_config =
            (config != registry::Config::default()).then(|| Call::SetConfig { subject: subject(), config });
        let set_mode = self.mode.map(|mode| Call::SetMode { subject: subject(), mode, force: self.force });
        // READONLY rejects a change of the settings.
        let calls = if self.mode == Some(Mode::ReadOnly) { [set_config, set_mode] } else { [set_mode, set_config] };
        calls.into_iter().flatten().collect()
    }
}

async fn describe<'a>(admin: &Admin, subject: Option<&'a str>) -> Result<Settings<'a>, Error> {
    let config = admin.schema_config(subject).await?;
    let mode = admin.schema_mode(subject).await?;
    let mut inherited = Vec::new();
    if let Some(subject) = subject {
        let (own, own_mode) = admin.schema_overrides(subject).await?;
        inherited.extend(own.level.is_none().then_some("compatibility"));
        inherited.extend(own.normalize.is_none().then_some("normalize"));
        inherited.extend(own_mode.is_none().then_some("mode"));
    }
    let compatibility = config.level.unwrap_or_default();
    Ok(Settings { subject, compatibility, normalize: config.normalize.unwrap_or(false), mode, inherited })
}

impl Settings<'_> {
    fn table(&self) -> Table {
        let mut table = Table::new(["setting", "value", "source"]);
        let Settings { compatibility, normalize, mode, .. } = self;
        let values = [compatibility.to_string(), normalize.to_string(), mode.to_string()];
        for (name, value) in ["compatibility", "normalize", "mode"].into_iter().zip(values) {
            let source = if self.subject.is_none() || self.inherited.contains(&name) { "registry" } else { "subject" };
            table.row([name.to_owned(), value, source.to_owned()]);
        }
        table
    }
}
