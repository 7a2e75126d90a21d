//! [`Idle`]: nodes that get no requests.

use std::time::Duration;

use anyhow::Result;

use super::Driver;
use crate::cluster::Cluster;
use crate::meter::Meter;
use crate::metric::Round;

pub(super) struct Idle<'c>(pub(super) &'c Cluster);

impl Driver for Idle<'_> {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let idle = || {
            // This is the measured window: the node must do nothing in it, so there is no condition to wait for.
            std::thread::sleep(Duration::from_secs_f64(seconds));
            Ok(())
        };
        Ok(meter.measure(&self.0.pids(), idle)?.1.round)
    }
}
