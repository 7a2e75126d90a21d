//! [`Librdkafka`]: kcat as an idempotent producer of keyed JSON, without a rate limit.

use std::io::{BufWriter, Write};
use std::process::Stdio;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use ottla_records::Compression;
use testkit::Kcat;

use super::producer::{VALUE_BYTES, key};
use super::{Driver, json};
use crate::cluster::PATIENCE;
use crate::meter::Meter;
use crate::metric::{Metric, Round};
use crate::topic::Topic;

/// That of a pipe.
const BUFFER_BYTES: usize = 64 << 10;

pub(super) struct Librdkafka<'c> {
    topic: Topic<'c>,
    kcat: Kcat,
    values: Vec<Vec<u8>>,
}

impl<'c> Librdkafka<'c> {
    pub(super) fn new(topic: &Topic<'c>, compression: Compression) -> Librdkafka<'c> {
        let settings = [format!("compression.type={compression}"), "enable.idempotence=true".to_owned()];
        let kcat = Kcat::new(topic.cluster.nodes[0].address.to_string()).with(settings);
        Librdkafka { topic: topic.clone(), kcat, values: json::values(VALUE_BYTES) }
    }

    /// Returns the number of records, once all are acknowledged.
    fn produce(&self, seconds: f64) -> Result<u64> {
        let limit = (seconds + PATIENCE.as_secs_f64()) as u32;
        let mut command = self.kcat.command(limit, &["-P", "-K", " ", "-t", &self.topic.name]);
        let mut kcat = command.stdin(Stdio::piped()).spawn().context("run kcat")?;

        let written = self.write_lines(kcat.stdin.take().expect("it is piped"), seconds);
        let status = kcat.wait().context("wait for kcat")?;
        ensure!(status.success(), "kcat has failed: {status}");
        written.context("write to kcat")
    }

    fn write_lines(&self, input: impl Write, seconds: f64) -> std::io::Result<u64> {
        let mut input = BufWriter::with_capacity(BUFFER_BYTES, input);
        let (began_at, mut count) = (Instant::now(), 0);
        while began_at.elapsed().as_secs_f64() < seconds {
            for value in &self.values {
                write!(input, "{:08x} ", key(0, count) as u32)?;
                input.write_all(value).and_then(|()| input.write_all(b"\n"))?;
                count += 1;
            }
        }
        input.flush().map(|()| count)
    }
}

impl Driver for Librdkafka<'_> {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let before = self.topic.stored_records()?;
        let (records, mut usage) = meter.measure(&self.topic.cluster.pids(), || self.produce(seconds))?;
        let stored = self.topic.stored_records()? - before;
        ensure!(stored == records, "{stored} of {records} records are stored");

        usage.add_count(Metric::RecordsPerS, Metric::CpuUsPerRecord, records);
        Ok(usage.round)
    }
}
