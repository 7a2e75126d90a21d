//! The parts of a scripted broker that all tests share.

use ottla_net::transport::SimOptions;
use ottla_net::{ConnectionInfo, Frame, Service, ServiceOutcome};

pub(crate) const PORT: u16 = 9092;

/// A broker that is one function.
pub(crate) struct FnService<F>(pub(crate) F);

impl<F: Fn(Frame) -> ServiceOutcome + Send + Sync> Service for FnService<F> {
    fn call(&self, _: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        (self.0)(frame)
    }
}

/// A network with a constant latency.
pub(crate) fn steady() -> SimOptions {
    SimOptions { latency_ms_min: 1, latency_ms_max: 1, torn_one_in: 0, ..SimOptions::default() }
}
