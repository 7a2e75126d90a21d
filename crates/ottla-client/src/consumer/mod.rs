//! Consumers: [`Fetcher`] reads partitions that the caller chooses, [`GroupConsumer`] those that a group assigns to it, and
//! [`ShareConsumer`] takes single records.

mod cursor;
mod fetcher;
mod group;
mod isolation;
mod request;
mod share;

use ottla_base::CollectMap as _;

pub use self::fetcher::Fetcher;
pub use self::group::{Election, GroupConsumer};
pub use self::isolation::{AbortedTransactions, Isolation};
pub use self::request::SessionlessFetch;
pub use self::share::{
    AcknowledgeType, Acknowledger, AcquiredRecord, Exchanged, JobClient, JobVerdict, RecordId, ShareConsumer, Take,
};
use crate::offsets::{self, Offsets, Position};
use crate::{ClusterClient, Result};

/// The options of a [`Fetcher`] or a [`GroupConsumer`].
#[derive(Debug, Clone, Copy)]
pub struct ConsumerOptions {
    /// The offset at which reading starts. In a group it applies to partitions without a committed offset, like `auto.offset.reset`.
    pub start: StartOffset,
    /// If true, each partition is read only up to the end that it had when the consumer first got it.
    pub stop_at_end: bool,
    /// Kafka's `isolation.level`.
    pub isolation: Isolation,
    /// Called for each event that the user of the consumer may want to know of.
    pub on_event: fn(ConsumerEvent),
}

/// The offset at which a consumer starts in each partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartOffset {
    /// A position that the leader looks up.
    Position(Position),
    /// This offset. If it is out of range, it is reset to the nearest end of the log.
    Offset(i64),
}

/// An event after which a consumer continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsumerEvent {
    /// A position was out of range, because records were deleted or the log was truncated.
    OffsetReset {
        /// The partition.
        partition: i32,
        /// The position that was out of range.
        from: i64,
        /// The new position: `log_start_offset` or `high_watermark`, whichever is nearer.
        to: i64,
        /// The first offset of the log.
        log_start_offset: i64,
        /// The end of the log.
        high_watermark: i64,
    },
    /// An unclean election has removed records before the position. The consumer goes back to read those that take their offsets.
    LogTruncated {
        /// The partition.
        partition: i32,
        /// The old position.
        from: i64,
        /// The new position.
        to: i64,
    },
    /// Reading could not start in a partition within the client's timeout. The consumer reads the others, and retries.
    PartitionUnavailable {
        /// The partition.
        partition: i32,
    },
    /// An open transaction has pending offsets of the group, and the member has been waiting for it for a while.
    WaitingForTransaction,
    /// The coordinator rejected a commit because the group had rebalanced. The records since the last commit will be delivered again.
    CommitLost,
}

impl Default for ConsumerOptions {
    fn default() -> ConsumerOptions {
        let start = StartOffset::Position(Position::Beginning);
        ConsumerOptions { start, stop_at_end: false, isolation: Isolation::ReadUncommitted, on_event: |_| () }
    }
}

impl ConsumerOptions {
    /// The start offset in each of `partitions`. With `read_committed`, the end lies before the records of open transactions, which may
    /// yet be committed.
    async fn start_offsets(&self, cluster: &ClusterClient, topic: &str, partitions: &[i32]) -> Result<Offsets> {
        let position = match self.start {
            StartOffset::Offset(offset) => {
                return Ok(partitions.iter().map(|partition| (*partition, offset)).collect_map());
            }
            StartOffset::Position(position) => position,
        };
        let stable_ends = match (self.isolation, position) {
            (Isolation::ReadCommitted, Position::End | Position::Time(_)) => {
                self.end_offsets(cluster, topic, partitions).await?
            }
            _ => Offsets::new(),
        };
        let mut starts = offsets::find(cluster, topic, partitions, position).await?;
        for (partition, end) in stable_ends {
            starts.entry(partition).and_modify(|start| *start = end.min(*start));
        }
        Ok(starts)
    }

    /// The offset up to which each of `partitions` can be read now.
    async fn end_offsets(&self, cluster: &ClusterClient, topic: &str, partitions: &[i32]) -> Result<Offsets> {
        offsets::find(cluster, topic, partitions, self.isolation.end()).await
    }
}
