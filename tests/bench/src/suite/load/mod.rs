//! The clients of each kind of case.

mod bulk;
mod compaction;
mod consumer;
mod distance;
mod hot_path;
mod http;
mod keyed;
mod neighbour;
mod perf_test;
mod producer;
mod transactions;

use std::path::Path;
use std::thread::ScopedJoinHandle;

use anyhow::{Result, anyhow, bail};

use super::cases::{Case, Load};
use super::meter::Meter;
use super::metric::{Metric, Round, number};
use super::topic::Topic;

/// The bytes that a case with a fixed volume moves for each second of its window's nominal length.
const VOLUME_PER_SECOND: f64 = 128e6;

const ACK_LATENCY: [Metric; 3] = [Metric::P50Ms, Metric::P99Ms, Metric::P999Ms];

/// The clients of one subject in one case. They keep their connections from turn to turn.
pub(super) trait Driver {
    /// Measures one window of nominally `seconds`.
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round>;

    /// Takes a short turn that does not count, before windows of `seconds`.
    fn warm_up(&mut self, seconds: f64) -> Result<()> {
        self.turn(&Meter::default(), (seconds / 3.0).min(3.0)).map(drop)
    }
}

/// Connects the clients of `case` to `topic`, for windows of `seconds`.
pub(super) fn prepare<'c>(case: &Case, topic: &Topic<'c>, seconds: f64) -> Result<Box<dyn Driver + 'c>> {
    Ok(match case.load {
        Load::Keyed(keyed) => Box::new(keyed::Workload::new(topic, keyed)?),
        Load::CatchUp(source) => Box::new(keyed::CatchUp::new(topic, source, seconds)?),
        Load::Replay(replay) => Box::new(bulk::Producing::new(topic, replay)?),
        Load::Fetch(fetch) => Box::new(bulk::Fetching::new(topic, fetch)?),
        Load::Distance => Box::new(distance::NewFollower::new(topic.cluster)),
        Load::PerfTest(rate) => Box::new(perf_test::PerfTest::new(topic, rate)?),
        Load::Transactions(producers) => Box::new(transactions::Transactions::new(topic, producers)?),
        Load::Compaction => Box::new(compaction::Compaction::new(topic.cluster)),
        Load::HotPath(case) => Box::new(hot_path::HotPath::on_broker(case, topic)?),
        Load::Http(connections) => Box::new(http::Posting::new(topic, connections)?),
    })
}

/// Starts the floor with its files below `parent`, and connects the client of `case`.
pub(super) fn prepare_floor(case: &Case, parent: &Path) -> Result<Box<dyn Driver>> {
    let Load::HotPath(hot) = case.load else { bail!("{} has no floor", case.name) };
    Ok(Box::new(hot_path::HotPath::on_floor(hot, parent)?))
}

/// The size of a window of nominally `seconds`, with its unit.
pub(super) fn size(case: &Case, seconds: f64) -> String {
    let megabytes = seconds * VOLUME_PER_SECOND / 1e6;
    let (count, unit) = match case.load {
        Load::Keyed(_) | Load::CatchUp(_) | Load::PerfTest(Some(_)) | Load::Transactions(_) => (seconds, "s"),
        Load::PerfTest(None) => (seconds * f64::from(perf_test::UNTHROTTLED_RECORDS), "records"),
        Load::Replay(replay) => (replay.requests(seconds) as f64, "requests"),
        Load::HotPath(case) => (hot_path::requests(case, seconds) as f64, "requests"),
        Load::Http(_) => (http::requests(seconds) as f64, "requests"),
        Load::Fetch(_) | Load::Distance => (megabytes, "MB"),
        Load::Compaction => (megabytes * compaction::VERSIONS as f64, "MB"),
    };
    format!("{} {unit}", number(count))
}

/// The number of batches of `batch_bytes` in the volume of a window of `seconds`.
fn batches_in_volume(seconds: f64, batch_bytes: usize) -> u64 {
    (seconds * VOLUME_PER_SECOND / batch_bytes as f64).ceil() as u64
}

fn join<T>(thread: ScopedJoinHandle<'_, Result<T>>) -> Result<T> {
    thread.join().map_err(|_| anyhow!("a client's thread panicked"))?
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Subject;
    use crate::suite::cluster::Cluster;
    use crate::suite::data::DataDirectory;
    use crate::suite::{cases, runner};

    /// Runs two tiny turns of a case on the binary under test, and returns the second.
    fn tiny_turn(name: &str) -> Round {
        let case = cases::all().into_iter().find(|case| case.name == name).unwrap();
        let directory = DataDirectory::new(&std::env::temp_dir(), false).unwrap();
        let cluster = Cluster::ottla(Subject::Ottla, None, &case, &directory).unwrap();
        let topic = runner::create_topic(&cluster, name, &case).unwrap();
        let mut driver = prepare(&case, &topic, 0.02).unwrap();
        driver.warm_up(0.02).unwrap();
        driver.turn(&Meter::default(), 0.02).unwrap()
    }

    // A turn fails unless each consumer reads every record once and in order.
    #[test]
    fn keyed_records_reach_every_group() {
        let round = tiny_turn("groups-10");
        assert!(round[&Metric::P50Ms] > 0.0 && round[&Metric::EndToEndP50Ms] > 0.0, "{round:?}");
        assert!(!round.contains_key(&Metric::DiskWritesPerS), "the disk was not measured");
    }

    // A turn fails unless the topic has a record for each request.
    #[test]
    fn every_http_request_stores_a_record() {
        let round = tiny_turn("http-50");
        assert!(round[&Metric::P50Ms] > 0.0 && round[&Metric::CpuUsPerRequest] > 0.0, "{round:?}");
    }

    #[test]
    fn bulk_data_is_read_back_over_tls() {
        let round = tiny_turn("fetch-1-tls");
        assert!(round[&Metric::MbPerS] > 0.0 && round[&Metric::CpuSPerGb] > 0.0, "{round:?}");
    }
}
