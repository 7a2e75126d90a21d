//! [`Link`]: one direction between two simulated hosts.

use std::time::Duration;

use crate::timer::Instant;

/// The fault that a direction gets by [`super::SimNetwork::break_after`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkFault {
    /// The direction is cut, as by [`super::SimNetwork::cut`].
    Cut,
    /// The connections between the two hosts are reset.
    Reset,
}

/// The state of one direction between two hosts. The default has no faults.
#[derive(Debug, Default)]
pub(super) struct Link {
    pub(super) cut: bool,
    pub(super) refuses: bool,
    pub(super) bytes_per_ms: Option<u64>,
    /// The number of bytes that still pass, and the fault that follows them.
    breaking: Option<(usize, LinkFault)>,
    /// The time at which a link with a limited rate has transmitted the last byte sent.
    busy_until: Option<Instant>,
}

impl Link {
    pub(super) fn break_after(&mut self, bytes: usize, fault: LinkFault) {
        self.breaking = Some((bytes, fault));
    }

    /// Transmits a write of `bytes` bytes. Returns the number that pass before the direction breaks, and the fault if it breaks.
    pub(super) fn let_through(&mut self, bytes: usize) -> (usize, Option<LinkFault>) {
        match &mut self.breaking {
            Some((left, _)) if *left > bytes => {
                *left -= bytes;
                (bytes, None)
            }
            Some((left, fault)) => {
                let (through, fault) = (*left, *fault);
                self.breaking = None;
                (through, Some(fault))
            }
            None => (bytes, None),
        }
    }

    /// The time, besides the latency, that `bytes` bytes sent at `now` take because of the limited rate.
    pub(super) fn queueing(&mut self, bytes: usize, now: Instant) -> Duration {
        let Some(rate) = self.bytes_per_ms else { return Duration::ZERO };
        let begin = self.busy_until.map_or(now, |busy_until| busy_until.max(now));
        let end = begin + Duration::from_millis((bytes as u64).div_ceil(rate.max(1)));
        self.busy_until = Some(end);
        end - now
    }
}
