//! `kafka-console-share-consumer.sh`: prints the records that a member of a share group gets, and acknowledges them.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use ottla_client::{AcknowledgeType, Acknowledger, AcquiredRecord, RecordId, ShareConsumer};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use tokio::task::JoinSet;

use super::console_consumer::{TOPIC_MAX, check_formatter, timestamp_type, wait_for_topic};
use super::console_format::Console;
use super::server::Server;
use super::tell;
use crate::cli::args::name_value;
use crate::cli::connect::client_settings::ClientSettings;
use crate::cli::terminal::output::write_to_stdout;
use crate::cli::terminal::stop_signal::StopSignal;

/// The group of a consumer that names none, as with Kafka's tool.
const DEFAULT_GROUP: &str = "console-share-consumer";

/// Kafka's `max.poll.records`.
const RECORDS_MAX: u64 = 500;

/// The wait of a poll, after which the consumer looks for a signal.
const WAIT: Duration = Duration::from_millis(250);

/// Read data from a topic in a share group, and print it.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-console-share-consumer", version, infer_long_args = true)]
pub(super) struct ConsoleShareConsumer {
    #[command(flatten)]
    server: Server,

    /// The topic to read
    #[arg(long)]
    topic: String,

    /// The share group [default: console-share-consumer]
    #[arg(long)]
    group: Option<String>,

    /// Reject the records instead of accepting them
    #[arg(long, conflicts_with = "release")]
    reject: bool,

    /// Release the records instead of accepting them
    #[arg(long)]
    release: bool,

    /// Exit after this many records; -1 for no limit
    #[arg(long, allow_negative_numbers = true)]
    max_messages: Option<i64>,

    /// Exit if no record arrives for this many milliseconds
    #[arg(long)]
    timeout_ms: Option<u64>,

    /// A property of the formatter, such as print.key=true, print.delivery=true
    #[arg(long, alias = "property", value_name = "NAME=VALUE", value_parser = name_value::parse)]
    formatter_property: Vec<(String, String)>,

    /// A file with formatter properties
    #[arg(long, value_name = "FILE")]
    formatter_config: Option<PathBuf>,

    /// A consumer config
    #[arg(long, alias = "consumer-property", value_name = "NAME=VALUE", value_parser = name_value::parse)]
    command_property: Vec<(String, String)>,

    /// Ignored: every record can be printed
    #[arg(long, hide = true)]
    reject_message_on_error: bool,

    /// Not supported: a class that prints records
    #[arg(long, hide = true)]
    formatter: Option<String>,
}

pub(super) fn run(tool: &ConsoleShareConsumer) -> anyhow::Result<()> {
    check_formatter(tool.formatter.as_deref())?;
    let client = ClientSettings::of_client(tool.server.command_config.as_deref(), &tool.command_property)?;
    let properties = ClientSettings::read(tool.formatter_config.as_deref(), &tool.formatter_property)?;
    let group = tool.group.as_deref().or_else(|| client.get("group.id")).unwrap_or(DEFAULT_GROUP);
    let (topic, idle_max) = (tool.topic.as_str(), tool.timeout_ms.map(Duration::from_millis));
    let mut shown = 0;
    let outcome = tool.server.run_with(&client, async |session| {
        if !wait_for_topic(session, topic, idle_max.unwrap_or(TOPIC_MAX)).await? {
            return Ok(());
        }
        let timestamps =
            if properties.is_on("print.timestamp")? { timestamp_type(session, topic).await? } else { String::new() };
        let mut consumer = ShareConsumer::join(session.client().clone(), group, &[topic]).await?;
        let console = Console::new(&properties, &timestamps, idle_max)?;
        let outcome = tool.consume(&mut consumer, &console).await;
        shown = console.shown();
        consumer.close().await;
        outcome
    });
    tell(format_args!("Processed a total of {shown} messages"));
    outcome
}

impl ConsoleShareConsumer {
    async fn consume(&self, consumer: &mut ShareConsumer, console: &Console) -> anyhow::Result<()> {
        let kind = match self {
            ConsoleShareConsumer { reject: true, .. } => AcknowledgeType::Reject,
            ConsoleShareConsumer { release: true, .. } => AcknowledgeType::Release,
            _ => AcknowledgeType::Accept,
        };
        let total = self.max_messages.and_then(|count| u64::try_from(count).ok()).unwrap_or(u64::MAX);
        let mut signals = StopSignal::listen()?;
        // They run in the background, so that a hung leader does not delay the records of the others.
        let mut acknowledgements = JoinSet::new();
        while console.shown() < total
            && !console.is_idle()
            && timer::timeout(Duration::ZERO, signals.received()).await.is_err()
        {
            let records = consumer.poll((total - console.shown()).min(RECORDS_MAX).try_into()?, WAIT).await?;
            let mut output = Vec::new();
            records.iter().for_each(|record| console.print_acquired(&mut output, record));
            write_to_stdout(&output)?;
            acknowledgements.spawn(acknowledge(
                consumer.acknowledger(),
                records.iter().map(AcquiredRecord::id).collect(),
                kind,
            ));
            while let Some(outcome) = acknowledgements.try_join_next() {
                outcome??;
            }
        }
        acknowledgements.join_all().await.into_iter().collect()
    }
}

/// Errors: a permanent rejection. A lost lock is only reported, because the group delivers its record again.
async fn acknowledge(acknowledger: Acknowledger, records: Vec<RecordId>, kind: AcknowledgeType) -> anyhow::Result<()> {
    match acknowledger.acknowledge_all(&records, kind).await.into_iter().collect::<Result<(), _>>() {
        Err(rejection) if rejection.is_retriable() || rejection.code() == Some(ErrorCode::InvalidRecordState) => {
            tell(format_args!("Some records may be delivered again: {rejection}"));
            Ok(())
        }
        outcome => outcome.context("acknowledge the records"),
    }
}
