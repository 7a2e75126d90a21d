//! `ottla transaction abort`.

use std::ops::RangeInclusive;

use anyhow::{Context, bail, ensure};
use ottla_client::Topics;
use ottla_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use ottla_protocol::messages::{InitProducerIdRequest, ProducerId, WriteTxnMarkersRequest};
use serde::Serialize;

use super::open::{self, Open};
use super::{ONGOING, describe, transactional_id};
use crate::cli::connect::{Connect, Session};
use crate::cli::consumer_protocol::Partitions;
use crate::cli::output::Output;
use crate::cli::partition::Name;
use crate::cli::refusal::Refusal;
use crate::cli::topic::{self, no_partition, topic_name};

/// Up to the last version before two-phase commits.
const INIT_VERSIONS: RangeInclusive<i16> = 0..=5;

/// The version in which a marker ends a transaction of its own epoch.
const MARKER_VERSIONS: RangeInclusive<i16> = 1..=1;

/// The arguments of `ottla transaction abort`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "With an id, the coordinator aborts the transaction in all its partitions, and fences the producer, which has to start anew.

With --topic, a hanging transaction is aborted in one partition. `ottla transaction find-hanging` shows the three values. With
ACLs, both need DESCRIBE on the topic __transaction_state and on all transactional ids: one that they cannot see seems to hang.

Examples:
    ottla transaction abort payments-1
    ottla transaction abort --topic orders --partition 3 --start-offset 1520"
)]
pub(super) struct Abort {
    /// The transactional id
    #[arg(required_unless_present = "topic", conflicts_with_all = ["topic", "partition", "start_offset"])]
    id: Option<String>,

    /// The topic in which a transaction hangs
    #[arg(long, requires_all = ["partition", "start_offset"])]
    topic: Option<String>,

    /// The partition in which it hangs
    #[arg(short, long, value_name = "NUMBER", allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,

    /// The offset of its first record
    #[arg(long, value_name = "OFFSET", allow_negative_numbers = true, value_parser = clap::value_parser!(i64).range(0..))]
    start_offset: Option<i64>,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output for a transaction that was aborted.
#[derive(Debug, Serialize)]
struct Aborted {
    /// `None` for a hanging transaction.
    transactional_id: Option<String>,
    producer_id: i64,
    partitions: Partitions,
}

pub(super) fn run(abort: &Abort) -> anyhow::Result<()> {
    abort.connect.run(async |session| match (&abort.id, &abort.topic, abort.partition.zip(abort.start_offset)) {
        (Some(id), ..) => {
            let aborted = fence(session, id).await?;
            abort.output.show(&aborted, &format!("aborted the transaction of {id}, and fenced its producer\n"))
        }
        (None, Some(topic), Some((partition, start_offset))) => {
            let aborted = abort_hanging(session, topic, partition, start_offset).await?;
            let producer = aborted.producer_id;
            let done = format!("aborted the transaction of producer {producer} in partition {partition} of {topic}\n");
            abort.output.show(&aborted, &done)
        }
        _ => unreachable!("clap asks for an id or for all three options"),
    })
}

async fn fence(session: &Session, id: &str) -> anyhow::Result<Aborted> {
    let described = describe::existing(session, id).await?;
    ensure!(
        described.state == ONGOING,
        "{id} has no transaction that can be aborted: its state is {}",
        described.state
    );
    begin_epoch(session, id, described.timeout_ms).await?;
    let transactional_id = Some(id.to_owned());
    Ok(Aborted { transactional_id, producer_id: described.producer_id, partitions: described.partitions })
}

/// Begins a new epoch of `id`, as a producer does when it starts. The coordinator answers once it has aborted what was open.
pub(in crate::cli) async fn begin_epoch(
    session: &Session,
    id: &str,
    transaction_timeout_ms: i32,
) -> anyhow::Result<()> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(transactional_id(id)))
        .with_transaction_timeout_ms(transaction_timeout_ms);
    let init = async || {
        let response = session.transaction_coordinator(id).await?.call(INIT_VERSIONS, &request).await?;
        Ok(Refusal::check(response.error_code, None)?)
    };
    session.retrying(init).await
}

async fn abort_hanging(session: &Session, topic: &str, partition: i32, start_offset: i64) -> anyhow::Result<Aborted> {
    let existing = topic::partitions(session, topic).await?;
    ensure!(existing.contains(&partition), no_partition(topic, partition, existing.len()));
    let partitions = Partitions::from([(topic.to_owned(), vec![partition])]);
    let mut found = open::in_partitions(session, &partitions, None).await?;
    found.retain(|open| open.start_offset == start_offset);
    match open::with_owners(session, found).await?.pop() {
        None => bail!("no open transaction starts at offset {start_offset} in partition {partition} of {topic}"),
        // Its coordinator could still commit it in the other partitions.
        Some((_, Some(id))) => bail!("the transaction does not hang: `ottla transaction abort {id}` aborts all of it"),
        Some((Open { producer_id, producer_epoch, coordinator_epoch, .. }, None)) => {
            let marker = AbortMarker { producer_id, producer_epoch, coordinator_epoch };
            marker.write(session, &Name::new(topic, partition)).await?;
            Ok(Aborted { transactional_id: None, producer_id, partitions })
        }
    }
}

/// The marker that aborts a producer's transaction in one partition.
#[derive(Debug)]
pub(in crate::cli) struct AbortMarker {
    pub(in crate::cli) producer_id: i64,
    pub(in crate::cli) producer_epoch: i32,
    /// The epoch in the producer's last marker; -1 if there is none.
    pub(in crate::cli) coordinator_epoch: i32,
}

impl AbortMarker {
    /// Has the leader of the partition `name` write it.
    pub(in crate::cli) async fn write(&self, session: &Session, name: &Name) -> anyhow::Result<()> {
        let topic = WritableTxnMarkerTopic::default().with_name(topic_name(&name.topic));
        let marker = WritableTxnMarker::default()
            .with_producer_id(ProducerId(self.producer_id))
            .with_producer_epoch(i16::try_from(self.producer_epoch).context("the broker tells no legal epoch")?)
            .with_transaction_result(false)
            // A higher epoch would fence the coordinator.
            .with_coordinator_epoch(self.coordinator_epoch.max(0))
            .with_topics(vec![topic.with_partition_indexes(vec![name.partition])]);
        let request = WriteTxnMarkersRequest::default().with_markers(vec![marker]);
        let write = async || {
            session.cluster.metadata(Topics::Named(&[&name.topic])).await?;
            let leader = session.leader_broker(session.cluster.leader(&name.topic, name.partition)).await?;
            let response = leader.call(MARKER_VERSIONS, &request).await?;
            let mut results = response.markers.iter().flat_map(|marker| &marker.topics).flat_map(|it| &it.partitions);
            Ok(Refusal::check(results.next().context("the broker tells nothing of the marker")?.error_code, None)?)
        };
        session.retrying(write).await
    }
}
