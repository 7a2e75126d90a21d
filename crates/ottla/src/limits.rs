//! Checks the operating system's limits once at start, because a limit that is too low would otherwise show at a bad moment.

use std::mem::size_of;

use ottla_base::memory;

use crate::cgroup;

/// Number of open files below which a broker with many partitions and clients spends its time reopening files.
const OPEN_FILES_COMFORTABLE: u64 = 4096;

/// Memory, in bytes, that a forged array length in a Produce request of 100 MiB makes the codec reserve, without touching it, before the
/// missing bytes are noticed (ADR 0002).
const LARGEST_RESERVATION: usize = 16 << 30;

/// Sizes buffers and caches for the memory limit of the container, if there is one.
pub(crate) fn follow_memory_limit() {
    let Some(limit) = cgroup::memory_limit() else { return };
    memory::set_limit(limit);

    let limit_mib = limit >> 20;
    if limit < memory::LIMIT_BYTES_MIN {
        tracing::warn!(
            code = "memory-limit",
            limit_mib,
            "the memory limit is below 64 MiB; the node may be killed under load"
        );
    } else if memory::scaled(usize::MAX) < usize::MAX {
        tracing::info!(limit_mib, "reduced buffers and caches to fit the memory limit");
    }
}

/// Warns where limits are tight; `open_files` is the limit after it was raised.
pub(crate) fn warn_about_limits(open_files: u64) {
    if open_files < OPEN_FILES_COMFORTABLE {
        tracing::warn!(
            code = "open-files-limit",
            limit = open_files,
            "open files limit (ulimit -n) is low; connections and log segments share it"
        );
    }
    if !can_reserve(LARGEST_RESERVATION) {
        tracing::warn!(
            code = "virtual-memory-limit",
            "virtual memory is limited (ulimit -v, or vm.overcommit_memory=2); a malformed request can crash the process"
        );
    }
}

fn can_reserve(bytes: usize) -> bool {
    Vec::<u64>::new().try_reserve_exact(bytes / size_of::<u64>()).is_ok()
}
