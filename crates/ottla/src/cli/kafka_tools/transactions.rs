//! `kafka-transactions.sh`: lists, describes and aborts transactions, and finds those that hang.

use anyhow::{Context as _, anyhow, bail, ensure};
use ottla_admin::transactions::{AbortMarker, Producer, TransactionFilter};
use ottla_admin::{Admin, Error, Partitions, TopicPartition};
use ottla_base::{Clock, SystemClock, Timestamp};

use super::Reported;
use super::server::Server;
use crate::cli::connect::Session;
use crate::cli::terminal::output::write_to_stdout;

/// Kafka's message for an unknown partition.
const NO_PARTITION: &str = "This server does not host this topic-partition";

/// Analyze the transactional state of producers, and recover from hanging transactions.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-transactions", version, infer_long_args = true, disable_version_flag = true)]
#[command(arg = clap::Arg::new("version").short('v').long("version").action(clap::ArgAction::Version).help("Print version"))]
pub(super) struct Transactions {
    #[command(flatten)]
    server: Server,

    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the transactional ids
    List(List),
    /// Show the state of a transactional id
    Describe {
        /// The transactional id
        #[arg(long)]
        transactional_id: String,
    },
    /// Show the active producers of a partition
    DescribeProducers {
        #[command(flatten)]
        partition: Partition,

        /// Query this replica instead of the leader
        #[arg(long)]
        broker_id: Option<i32>,
    },
    /// Abort a hanging transaction in one partition
    Abort(Abort),
    /// Find hanging transactions, which no coordinator will complete
    FindHanging(FindHanging),
    /// Abort the transaction of an id in all its partitions, and fence its producer
    #[command(name = "forceTerminateTransaction")]
    ForceTerminate {
        /// The transactional id
        #[arg(long = "transactionalId")]
        transactional_id: String,
    },
}

#[derive(Debug, clap::Args)]
struct List {
    /// Only transactions that have been open for longer than this
    #[arg(long, value_name = "MILLISECONDS", allow_negative_numbers = true)]
    duration_filter: Option<i64>,

    /// Only ids that match this regular expression
    #[arg(long, value_name = "PATTERN")]
    transactional_id_pattern: Option<String>,
}

#[derive(Debug, clap::Args)]
struct Partition {
    /// The topic's name
    #[arg(long)]
    topic: String,

    /// The partition's number
    #[arg(long)]
    partition: i32,
}

#[derive(Debug, clap::Args)]
struct Abort {
    #[command(flatten)]
    partition: Partition,

    /// The offset of the transaction's first record
    #[arg(long)]
    start_offset: Option<i64>,

    /// The producer, instead of --start-offset
    #[arg(long)]
    producer_id: Option<i64>,

    /// The producer's epoch, with --producer-id
    #[arg(long)]
    producer_epoch: Option<i16>,

    /// The epoch of the producer's coordinator, with --producer-id
    #[arg(long, allow_negative_numbers = true)]
    coordinator_epoch: Option<i32>,
}

#[derive(Debug, clap::Args)]
struct FindHanging {
    /// Search the replicas of this broker
    #[arg(long)]
    broker_id: Option<i32>,

    /// Ignore producers that have written within this time
    #[arg(long, value_name = "MINUTES", default_value_t = 15)]
    max_transaction_timeout: u32,

    /// Search this topic
    #[arg(long)]
    topic: Option<String>,

    /// Search this partition of the topic
    #[arg(long)]
    partition: Option<i32>,
}

pub(super) fn run(tool: &Transactions) -> anyhow::Result<()> {
    let output = tool.server.run(async |session| match &tool.action {
        Action::List(list) => list.run(session).await.map_err(failed(session, "list transactions".to_owned())),
        Action::Describe { transactional_id: id } => {
            let what = format!("describe transaction state of transactional-id `{id}`");
            describe(session, id).await.map_err(failed(session, what))
        }
        Action::DescribeProducers { partition, broker_id } => {
            let target = broker_id.map_or_else(|| "leader".to_owned(), |id| format!("broker {id}"));
            let what = format!("describe producers for partition {} on {target}", partition.name());
            let producers = partition.producers(session, *broker_id).await.map_err(failed(session, what))?;
            Ok(producers_table(&producers))
        }
        Action::Abort(abort) => abort.run(session).await.map(|()| String::new()),
        Action::FindHanging(find) => find.run(session).await,
        Action::ForceTerminate { transactional_id: id } => {
            let what = format!("force terminate transactionalId `{id}`");
            session.fence_producer(id, session.timeout_ms()).await.map_err(failed(session, what))?;
            Ok(String::new())
        }
    });
    write_to_stdout(output.map_err(Reported::on_stderr)?.as_bytes())
}

