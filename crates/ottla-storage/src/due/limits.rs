//! The sizes in a due index. This crate's own tests use tiny ones, so that short histories reach them all.

const fn size(real: usize, in_tests: usize) -> usize {
    if cfg!(test) { in_tests } else { real }
}

/// The entries in a page of a run. **It is part of the stored format.**
pub(super) const PAGE_ENTRIES: usize = size(256, 3);

/// The pages of each list of a run that stay in memory.
pub(super) const CACHED_PAGES_MAX: usize = size(4, 2);

/// The entries at which the tail becomes a run. A delayed record has two.
pub(super) const TAIL_ENTRIES: usize = size(16_384, 10);

/// The bytes of the log at which the tail becomes a run. A restart reads about this much again.
pub(super) const TAIL_LOG_BYTES: usize = size(4 << 20, 1500);

/// The entries at which a tail stops growing if the disk is too full for its run.
pub(super) const TAIL_ENTRIES_MAX: usize = size(1 << 20, 200);

/// The most entries of a merged run. It takes about 16 MiB, whose sync does not delay producers for long.
pub(super) const RUN_ENTRIES_MAX: usize = size(1 << 20, 150);

/// The bytes of a new run that gather in memory for one write.
pub(super) const WRITE_BYTES: usize = size(256 << 10, 300);

/// The bytes of the log that one step reads, apart from a batch that is larger.
pub(super) const STEP_BYTES: usize = size(1 << 20, 400);

/// The number of records with a unique id that later ones are compared with.
pub(super) const UNIQUE_IDS_MAX: usize = size(1_000_000, 12);

/// The bytes that compaction may remove from a log, beyond three quarters of it, before its index is rebuilt.
pub(super) const COMPACTED_BYTES_MIN: usize = size(64 << 20, 1000);
