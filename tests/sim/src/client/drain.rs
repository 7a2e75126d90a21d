//! The drain: a new client reads every partition from the first offset to the last.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_net::timer;

use super::consumer::{list_offset, read_to_end};
use super::{ClientContext, View, messages};
use crate::invariants::PartitionContents;
use crate::journal::{Event, PartitionId, PolledRecord};

/// Time for which an end offset must not change. It is longer than a sync may take without faults.
const SETTLED_FOR: Duration = Duration::from_secs(1);

/// Reads all partitions and returns their contents. Retries without a limit; the caller sets a deadline.
pub(crate) async fn drain(context: &mut ClientContext) -> BTreeMap<PartitionId, PartitionContents> {
    let process = context.journal.new_process();
    let mut held = BTreeMap::new();
    for partition in context.partitions() {
        let key = context.journal.key(partition);
        let begun = context.journal.elapsed();
        let (log_start_offset, views) = loop {
            let log_start_offset = offset_until_known(context, partition, messages::EARLIEST).await;
            let end = settled_end(context, partition).await;
            match read_to_end(context, partition, log_start_offset, end).await {
                Some(views) => break (log_start_offset, views),
                None => context.cluster.back_off().await,
            }
        };
        context.monitor.check_log_start(partition, log_start_offset);
        context.journal.event(process, Event::Assigned { keys: vec![key] });
        context.journal.event(process, Event::PollBegun);
        let records = views.iter().flat_map(|view| view.records_from(log_start_offset));
        let records: Vec<_> = records.collect();
        let polled =
            records.iter().map(|(offset, value)| PolledRecord { partition, key, offset: *offset, value: *value });
        context.journal.event(process, Event::PollEnded { polled: Some(polled.collect()), begun });
        let high_watermark = views.last().map_or(log_start_offset, |view: &View| view.high_watermark);
        let batches = views.into_iter().flat_map(|view| view.batches).collect();
        held.insert(partition, PartitionContents { log_start_offset, high_watermark, records, batches });
    }
    held
}

/// Waits until the visible end of a partition no longer changes, and returns it. Records that were acknowledged before they were on disk
/// (acks=1) become visible a little later. A node that has just started also shows less at first, but answers ListOffsets with an error
/// until it knows the end (KIP-207).
async fn settled_end(context: &mut ClientContext, partition: PartitionId) -> i64 {
    let mut end = offset_until_known(context, partition, messages::LATEST).await;
    loop {
        timer::sleep(SETTLED_FOR).await;
        let later = offset_until_known(context, partition, messages::LATEST).await;
        if later == end {
            return end;
        }
        end = later;
    }
}

async fn offset_until_known(context: &mut ClientContext, partition: PartitionId, timestamp: i64) -> i64 {
    loop {
        match list_offset(context, partition, timestamp).await {
            Some(offset) => return offset,
            None => context.cluster.back_off().await,
        }
    }
}
