//! [`Alternating`]: the extra cost of a topic's setting.
//!
//! The cost of a write varies by half from one window to the next, with the memory that the kernel finds for it. So one
//! node serves a topic with the setting and one without it, in slices that are too short for that.

use std::time::{Duration, Instant};

use anyhow::Result;
use testkit::CpuTime;

use super::Replaying;
use crate::load::Driver;
use crate::meter::Meter;
use crate::metric::{Metric, Round};

/// The requests of a slice.
const SLICE: u64 = 250;

/// Produces the same batches to two topics.
pub(in crate::load) struct Alternating {
    pub(in crate::load) with: Replaying,
    pub(in crate::load) without: Replaying,
}

/// The sums of one topic's slices.
#[derive(Default)]
struct Cost {
    elapsed: Duration,
    cpu: Duration,
}

impl Driver for Alternating {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let slices = 2 * self.with.requests_in(seconds).div_ceil(4 * SLICE);
        meter.level_memory(2 * slices * SLICE * self.with.batch_bytes)?;
        let (mut with, mut without) = (Cost::default(), Cost::default());
        let ((), mut usage) = meter.measure(&[self.with.pid], || {
            // In this order, a cost that rises or falls steadily affects both alike.
            (0..slices / 2).try_for_each(|_| {
                with.add_slice(&mut self.with)?;
                without.add_slice(&mut self.without)?;
                without.add_slice(&mut self.without)?;
                with.add_slice(&mut self.with)
            })
        })?;
        (usage.seconds, usage.cpu_seconds) = (with.elapsed.as_secs_f64(), with.cpu.as_secs_f64());
        usage.add_count(Metric::RequestsPerS, Metric::CpuUsPerRequest, slices * SLICE);
        usage.add(Metric::CpuRatio, with.cpu.div_duration_f64(without.cpu));
        Ok(usage.round)
    }
}

impl Cost {
    fn add_slice(&mut self, topic: &mut Replaying) -> Result<()> {
        let (cpu_before, began_at) = (CpuTime::of(topic.pid)?, Instant::now());
        topic.replayer.run(SLICE)?;
        self.elapsed += began_at.elapsed();
        self.cpu += CpuTime::of(topic.pid)?.since(&cpu_before);
        Ok(())
    }
}
