//! Lookups of offsets: by timestamp, at the ends of the log, and at the end of a leader epoch. Consumers need them before they read.

use ottla_base::{LeaderEpoch, Offset, Timestamp};

use crate::{Error, Isolation, Partition, TimeSearch};

/// The kind of offset to look up (ListOffsets).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetLookup {
    /// The first offset of the log.
    Earliest,
    /// The end of the records that the reader may see: high watermark or last stable offset.
    Latest,
    /// The offset of the first record with the largest timestamp (KIP-734).
    MaxTimestamp,
    /// The offset of the first record with this timestamp or a later one.
    AtOrAfter(Timestamp),
    /// The first offset on the leader's disk (KIP-405).
    EarliestLocal,
    /// The last offset that the bucket can serve (KIP-1005).
    LatestTiered,
    /// The offset after that, if the reader may see a record there (KIP-1023).
    EarliestPendingUpload,
}

impl OffsetLookup {
    /// True if the lookup may need the disk or the bucket.
    pub fn may_block(self) -> bool {
        match self {
            OffsetLookup::Earliest | OffsetLookup::EarliestLocal | OffsetLookup::Latest => false,
            OffsetLookup::MaxTimestamp
            | OffsetLookup::AtOrAfter(_)
            | OffsetLookup::LatestTiered
            | OffsetLookup::EarliestPendingUpload => true,
        }
    }
}

/// The result of a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FoundOffset {
    /// The offset.
    pub offset: Offset,
    /// The timestamp of the record at this offset; [`Timestamp::NONE`] for the ends of the log.
    pub timestamp: Timestamp,
    /// The leader epoch of the record at this offset, if the log knows it.
    pub leader_epoch: Option<LeaderEpoch>,
}

impl Partition {
    /// Looks up an offset among the records that the reader may see. `None` if no record has a timestamp late enough, or none has any.
    ///
    /// Errors: `NotLeader`, `Deleted`, `DirectoryOffline`, `FencedLeaderEpoch`, `UnknownLeaderEpoch`, those of a read, and
    /// `OffsetNotAvailable`: a new leader may not know yet how far consumers have read from its predecessor, and its answer could send them
    /// back. Source: Kafka `Partition.fetchOffsetForTimestamp`.
    pub fn find_offset(
        &self,
        lookup: OffsetLookup,
        isolation: Isolation,
        leader_epoch: Option<LeaderEpoch>,
    ) -> Result<Option<FoundOffset>, Error> {
        let current = self.check_leader_epoch(leader_epoch)?;
        let end = self.visible_end(isolation);
        let found = match lookup {
            OffsetLookup::Earliest => return Ok(Some(self.bound_at(self.log_start_offset()))),
            OffsetLookup::EarliestLocal => return Ok(Some(self.bound_at(self.log().local_start().offset()))),
            OffsetLookup::LatestTiered => {
                let last =
                    |(end, leader_epoch)| FoundOffset { offset: end + -1, timestamp: Timestamp::NONE, leader_epoch };
                return Ok(self.copied_end()?.map(last));
            }
            OffsetLookup::EarliestPendingUpload
                if self.recorded_start().is_none() && !self.config().tiering.is_requested =>
            {
                return Ok(None);
            }
            OffsetLookup::EarliestPendingUpload => {
                let first = self.copied_end()?.map_or(self.log_start_offset(), |(end, _)| end);
                return Ok((first < end).then(|| self.bound_at(first)));
            }
            OffsetLookup::Latest => {
                self.check_offsets_are_available(current)?;
                return Ok(Some(FoundOffset { offset: end, timestamp: Timestamp::NONE, leader_epoch: Some(current) }));
            }
            OffsetLookup::MaxTimestamp => self.search_all_tiers(TimeSearch::Largest(Timestamp(0)), end)?,
            OffsetLookup::AtOrAfter(timestamp) => self.search_all_tiers(TimeSearch::First(timestamp), end)?,
        };
        if found.is_none() {
            self.check_offsets_are_available(current)?;
        }
        Ok(found.map(|found| FoundOffset {
            offset: found.offset,
            timestamp: found.timestamp,
            leader_epoch: Some(found.leader_epoch),
        }))
    }

    /// The largest leader epoch in the log that is at most `requested`, and the offset at which it ends (KIP-101, KIP-320); `None` if the
    /// log has none. `leader_epoch` is the current epoch as the caller knows it.
    ///
    /// Errors: `NotLeader`, `Deleted`, `DirectoryOffline`, `FencedLeaderEpoch`, `UnknownLeaderEpoch`.
    pub fn end_offset_for_epoch(
        &self,
        requested: LeaderEpoch,
        leader_epoch: Option<LeaderEpoch>,
    ) -> Result<Option<(LeaderEpoch, Offset)>, Error> {
        self.check_leader_epoch(leader_epoch)?;
        Ok(self.with_log(|log| log.end_offset_for_epoch(requested)))
    }

    fn bound_at(&self, offset: Offset) -> FoundOffset {
        FoundOffset { offset, timestamp: Timestamp::NONE, leader_epoch: self.with_log(|log| log.epoch_at(offset)) }
    }

    fn copied_end(&self) -> Result<Option<(Offset, Option<LeaderEpoch>)>, Error> {
        if self.recorded_start().is_some() { self.remote()?.copied_end(self) } else { Ok(None) }
    }

    /// Checks that the high watermark has reached the start of the current leader epoch. Before that, consumers may have read records above
    /// it from the previous leader.
    fn check_offsets_are_available(&self, current: LeaderEpoch) -> Result<(), Error> {
        let predecessor = LeaderEpoch(current.0 - 1);
        let Some((_, epoch_start)) = self.with_log(|log| log.end_offset_for_epoch(predecessor)) else {
            return Ok(());
        };
        let high_watermark = self.high_watermark();
        if high_watermark < epoch_start {
            return Err(Error::OffsetNotAvailable { high_watermark, epoch_start });
        }
        Ok(())
    }
}
