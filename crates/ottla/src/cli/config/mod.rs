//! `ottla config describe`, `alter` and `check`.

pub(super) mod alter;
mod check;
pub(super) mod sources;

use ottla_admin::Admin;
use ottla_admin::configs::{self, Resource, Source};

use super::connect::Connect;
use super::terminal::output::Output;
use super::terminal::table::Table;

/// The arguments of `ottla config`.
#[derive(Debug, clap::Args)]
pub(super) struct Config {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Show configs with their values and sources
    Describe(Describe),
    /// Change dynamic configs
    Alter(alter::Alter),
    /// Validate a node's settings without starting it
    Check(check::Check),
}

/// The arguments of `ottla config describe`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
    ottla config describe --topic orders
    ottla config describe --changed         the non-default configs of the first broker")]
struct Describe {
    #[command(flatten)]
    choice: Choice,

    /// Omit configs that have their default
    #[arg(long)]
    changed: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The options that choose a [`Resource`].
#[derive(Debug, clap::Args)]
#[group(id = "choice", multiple = false)]
struct Choice {
    /// The configs of a topic
    #[arg(long)]
    topic: Option<String>,

    /// The configs of one broker
    #[arg(long, value_name = "ID", allow_negative_numbers = true)]
    broker: Option<i32>,

    /// The cluster-wide broker configs; per-broker configs override them
    #[arg(long)]
    cluster: bool,

    /// The log levels of a broker; changes last until it restarts
    #[arg(long, value_name = "ID")]
    loggers: Option<i32>,

    /// The configs of a group; they do not apply to classic groups
    #[arg(long)]
    group: Option<String>,

    /// The configs of a client metrics subscription
    #[arg(long, value_name = "NAME")]
    client_metrics: Option<String>,
}

impl Choice {
    /// The chosen resource, or else the first broker. Errors: the topic does not exist.
    async fn resource(&self, admin: &Admin) -> anyhow::Result<Resource> {
        Ok(match self {
            Choice { topic: Some(topic), .. } => {
                // This names a topic that does not exist; the error of DescribeConfigs would not.
                admin.topic(topic).await?;
                Resource::Topic(topic.clone())
            }
            Choice { cluster: true, .. } => Resource::Cluster,
            Choice { loggers: Some(id), .. } => Resource::Loggers(*id),
            Choice { group: Some(group), .. } => Resource::Group(group.clone()),
            Choice { client_metrics: Some(name), .. } => Resource::ClientMetrics(name.clone()),
            Choice { broker, .. } => Resource::Broker(*broker),
        })
    }
}

pub(super) fn run(config: Config) -> anyhow::Result<()> {
    match config.action {
        Action::Describe(describe) => describe.run(),
        Action::Alter(alter) => alter::run(&alter),
        Action::Check(check) => check::run(&check),
    }
}

impl Describe {
    fn run(&self) -> anyhow::Result<()> {
        self.connect.run(async |admin| {
            let mut configs = admin.describe_configs(&self.choice.resource(admin).await?).await?;
            configs.retain(|config| !self.changed || config.source != Source::Default);
            // The value is the last column, because it may be long.
            let mut table = Table::new(["name", "source", "value"]);
            for config in &configs {
                let value = value(config).unwrap_or("(not set)");
                table.row([config.name.clone(), source_name(config.source).to_owned(), value.to_owned()]);
            }
            self.output.show(&configs, &table)
        })
    }
}

/// The value to print; `None` if the config is not set.
fn value(config: &configs::Config) -> Option<&str> {
    config.value.as_deref().or(config.sensitive.then_some("(hidden)"))
}

fn source_name(source: Source) -> &'static str {
    match source {
        Source::Topic => "topic",
        Source::DynamicBroker => "dynamic broker",
        Source::DynamicCluster => "cluster",
        Source::StaticBroker => "static broker",
        Source::Default => "default",
        Source::Logger => "logger",
        Source::ClientMetrics => "subscription",
        Source::Group => "group",
        Source::Other => "other",
    }
}
