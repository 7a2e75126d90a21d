//! The memory limit of the process, and the sizes of buffers and caches under it. Like the allocator, all nodes of a process share it.

use std::sync::OnceLock;

/// The limit from which on everything has its full size.
const AMPLE_BYTES: u64 = 1 << 30;

/// Under a lower limit, nothing shrinks further.
pub const LIMIT_BYTES_MIN: u64 = 64 << 20;

static LIMIT: OnceLock<u64> = OnceLock::new();

/// Notes the limit, in bytes, before the settings are read. Only the first call counts.
pub fn set_limit(bytes: u64) {
    LIMIT.get_or_init(|| bytes);
}

/// The limit in bytes, if there is one.
pub fn limit() -> Option<u64> {
    LIMIT.get().copied()
}

/// The size of a buffer or cache that has `full_size` if memory is ample.
pub fn scaled(full_size: usize) -> usize {
    limit().map_or(full_size, |limit| scaled_to(full_size, limit))
}

/// The inverse of [`scaled`], for reading what a node with ample memory may have stored.
pub fn unscaled(size: usize) -> usize {
    size.saturating_mul((AMPLE_BYTES as usize).div_ceil(scaled(AMPLE_BYTES as usize)))
}

fn scaled_to(full_size: usize, limit: u64) -> usize {
    (full_size as u128 * u128::from(limit.clamp(LIMIT_BYTES_MIN, AMPLE_BYTES)) / u128::from(AMPLE_BYTES)) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_follow_a_limit_between_64_mib_and_1_gib() {
        assert_eq!([1, 64, 128, 1024, 65_536].map(|mib| scaled_to(128, mib << 20)), [8, 8, 16, 128, 128]);
    }
}
