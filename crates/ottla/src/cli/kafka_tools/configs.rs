//! `kafka-configs.sh`.

mod changes;
mod settings;

use anyhow::{bail, ensure};

use self::changes::Changes;
use self::settings::Kind;
use super::refused::Refused;
use super::server::Server;
use crate::cli::output::write_to_stdout;
use crate::cli::refusal::Refusal;

/// Describe and alter the settings of topics, brokers and groups.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-configs", version, infer_long_args = true)]
pub(super) struct Configs {
    #[command(flatten)]
    server: Server,

    /// Show settings
    #[arg(long, required_unless_present = "alter", conflicts_with_all = ["alter", "changes"])]
    describe: bool,

    /// Show defaults too, and what the broker was started with
    #[arg(long)]
    all: bool,

    /// Change settings
    #[arg(long, requires = "changes")]
    alter: bool,

    #[command(flatten)]
    changes: Changes,

    /// topics, brokers, broker-loggers, groups or client-metrics
    #[arg(long, value_name = "TYPE", group = "entity")]
    entity_type: Option<String>,

    /// A name, or a broker's id; --describe shows all if it is not given
    #[arg(long, value_name = "NAME", requires = "entity_type")]
    entity_name: Option<String>,

    /// The settings that all brokers share
    #[arg(long, requires = "entity_type", conflicts_with = "entity_name")]
    entity_default: bool,

    /// A topic's name
    #[arg(long, group = "entity")]
    topic: Option<String>,

    /// A broker's id
    #[arg(long, group = "entity")]
    broker: Option<String>,

    /// The settings that all brokers share
    #[arg(long, group = "entity")]
    broker_defaults: bool,

    /// A broker's id, for the levels of its log
    #[arg(long, group = "entity")]
    broker_logger: Option<String>,

    /// A group's id
    #[arg(long, group = "entity")]
    group: Option<String>,

    /// The name of a subscription to clients' metrics
    #[arg(long, group = "entity")]
    client_metrics: Option<String>,
}

pub(super) fn run(configs: &Configs) -> anyhow::Result<()> {
    let (kind, name) = configs.chosen()?;
    let operations = configs.changes.operations()?;
    let output = configs.server.run(async |session| {
        let output = match configs.alter {
            true => kind.alter(session, name, &operations).await,
            false => kind.describe(session, name, configs.all).await,
        };
        output.map_err(|error| {
            error.downcast::<Refusal>().map_or_else(|other| other, |refusal| Refused::of(&refusal).into())
        })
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
        // An unset variable in a script must not turn a change of one broker into one of all.
        ensure!(
            ![self.entity_name.as_deref(), self.broker.as_deref()].contains(&Some("")),
            "An entity's name cannot be empty"
        );
        let (entity_type, name) = match (named.into_iter().find(|(_, name)| name.is_some()), &self.entity_type) {
            (Some(_), _) if self.entity_default || self.entity_name.is_some() => {
                bail!("--entity-{{type,name,default}} should not be used in conjunction with specific entity flags")
            }
            (Some(named), _) => named,
            (None, Some(entity_type)) => {
                (entity_type.as_str(), self.entity_name.as_deref().or(self.entity_default.then_some("")))
            }
            (None, None) => bail!("At least one entity type must be specified"),
        };
        let kind = Kind::of(entity_type)?;
        ensure!(name != Some("") || entity_type == "brokers", "{entity_type} have no default entity");
        Ok((kind, name))
    }
}
