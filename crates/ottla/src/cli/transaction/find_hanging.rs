//! `ottla transaction find-hanging`.

use ottla_base::{Clock, SystemClock, Timestamp};
use ottla_client::Topics;
use ottla_protocol::messages::BrokerId;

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
        let partitions = partitions(session, find.topic.as_deref(), None).await?;
        let hanging = hanging(session, &partitions, None, find.idle_since).await?;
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

/// The partitions of `topic`, or of all topics. With a `replica`, only those that this broker has.
pub(in crate::cli) async fn partitions(
    session: &Session,
    topic: Option<&str>,
    replica: Option<BrokerId>,
) -> anyhow::Result<Partitions> {
    let topics = match topic {
        Some(topic) => vec![topic::find(session, topic).await?],
        None => session.retrying(async || Ok(session.cluster.metadata(Topics::All).await?)).await?.topics,
    };
    let topics = topics.iter().filter_map(|topic| {
        let chosen = topic.partitions.iter().filter(|it| replica.is_none_or(|id| it.replica_nodes.contains(&id)));
        Some((topic.name.as_ref()?.to_string(), chosen.map(|partition| partition.partition_index).collect()))
    });
    Ok(topics.collect())
}

/// The transactions that hang in `partitions`, on the broker `replica` or else on the leaders.
pub(in crate::cli) async fn hanging(
    session: &Session,
    partitions: &Partitions,
    replica: Option<BrokerId>,
    idle_since: Timestamp,
) -> anyhow::Result<Vec<Open>> {
    let mut idle = open::in_partitions(session, partitions, replica).await?;
    idle.retain(|open| open.last_timestamp <= idle_since.0);
    let owned = open::with_owners(session, idle).await?;
    let mut hanging: Vec<Open> = owned.into_iter().filter(|(_, owner)| owner.is_none()).map(|(open, _)| open).collect();
    if !hanging.is_empty() {
        // A coordinator does not know a transaction either that has ended since the leader was asked.
        let still_open = open::in_partitions(session, partitions, replica).await?;
        hanging.retain(|open| still_open.binary_search(open).is_ok());
    }
    Ok(hanging)
}
