//! [`JavaProducer`]: Kafka's own producer, as a newcomer would point it at a new node.

use anyhow::Result;
use testkit::KafkaTools;
use testkit::build::workspace_dir;

use super::Driver;
use super::producer::VALUE_BYTES;
use crate::case::{Case, RATE};
use crate::cluster::Cluster;
use crate::data::DataDirectory;
use crate::meter::Meter;
use crate::metric::{Metric, Round};
use crate::process::Process;
use crate::topic::Topic;

const WARM_UP_SECONDS: f64 = 4.0;

/// The program `PacedProducer`. One JVM serves all turns of a case.
pub(crate) struct JavaProducer(Process);

pub(super) struct Producing<'c> {
    process: &'c mut Process,
    topic: Topic<'c>,
}

impl JavaProducer {
    /// Starts the JVM and warms it up against the floor, so that no subject pays for the client's compiler.
    pub(crate) fn start(case: &Case, directory: &DataDirectory) -> Result<JavaProducer> {
        let mut command = KafkaTools::get()?.program(&workspace_dir().join("tests/bench/java"), "PacedProducer")?;
        let mut producer = JavaProducer(Process::start(command.arg(RATE.to_string()).arg(VALUE_BYTES.to_string()))?);
        let floor = Cluster::floor(case, directory)?;
        producer.on(&Topic::for_case(&floor, case)?).turn(&Meter::default(), WARM_UP_SECONDS)?;
        Ok(producer)
    }

    pub(super) fn on<'c>(&'c mut self, topic: &Topic<'c>) -> Producing<'c> {
        Producing { process: &mut self.0, topic: topic.clone() }
    }
}

impl Driver for Producing<'_> {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let cluster = self.topic.cluster;
        let (mut round, _) = meter.measure(&cluster.pids(), || {
            self.process.send(&format!("{} {} {seconds}", cluster.nodes[0].address, self.topic.name))?;
            let metrics = [Metric::P50Ms, Metric::NewP99Ms, Metric::AfterBurstP99Ms];
            metrics.into_iter().map(|metric| Ok((metric, self.process.receive()?))).collect::<Result<Round>>()
        })?;
        round.insert(Metric::Seconds, seconds);
        Ok(round)
    }

    fn warm_up(&mut self, _seconds: f64) -> Result<()> {
        Ok(())
    }
}
