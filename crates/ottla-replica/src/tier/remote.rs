//! Reads of the records that are only in the bucket. None of them waits: a miss begins a download, and the caller tries again.

use std::ops::Range;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset, Timestamp, Wait};
use ottla_storage::{AbortedTxn, EvictedRecords, LogReader, Read, ReadRequest, RecordLocation, TimestampOffset};

use crate::{Error, Isolation, Partition};

/// The broker's access to the bucket, once it has one. It is weak, because the service holds the partitions.
pub(crate) type RemoteHook = OnceLock<Weak<dyn RemoteLogs>>;

/// The records of tiered partitions in the bucket. Errors of all methods: `Downloading`, `LostFromBucket`, `BucketUnavailable`.
pub trait RemoteLogs: Send + Sync {
    /// Like [`LogReader::read_with_aborted`]. A result without batches that ends above `request.from` has passed a gap.
    fn read(
        &self,
        partition: &Partition,
        request: &ReadRequest,
        isolation: Isolation,
    ) -> Result<(Read, Vec<AbortedTxn>), Error>;

    /// The record within `offsets` that `search` asks for, if there is one. It may decompress batches.
    fn find(
        &self,
        partition: &Partition,
        offsets: Range<Offset>,
        search: TimeSearch,
    ) -> Result<Option<TimestampOffset>, Error>;

    /// The end of the segments that are evicted or were copied for that, and the epoch of the last one; `None` if there are none.
    fn copied_end(&self, partition: &Partition) -> Result<Option<(Offset, Option<LeaderEpoch>)>, Error>;

    /// Estimates the time of the first of the evicted `offsets`, and the size of them all, from what this broker knows already.
    fn estimate(&self, partition: &Partition, offsets: Range<Offset>) -> Option<RecordLocation>;

    /// A wait that ends with the next download, whichever that is.
    fn progress(&self) -> Wait;
}

/// A search for a record by its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeSearch {
    /// The first record with this timestamp or a later one.
    First(Timestamp),
    /// The first record with the largest timestamp, if that is at least this one.
    Largest(Timestamp),
}

impl Partition {
    /// A wait after which a call that has failed with `Downloading` may succeed. The caller takes it before that call, and sets a
    /// deadline. `None` if this broker has no bucket.
    pub fn wait_for_download(&self) -> Option<Wait> {
        Some(self.remote().ok()?.progress())
    }

    pub(crate) fn remote(&self) -> Result<Arc<dyn RemoteLogs>, Error> {
        let remote = self.tier.remote.get().and_then(|hook| hook.get()?.upgrade());
        remote.ok_or_else(|| Error::BucketUnavailable("this broker has no bucket.url".to_owned()))
    }

    /// Reads from `log`, or from the bucket if the records were evicted.
    #[inline]
    pub(crate) fn read_any_tier(
        &self,
        log: &LogReader,
        mut request: ReadRequest,
        isolation: Isolation,
    ) -> Result<(Read, Vec<AbortedTxn>), Error> {
        loop {
            let local = match isolation {
                Isolation::ReadUncommitted => log.read(request).map(|read| (read, Vec::new())),
                Isolation::ReadCommitted => log.read_with_aborted(request),
            };
            let error = match local {
                Ok(read) => return Ok(read),
                Err(error) => error,
            };

            let evicted = self.evicted_offsets();
            if !evicted.contains(&request.from) {
                return Err(self.on_read_error(request.from, error));
            }
            let of_bucket = ReadRequest { up_to: request.up_to.min(evicted.end), ..request };
            let (read, aborted) = self.remote()?.read(self, &of_bucket, isolation)?;
            if !read.bytes.is_empty() || read.end_offset == request.from {
                return Ok((read, aborted));
            }
            request.from = read.end_offset;
        }
    }

    /// Searches the records below `end` in both tiers. Blocks.
    pub(crate) fn search_all_tiers(&self, search: TimeSearch, end: Offset) -> Result<Option<TimestampOffset>, Error> {
        loop {
            let evicted = self.evicted_offsets();
            let in_bucket = |search| match evicted.start..evicted.end.min(end) {
                offsets if offsets.is_empty() => Ok(None),
                offsets => self.remote()?.find(self, offsets, search),
            };
            let found = match search {
                TimeSearch::First(timestamp) => match in_bucket(search)? {
                    None => self.log().offset_for_timestamp(timestamp, end)?,
                    found => found,
                },
                TimeSearch::Largest(least) => {
                    let local = self.log().offset_of_max_timestamp(end)?;
                    in_bucket(TimeSearch::Largest(local.map_or(least, |local| local.timestamp)))?.or(local)
                }
            };

            // An eviction meanwhile has hidden records from both searches.
            let now_evicted = self.evicted_offsets();
            if now_evicted.is_empty() || now_evicted.end == evicted.end {
                return Ok(found);
            }
        }
    }
}

impl EvictedRecords for Partition {
    fn start(&self) -> Offset {
        self.log_start_offset()
    }

    fn read(&self, request: ReadRequest) -> Option<Read> {
        match self.read_any_tier(self.log(), request, Isolation::ReadUncommitted) {
            Ok((read, _)) => Some(read),
            Err(Error::LostFromBucket(_)) => Some(Read {
                bytes: Bytes::new(),
                base_offset: request.from,
                end_offset: request.from,
                is_hollow: false,
            }),
            Err(_) => None,
        }
    }
}
