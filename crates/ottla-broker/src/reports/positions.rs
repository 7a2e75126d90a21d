//! Finds the [`Position`] of committed offsets: in this node's logs, or by asking the leaders of their partitions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{BrokerId, Lane, LeaderEpoch, Offset, PartitionIndex};
use ottla_coordinator::PartitionId;
use ottla_net::{offload, timer};
use ottla_protocol::messages::{DescribeClusterRequest, DescribeClusterResponse};
use ottla_protocol::report::{Position, Probe, Report, ReportRequest};
use ottla_replica::{FirstRecord, Isolation, Partition};
use tokio::sync::Semaphore;

use super::Reports;
use super::void_tails::VoidTails;
use crate::ClusterView;
use crate::cluster::inter_broker::InterBroker;
use crate::cluster::links::{BatchedRequest, Links};

/// The most probes in one request, which stays below the limit on frames with the longest topic names.
const PROBES_MAX: usize = 5000;

/// The time that a leader has for one request, connecting included.
const REQUEST_TIME_MAX: Duration = Duration::from_millis(2500);

/// The time that the disk has for the probes of one request. After it, only the offsets are reported.
const READ_TIME_MAX: Duration = Duration::from_millis(1500);

/// The state that lookups share.
pub(super) struct Positions {
    links: Arc<Links<Probes>>,
    /// Held by the job that reads logs, so that a disk that hangs holds one thread only.
    disk: Arc<Semaphore>,
    void_tails: Arc<VoidTails>,
}

impl Positions {
    pub(super) fn new(brokers: &InterBroker) -> Positions {
        Positions { links: Links::new(brokers.clone()), disk: Arc::new(Semaphore::new(1)), void_tails: Arc::default() }
    }
}

/// The position for each of `probes`. If a leader does not respond, a replica on this node stands in; without one, it
/// is `None`.
pub(super) async fn in_cluster(reports: &Arc<Reports>, probes: Vec<Probe>) -> Vec<Option<Position>> {
    let (image, mut positions) = (reports.cluster.image(), vec![None; probes.len()]);
    let mut by_leader = BTreeMap::<Option<BrokerId>, (Vec<usize>, Vec<Probe>)>::new();
    for (index, probe) in probes.into_iter().enumerate() {
        let partition = image.topics.by_name(&probe.topic).and_then(|it| it.partition(PartitionIndex(probe.partition)));
        let leader =
            partition.and_then(|partition| partition.leader).filter(|leader| *leader != reports.cluster.broker_id());
        let (indexes, probes) = by_leader.entry(leader).or_default();
        indexes.push(index);
        probes.push(probe);
    }
    let lookups = by_leader.into_iter().map(|(leader, (indexes, probes))| async move {
        indexes.into_iter().zip(of_leader(reports, leader, &probes).await)
    });
    join_all(lookups).await.into_iter().flatten().for_each(|(index, position)| positions[index] = position);
    positions
}

/// The position for each of `probes` whose partition this broker leads.
pub(super) async fn as_leader(reports: &Reports, probes: Vec<Probe>) -> Vec<Option<Position>> {
    in_own_logs(reports, &probes, |partition| partition.leader_epoch().is_ok()).await
}

async fn of_leader(reports: &Reports, mut leader: Option<BrokerId>, probes: &[Probe]) -> Vec<Option<Position>> {
    let links = &reports.positions.links;
    let mut positions = Vec::with_capacity(probes.len());
    for probes in probes.chunks(PROBES_MAX) {
        let reported = match leader {
            Some(leader) => {
                timer::timeout(REQUEST_TIME_MAX, links.send(leader, Probes(probes.to_vec()))).await.ok().flatten()
            }
            None => None,
        };
        match reported.filter(|reported| reported.len() == probes.len()) {
            Some(reported) => positions.extend(reported),
            None => {
                leader = None;
                positions.extend(in_own_logs(reports, probes, |_| true).await);
            }
        }
    }
    positions
}

