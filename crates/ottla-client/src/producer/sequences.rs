//! [`Sequences`]: the producer ids and sequence numbers that make retries idempotent (KIP-98).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use ottla_base::{ProducerEpoch, ProducerId};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{self as wire, InitProducerIdRequest};
use ottla_records::increment_sequence;

use super::batch::ProducerIdAndEpoch;
use crate::retry::retrying;
use crate::{ClusterClient, Rejection, Result};

/// The versions that need no transaction.
const INIT_PRODUCER_ID_VERSIONS: RangeInclusive<i16> = 0..=4;

/// The state of an idempotent producer in each partition.
#[derive(Debug)]
pub(super) struct Sequences {
    initial: ProducerIdAndEpoch,
    /// The producer id and next sequence of each partition that no longer has `initial` and 0.
    next: BTreeMap<i32, (ProducerIdAndEpoch, i32)>,
    /// Partitions whose next sequence is unknown, because a failed batch may have been written. If it was, the broker would take the next
    /// batch for its duplicate.
    unknown: BTreeSet<i32>,
}

impl Sequences {
    /// Gets a producer id from the cluster.
    pub(super) async fn init(cluster: &ClusterClient) -> Result<Sequences> {
        let initial = retrying(cluster.timeout(), || init_producer_id(cluster)).await?;
        Ok(Sequences { initial, next: BTreeMap::new(), unknown: BTreeSet::new() })
    }

    /// The producer id and base sequence of the next batch for `partition`.
    pub(super) fn next(&self, partition: i32) -> (ProducerIdAndEpoch, i32) {
        self.next.get(&partition).copied().unwrap_or((self.initial, 0))
    }

    pub(super) fn on_written(&mut self, partition: i32, record_count: usize) {
        let (producer, sequence) = self.next(partition);
        let record_count = i32::try_from(record_count).expect("a batch counts records in 32 bits");
        self.next.insert(partition, (producer, increment_sequence(sequence, record_count)));
    }

    /// Notes that the broker may expect another sequence, as after a failed batch that may have been written.
    pub(super) fn forget(&mut self, partition: i32) {
        self.unknown.insert(partition);
    }

    /// Returns true if `partition` needs a [`reset`](Self::reset) before its next batch.
    pub(super) fn is_unknown(&self, partition: i32) -> bool {
        self.unknown.contains(&partition)
    }

    /// Gives `partitions` a new producer id, whose sequences begin at 0.
    pub(super) fn reset(&mut self, partitions: &[i32], producer: ProducerIdAndEpoch) {
        for partition in partitions {
            self.next.insert(*partition, (producer, 0));
            self.unknown.remove(partition);
        }
    }
}

/// Gets a new producer id. A repeated request only leaves an id unused.
pub(super) async fn init_producer_id(cluster: &ClusterClient) -> Result<ProducerIdAndEpoch> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_transaction_timeout_ms(cluster.timeout_ms())
        .with_producer_id(wire::ProducerId(-1))
        .with_producer_epoch(-1);
    let response = cluster.look_up(INIT_PRODUCER_ID_VERSIONS, &request).await?;
    // The code names the cluster, but the right to write to any topic would suffice.
    let is_unauthorized = response.error_code == ErrorCode::ClusterAuthorizationFailed.code();
    let message = is_unauthorized.then(|| "the ACLs allow this user to write to no topic".into());
    Rejection::check(response.error_code, message.as_ref())?;
    Ok(ProducerIdAndEpoch { id: ProducerId(response.producer_id.0), epoch: ProducerEpoch(response.producer_epoch) })
}