/// Puts an error into the sentence of Kafka's tool.
fn failed<E: Into<anyhow::Error>>(session: &Session, what: String) -> impl FnOnce(E) -> anyhow::Error {
    move |error| {
        anyhow!("Failed to {what}: {:#}. Enable debug logging for additional detail.", session.advise(error.into()))
    }
}

impl List {
    async fn run(&self, admin: &Admin) -> anyhow::Result<String> {
        let filter = TransactionFilter {
            duration_ms_min: self.duration_filter,
            id_pattern: self.transactional_id_pattern.clone(),
            ..TransactionFilter::default()
        };
        let mut listed = admin.list_transactions(&filter).await?;
        listed.sort_by_key(|summary| summary.coordinator);
        let rows = listed.into_iter().map(|summary| {
            [summary.transactional_id, summary.coordinator.to_string(), summary.producer_id.to_string(), summary.state]
        });
        Ok(table(["TransactionalId", "Coordinator", "ProducerId", "TransactionState"], rows))
    }
}

async fn describe(admin: &Admin, id: &str) -> anyhow::Result<String> {
    let found = match admin.describe_transaction(id).await {
        Err(Error::UnknownTransactionalId(_)) => {
            bail!("DescribeTransactions request for transactionalId `{id}` failed because the ID could not be found")
        }
        described => described?,
    };
    let coordinator = admin.transaction_coordinator(id).await?;
    let partitions = found.partitions.iter();
    let partitions =
        partitions.flat_map(|(topic, indexes)| indexes.iter().map(move |index| format!("{topic}-{index}")));
    let heading = [
        "CoordinatorId",
        "TransactionalId",
        "ProducerId",
        "ProducerEpoch",
        "TransactionState",
        "TransactionTimeoutMs",
        "CurrentTransactionStartTimeMs",
        "TransactionDurationMs",
        "TopicPartitions",
    ];
    let row = [
        coordinator.id.unwrap_or(-1).to_string(),
        id.to_owned(),
        found.producer_id.to_string(),
        found.producer_epoch.to_string(),
        found.state.clone(),
        found.timeout_ms.to_string(),
        or_none(found.start_timestamp),
        or_none(found.start_timestamp.map(|start| SystemClock::new().wall().0 - start)),
        partitions.collect::<Vec<_>>().join(","),
    ];
    Ok(table(heading, [row]))
}

impl Partition {
    fn name(&self) -> TopicPartition {
        TopicPartition::new(&self.topic, self.partition)
    }

    async fn producers(&self, admin: &Admin, replica: Option<i32>) -> anyhow::Result<Vec<Producer>> {
        ensure!(admin.topic(&self.topic).await?.partition(self.partition).is_ok(), NO_PARTITION);
        let partitions = Partitions::from([(self.topic.clone(), vec![self.partition])]);
        Ok(admin.describe_producers(&partitions, replica).await?)
    }
}

fn producers_table(producers: &[Producer]) -> String {
    let heading = [
        "ProducerId",
        "ProducerEpoch",
        "LatestCoordinatorEpoch",
        "LastSequence",
        "LastTimestamp",
        "CurrentTransactionStartOffset",
    ];
    let row = |producer: &Producer| {
        [
            producer.producer_id.to_string(),
            producer.producer_epoch.to_string(),
            producer.coordinator_epoch.to_string(),
            producer.last_sequence.to_string(),
            producer.last_timestamp.to_string(),
            or_none(producer.transaction_start_offset),
        ]
    };
    table(heading, producers.iter().map(row))
}

impl Abort {
    /// Like Kafka's tool, and unlike `ottla transaction abort`, this does not verify that the transaction hangs.
    async fn run(&self, session: &Session) -> anyhow::Result<()> {
        let marker = self.marker(session).await?;
        let what = format!("abort the transaction of producer {} in {}", marker.producer_id, self.partition.name());
        session.write_abort_marker(&self.partition.name(), marker).await.map_err(failed(session, what))
    }

