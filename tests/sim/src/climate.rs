//! [`Climate`]: how slow the disks of a world are, and how far apart its hosts.

use std::time::Duration;

use ottla_base::Entropy;

use crate::options::Options;

/// The window of a connection over a distance, in bytes. TCP grows its own in the same way.
const DISTANT_WINDOW_BYTES: usize = 1 << 20;

/// The syncs and round trips that a transaction's timeout must cover: half a dozen requests, each of which is also replicated.
const TRANSACTION_DELAYS: u32 = 12;

/// The delays of a world that last for its whole run. The default is that of loopback with a fast disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Climate {
    /// The time of each sync.
    pub sync: Duration,
    /// The round trip between any two hosts.
    pub round_trip: Duration,
}

impl Climate {
    /// Draws syncs of up to 500 ms for seeds that end in 3, and round trips of up to 200 ms for those that end in 7. Every other one of the
    /// latter has both. The rest keep a mild climate, in which more happens between two faults.
    pub(crate) fn draw(seed: u64, entropy: &dyn Entropy) -> Climate {
        let one_of = |millis: [u64; 3]| Duration::from_millis(millis[entropy.below(3) as usize]);
        let mut climate = Climate::default();
        if seed % 10 == 3 || seed % 20 == 17 {
            climate.sync = one_of([100, 250, 500]);
        }
        if seed % 10 == 7 {
            climate.round_trip = one_of([70, 150, 200]);
        }
        climate
    }

    /// Gives a world this climate.
    pub fn apply(self, options: &mut Options) {
        options.node.sync_time = self.sync;
        if let Some(plan) = &mut options.transactions {
            plan.timeout = plan.timeout.max((self.sync + self.round_trip) * TRANSACTION_DELAYS);
        }
        if let Some(plan) = &mut options.queues {
            plan.allow_for(self.sync + self.round_trip);
        }
        if let Some(plan) = &mut options.stream {
            plan.allow_for(self.sync + self.round_trip);
        }
        if let Some(plan) = &mut options.registry {
            plan.allow_for(self.sync + self.round_trip);
        }
        if !self.round_trip.is_zero() {
            let one_way_ms = self.round_trip.as_millis() as u64 / 2;
            let network = &mut options.network;
            (network.latency_ms_min, network.latency_ms_max) = (one_way_ms * 9 / 10, one_way_ms);
            network.window_bytes = DISTANT_WINDOW_BYTES;
        }
    }
}
