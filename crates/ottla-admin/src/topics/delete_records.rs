//! Deletes the oldest records of partitions.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use ottla_base::CollectMap as _;
use ottla_client::{Retry, Topics};
use ottla_protocol::messages::DeleteRecordsRequest;
use ottla_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use ottla_protocol::{ApiKey, ErrorCode};

use super::topic_name;
use crate::losses::Loss;
use crate::offsets::OffsetSpec;
use crate::{Admin, Error, Partitions, Rejection, Result, TopicPartition};

const VERSIONS: RangeInclusive<i16> = 0..=2;

/// The time that a leader gets beyond the request's timeout, to report which partitions timed out.
const RESPONSE_GRACE: Duration = Duration::from_secs(6);

/// The new log start offset of each partition, or its rejection.
pub type LowWatermarks = BTreeMap<i32, Result<i64, Rejection>>;

/// A planned deletion of records from one topic.
#[derive(Debug)]
pub struct RecordDeletion {
    /// The current log start offset of each partition.
    pub start_offsets: BTreeMap<i32, i64>,
    /// The first offset to keep in each partition: the argument for [`Admin::delete_records`].
    pub offsets: BTreeMap<i32, i64>,
    /// An upper bound of the records to delete. Compaction and transaction markers make it inexact.
    pub records_max: i64,
    /// The losses at which a deletion by time stops early.
    pub stopped_at: Vec<Loss>,
}

impl Admin {
    /// Plans to delete the records `before` a position in `partitions`, or in all partitions if that is empty. Changes nothing. Errors:
    /// [`Error::UnknownTopic`], [`Error::UnknownPartition`], [`Error::OffsetBeyondEnd`].
    pub async fn plan_record_deletion(
        &self,
        topic: &str,
        partitions: &[i32],
        before: OffsetSpec,
    ) -> Result<RecordDeletion> {
        let partitions = self.topic(topic).await?.select(partitions)?;
        let start_offsets = self.list_offsets(topic, &partitions, OffsetSpec::Earliest).await?;
        let mut offsets = self.list_offsets(topic, &partitions, before).await?;
        let ends = self.list_offsets(topic, &partitions, OffsetSpec::Latest).await?;

        let mut stopped_at = Vec::new();
        if matches!(before, OffsetSpec::Timestamp(_)) {
            let losses = self.losses(&Partitions::from([(topic.to_owned(), partitions)])).await?;
            stopped_at = stop_at_losses(&start_offsets, &mut offsets, losses);
        }

        let mut records_max = 0;
        for (((&partition, &offset), start), &end) in offsets.iter().zip(start_offsets.values()).zip(ends.values()) {
            if offset > end {
                return Err(Error::OffsetBeyondEnd { partition: TopicPartition::new(topic, partition), offset, end });
            }
            records_max += (offset - start).max(0);
        }
        Ok(RecordDeletion { start_offsets, offsets, records_max, stopped_at })
    }

    /// Deletes the records before an offset in each partition of `offsets`; -1 stands for the high watermark. Retries while leaders change.
    /// Errors: a broker is unreachable.
    pub async fn delete_records(&self, topic: &str, offsets: &BTreeMap<i32, i64>) -> Result<LowWatermarks> {
        let pending = Rejection::from(ErrorCode::LeaderNotAvailable);
        let mut results: LowWatermarks =
            offsets.keys().map(|partition| (*partition, Err(pending.clone()))).collect_map();
        let mut retry = Retry::within(self.timeout());
        while let Err(error) = self.delete_pending_records(topic, offsets, &mut results).await {
            self.check_authentication(&error).await?;
            if !self.is_transient(&error) || !retry.pause().await {
                return if error.rejection().is_some() { Ok(results) } else { Err(error) };
            }
        }
        Ok(results)
    }

    /// Sends requests for the partitions without a final result. Errors: a transient rejection if some still have none.
    async fn delete_pending_records(
        &self,
        topic: &str,
        offsets: &BTreeMap<i32, i64>,
        results: &mut LowWatermarks,
    ) -> Result<()> {
        self.cluster.metadata(Topics::Named(&[topic])).await?;
        let mut by_leader: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (&index, &offset) in offsets.iter().filter(|(index, _)| is_pending(&results[index])) {
            let partition = DeleteRecordsPartition::default().with_partition_index(index).with_offset(offset);
            by_leader.entry(self.cluster.leader(topic, index)).or_default().push(partition);
        }
        for (leader, partitions) in by_leader {
            // Any broker reports why a partition has no leader: it may not exist.
            let broker = if leader.is_some() {
                self.cluster.leader_connection(leader).await?
            } else {
                self.cluster.any().await?
            };
            let topic = DeleteRecordsTopic::default().with_name(topic_name(topic)).with_partitions(partitions);
            let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(self.timeout_ms());
            let response =
                broker.call_within(self.timeout().saturating_add(RESPONSE_GRACE), VERSIONS, &request).await?;
            for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
                let result =
                    results.get_mut(&partition.partition_index).ok_or(Error::InvalidResponse(ApiKey::DeleteRecords))?;
                *result = Rejection::check(partition.error_code, None).map(|()| partition.low_watermark);
            }
        }
        if results.values().any(is_pending) { Err(Error::no_leader()) } else { Ok(()) }
    }
}

/// Lowers `offsets` to the first reported loss below them, and returns those losses. The times of lost records are
/// unknown, and their files or a mirror may still have them.
fn stop_at_losses(
    start_offsets: &BTreeMap<i32, i64>,
    offsets: &mut BTreeMap<i32, i64>,
    losses: impl IntoIterator<Item = Loss>,
) -> Vec<Loss> {
    let mut stopped_at = Vec::new();
    for loss in losses.into_iter().filter(|loss| loss.is_reported) {
        let partition = loss.partition.partition;
        let (Some(start), Some(offset)) = (start_offsets.get(&partition), offsets.get_mut(&partition)) else {
            continue;
        };

        let first_lost = loss.from.max(*start);
        if first_lost < loss.to.min(*offset) {
            *offset = first_lost;
            stopped_at.push(loss);
        }
    }
    stopped_at
}

fn is_pending(result: &Result<i64, Rejection>) -> bool {
    result.as_ref().is_err_and(Rejection::is_transient)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_by_time_stops_at_the_first_reported_loss_that_it_would_cover() {
        let loss = |from, to, is_reported| Loss { partition: TopicPartition::new("t", 0), from, to, is_reported };
        for (start, offset, expected) in
            [(0, 10, 10), (0, 20, 10), (0, 60, 10), (15, 60, 15), (20, 60, 40), (50, 60, 60)]
        {
            let losses = [loss(10, 20, true), loss(25, 30, false), loss(40, 50, true)];
            let mut offsets = BTreeMap::from([(0, offset)]);
            let stopped_at = stop_at_losses(&BTreeMap::from([(0, start)]), &mut offsets, losses);
            assert_eq!((offsets[&0], stopped_at.len()), (expected, usize::from(expected < offset)));
        }
    }
}
