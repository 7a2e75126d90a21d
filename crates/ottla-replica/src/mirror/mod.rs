//! A partition that a mirror fills: its leader appends batches of another cluster, at their own offsets.
//!
//! ```text
//!   log:  | the source's batches, in our leader epochs | abort markers | producer reset | batches of clients
//!                                                      ▲ stop epoch                     ▲ writable from
//! ```
//!
//! `append.rs` copies, and `ending.rs` writes the markers. Followers need to know nothing of either. `promoted.rs` has what remains.

mod append;
mod ending;
pub(crate) mod promoted;
#[cfg(test)]
mod tests;

use std::sync::atomic::Ordering;

use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_storage::Log;

pub use append::MirrorPosition;
pub use ending::MirrorEnd;

use crate::partition::{ReplicaRole, State};
use crate::{Error, Partition};

/// The one kind of writer that a partition has at a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Writer {
    /// Clients, and the broker on their behalf.
    #[default]
    Clients,
    /// A mirror.
    Mirror,
    /// The promotion of a mirrored partition.
    Promotion {
        /// The first leader epoch without mirrored records.
        stop_epoch: LeaderEpoch,
    },
    /// Clients, after a promotion.
    Promoted {
        /// The first leader epoch without mirrored records.
        stop_epoch: LeaderEpoch,
        /// The offset after the last mirrored record.
        mirrored_end: Offset,
        /// The offset after the producer reset.
        writable_from: Offset,
        /// The mirror's `--keep`.
        keep_ms: Option<u64>,
    },
}

impl Writer {
    /// Errors: `Mirrored`, and `NotLeader` during a promotion: other brokers may know of its end, so clients must retry.
    #[inline]
    pub(crate) fn admit_client(self) -> Result<(), Error> {
        match self {
            Writer::Clients | Writer::Promoted { .. } => Ok(()),
            Writer::Mirror => Err(Error::Mirrored),
            Writer::Promotion { .. } => Err(Error::NotLeader),
        }
    }

    /// True if the partition is promoted, but its log ends before the producer reset. An unclean election, or a power
    /// cut with `write.caching`, has then taken that away.
    #[inline]
    pub(crate) fn lacks_producer_reset(self, log: &Log) -> bool {
        let Writer::Promoted { stop_epoch, writable_from, .. } = self else { return false };
        let end = log.log_end_offset();
        end < writable_from || log.epoch_at(end + -1).is_some_and(|epoch| epoch < stop_epoch)
    }
}

impl Partition {
    /// True if a mirror has created the partition, and it is not promoted yet. Takes no lock.
    #[inline]
    pub fn is_mirrored(&self) -> bool {
        self.is_mirrored.load(Ordering::Acquire)
    }

    /// Lets a mirrored replica compact its records below `end` as of the time `at`, after which the source still had its settings.
    /// Blocks.
    pub fn confirm_policy(&self, end: Offset, at: Timestamp) {
        self.lock().confirmed_policy = Some((end, at));
    }

    /// Checks that clients may change the records, before work that precedes an append. Errors: `Mirrored`, and
    /// `NotLeader` during a promotion or on a follower of a mirrored partition.
    #[inline]
    pub fn check_writable(&self) -> Result<(), Error> {
        if !self.is_mirrored() {
            return Ok(());
        }
        self.lock().leader().ok_or(Error::NotLeader)?.assignment().writer.admit_client()
    }
}

impl State {
    /// The offset from which on retention must keep the records, because the mirror's source may still have them.
    pub(crate) fn kept_for_mirror(&self) -> Offset {
        let ReplicaRole::Lead(leader) = &self.replica_role else { return Offset::MAX };
        match leader.assignment().writer {
            Writer::Mirror | Writer::Promotion { .. } => self.source_log_start,
            Writer::Clients | Writer::Promoted { .. } => Offset::MAX,
        }
    }
}
