//! [`JavaProducer`]: the JVM of Kafka's own producer, and that producer at the standard rate, as a newcomer would point it at a new node.

use anyhow::Result;
use testkit::KafkaTools;
use testkit::build::workspace_dir;

use super::Driver;
use super::java_peak::{self, JavaPeak};
use super::producer::VALUE_BYTES;
use crate::case::{Case, RATE, Table};
use crate::cluster::Cluster;
use crate::data::DataDirectory;
use crate::meter::Meter;
use crate::metric::{Metric, Round};
use crate::process::Process;
use crate::topic::Topic;

const WARM_UP_SECONDS: f64 = 4.0;

/// The program `PacedProducer` or `PeakProducer`. One JVM serves all turns of the cases in a table.
pub(crate) struct JavaProducer {
    process: Process,
    table: Table,
}

pub(super) struct Producing<'c> {
    process: &'c mut Process,
    topic: Topic<'c>,
}

impl JavaProducer {
    /// Starts the program for `case`; `None` if that has another client.
    pub(crate) fn start(case: &Case, directory: &DataDirectory) -> Result<Option<JavaProducer>> {
        match case.table {
            Table::Java => JavaProducer::start_paced(case, directory).map(Some),
            Table::JavaPeak => Ok(Some(JavaProducer { process: java_peak::start()?, table: case.table })),
            _ => Ok(None),
        }
    }

    pub(crate) fn serves(&self, case: &Case) -> bool {
        self.table == case.table
    }

    /// Warms the JVM up against the floor, so that no subject pays for the client's compiler.
    fn start_paced(case: &Case, directory: &DataDirectory) -> Result<JavaProducer> {
        let mut command = KafkaTools::get()?.program(&workspace_dir().join("tests/bench/java"), "PacedProducer")?;
        let process = Process::start(command.arg(RATE.to_string()).arg(VALUE_BYTES.to_string()))?;
        let mut producer = JavaProducer { process, table: case.table };

        let floor = Cluster::floor(case, directory)?;
        producer.on(&Topic::for_case(&floor, case)?).turn(&Meter::default(), WARM_UP_SECONDS)?;
        Ok(producer)
    }

    pub(super) fn on<'c>(&'c mut self, topic: &Topic<'c>) -> Producing<'c> {
        Producing { process: &mut self.process, topic: topic.clone() }
    }

    pub(super) fn at_peak<'c>(&'c mut self, topic: &Topic<'c>, fills_batches: bool) -> Result<JavaPeak<'c>> {
        JavaPeak::open(&mut self.process, topic, fills_batches)
    }
}

impl Driver for Producing<'_> {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let cluster = self.topic.cluster;
        let (mut round, usage) = meter.measure(&cluster.pids(), || {
            self.process.send(&format!("{} {} {seconds}", cluster.nodes[0].address, self.topic.name))?;
            let metrics = [Metric::P50Ms, Metric::NewP99Ms, Metric::AfterBurstP99Ms];
            metrics.into_iter().map(|metric| Ok((metric, self.process.receive()?))).collect::<Result<Round>>()
        })?;
        round.insert(Metric::Seconds, seconds);
        round.extend(usage.round.get_key_value(&Metric::ProbeMaxMs));
        Ok(round)
    }

    fn warm_up(&mut self, _seconds: f64) -> Result<()> {
        Ok(())
    }
}
