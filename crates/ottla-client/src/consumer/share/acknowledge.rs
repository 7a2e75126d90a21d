//! Sends acknowledgements to the current leaders, and finds the outcome of each.

use std::collections::BTreeMap;

use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{BrokerId, StrBytes};
use ottla_protocol::share::LockTimeout;

use super::session::Ranges;
use super::{AcquiredRecord, PartitionId, ShareConsumer};
use crate::{Error, Rejection, Result, Retry};

/// The part of a lock's duration for which acknowledgements are retried, so that the caller can renew its other locks in time.
const RETRIES_PER_LOCK: u32 = 6;

/// A consumer's verdict on a record that it holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The record is processed.
    Accept,
    /// The record is to be delivered again, unless it has used up its attempts.
    Release,
    /// The record cannot be processed, and is not delivered again.
    Reject,
    /// The consumer needs more time: the lock begins anew.
    Renew,
}

/// The acknowledgement of one record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Acknowledgement {
    /// The record's topic.
    pub topic: String,
    /// The record's partition.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
    /// The verdict.
    pub kind: AcknowledgeType,
}

/// The places in the caller's list of the acknowledgements for each partition.
type Places = BTreeMap<PartitionId, Vec<usize>>;

impl AcknowledgeType {
    /// Source: Kafka `AcknowledgeType`.
    pub(super) fn code(self) -> i8 {
        match self {
            AcknowledgeType::Accept => 1,
            AcknowledgeType::Release => 2,
            AcknowledgeType::Reject => 3,
            AcknowledgeType::Renew => 4,
        }
    }
}

impl AcquiredRecord {
    /// The acknowledgement of this record.
    pub fn acknowledgement(&self, kind: AcknowledgeType) -> Acknowledgement {
        Acknowledgement { topic: self.topic.clone(), partition: self.partition, offset: self.record.offset.0, kind }
    }
}

impl ShareConsumer {
    /// Sends `acknowledgements` at once, and returns the outcome of each, in the same order. One that has succeeded is durable.
    ///
    /// They follow a partition to its new leader, and are retried for a few seconds. An error that is still retriable then leaves the
    /// outcome open, and the caller may repeat the acknowledgement. `INVALID_RECORD_STATE` says that the consumer does not hold the record:
    /// its lock has ended, or an earlier attempt has succeeded and lost its response.
    pub async fn acknowledge(&mut self, acknowledgements: &[Acknowledgement]) -> Vec<Result<(), Rejection>> {
        let mut outcomes = self.acknowledge_together(acknowledgements).await;
        // Those of a partition fail together, so one lost lock would fail the records that the consumer does hold.
        if acknowledgements.len() > 1 {
            for (one, outcome) in acknowledgements.iter().zip(&mut outcomes) {
                let code = outcome.as_ref().err().and_then(Rejection::code);
                if matches!(code, Some(ErrorCode::InvalidRecordState | ErrorCode::InvalidRequest)) {
                    *outcome = self.acknowledge_together(std::slice::from_ref(one)).await.remove(0);
                }
            }
        }
        // A consumer with long jobs may not poll for longer than its session lasts. The next poll reports a lasting failure.
        let _ = self.keep_membership().await;
        outcomes
    }

    async fn acknowledge_together(&mut self, all: &[Acknowledgement]) -> Vec<Result<(), Rejection>> {
        let mut outcomes = vec![Err(Rejection::from(ErrorCode::UnknownTopicOrPartition)); all.len()];
        let mut pending: Vec<usize> =
            (0..all.len()).filter(|place| self.partition_of(&all[*place]).is_some()).collect();
        let mut retry = Retry::within(self.cluster.timeout().min(self.lock_duration / RETRIES_PER_LOCK));
        pending.sort_by_key(|place| all[*place].offset);
        loop {
            for (leader, places) in self.by_leader(all, &pending) {
                let rejections = self.send(leader, &ranges(all, &places)).await.map_err(rejection_of);
                for (partition, places) in places {
                    let outcome = match &rejections {
                        Ok(rejections) => {
                            rejections.get(&partition).cloned().unwrap_or(Err(ErrorCode::UnknownServerError.into()))
                        }
                        Err(rejection) => Err(rejection.clone()),
                    };
                    places.into_iter().for_each(|place| outcomes[place] = outcome.clone());
                }
            }
            pending.retain(|place| outcomes[*place].as_ref().is_err_and(Rejection::is_retriable));
            if pending.is_empty() || !retry.pause().await {
                return outcomes;
            }
            // A failed refresh is ignored, because the next attempt reports the error.
            let _ = self.refresh().await;
        }
    }

