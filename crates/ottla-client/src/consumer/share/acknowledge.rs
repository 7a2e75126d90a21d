//! [`Acknowledger`]: sends each acknowledgement to its partition's current leader, and retries it.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_protocol::ErrorCode;
use ottla_protocol::job::AckNote;
use ottla_protocol::messages::{StrBytes, Uuid};
use ottla_protocol::worker::VerdictKind;

use super::context::Context;
use super::{PartitionId, RecordId};
use crate::{Error, Rejection, Result, Retry};

/// The acquired offsets that reach no worker, in ascending ranges for each partition.
pub(super) type Leftovers = BTreeMap<PartitionId, Vec<(RangeInclusive<i64>, Leftover)>>;

/// The reason for which an acquired offset reaches no worker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Leftover {
    /// It has no record, like a transaction marker.
    Gap,
    /// Its record has not fitted, or nobody waits for it any more. That costs no attempt.
    Unseen,
    /// Its record cannot be read, for this reason. That costs an attempt, or it would come again for ever.
    Unreadable(String),
}

/// A consumer's verdict on a record that it holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The record is processed.
    Accept,
    /// The record is to be delivered again, unless it has used up its attempts.
    Release,
    /// The record cannot be processed, and is not delivered again.
    Reject,
    /// The consumer needs more time: the lock restarts.
    Renew,
}

/// Acknowledges the records of a [`ShareConsumer`](super::ShareConsumer), from any task and also during a poll.
/// Concurrent acknowledgements for one leader share a request, and those for different leaders are independent.
#[derive(Debug, Clone)]
pub struct Acknowledger(pub(super) Arc<Context>);

/// The acknowledgement of consecutive offsets.
#[derive(Debug, Clone)]
pub(super) struct Acknowledgement {
    pub(super) partition: PartitionId,
    pub(super) offsets: RangeInclusive<i64>,
    /// Kafka's code of its type.
    pub(super) code: i8,
    /// Its encoded note, if it has one.
    pub(super) tagged_fields: BTreeMap<i32, Bytes>,
}

impl Acknowledgement {
    pub(super) fn new(partition: PartitionId, offsets: RangeInclusive<i64>, code: i8) -> Acknowledgement {
        Acknowledgement { partition, offsets, code, tagged_fields: BTreeMap::new() }
    }
}

impl Leftover {
    /// The acknowledgement that ends its delivery.
    pub(super) fn verdict(self) -> (VerdictKind, AckNote) {
        match self {
            Leftover::Gap => (VerdictKind::Gap, AckNote::default()),
            Leftover::Unseen => (VerdictKind::Release, AckNote::deferral()),
            Leftover::Unreadable(reason) => {
                (VerdictKind::Release, AckNote { text: Some(reason), ..AckNote::default() })
            }
        }
    }
}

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

impl Acknowledger {
    /// The time for which a record stays with the consumer after its delivery or a renewal, as a leader last sent it.
    pub fn lock_duration(&self) -> Duration {
        self.0.lock_duration()
    }

    /// Returns once the acknowledgement is durable. It follows its partition to a new leader, and is retried for as
    /// long as a lock lasts. Dropping the future ends the retries, and affects no other record.
    ///
    /// Errors: a retriable one leaves the outcome open. `INVALID_RECORD_STATE` says that the consumer does not hold the
    /// record: its lock has ended, its topic is deleted, or an earlier attempt has succeeded and lost its response.
    pub async fn acknowledge(&self, record: RecordId, kind: AcknowledgeType) -> Result<(), Rejection> {
        self.acknowledge_with(record, kind, &AckNote::default()).await
    }

    /// Like [`acknowledge`](Self::acknowledge), with a reason, a result or a delay. Kafka's brokers ignore the note.
    pub async fn acknowledge_with(
        &self,
        record: RecordId,
        kind: AcknowledgeType,
        note: &AckNote,
    ) -> Result<(), Rejection> {
        let partition = (Uuid::from_bytes(record.topic_id.0.0), record.partition);
        let mut acknowledgement = Acknowledgement::new(partition, record.offset..=record.offset, kind.code());
        note.add_to(&mut acknowledgement.tagged_fields);
        self.send(acknowledgement).await
    }

    /// Acknowledges all of `records`, and returns their outcomes in the same order.
    pub async fn acknowledge_all(&self, records: &[RecordId], kind: AcknowledgeType) -> Vec<Result<(), Rejection>> {
        join_all(records.iter().map(|record| self.acknowledge(*record, kind))).await
    }

    /// Acknowledges offsets that no poll returns. If that fails, they are delivered again when their locks end.
    pub(super) async fn send_all(self, leftovers: Leftovers) {
        let mut sends = Vec::new();
        for (partition, ranges) in leftovers {
            for (offsets, leftover) in ranges {
                let (kind, note) = leftover.verdict();
                let mut acknowledgement = Acknowledgement::new(partition, offsets, kind as i8);
                note.add_to(&mut acknowledgement.tagged_fields);
                sends.push(self.send(acknowledgement));
            }
        }
        join_all(sends).await;
    }

    async fn send(&self, acknowledgement: Acknowledgement) -> Result<(), Rejection> {
        let mut retry = Retry::within(self.lock_duration());
        loop {
            let rejection = match self.send_once(acknowledgement.clone()).await.map_err(|error| rejection_of(&error)) {
                Err(rejection) if rejection.is_retriable() => rejection,
                outcome => return outcome,
            };
            if self.0.routes.is_gone(acknowledgement.partition.0) {
                return Err(rejection_with(ErrorCode::InvalidRecordState, "its topic has been deleted".to_owned()));
            }
            self.0.routes.mark_stale();
            if !retry.pause().await {
                return Err(rejection);
            }
        }
    }

    async fn send_once(&self, acknowledgement: Acknowledgement) -> Result<()> {
        let leader =
            self.0.routes.leader(acknowledgement.partition).ok_or(Rejection::from(ErrorCode::LeaderNotAvailable))?;
        self.0.leader(leader).acknowledge(acknowledgement).await
    }
}

/// The outcome of all acknowledgements in a request that has failed.
pub(super) fn rejection_of(error: &Error) -> Rejection {
    match error.rejection() {
        Some(rejection) => rejection.clone(),
        None if error.is_network_failure() => {
            rejection_with(ErrorCode::NetworkException, format!("no response: {error}"))
        }
        None => rejection_with(ErrorCode::UnknownServerError, error.to_string()),
    }
}

fn rejection_with(code: ErrorCode, message: String) -> Rejection {
    Rejection::of(code.code(), Some(&StrBytes::from_string(message))).expect("the code is an error")
}