async fn in_own_logs(reports: &Reports, probes: &[Probe], is_usable: fn(&Partition) -> bool) -> Vec<Option<Position>> {
    let find = |probe: &Probe| {
        let partition = reports.partitions.replicas().get(&probe.topic, PartitionIndex(probe.partition))?;
        is_usable(&partition).then(|| (partition, probe.clone()))
    };
    let found: Arc<[_]> = probes.iter().map(find).collect();
    let tails = &reports.positions.void_tails;
    // A replica that has left this broker, or whose log was truncated, may get other records at the same offsets.
    tails.retain(|id, end| reports.partitions.get_by_id(id.0, id.1).is_ok_and(|it| it.log().log_end_offset() >= end));
    let reading = async {
        let tails = tails.clone();
        let turn = reports.positions.disk.clone().acquire_owned().await;
        let found = found.clone();
        offload(&*reports.workers, Lane::Reports, move || {
            let _turn = turn;
            found.iter().map(|it| it.as_ref().map(|(partition, probe)| read(partition, probe, &tails))).collect()
        })
        .await
    };
    let shallow =
        |_| found.iter().map(|it| it.as_ref().map(|(partition, probe)| bounds(partition, probe, tails))).collect();
    timer::timeout(READ_TIME_MAX, reading).await.unwrap_or_else(shallow)
}

/// The part of a position that needs no disk.
fn bounds(partition: &Partition, probe: &Probe, tails: &VoidTails) -> Position {
    let committed = Offset(probe.committed);
    let config = partition.config();
    let deletes = config.log.delete_old_segments;
    Position {
        start: partition.log_start_offset().0,
        end: partition.high_watermark().0,
        retention_ms: config.log.retention_ms.filter(|_| deletes),
        retention_bytes: config.log.retention_bytes.filter(|_| deletes),
        void_offsets: tails.skip(id_of(partition), committed) - committed,
        markers: partition
            .promotion_markers()
            .count_in(committed.max(partition.log_start_offset())..partition.high_watermark()),
        is_shallow: true,
        is_stale: partition.leader_epoch().is_err(),
        ..Position::default()
    }
}

fn read(partition: &Partition, probe: &Probe, tails: &VoidTails) -> Position {
    let end_of = |epoch| partition.with_log(|log| log.end_offset_for_epoch(LeaderEpoch(epoch)));
    let epoch_end = probe.leader_epoch.and_then(end_of).map(|(_, end)| end.0);
    let bounds = Position { epoch_end, ..bounds(partition, probe, tails) };

    let committed = Offset(probe.committed);
    let unread_offsets = committed + bounds.void_offsets..Offset(bounds.end);
    let unread = match partition.first_record(unread_offsets.clone(), Isolation::ReadCommitted) {
        Ok(FirstRecord::At(record)) => Some(record),
        Ok(FirstRecord::None) => {
            tails.add(id_of(partition), unread_offsets.start.max(partition.log_start_offset())..unread_offsets.end);
            None
        }
        Ok(FirstRecord::Unknown) | Err(_) => return bounds,
    };

    // An estimate is too coarse for a latency.
    let is_on_disk = |offset: &Offset| *offset >= partition.evicted_offsets().end;
    let processed = probe.processed.map(Offset).filter(is_on_disk);
    let processed = processed.and_then(|offset| partition.log().locate_committed(offset..committed).ok().flatten());
    Position {
        unread: unread.map(|record| (record.timestamp.0, record.bytes_to_end)),
        processed_at: processed.map(|record| record.timestamp.0),
        is_shallow: false,
        ..bounds
    }
}

fn id_of(partition: &Partition) -> PartitionId {
    (partition.topic_id(), partition.topic_partition().partition)
}

/// The probes for one leader. Each has a request to itself.
struct Probes(Vec<Probe>);

impl BatchedRequest for Probes {
    type Request = DescribeClusterRequest;
    type Reply = Vec<Option<Position>>;

    const VERSION: i16 = 0;
    const PURPOSE: &'static str = "lag";
    const TIMEOUT: Duration = REQUEST_TIME_MAX;
    const WEIGHT_MAX: usize = 1;

    fn request(items: &[Probes], cluster: &ClusterView, _: u64) -> Option<DescribeClusterRequest> {
        let probes = Some((cluster.proof()?, items.first()?.0.clone()));
        Some(ReportRequest { probes, ..ReportRequest::default() }.to_wire())
    }

    fn replies(_: &[Probes], response: &DescribeClusterResponse) -> Vec<Self::Reply> {
        Vec::from_iter(Report::of(response).map(|report| report.positions))
    }
}
