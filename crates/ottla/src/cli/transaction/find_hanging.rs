//! `ottla transaction find-hanging`.

use ottla_base::{Clock, SystemClock, Timestamp};
use ottla_net::Topics;

use super::open::{self, Open};
use crate::cli::connect::{Connect, Session};
use crate::cli::consumer_protocol::Partitions;
use crate::cli::output::Output;
use crate::cli::table::Table;
use crate::cli::{time, topic};

/// The arguments of `ottla transaction find-hanging`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A transaction hangs if it is open in a partition and its coordinator does not know that. Consumers with read_committed then never
get beyond its start, and the log is not compacted from there on. `ottla transaction abort --topic` ends it.

Examples:
    ottla transaction find-hanging
    ottla transaction find-hanging orders --idle-since 1m"
)]
pub(super) struct FindHanging {
    /// A topic; all if not given, internal ones too
    topic: Option<String>,

    /// Leave out producers that have written since this time; the default is the longest that a transaction may take
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = moment)]
    idle_since: Timestamp,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(find: &FindHanging) -> anyhow::Result<()> {
    find.connect.run(async |session| {
        let partitions = partitions(session, find.topic.as_deref()).await?;
        let hanging = hanging(session, &partitions, find.idle_since).await?;
        if hanging.is_empty() {
            return find.output.show(&hanging, &"there are no hanging transactions\n");
        }
        let now = SystemClock::new().wall();
        let mut table = Table::new(["topic", "partition", "start offset", "producer", "epoch", "idle minutes"]);
        for open in &hanging {
            table.row([
                open.topic.clone(),
                open.partition.to_string(),
                open.start_offset.to_string(),
                open.producer_id.to_string(),
                open.producer_epoch.to_string(),
                (now.0.saturating_sub(open.last_timestamp) / 60_000).to_string(),
            ]);
        }
        find.output.show(&hanging, &table)
    })
}

fn moment(text: &str) -> anyhow::Result<Timestamp> {
    time::parse(text, SystemClock::new().wall())
}

/// The partitions of `topic`, or of all topics.
async fn partitions(session: &Session, topic: Option<&str>) -> anyhow::Result<Partitions> {
    if let Some(topic) = topic {
        return Ok(Partitions::from([(topic.to_owned(), topic::partitions(session, topic).await?)]));
    }
    let metadata = session.retrying(async || Ok(session.cluster.metadata(Topics::All).await?)).await?;
    let topics = metadata.topics.iter().filter_map(|topic| {
        let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
        Some((topic.name.as_ref()?.to_string(), indexes.collect()))
    });
    Ok(topics.collect())
}

async fn hanging(session: &Session, partitions: &Partitions, idle_since: Timestamp) -> anyhow::Result<Vec<Open>> {
    let mut idle = open::in_partitions(session, partitions).await?;
    idle.retain(|open| open.last_timestamp <= idle_since.0);
    let owned = open::with_owners(session, idle).await?;
    let mut hanging: Vec<Open> = owned.into_iter().filter(|(_, owner)| owner.is_none()).map(|(open, _)| open).collect();
    if !hanging.is_empty() {
        // A coordinator does not know a transaction either that has ended since the leader was asked.
        let still_open = open::in_partitions(session, partitions).await?;
        hanging.retain(|open| still_open.binary_search(open).is_ok());
    }
    Ok(hanging)
}
