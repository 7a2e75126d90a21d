//! A leader's part in a promotion: it appends the markers, and reports them once they are below the high watermark. It
//! needs neither the source nor anything that an earlier leader knew.
//!
//! ```text
//!   mirrored records │ markers │ records of clients
//!              mirrored_end  writable_from
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::Lane;
use ottla_metadata::{CopyEnd, CopyEvent, CopyReport, Ending, Image, TopicState};
use ottla_net::{offload, timer};
use ottla_replica::{MirrorEnd, Partition};

use super::PartitionId;
use super::link::report;
use crate::context::Context;

/// The interval at which the steps are repeated while a partition is stopping.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

type Replicas = BTreeMap<PartitionId, Arc<Partition>>;

/// The markers that this broker has appended. They are kept between attempts, so that a leader epoch gets them once.
type Markers = BTreeMap<PartitionId, MirrorEnd>;

/// Promotes the stopping partitions that this broker leads, of all mirrors, for as long as the future lives.
pub(crate) async fn promote_partitions(context: Arc<Context>) {
    let mut images = context.cluster.published().clone();
    let mut markers = Markers::new();

    loop {
        let image = images.get();
        context.progress.prune(&image, context.cluster.broker_id());

        let stopping = stopping_partitions(&context, &image);
        try_promote(&context, &open_replicas(&context, &stopping), &mut markers).await;

        if !stopping.is_empty() {
            timer::sleep(RETRY_INTERVAL).await;
        } else if !images.changed().await {
            return;
        }
    }
}

/// The stopping partitions that this broker leads, and whose markers the controller does not know yet.
fn stopping_partitions(context: &Context, image: &Image) -> Vec<PartitionId> {
    let mut stopping = Vec::new();
    for topic in image.topics.iter() {
        if !matches!(topic.mirror_state(), Some(TopicState::Stopping(_))) {
            continue;
        }

        for (index, partition) in topic.indexed_partitions() {
            let is_reported = topic.mirror.as_ref().is_some_and(|copy| copy.partition(index).end.is_some());
            if partition.leader == Some(context.cluster.broker_id()) && !is_reported {
                stopping.push(PartitionId { topic_id: topic.topic_id, partition: index });
            }
        }
    }
    stopping
}

fn open_replicas(context: &Context, partitions: &[PartitionId]) -> Replicas {
    let mut replicas = Replicas::new();
    for id in partitions {
        if let Ok(replica) = context.partitions.get_by_id(id.topic_id, id.partition) {
            replicas.insert(*id, replica);
        }
    }
    replicas
}

/// Makes one attempt. A later image shows for which partitions it has succeeded.
async fn try_promote(context: &Context, replicas: &Replicas, markers: &mut Markers) {
    // The markers of an earlier leader epoch may have been truncated.
    markers.retain(|id, marker| replicas.get(id).is_some_and(|replica| is_of_current_epoch(replica, marker)));
    append_missing_markers(context, replicas, markers).await;

    // The wait is bounded, so that a slow partition does not hold up the reports of the others.
    let waits = markers.iter().map(|(id, marker)| replicas[id].wait_for_high_watermark(marker.writable_from));
    let _ = timer::timeout(RETRY_INTERVAL, join_all(Vec::from_iter(waits))).await;

    let mut reports = Vec::new();
    for (id, marker) in markers.iter() {
        if is_replicated(&replicas[id], marker) {
            reports.push(report_of(context, *id, marker));
        }
    }
    report(context, reports).await;
}

async fn append_missing_markers(context: &Context, replicas: &Replicas, markers: &mut Markers) {
    let mut unmarked = replicas.clone();
    unmarked.retain(|id, _| !markers.contains_key(id));
    if unmarked.is_empty() {
        return;
    }

    let (image, now) = (context.cluster.image(), context.clock.wall());
    let appended = offload(&*context.workers, Lane::Append, move || {
        // A partition that fails lacks replicas or disk space, which has its own warning.
        Vec::from_iter(
            unmarked
                .iter()
                .filter_map(|(id, replica)| Some((*id, replica.end_mirror(may_be_short(&image, *id), now).ok()?))),
        )
    });
    markers.extend(appended.await);
}

/// True if the log may lack offsets that were issued. A promotion has compared it with the source, but a recovery may have undone an
/// earlier promotion, after which clients had written.
fn may_be_short(image: &Image, id: PartitionId) -> bool {
    let state = image.topics.by_id(id.topic_id).and_then(|topic| topic.mirror_state());
    state == Some(TopicState::Stopping(Ending::Failover)) || image.may_be_outdated()
}

fn is_replicated(replica: &Partition, marker: &MirrorEnd) -> bool {
    // The epoch comes last: the high watermark of a later one may be that of other records.
    replica.high_watermark() >= marker.writable_from && is_of_current_epoch(replica, marker)
}

fn is_of_current_epoch(replica: &Partition, marker: &MirrorEnd) -> bool {
    replica.leader_epoch().ok() == Some(marker.leader_epoch)
}

fn report_of(context: &Context, id: PartitionId, marker: &MirrorEnd) -> CopyReport {
    let event = CopyEvent::Ended(CopyEnd {
        mirrored_end: marker.mirrored_end,
        writable_from: marker.writable_from,
        source_end: context.progress.open(id).source_end(),
        aborted: marker.aborted.iter().copied().take(CopyEnd::ABORTED_MAX).collect(),
    });
    CopyReport { topic_id: id.topic_id, partition: id.partition, leader_epoch: marker.leader_epoch, event }
}
