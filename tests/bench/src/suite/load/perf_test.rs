//! [`PerfTest`]: a second opinion from Kafka's own `kafka-producer-perf-test`.

use anyhow::{Context, Result};
use testkit::KafkaTools;

use super::Driver;
use super::producer::VALUE_BYTES;
use crate::suite::meter::Meter;
use crate::suite::metric::{Metric, Round};
use crate::suite::topic::Topic;

const CLASS: &str = "org.apache.kafka.tools.ProducerPerformance";

/// The tool's records have no keys, so this spreads them as keys would.
const PARTITIONER: &str = "partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner";

/// The records for each second of a window without a limit.
pub(super) const UNTHROTTLED_RECORDS: u32 = 20_000;

/// The time in which the tool's own JVM warms up. Its records do not count.
const WARM_UP_SECONDS: u32 = 2;

pub(super) struct PerfTest<'c> {
    topic: Topic<'c>,
    rate: Option<u32>,
    tools: KafkaTools,
}

impl<'c> PerfTest<'c> {
    pub(super) fn new(topic: &Topic<'c>, rate: Option<u32>) -> Result<PerfTest<'c>> {
        Ok(PerfTest { topic: topic.clone(), rate, tools: KafkaTools::get()? })
    }
}

impl Driver for PerfTest<'_> {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let per_second = self.rate.unwrap_or(UNTHROTTLED_RECORDS);
        let warm_up = WARM_UP_SECONDS * per_second;
        let arguments = format!(
            "--bootstrap-server {} --topic {} --record-size {VALUE_BYTES} --throughput {} --num-records {} \
             --warmup-records {warm_up} --command-property {PARTITIONER}",
            self.topic.cluster.nodes[0].address,
            self.topic.name,
            self.rate.map_or(-1, i64::from),
            warm_up + (seconds * f64::from(per_second)) as u32,
        );
        let run = || self.tools.run_class(CLASS, &Vec::from_iter(arguments.split(' ')), b"");
        let (output, _) = meter.measure(&self.topic.cluster.pids(), run)?;
        parse(&output).with_context(|| format!("no summary in the tool's output:\n{output}"))
    }

    fn warm_up(&mut self, _seconds: f64) -> Result<()> {
        Ok(())
    }
}

/// Reads the summary of the records after the warm-up.
fn parse(output: &str) -> Option<Round> {
    let summary = output.lines().rfind(|line| line.contains("steady state records sent") && line.contains("50th"))?;
    let before = |unit| summary.split_once(unit)?.0.rsplit(' ').next()?.parse::<f64>().ok();
    let units = [
        (Metric::RecordsPerS, " records/sec"),
        (Metric::P50Ms, " ms 50th"),
        (Metric::P99Ms, " ms 99th"),
        (Metric::P999Ms, " ms 99.9th"),
    ];
    units.into_iter().map(|(metric, unit)| Some((metric, before(unit)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_is_that_of_the_steady_state() {
        let tail =
            "(2.38 MB/sec), 4.1 ms avg latency, 30.00 ms max latency, 4 ms 50th, 7 ms 95th, 9 ms 99th, 21 ms 99.9th.";
        let whole = format!("17500 records sent, 4900.1 records/sec {tail}\n");
        assert_eq!(parse(&whole), None);
        let round = parse(&format!("{whole}7500 steady state records sent, 5000.5 records/sec {tail}\n")).unwrap();
        assert_eq!(Vec::from_iter(round.into_values()), [5000.5, 4.0, 9.0, 21.0]);
    }
}
