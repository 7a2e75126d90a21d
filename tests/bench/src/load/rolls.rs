//! [`Rolls`]: the CPU time of a roll in a partition with few segments, and again once it has many.

use anyhow::{Result, ensure};
use ottla_base::Timestamp;
use ottla_records::BatchBuilder;
use testkit::Client;
use testkit::requests::{self, PRODUCE_VERSION};

use super::{Driver, producer};
use crate::meter::Meter;
use crate::metric::{Metric, Round};
use crate::topic::Topic;

/// The number of segments in the middle of each measurement.
const FEW_SEGMENTS: i64 = 400;
const MANY_SEGMENTS: i64 = 2_000;
const MEASURED_ROLLS: i64 = 400;

/// The time between two records, which exceeds the default `segment.ms`. From 1970 on, the last one is still in the past.
const STEP_MS: i64 = 8 * 24 * 3_600_000;

pub(super) struct Rolls<'c> {
    topic: Topic<'c>,
    client: Client,
    segments: i64,
}

impl<'c> Rolls<'c> {
    /// `topic` must be empty.
    pub(super) fn new(topic: &Topic<'c>) -> Result<Rolls<'c>> {
        Ok(Rolls { topic: topic.clone(), client: topic.cluster.connect(0)?, segments: 0 })
    }

    /// Returns the CPU time of a roll and its append in µs, when the partition has about so many `segments`.
    fn measure_at(&mut self, segments: i64, meter: &Meter) -> Result<f64> {
        self.grow_to(segments - MEASURED_ROLLS / 2)?;

        let pids = self.topic.cluster.pids();
        let ((), usage) = meter.measure(&pids, || self.grow_to(segments + MEASURED_ROLLS / 2))?;
        Ok(usage.cpu_seconds * 1e6 / MEASURED_ROLLS as f64)
    }

    fn grow_to(&mut self, segments: i64) -> Result<()> {
        while self.segments < segments {
            self.segments += 1;
            let mut batch = BatchBuilder::default();
            batch.append(Timestamp(self.segments * STEP_MS), None, Some(b"roll"));

            let request = requests::produce(&self.topic.name, 0, batch.build().bytes(), -1);
            producer::check(&self.client.call(PRODUCE_VERSION, &request)?, 1)?;
        }
        Ok(())
    }
}

impl Driver for Rolls<'_> {
    /// The volume is fixed, and a topic has only one turn.
    fn turn(&mut self, meter: &Meter, _seconds: f64) -> Result<Round> {
        let with_few = self.measure_at(FEW_SEGMENTS, meter)?;
        let with_many = self.measure_at(MANY_SEGMENTS, meter)?;

        let found = self.topic.segments(0).len() as i64;
        ensure!(found == self.segments, "{} records have made {found} segments", self.segments);
        Ok(Round::from([(Metric::CpuUsPerRoll, with_many), (Metric::RollRatio, with_many / with_few)]))
    }

    fn warm_up(&mut self, _seconds: f64) -> Result<()> {
        Ok(())
    }
}
