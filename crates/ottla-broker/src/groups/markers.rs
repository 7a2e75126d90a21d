//! Transactions in a shard of groups: their offsets, and the markers that end them.
//!
//! Both are appended under the shard's lock. So the shard applies them in the order of the log, and no marker can come
//! between the check that a transaction is open and the append of its offsets, which would then be pending for ever.

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, ProducerId};
use ottla_coordinator::{CommitOffsets, ItemResults, Producer};
use ottla_protocol::ErrorCode;
use ottla_records::TransactionResult;
use ottla_replica::TransactionGuard;

use super::hosted::HostedShard;
use crate::Coordinators;
use crate::coordinators::{Query, Unacknowledged};
use crate::error::Failure;

impl HostedShard {
    /// Commits offsets in the transaction of `producer`, which must be open in the shard's partition, or begin under
    /// `guard`.
    pub fn commit_in_transaction(
        &self,
        request: &CommitOffsets,
        producer: Producer,
        guard: Option<&TransactionGuard>,
    ) -> Query<ItemResults> {
        let partition = &self.leadership().partition;
        let committed = self.operate(|coordinator, now| {
            partition
                .check_transaction(producer.id, producer.epoch, guard)
                .map_err(|error| Failure::from(error).code)?;
            let outcome = coordinator.shard.commit_in_transaction(request, producer, now);
            Ok(Unacknowledged::new(outcome.response, outcome.wait_for))
        });
        Query::new(self.leadership(), committed.and_then(|committed| committed))
    }
}

/// Has `append` write the marker that ends the transaction of `producer_id`, and commits or drops the transaction's
/// offsets.
///
/// `append` must fail unless the partition is led in the epoch that it is given, and returns the offset after the
/// marker. So does this function; the caller waits for the high watermark, as in any other partition.
///
/// Errors, after which nothing is written: those of `append`; NOT_LEADER_OR_FOLLOWER if the shard is not here or is
/// still being loaded.
pub fn write_marker(
    coordinators: &Coordinators,
    index: PartitionIndex,
    producer_id: ProducerId,
    result: TransactionResult,
    append: impl FnOnce(LeaderEpoch) -> Result<Offset, ErrorCode>,
) -> Result<Offset, ErrorCode> {
    let shard = coordinators.groups.of_partition(index);
    let ended = shard.and_then(|shard| shard.execute(|shard, _| shard.end_transaction(producer_id, result, append)));
    ended.map_err(|_| ErrorCode::NotLeaderOrFollower)?.into_inner()
}
