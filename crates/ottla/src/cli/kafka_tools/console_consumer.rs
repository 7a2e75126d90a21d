//! `kafka-console-consumer.sh`: `ottla consume` with Kafka's options.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{bail, ensure};
use clap::Parser;
use ottla_admin::configs::Resource;
use ottla_protocol::ErrorCode;

use super::console_format::Console;
use super::server::Server;
use super::tell;
use crate::cli::args::name_value;
use crate::cli::connect::Session;
use crate::cli::connect::client_settings::ClientSettings;
use crate::cli::consume::{self, Consume};

/// Time to wait for a topic that does not exist, without `--timeout-ms`: somebody may create it at any time.
pub(super) const TOPIC_MAX: Duration = Duration::from_secs(365 * 86_400);

/// Read data from a topic and print it.
#[derive(Debug, Parser)]
#[command(name = "kafka-console-consumer", version, infer_long_args = true)]
pub(super) struct ConsoleConsumer {
    #[command(flatten)]
    server: Server,

    /// The topic to read
    #[arg(long, required_unless_present = "include")]
    topic: Option<String>,

    /// Read as a member of this consumer group
    #[arg(long)]
    group: Option<String>,

    /// Start at the earliest offset, unless the group has a committed offset
    #[arg(long)]
    from_beginning: bool,

    /// Read this partition only
    #[arg(long)]
    partition: Option<i32>,

    /// The offset to start from: earliest, latest, or an offset
    #[arg(long, requires = "partition", conflicts_with = "from_beginning")]
    offset: Option<String>,

    /// Exit after this many records; -1 for no limit
    #[arg(long, allow_negative_numbers = true)]
    max_messages: Option<i64>,

    /// Exit if no record arrives for this many milliseconds
    #[arg(long)]
    timeout_ms: Option<u64>,

    /// read_uncommitted or read_committed
    #[arg(long)]
    isolation_level: Option<String>,

    /// A property of the formatter, such as print.key=true, key.separator=:
    #[arg(long, alias = "property", value_name = "NAME=VALUE", value_parser = name_value::parse)]
    formatter_property: Vec<(String, String)>,

    /// A file with formatter properties
    #[arg(long, value_name = "FILE")]
    formatter_config: Option<PathBuf>,

    /// A consumer config
    #[arg(long, alias = "consumer-property", value_name = "NAME=VALUE", value_parser = name_value::parse)]
    command_property: Vec<(String, String)>,

    /// The key deserializer
    #[arg(long, value_name = "CLASS")]
    key_deserializer: Option<String>,

    /// The value deserializer
    #[arg(long, value_name = "CLASS")]
    value_deserializer: Option<String>,

    /// Ignored: every record can be printed
    #[arg(long, hide = true)]
    skip_message_on_error: bool,

    /// Not supported: a regular expression for topics
    #[arg(long, hide = true, alias = "whitelist")]
    include: Option<String>,

    /// Not supported: a class that prints records
    #[arg(long, hide = true)]
    formatter: Option<String>,
}

/// The options of `ottla consume`.
#[derive(Debug, Parser)]
struct Translated {
    #[command(flatten)]
    consume: Consume,
}

pub(super) fn run(tool: &ConsoleConsumer) -> anyhow::Result<()> {
    let Some(topic) = &tool.topic else { bail!("--include is not supported yet: use --topic") };
    check_formatter(tool.formatter.as_deref())?;
    let client = ClientSettings::of_client(tool.server.command_config.as_deref(), &tool.command_property)?;
    let properties = ClientSettings::read(tool.formatter_config.as_deref(), &tool.properties())?;
    let idle_max = tool.timeout_ms.map(Duration::from_millis);
    let mut consume = Translated::try_parse_from(tool.translated(topic, &client))?.consume;
    let timestamp_type = tool.server.run_with(&client, async |session| {
        match wait_for_topic(session, topic, idle_max.unwrap_or(TOPIC_MAX)).await? {
            true if properties.is_on("print.timestamp")? => timestamp_type(session, topic).await.map(Some),
            true => Ok(Some(String::new())),
            false => Ok(None),
        }
    })?;
    let console = Console::new(&properties, timestamp_type.as_deref().unwrap_or_default(), idle_max)?;
    consume.connect.client_settings = Some(client);
    consume.console = Some(Box::new(console));
    let outcome = if timestamp_type.is_some() { consume::run(&consume) } else { Ok(()) };
    let shown = consume.console.map_or(0, |console| console.shown());
    tell(format_args!("Processed a total of {shown} messages"));
    outcome
}