    async fn send(
        &mut self,
        leader: Option<BrokerId>,
        ranges: &Ranges,
    ) -> Result<BTreeMap<PartitionId, Result<(), Rejection>>> {
        let (leader, mut session) = self.take_session(leader).await?;
        let response = session.acknowledge(ranges).await?;
        self.sessions.insert(leader, session);
        self.note_lock_duration(response.acquisition_lock_timeout_ms());
        let mut outcomes = BTreeMap::new();
        for topic in &response.responses {
            for data in &topic.partitions {
                outcomes.insert(
                    (topic.topic_id, data.partition_index),
                    Rejection::check(data.error_code, data.error_message.as_ref()),
                );
            }
        }
        Ok(outcomes)
    }

    fn by_leader(&self, all: &[Acknowledgement], pending: &[usize]) -> BTreeMap<Option<BrokerId>, Places> {
        let mut by_leader: BTreeMap<_, Places> = BTreeMap::new();
        for (place, one) in pending.iter().map(|place| (*place, &all[*place])) {
            let Some(partition) = self.partition_of(one) else { continue };
            let leader = self.cluster.leader(&one.topic, one.partition);
            by_leader.entry(leader).or_default().entry(partition).or_default().push(place);
        }
        by_leader
    }

    fn partition_of(&self, one: &Acknowledgement) -> Option<PartitionId> {
        let topic =
            self.topics.iter().find(|topic| topic.name == one.topic && topic.partitions.contains(&one.partition))?;
        Some((topic.id, one.partition))
    }
}

/// Joins neighbouring offsets of one type.
fn ranges(all: &[Acknowledgement], places: &Places) -> Ranges {
    let mut by_partition = Ranges::new();
    for (partition, places) in places {
        let ranges = by_partition.entry(*partition).or_default();
        for Acknowledgement { offset, kind, .. } in places.iter().map(|place| &all[*place]) {
            match ranges.last_mut() {
                Some((last, code)) if *code == kind.code() && last.end().checked_add(1) == Some(*offset) => {
                    *last = *last.start()..=*offset;
                }
                _ => ranges.push((*offset..=*offset, kind.code())),
            }
        }
    }
    by_partition
}

/// The outcome of all acknowledgements in a request that has failed.
fn rejection_of(error: Error) -> Rejection {
    if let Some(rejection) = error.rejection() {
        return rejection.clone();
    }
    let code = if error.is_network_failure() { ErrorCode::NetworkException } else { ErrorCode::UnknownServerError };
    let message = StrBytes::from_string(format!("no response to {error}"));
    Rejection::of(code.code(), Some(&message)).expect("the code is an error")
}

#[cfg(test)]
mod tests {
    use ottla_protocol::messages::Uuid;

    use super::AcknowledgeType::{Accept, Renew};
    use super::*;

    #[test]
    fn neighbours_of_one_type_are_one_range() {
        let one = |(offset, kind)| Acknowledgement { topic: "jobs".to_owned(), partition: 0, offset, kind };
        let all = [(3, Accept), (4, Accept), (5, Renew), (6, Accept), (8, Accept)].map(one);
        let partition = (Uuid::nil(), 0);
        let ranges = ranges(&all, &Places::from([(partition, (0..all.len()).collect())]));
        assert_eq!(ranges[&partition], [(3..=4, 1), (5..=5, 4), (6..=6, 1), (8..=8, 1)]);
    }
}
