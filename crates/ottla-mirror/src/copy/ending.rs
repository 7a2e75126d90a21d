//! A leader's part in a promotion: it appends the markers, and reports them once they are below the high watermark. It
//! needs neither the source nor anything that an earlier leader knew.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::Lane;
use ottla_metadata::{CopyEnd, CopyEvent, CopyReport, Image, TopicState};
use ottla_net::{offload, timer};
use ottla_replica::{MirrorEnd, Partition};

use super::PartitionId;
use super::link::report;
use crate::context::Context;

/// The interval at which the steps are repeated while a partition has not ended.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Ends the stopping partitions that this broker leads, of all mirrors, for as long as the future lives.
pub(crate) async fn end_partitions(context: Arc<Context>) {
    let mut images = context.cluster.published().clone();
    let mut appended = BTreeMap::new();
    loop {
        let image = images.get();
        context.board.prune(&image, context.cluster.broker_id());
        let stopping = stopping(&context, &image);
        let has_stopping = !stopping.is_empty();
        let replicas = stopping.iter().filter_map(|id| Some((*id, context.partitions.get_by_id(id.0, id.1).ok()?)));
        appended = end(&context, replicas.collect(), appended).await;
        if has_stopping {
            timer::sleep(RETRY_INTERVAL).await;
        } else if !images.changed().await {
            return;
        }
    }
}

fn stopping(context: &Context, image: &Image) -> Vec<PartitionId> {
    let mut stopping = Vec::new();
    for topic in image.topics.iter().filter(|topic| matches!(topic.mirror_state(), Some(TopicState::Stopping(_)))) {
        for (index, partition) in topic.indexed_partitions() {
            let has_ended = topic.mirror.as_ref().is_some_and(|copy| copy.partition(index).end.is_some());
            if partition.leader == Some(context.cluster.broker_id()) && !has_ended {
                stopping.push((topic.topic_id, index));
            }
        }
    }
    stopping
}

/// Makes one attempt for `replicas`. Takes and returns the markers that are appended, so that an epoch gets them once.
async fn end(
    context: &Context,
    replicas: BTreeMap<PartitionId, Arc<Partition>>,
    mut appended: BTreeMap<PartitionId, MirrorEnd>,
) -> BTreeMap<PartitionId, MirrorEnd> {
    appended.retain(|id, end| replicas.get(id).is_some_and(|it| it.leader_epoch().ok() == Some(end.leader_epoch)));
    let mut unmarked = replicas.clone();
    unmarked.retain(|id, _| !appended.contains_key(id));
    if !unmarked.is_empty() {
        let now = context.clock.wall();
        // A partition that fails lacks replicas or disk space, which has its own warning.
        let append =
            move || Vec::from_iter(unmarked.iter().filter_map(|(id, it)| Some((*id, it.end_mirror(now).ok()?))));
        appended.extend(offload(&*context.workers, Lane::Append, append).await);
    }
    let waits = appended.iter().map(|(id, end)| replicas[id].wait_for_high_watermark(end.writable_from));
    let _ = timer::timeout(RETRY_INTERVAL, join_all(Vec::from_iter(waits))).await;
    let replicated = appended.iter().filter(|(id, end)| is_replicated(&replicas[id], end));
    let reports = replicated.map(|(id, end)| report_of(context, *id, end)).collect();
    report(context, reports).await;
    appended
}

fn is_replicated(replica: &Partition, end: &MirrorEnd) -> bool {
    // The epoch comes last: the high watermark of a later one may be that of other records.
    replica.high_watermark() >= end.writable_from && replica.leader_epoch().ok() == Some(end.leader_epoch)
}

fn report_of(context: &Context, id: PartitionId, end: &MirrorEnd) -> CopyReport {
    let event = CopyEvent::Ended(CopyEnd {
        mirrored_end: end.mirrored_end,
        writable_from: end.writable_from,
        source_end: context.board.open(id).source_end(),
        aborted: end.aborted.iter().copied().take(CopyEnd::ABORTED_MAX).collect(),
    });
    CopyReport { topic_id: id.0, partition: id.1, leader_epoch: end.leader_epoch, event }
}