impl ConsoleConsumer {
    /// The properties of the formatter.
    fn properties(&self) -> Vec<(String, String)> {
        let classes = [("key.deserializer", &self.key_deserializer), ("value.deserializer", &self.value_deserializer)];
        let classes = classes.into_iter().filter_map(|(name, class)| Some((name.to_owned(), class.clone()?)));
        classes.chain(self.formatter_property.iter().cloned()).collect()
    }

    /// The command line of `ottla consume` that reads the same records.
    fn translated(&self, topic: &str, client: &ClientSettings) -> Vec<String> {
        let from = match (self.offset.as_deref(), client.get("auto.offset.reset")) {
            (Some("earliest" | "-2"), _) => "beginning",
            (Some("latest" | "-1"), _) => "end",
            (Some(offset), _) => offset,
            (None, _) if self.from_beginning => "beginning",
            (None, Some("earliest")) => "beginning",
            (None, _) => "end",
        };
        let isolation = self.isolation_level.as_deref().or_else(|| client.get("isolation.level"));
        let options = [
            ("--bootstrap-server", Some(self.server.bootstrap_server.clone())),
            ("--from", Some(from.to_owned())),
            ("--group", self.group.as_deref().or_else(|| client.get("group.id")).map(str::to_owned)),
            ("--partition", self.partition.map(|partition| partition.to_string())),
            ("--max-messages", self.max_messages.filter(|count| *count >= 0).map(|count| count.to_string())),
            ("--isolation", isolation.map(str::to_owned)),
        ];
        let options = options.into_iter().filter_map(|(name, value)| Some([name.to_owned(), value?]));
        let program = ["consume".to_owned()].into_iter();
        program.chain(options.flatten()).chain(["--".to_owned(), topic.to_owned()]).collect()
    }
}

/// Errors: `--formatter` names a class other than the default.
pub(super) fn check_formatter(class: Option<&str>) -> anyhow::Result<()> {
    let is_default = class.is_none_or(|class| class.ends_with("DefaultMessageFormatter"));
    ensure!(is_default, "--formatter is not supported, except for the DefaultMessageFormatter");
    Ok(())
}

/// Waits until the topic exists. As with Kafka's consumer, the broker may create it because it is asked for. Returns false if it does not
/// exist after `max`.
pub(super) async fn wait_for_topic(session: &Session, topic: &str, max: Duration) -> anyhow::Result<bool> {
    match session.client().await_topic(topic, max).await {
        Ok(_) => Ok(true),
        Err(ottla_client::Error::Topic { source, .. }) if source.is_retriable() => Ok(false),
        Err(error) => Err(ottla_admin::Error::from(error).into()),
    }
}

/// The name that Kafka's tool prints before timestamps of the topic. It is the default's if the consumer may not describe the configs.
pub(super) async fn timestamp_type(session: &Session, topic: &str) -> anyhow::Result<String> {
    let configs = match session.describe_configs(&Resource::Topic(topic.to_owned())).await {
        Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => Vec::new(),
        configs => configs?,
    };
    let found = configs.into_iter().find(|config| config.name == "message.timestamp.type");
    Ok(found.and_then(|config| config.value).unwrap_or_else(|| "CreateTime".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_become_those_of_ottla_consume() {
        let check = |options: &str, expected: &str| {
            let line = format!("x --bootstrap-server a:1 --topic t {options}");
            let tool = ConsoleConsumer::try_parse_from(line.split_whitespace()).unwrap();
            let client = ClientSettings::read(None, &tool.command_property).unwrap();
            let translated = tool.translated("t", &client);
            assert_eq!(translated.join(" "), format!("consume --bootstrap-server a:1 {expected} -- t"), "{options}");
            assert!(Translated::try_parse_from(translated).is_ok(), "{options}");
        };
        check("", "--from end");
        check("--from-beginning --max-messages 2", "--from beginning --max-messages 2");
        check("--partition 1 --offset 7 --max-messages -1", "--from 7 --partition 1");
        check("--group g --isolation-level read_committed", "--from end --group g --isolation read_committed");
        check(
            "--consumer-property group.id=g --consumer-property auto.offset.reset=earliest",
            "--from beginning --group g",
        );
    }
}
