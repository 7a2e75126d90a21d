//! [`LogConfig`]: the settings of one partition's log. The caller resolves them; this crate reads no configuration.

use std::time::Duration;

/// The settings of one partition's log, named as Kafka names them. They may change while the log is open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// `segment.bytes`: a segment is rolled before it grows past this. At most `i32::MAX`, as positions are 32-bit in an index.
    pub segment_bytes: u32,
    /// `segment.ms`: a segment is rolled when its first batch is older than this.
    pub segment_ms: u64,
    /// `segment.jitter.ms`: a random time up to this, drawn for each segment, is subtracted from `segment_ms`.
    pub segment_jitter_ms: u64,
    /// `segment.index.bytes`: a segment is rolled when one of its indexes would grow past this.
    pub segment_index_bytes: u32,
    /// `index.interval.bytes`: the least number of bytes of batches between two index entries.
    pub index_interval_bytes: u32,
    /// True if `cleanup.policy` contains `delete`: retention by time and size applies.
    pub delete_old_segments: bool,
    /// `retention.ms`: segments whose newest record is older than this are deleted. `None` keeps them for ever.
    pub retention_ms: Option<u64>,
    /// `retention.bytes`: the oldest inactive segments are deleted as long as the rest holds at least this much. `None` sets no limit.
    pub retention_bytes: Option<u64>,
    /// `file.delete.delay.ms`: the files of a deleted segment are kept for this long, for readers that still use them.
    pub file_delete_delay: Duration,
    /// `producer.id.expiration.ms`: the state of a producer that has appended nothing for this long is removed.
    pub producer_id_expiration_ms: u64,
    /// The settings of compaction, if `cleanup.policy` contains `compact`.
    pub compaction: Option<CompactionConfig>,
    /// True if a segment that is mostly below the log start offset is rewritten without that part. Streams need it:
    /// they have no retention that would delete the rest.
    pub rewrites_trimmed: bool,
    /// True if a follower saves the records that a new leader has deleted already.
    pub saves_deleted_head: bool,
    /// The limits beyond which segments are evicted, if the log may evict any.
    pub local_retention: Option<Retention>,
}

/// Limits of a log, as `retention.ms` and `retention.bytes` are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// The age of a segment's newest record.
    pub ms: Option<u64>,
    /// The size of the later segments.
    pub bytes: Option<u64>,
}

/// The settings of a compacted log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionConfig {
    /// `min.cleanable.dirty.ratio`, in millionths: the share of the closed segments that must be uncompacted for a compaction to begin.
    pub dirty_ppm_min: u32,
    /// `min.compaction.lag.ms`: segments with a younger record are left alone.
    pub lag_ms_min: u64,
    /// `max.compaction.lag.ms`: an uncompacted record of this age begins a compaction, also in the active segment.
    pub lag_ms_max: u64,
    /// `delete.retention.ms`: the time that a tombstone stays after its first compaction.
    pub delete_retention_ms: u64,
}

impl LogConfig {
    /// The limits beyond which records are deleted.
    pub fn retention(&self) -> Retention {
        let limits = Retention { ms: self.retention_ms, bytes: self.retention_bytes };
        if self.delete_old_segments { limits } else { Retention::default() }
    }

    /// The most entries that a segment's offset index may have.
    pub(crate) fn offset_index_entries_max(&self) -> u32 {
        self.segment_index_bytes / crate::index::OFFSET_ENTRY_LEN as u32
    }

    /// The most entries that a segment's time index may have.
    pub(crate) fn time_index_entries_max(&self) -> u32 {
        self.segment_index_bytes / crate::index::TIME_ENTRY_LEN as u32
    }
}

impl Default for LogConfig {
    /// Kafka's defaults.
    fn default() -> LogConfig {
        const DAY_MS: u64 = 24 * 60 * 60 * 1000;
        LogConfig {
            segment_bytes: 1 << 30,
            segment_ms: 7 * DAY_MS,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            delete_old_segments: true,
            retention_ms: Some(7 * DAY_MS),
            retention_bytes: None,
            file_delete_delay: Duration::from_secs(60),
            producer_id_expiration_ms: DAY_MS,
            compaction: None,
            rewrites_trimmed: false,
            saves_deleted_head: false,
            local_retention: None,
        }
    }
}
