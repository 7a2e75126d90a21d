//! [`DescriptorShares`]: divides the limit on open files, so that neither segments nor connections can take the descriptors of the other.
//!
//! ```text
//!   |<────────────────────────── 7/8 ──────────────────────────>|<──── 1/16 ───>|<─ 1/32 ─>|<─ 1/32 ─>|
//!   | segments: half of all, at most 4,096 |     connections    | more segments |  brokers | the rest |
//! ```

/// The most descriptors that segments take from the part that they share with connections.
const SHARED_SEGMENTS_MAX: usize = 4096;

/// The most open segments. Each may have a memory map, and a process that has used up `vm.max_map_count`, 65,530 by default, cannot
/// allocate memory.
const SEGMENTS_MAX: usize = 32_768;

/// The smallest limit on connections, however few descriptors there are.
const CONNECTIONS_MIN: usize = 64;

/// The bounds of the limit on HTTP connections.
const HTTP_MIN: usize = 32;
const HTTP_MAX: usize = 2048;

/// The most connections of the schema registry's REST listener.
const REGISTRY_MAX: usize = 16_384;

/// The number of file descriptors for each purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DescriptorShares {
    /// Open segments, with one descriptor each.
    pub(crate) segments: usize,
    /// Connections of clients.
    pub(crate) connections: usize,
    /// Connections of other brokers, on top of those of clients.
    pub(crate) brokers: usize,
    /// Connections of the console and the HTTP API, which are half of the rest.
    pub(crate) http: usize,
}

impl DescriptorShares {
    /// The shares in a process that may have `open_files_max` files open.
    pub(crate) fn of(open_files_max: u64) -> DescriptorShares {
        let all = usize::try_from(open_files_max).unwrap_or(usize::MAX);
        let half = (all / 2).max(1);
        DescriptorShares {
            segments: half.min(SHARED_SEGMENTS_MAX + all / 16).min(SEGMENTS_MAX),
            connections: (all / 8 * 7).saturating_sub(half.min(SHARED_SEGMENTS_MAX)).max(CONNECTIONS_MIN),
            brokers: all / 32,
            http: (all / 64).clamp(HTTP_MIN, HTTP_MAX),
        }
    }

    /// The part of `connections` that a node with `registry.listeners` keeps for them.
    pub(crate) fn registry(&self) -> usize {
        (self.connections / 4).min(REGISTRY_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_segments_grow_with_the_limit() {
        let segments = [0, 200, 8192, 16_384, 100_000, 1 << 20, u64::MAX].map(|all| DescriptorShares::of(all).segments);
        assert_eq!(segments, [1, 100, 4096, 5120, 10_346, 32_768, 32_768]);
    }

    #[test]
    fn the_shares_leave_descriptors_for_everything_else() {
        for all in (256..2 << 20).step_by(97) {
            let DescriptorShares { segments, connections, brokers, http } = DescriptorShares::of(all as u64);
            assert!(segments + connections + brokers + all / 32 <= all, "of {all}");
            assert!(http <= (all / 64).max(HTTP_MIN), "of {all}");
        }
    }
}
