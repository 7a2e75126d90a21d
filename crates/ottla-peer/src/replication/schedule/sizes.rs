//! [`FetchSizes`]: the bytes that a fetcher asks for, by the settings, its share of the memory, and the speed of the network.

use std::time::Duration;

use crate::replication::FetchSettings;

/// A partition that is behind gets up to this many times `replica.fetch.max.bytes`. It gets one response a round trip, so the default
/// alone would hold it to 50 MB/s at 20 ms.
const CATCH_UP_FACTOR: usize = 16;

/// A response that takes longer makes the next ones smaller, so that a slow network does not run into the timeout.
const SLOW: Duration = Duration::from_secs(4);
/// A response that takes less lets the next ones be larger again.
const QUICK: Duration = Duration::from_secs(2);
/// The size below which neither memory nor network take a response.
const RESPONSE_BYTES_MIN: usize = 256 << 10;

/// The limits of one fetcher's requests. A leader exceeds them only for a first batch that is larger.
#[derive(Debug)]
pub(super) struct FetchSizes {
    settings: FetchSettings,
    /// The memory for two responses in flight and the records that wait for workers.
    pub(super) memory_bytes: usize,
    /// The bytes that the network is expected to bring in time.
    network_bytes: usize,
}

impl FetchSizes {
    pub(super) fn new(settings: FetchSettings, memory_bytes: usize) -> FetchSizes {
        // A limit of zero would allow one batch per round trip for all partitions, and a leader takes it for a full disk.
        let or_default = |bytes, default| if bytes == 0 { default } else { bytes };
        let defaults = FetchSettings::KAFKA_DEFAULTS;
        let settings = FetchSettings {
            partition_bytes_max: or_default(settings.partition_bytes_max, defaults.partition_bytes_max),
            response_bytes_max: or_default(settings.response_bytes_max, defaults.response_bytes_max),
            ..settings
        };
        FetchSizes { settings, memory_bytes, network_bytes: settings.response_bytes_max }
    }

    /// The limit of a partition that keeps up.
    pub(super) fn partition_bytes(&self) -> usize {
        self.settings.partition_bytes_max
    }

    /// The limit of each of `behind` partitions that are catching up. They share one response: those that it leaves out come first in the
    /// next ones, before the partitions that producers wait for.
    pub(super) fn catch_up_bytes(&self, behind: usize, response_bytes: usize) -> usize {
        let usual = self.partition_bytes();
        (response_bytes / behind.max(1)).clamp(usual, usual.saturating_mul(CATCH_UP_FACTOR))
    }

    /// The limit of a response, while workers hold `held_bytes`.
    pub(super) fn response_bytes(&self, held_bytes: usize) -> usize {
        let possible = self.network_bytes.min(self.memory_bytes.saturating_sub(held_bytes) / 2);
        possible.max(RESPONSE_BYTES_MIN).min(self.settings.response_bytes_max)
    }

    /// Notes the time from a request to its response.
    pub(super) fn on_response(&mut self, took: Duration) {
        if took > SLOW {
            self.shrink(2);
        } else if took < QUICK {
            self.network_bytes = self.network_bytes.saturating_mul(2);
        }
    }

    /// Notes a lost connection, whose cause may be a response that took too long.
    pub(super) fn on_connection_lost(&mut self) {
        self.shrink(4);
    }

    fn shrink(&mut self, divisor: usize) {
        self.network_bytes = (self.response_bytes(0) / divisor).max(RESPONSE_BYTES_MIN);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn responses_fit_the_setting_and_the_free_memory() {
        let sizes = FetchSizes::new(FetchSettings::KAFKA_DEFAULTS, 32 * MIB);
        assert_eq!([0, 24, 32].map(|held| sizes.response_bytes(held * MIB)), [10 * MIB, 4 * MIB, RESPONSE_BYTES_MIN]);
        let settings = FetchSettings { partition_bytes_max: 0, response_bytes_max: 5, ..FetchSettings::KAFKA_DEFAULTS };
        let sizes = FetchSizes::new(settings, 32 * MIB);
        assert_eq!((sizes.partition_bytes(), sizes.response_bytes(0)), (MIB, 5));
    }

    #[test]
    fn partitions_that_catch_up_share_one_response() {
        let sizes = FetchSizes::new(FetchSettings::KAFKA_DEFAULTS, 32 * MIB);
        assert_eq!([1, 5, 100].map(|behind| sizes.catch_up_bytes(behind, 10 * MIB) / MIB), [10, 2, 1]);
        assert_eq!(sizes.catch_up_bytes(1, 100 * MIB), 16 * MIB);
    }

    #[test]
    fn responses_shrink_on_a_slow_network_and_grow_on_a_quick_one() {
        let mut sizes = FetchSizes::new(FetchSettings::KAFKA_DEFAULTS, 32 * MIB);
        sizes.on_connection_lost();
        let after = [5, 3, 1, 1, 1, 1, 5].map(|seconds| {
            sizes.on_response(Duration::from_secs(seconds));
            sizes.response_bytes(0) >> 10
        });
        assert_eq!(after, [1280, 1280, 2560, 5120, 10_240, 10_240, 5120]);
    }
}
