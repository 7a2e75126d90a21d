//! `ottla config describe`, `alter` and `check`, and the settings of a topic or broker for other commands.

pub(super) mod alter;
mod check;
mod resource;
mod setting;
pub(super) mod sources;

pub(super) use self::resource::Resource;
pub(super) use self::setting::{Setting, Source};
use super::connect::{Connect, Session};
use super::output::Output;
use super::table::Table;
use super::topic;

/// The arguments of `ottla config`.
#[derive(Debug, clap::Args)]
pub(super) struct Config {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Show settings, their values and where those come from
    Describe(Describe),
    /// Change settings while the cluster runs
    Alter(alter::Alter),
    /// Show with which settings a node would start, and what is wrong with them
    Check(check::Check),
}

/// The arguments of `ottla config describe`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
    ottla config describe --topic orders
    ottla config describe --changed         the settings of the first broker that are no defaults")]
struct Describe {
    #[command(flatten)]
    choice: Choice,

    /// Leave out what has its default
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
    /// The settings of a topic
    #[arg(long)]
    topic: Option<String>,

    /// The settings of one broker
    #[arg(long, value_name = "ID", allow_negative_numbers = true)]
    broker: Option<i32>,

    /// The settings of all brokers; a broker's own win over them
    #[arg(long)]
    cluster: bool,

    /// The levels of a broker's log, which last until it stops
    #[arg(long, value_name = "ID")]
    loggers: Option<i32>,

    /// The settings of a group; they do not concern groups of the classic protocol
    #[arg(long)]
    group: Option<String>,

    /// The settings of a subscription to clients' metrics
    #[arg(long, value_name = "NAME")]
    client_metrics: Option<String>,
}

impl Choice {
    /// The chosen resource, or else the first broker. Errors: there is no such topic.
    async fn resource(&self, session: &Session) -> anyhow::Result<Resource> {
        Ok(match self {
            Choice { topic: Some(topic), .. } => {
                // This names a topic that does not exist; the error of DescribeConfigs would not.
                topic::find(session, topic).await?;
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
        Action::Describe(describe) => describe.connect.run(async |session| {
            let resource = describe.choice.resource(session).await?;
            let mut found = settings(session, &resource).await?;
            found.retain(|setting| !describe.changed || setting.source != Source::Default);
            // The value is the last column, because it may be long.
            let mut table = Table::new(["name", "source", "value"]);
            for setting in &found {
                table.row([setting.name.clone(), setting.source.in_words().to_owned(), setting.shown().to_owned()]);
            }
            describe.output.show(&found, &table)
        }),
        Action::Alter(alter) => alter::run(&alter),
        Action::Check(check) => check::run(&check),
    }
}

/// All settings of `resource`, sorted by name.
pub(super) async fn settings(session: &Session, resource: &Resource) -> anyhow::Result<Vec<Setting>> {
    Ok(resource.describe(session).await?.iter().map(Setting::of).collect())
}