    async fn marker(&self, session: &Session) -> anyhow::Result<AbortMarker> {
        let name = self.partition.name();
        match (self.start_offset, self.producer_id) {
            (Some(offset), _) => {
                let what = format!("validate producer state for partition {name}");
                let producers = self.partition.producers(session, None).await.map_err(failed(session, what))?;
                let found = producers.iter().find(|it| it.transaction_start_offset == Some(offset));
                let Producer { producer_id, producer_epoch, coordinator_epoch, .. } = *found.with_context(|| {
                    format!("Could not find any open transactions starting at offset {offset} on partition {name}")
                })?;
                Ok(AbortMarker { producer_id, producer_epoch, coordinator_epoch })
            }
            (None, Some(producer_id)) => Ok(AbortMarker {
                producer_id,
                producer_epoch: self.producer_epoch.context("Missing required argument --producer-epoch")?.into(),
                coordinator_epoch: self.coordinator_epoch.context("Missing required argument --coordinator-epoch")?,
            }),
            (None, None) => bail!(
                "The transaction to abort must be identified either with --start-offset (for brokers on 3.0 or above) or with \
                 --producer-id, --producer-epoch, and --coordinator-epoch (for older brokers)"
            ),
        }
    }
}

impl FindHanging {
    async fn run(&self, session: &Session) -> anyhow::Result<String> {
        ensure!(
            self.topic.is_some() || self.broker_id.is_some(),
            "The `find-hanging` command requires either --topic or --broker-id to limit the scope of the search"
        );
        ensure!(
            self.topic.is_some() || self.partition.is_none(),
            "The --partition argument requires --topic to be provided"
        );
        let (now, replica) = (SystemClock::new().wall().0, self.broker_id);
        let idle_since = Timestamp(now - i64::from(self.max_transaction_timeout) * 60_000);
        let search = async {
            let mut partitions = session.list_partitions(self.topic.as_deref(), replica).await?;
            if let (Some(topic), Some(index)) = (&self.topic, self.partition) {
                let is_there = partitions.get(topic).is_some_and(|indexes| indexes.contains(&index));
                ensure!(is_there, NO_PARTITION);
                partitions.insert(topic.clone(), vec![index]);
            }
            anyhow::Ok(session.find_hanging_transactions(&partitions, replica, idle_since).await?)
        };
        let hanging = search.await.map_err(failed(session, "find hanging transactions".to_owned()))?;
        let heading = [
            "Topic",
            "Partition",
            "ProducerId",
            "ProducerEpoch",
            "CoordinatorEpoch",
            "StartOffset",
            "LastTimestamp",
            "Duration(min)",
        ];
        let rows = hanging.into_iter().map(|open| {
            [
                open.name.topic,
                open.name.partition.to_string(),
                open.producer_id.to_string(),
                open.producer_epoch.to_string(),
                open.coordinator_epoch.to_string(),
                open.start_offset.to_string(),
                open.last_timestamp.to_string(),
                (now.saturating_sub(open.last_timestamp) / 60_000).to_string(),
            ]
        });
        Ok(table(heading, rows))
    }
}

fn or_none(number: Option<i64>) -> String {
    number.map_or_else(|| "None".to_owned(), |number| number.to_string())
}

/// A table in which each cell is padded and ends with a tab. Source: Kafka `ToolsUtils.prettyPrintTable`.
fn table<const N: usize>(heading: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let rows: Vec<_> = [heading.map(str::to_owned)].into_iter().chain(rows).collect();
    let widest = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default();
    let widths: [usize; N] = std::array::from_fn(widest);
    let line = |row: &[String; N]| {
        let cells: Vec<_> = row.iter().zip(widths).map(|(cell, width)| format!("{cell:<width$}\t")).collect();
        cells.concat() + "\n"
    };
    rows.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cell_is_padded_and_ends_with_a_tab() {
        let row = ["payments".to_owned(), "1".to_owned()];
        assert_eq!(table(["Id", "State"], [row]), "Id      \tState\t\npayments\t1    \t\n");
    }
}
