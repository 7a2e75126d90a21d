//! The markers of an ended transaction: [`deliver`] brings them to its partitions, on this broker and on others, and
//! [`write`] appends one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use ottla_base::{BrokerId, Lane, LeaderEpoch, TopicPartition};
use ottla_metadata::Image;
use ottla_net::{Backoff, offload, timer};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use ottla_protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use ottla_records::TransactionResult;
use ottla_replica::{AppendResult, Marker, MarkerTerms, Partition};

use super::Transactions;
use super::links::{self, PARTITIONS_MAX, TransactionItem};
use super::stamp::{Stamper, Target};
use crate::error::Failure;
use crate::groups::write_marker;
use crate::partitions::acknowledged;
use crate::topics::internal::CONSUMER_OFFSETS;
use crate::wire;

/// The pause after the first attempt that fails. It doubles up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// The number of failed attempts in a row, ten seconds of them or more, after which the operator should know.
const FAILURES_TO_REPORT: u32 = 45;

/// The reason that a partition rejects a marker for good.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fenced {
    /// A newer coordinator has written a marker for the producer. The delivery has ended at once.
    Coordinator,
    /// A partition knows a newer epoch of the producer. All other partitions have their markers.
    Producer,
}

/// Writes `marker` to each of `partitions`, and returns when all in-sync replicas have it. Tries again for as long as
/// it takes, across changes of leaders; the caller drops the future when it ceases to be the coordinator.
///
/// A partition that does not exist counts as done, and so does one whose topic is deleted meanwhile: no batch of the
/// transaction can get into a new topic of that name. A mirrored topic is always such a new one.
pub async fn deliver(service: &Transactions, marker: Marker, partitions: Vec<TopicPartition>) -> Result<(), Fenced> {
    let image = service.cluster.image();
    let target = |name: TopicPartition| {
        let topic_id = image.topics.by_name(name.topic.as_str()).filter(|topic| !topic.is_mirrored())?.topic_id;
        Some(Target { name, topic_id, leader_epoch: LeaderEpoch::NONE })
    };
    let attempts_for = |targets, failures| {
        by_leader(&service.cluster.image(), targets).into_iter().map(move |(leader, targets)| {
            Attempt { leader, item: WriteMarker { marker, targets }, failures }.make(service)
        })
    };
    let mut attempts: FuturesUnordered<_> =
        attempts_for(partitions.into_iter().filter_map(target).collect(), 0).collect();
    drop(image);
    let mut delivered = Ok(());
    while let Some(Attempted { left, fenced, failures }) = attempts.next().await {
        match fenced {
            Some(Fenced::Coordinator) => return Err(Fenced::Coordinator),
            Some(Fenced::Producer) => delivered = Err(Fenced::Producer),
            None => {}
        }
        attempts.extend(attempts_for(left, failures));
    }
    delivered
}

/// Appends `marker` to a partition of this node. The caller waits until it is [`acknowledged`].
///
/// Errors, after which nothing is written: those of [`Partition::append_marker`].
pub async fn write(
    service: &Transactions,
    partition: &Arc<Partition>,
    marker: Marker,
    terms: MarkerTerms,
) -> Result<AppendResult, ErrorCode> {
    let now = service.clock.wall();
    let code = |error: ottla_replica::Error| Failure::from(error).code;
    let TopicPartition { topic, partition: index } = partition.topic_partition();
    if topic.as_str() == CONSUMER_OFFSETS {
        let mut appended = None;
        write_marker(&service.coordinators, *index, marker.producer_id, marker.result, |leader_epoch| {
            if terms.leader_epoch.is_some_and(|named| named != leader_epoch) {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
            let terms = MarkerTerms { leader_epoch: Some(leader_epoch), ..terms };
            Ok(appended.insert(partition.append_marker(&marker, terms, true, now).map_err(code)?).end_offset)
        })?;
        return Ok(appended.expect("the shard has had the marker appended"));
    }
    let appended = match partition.append_marker(&marker, terms, false, now) {
        Err(ottla_replica::Error::WouldBlock) => {
            let partition = partition.clone();
            offload(&*service.workers, Lane::Append, move || partition.append_marker(&marker, terms, true, now)).await
        }
        appended => appended,
    };
    appended.map_err(code)
}

/// Groups the partitions that still exist by their leaders, in groups that fit into a request, and notes their leader
/// epochs.
fn by_leader(image: &Image, targets: Vec<Target>) -> Vec<(Option<BrokerId>, Vec<Target>)> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for target in targets {
        if let Some(partition) = image.partition(target.topic_id, target.name.partition) {
            groups.entry(partition.leader).or_default().push(Target { leader_epoch: partition.leader_epoch, ..target });
        }
    }
    let groups =
        groups.iter().flat_map(|(leader, all)| all.chunks(PARTITIONS_MAX).map(|some| (*leader, some.to_vec())));
    groups.collect()
}

