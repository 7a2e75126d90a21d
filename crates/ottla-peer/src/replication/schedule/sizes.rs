//! [`FetchSizes`]: the bytes that a fetcher asks for, by the settings, its share of the memory, and the speed of the network.

use std::time::Duration;

use crate::replication::FetchSettings;

/// A partition that is behind gets this many times `replica.fetch.max.bytes`. It gets one response for each round trip, so the default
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
        FetchSizes { settings, memory_bytes, network_bytes: settings.response_bytes_max }
    }

    /// The limit of one partition. It is never zero, which a leader takes for a full disk.
    pub(super) fn partition_bytes(&self, is_behind: bool) -> usize {
        self.settings.partition_bytes_max.saturating_mul(if is_behind { CATCH_UP_FACTOR } else { 1 }).max(1)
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
        assert_eq!((sizes.partition_bytes(false), sizes.response_bytes(0)), (1, 5));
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
