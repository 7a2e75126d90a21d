//! `kafka-configs.sh`.

mod changes;
mod quotas;
mod scram;
mod settings;

use std::ffi::OsString;

use anyhow::{bail, ensure};

use self::changes::Changes;
use self::quotas::{Selection, Shortcuts};
use self::settings::Kind;
use super::exception::ApiException;
use super::server::Server;
use crate::cli::terminal::output::write_to_stdout;

/// Describe and alter the configs of topics, brokers and groups, client quotas, and SCRAM credentials.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-configs", version, infer_long_args = true)]
pub(super) struct Configs {
    #[command(flatten)]
    server: Server,

    /// Show configs
    #[arg(long, required_unless_present = "alter", conflicts_with_all = ["alter", "changes"])]
    describe: bool,

    /// Include defaults and static broker configs
    #[arg(long)]
    all: bool,

    /// Change configs
    #[arg(long, requires = "changes")]
    alter: bool,

    #[command(flatten)]
    changes: Changes,

    /// topics, brokers, broker-loggers, groups, client-metrics; for quotas ips, or users, clients or both
    #[arg(long, value_name = "TYPE", group = "entity")]
    entity_type: Vec<String>,

    /// A name, or a broker's id; --describe shows all if it is not given
    #[arg(long, value_name = "NAME", requires = "entity_type")]
    entity_name: Vec<String>,

    /// The cluster-wide broker configs, or a default quota
    #[arg(long, requires = "entity_type", action = clap::ArgAction::Count)]
    entity_default: u8,

    /// A topic's name
    #[arg(long, group = "entity")]
    topic: Option<String>,

    /// A broker's id
    #[arg(long, group = "entity")]
    broker: Option<String>,

    /// The cluster-wide broker configs
    #[arg(long, group = "entity")]
    broker_defaults: bool,

    /// A broker's id, for its log levels
    #[arg(long, group = "entity")]
    broker_logger: Option<String>,

    /// A group's id
    #[arg(long, group = "entity")]
    group: Option<String>,

    /// The name of a client metrics subscription
    #[arg(long, group = "entity")]
    client_metrics: Option<String>,

    #[command(flatten)]
    quotas: Shortcuts,
}

/// The subject of a call.
enum Subject<'a> {
    Settings(Kind, Option<&'a str>),
    Quotas(Selection),
}

/// Runs the tool. `line` is its command line, in which the order of some options matters.
pub(super) fn run(configs: &Configs, line: &[OsString]) -> anyhow::Result<()> {
    let subject = match Selection::of(configs, line)? {
        Some(selection) => Subject::Quotas(selection),
        None => configs.chosen().map(|(kind, name)| Subject::Settings(kind, name))?,
    };
    let operations = configs.changes.operations()?;
    let output = configs.server.run(async |session| {
        let output = match (&subject, configs.alter) {
            (Subject::Settings(kind, name), true) => kind.alter(session, *name, &operations).await,
            (Subject::Settings(kind, name), false) => kind.describe(session, *name, configs.all).await,
            (Subject::Quotas(selection), true) => selection.alter(session, &operations).await,
            (Subject::Quotas(selection), false) => selection.describe(session).await,
        };
        output.map_err(ApiException::translate)
    })?;
    write_to_stdout(output.as_bytes())
}

impl Configs {
    /// The kind of entity, and its name if one is given. The empty name stands for all brokers together.
    fn chosen(&self) -> anyhow::Result<(Kind, Option<&str>)> {
        let named = [
            ("topics", self.topic.as_deref()),
            ("brokers", self.broker.as_deref().or(self.broker_defaults.then_some(""))),
            ("broker-loggers", self.broker_logger.as_deref()),
            ("groups", self.group.as_deref()),
            ("client-metrics", self.client_metrics.as_deref()),
        ];
        let (entity_name, is_default) = (self.entity_name.first().map(String::as_str), self.entity_default > 0);
        let names = [&self.topic, &self.broker, &self.broker_logger, &self.group, &self.client_metrics];
        let is_unnamed = names.iter().any(|name| name.as_deref() == Some(""));
        // An unset variable in a script must not turn a change of one broker into one of all.
        ensure!(entity_name != Some("") && !is_unnamed, "An entity's name cannot be empty");
        let (entity_type, name) = match (named.into_iter().find(|(_, name)| name.is_some()), self.entity_type.first()) {
            (Some(_), _) if is_default || entity_name.is_some() => {
                bail!("--entity-{{type,name,default}} should not be used in conjunction with specific entity flags")
            }
            (Some(named), _) => named,
            (None, Some(entity_type)) => (entity_type.as_str(), entity_name.or(is_default.then_some(""))),
            (None, None) => bail!("At least one entity type must be specified"),
        };
        let kind = Kind::of(entity_type)?;
        let action = if self.alter { "--alter" } else { "--describe" };
        ensure!(
            name != Some("") || entity_type == "brokers",
            "--entity-default must not be specified with {action} of {entity_type}"
        );
        Ok((kind, name))
    }
}