/// An attempt to write a marker to partitions of one leader.
struct Attempt {
    leader: Option<BrokerId>,
    item: WriteMarker,
    /// The number of attempts for these partitions that have failed.
    failures: u32,
}

/// The outcome of an [`Attempt`].
struct Attempted {
    /// The partitions that need another one.
    left: Vec<Target>,
    fenced: Option<Fenced>,
    failures: u32,
}

impl Attempt {
    /// Makes the attempt, and pauses if another one must follow.
    async fn make(self, service: &Transactions) -> Attempted {
        let Attempt { leader, item, failures } = self;
        let codes = match leader {
            None => vec![ErrorCode::LeaderNotAvailable; item.targets.len()],
            Some(leader) if leader == service.cluster.broker_id() => {
                let written = join_all(item.targets.iter().map(|it| write_here(service, item.marker, it))).await;
                written.into_iter().map(|written| written.err().unwrap_or(ErrorCode::None)).collect()
            }
            Some(leader) => send(service, leader, &item).await,
        };
        let mut attempted = Attempted { left: Vec::new(), fenced: None, failures: failures + 1 };
        for (target, code) in item.targets.into_iter().zip(codes) {
            match code {
                ErrorCode::None => {}
                ErrorCode::TransactionCoordinatorFenced => {
                    return Attempted { fenced: Some(Fenced::Coordinator), ..attempted };
                }
                ErrorCode::InvalidProducerEpoch => attempted.fenced = Some(Fenced::Producer),
                _ => {
                    if attempted.left.is_empty() && attempted.failures == FAILURES_TO_REPORT {
                        let partition = &target.name;
                        let producer_id = item.marker.producer_id.0;
                        tracing::warn!(
                            code = "transaction-marker-failed",
                            %partition,
                            producer_id,
                            error = code.name(),
                            "failed to write transaction marker; retrying"
                        );
                    }
                    attempted.left.push(target);
                }
            }
        }
        if !attempted.left.is_empty() {
            timer::sleep(Backoff::new(PAUSE_MIN, PAUSE_MAX).delay_after(failures)).await;
        }
        attempted
    }
}

async fn write_here(service: &Transactions, marker: Marker, target: &Target) -> Result<(), ErrorCode> {
    let partition =
        service.partitions.get_by_id(target.topic_id, target.name.partition).map_err(|failure| failure.code)?;
    let terms = MarkerTerms { leader_epoch: Some(target.leader_epoch), sender: None };
    let appended = write(service, &partition, marker, terms).await?;
    acknowledged(&partition, &appended).await.map_err(|failure| failure.code)
}

/// Sends `item`, and waits for the response while `leader` still leads one of the partitions. If the request arrives
/// after that, its leader epochs are rejected.
async fn send(service: &Transactions, leader: BrokerId, item: &WriteMarker) -> Vec<ErrorCode> {
    let targets = item.targets.clone();
    let all_moved = service.cluster.published().satisfies(move |image| {
        let epoch = |target: &Target| Some(image.partition(target.topic_id, target.name.partition)?.leader_epoch);
        targets.iter().all(|target| epoch(target) != Some(target.leader_epoch))
    });
    tokio::select! {
        biased;
        codes = links::send(&service.links.markers, leader, item.clone()) => codes,
        () = all_moved => vec![ErrorCode::NotLeaderOrFollower; item.targets.len()],
    }
}

/// A coordinator's request to the leader of some partitions.
#[derive(Clone, Debug)]
pub struct WriteMarker {
    /// The marker to append.
    pub marker: Marker,
    /// The partitions that get it.
    pub targets: Vec<Target>,
}

impl TransactionItem for WriteMarker {
    type Request = WriteTxnMarkersRequest;

    const VERSION: i16 = 2;

    fn targets(&self) -> &[Target] {
        &self.targets
    }

    fn request(items: &[WriteMarker], stamper: &Stamper) -> WriteTxnMarkersRequest {
        let topic = |target: &Target| {
            WritableTxnMarkerTopic::default()
                .with_name(wire::topic_name(&target.name.topic))
                .with_partition_indexes(vec![target.name.partition.0])
                .with_unknown_tagged_fields(stamper.fields(target))
        };
        let marker = |WriteMarker { marker, targets }: &WriteMarker| {
            let written = WritableTxnMarker::default()
                .with_producer_id(marker.producer_id.0.into())
                .with_producer_epoch(marker.producer_epoch.0)
                .with_transaction_result(marker.result == TransactionResult::Commit)
                .with_coordinator_epoch(marker.coordinator_epoch)
                .with_topics(targets.iter().map(topic).collect());
            written.with_transaction_version(if marker.has_raised_epoch { 2 } else { 0 })
        };
        WriteTxnMarkersRequest::default().with_markers(items.iter().map(marker).collect())
    }

    fn codes(_: &[WriteMarker], response: &WriteTxnMarkersResponse) -> Vec<i16> {
        let topics = response.markers.iter().flat_map(|marker| &marker.topics);
        topics.flat_map(|topic| &topic.partitions).map(|partition| partition.error_code).collect()
    }
}
