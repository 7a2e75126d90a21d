//! [`JavaPeak`]: Kafka's own producer without a rate limit.

use std::process::Command;

use anyhow::{Result, ensure};
use testkit::build::workspace_dir;
use testkit::{CpuTime, KafkaTools};

use super::Driver;
use super::producer::{RECORD_BYTES, RECORDS_PER_BATCH, VALUE_BYTES};
use crate::cluster::KAFKA_VERSION;
use crate::meter::Meter;
use crate::metric::{Metric, Round};
use crate::process::Process;
use crate::topic::Topic;

/// The collector that takes the least from the brokers' cores, on a heap that costs no page faults in a window.
const JVM_OPTIONS: [&str; 5] = ["-XX:+UseSerialGC", "-Xms512m", "-Xmx512m", "-XX:+AlwaysPreTouch", "-XX:-UsePerfData"];

const WARM_UP_TURN_SECONDS: f64 = 1.0;
const WARM_UP_TURNS_MAX: usize = 15;
/// The producer is warm once its compilers have taken less than this in a turn of the warm-up.
const WARM_JIT_SECONDS: f64 = 0.1;

/// One producer of the program `PeakProducer`. Dropping it closes the producer, and leaves the JVM warm for the next.
pub(super) struct JavaPeak<'c> {
    process: &'c mut Process,
    topic: Topic<'c>,
}

/// Starts the program `PeakProducer`.
pub(super) fn start() -> Result<Process> {
    let sources = workspace_dir().join("tests/bench/java");
    let quick = KafkaTools::of_release(KAFKA_VERSION)?.program(&sources, "PeakProducer")?;

    // The options before the class path turn the optimising compiler off.
    let program = quick.get_args().skip_while(|argument| *argument != "-cp");
    Process::start(Command::new(quick.get_program()).args(JVM_OPTIONS).args(program).arg(VALUE_BYTES.to_string()))
}

impl<'c> JavaPeak<'c> {
    pub(super) fn open(process: &'c mut Process, topic: &Topic<'c>, fills_batches: bool) -> Result<JavaPeak<'c>> {
        let run = if fills_batches { RECORDS_PER_BATCH } else { 1 };
        process.send(&format!("{} {} {run}", topic.cluster.nodes[0].address, topic.name))?;
        Ok(JavaPeak { process, topic: topic.clone() })
    }

    fn produce(&mut self, seconds: f64) -> Result<Sent> {
        let cpu_before = CpuTime::of(self.process.pid())?;
        self.process.send(&seconds.to_string())?;
        let records = self.process.receive()?;
        let batch_bytes = self.process.receive()?;

        let cpu_seconds = CpuTime::of(self.process.pid())?.since(&cpu_before).as_secs_f64();
        Ok(Sent { records, batch_bytes, cpu_seconds })
    }
}

/// The producer's account of a window.
struct Sent {
    records: u64,
    /// The average, which includes the warm-up.
    batch_bytes: f64,
    cpu_seconds: f64,
}

impl Driver for JavaPeak<'_> {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let pids = self.topic.cluster.pids();
        let before = self.topic.stored_records()?;
        let (sent, mut usage) = meter.measure(&pids, || self.produce(seconds))?;

        let stored = self.topic.stored_records()? - before;
        ensure!(stored == sent.records, "{stored} of {} records are stored", sent.records);

        usage.add_count(Metric::RecordsPerS, Metric::CpuUsPerRecord, sent.records);
        usage.add(Metric::RecordsPerBatch, sent.batch_bytes / RECORD_BYTES as f64);
        usage.add_disk_writes(sent.records * VALUE_BYTES as u64, pids.len());
        usage.add_client(sent.cpu_seconds);
        Ok(usage.round)
    }

    /// Takes turns until the producer's compilers are quiet, so that no subject pays for them.
    fn warm_up(&mut self, _seconds: f64) -> Result<()> {
        for _ in 0..WARM_UP_TURNS_MAX {
            let jit_before = CpuTime::of_jit(self.process.pid())?;
            self.produce(WARM_UP_TURN_SECONDS)?;

            let jit = CpuTime::of_jit(self.process.pid())?.since(&jit_before);
            if jit.as_secs_f64() < WARM_JIT_SECONDS {
                return Ok(());
            }
        }
        eprintln!("the Java producer is still compiling");
        Ok(())
    }
}

impl Drop for JavaPeak<'_> {
    fn drop(&mut self) {
        // If the program has ended, its turn has reported that.
        let _ = self.process.send("").and_then(|()| self.process.receive::<String>());
    }
}
