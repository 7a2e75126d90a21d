//! The replay of a topic whose records are only in a distant bucket. MinIO is set up as for the [`backup`].

use std::path::Path;
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use testkit::{DelayingProxy, ObjectStore, requests};

use super::backup::{self, metric, ottla, run};
use super::bulk::Log;
use super::keyed::CatchUp;
use super::{Driver, batches_in_volume, join};
use crate::case::{Acks, FOUR_MB, Source};
use crate::cluster::{Cluster, wait_for};
use crate::data::DataDirectory;
use crate::meter::Meter;
use crate::metric::{Metric, Round};
use crate::options::Turn;
use crate::topic::Topic;

const ROUND_TRIP: Duration = Duration::from_millis(50);

const SETTINGS: [&str; 3] = [
    "remote.log.storage.system.enable=true",
    "remote.log.manager.task.interval.ms=500",
    // No upload falls into a window.
    "backup.interval.ms=86400000",
];

/// The default of `tiering.cache.bytes`.
const CACHE_BYTES: u64 = 64 << 20;
const CACHE_SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

/// The size of each request of the plain download, which is that of the node's requests.
const RANGE_BYTES: u64 = 4 << 20;

/// The timestamp with which ListOffsets asks for the local start (KIP-405), and a version that knows it.
const EARLIEST_LOCAL: i64 = -4;
const LIST_OFFSETS_VERSION: i16 = 8;

pub(crate) fn take(turn: Turn<'_>, binary: &Path, parent: &DataDirectory, meter: &Meter) -> Result<Round> {
    let mut store = ObjectStore::minio(Path::new("/dev/shm"))?;
    let proxy = DelayingProxy::start(store.endpoint.trim_start_matches("http://").parse()?, ROUND_TRIP / 2)?;
    store.endpoint = format!("http://{}", proxy.address());
    let mut settings = store.settings();
    settings.extend(SETTINGS.map(str::to_owned));
    settings.push(format!("tiering.cache.bytes={CACHE_BYTES}"));
    let cluster = &Cluster::ottla(binary, turn.case, &settings, parent)?;

    let mut log = evicted_log(cluster, turn.seconds)?;
    let download_mb_per_s = download(&store)?;
    let mut round = replay(&mut log, meter)?;
    round.insert(Metric::DownloadMbPerS, download_mb_per_s);
    round.insert(Metric::DownloadRatio, round[&Metric::MbPerS] / download_mb_per_s);

    backup::lower_priority(&store)?;
    let topic = &Topic::for_case(cluster, turn.case)?;
    let p99_beside = |mut catch_up: CatchUp<'_>| {
        catch_up.warm_up(turn.seconds)?;
        anyhow::Ok(catch_up.turn(meter, turn.seconds)?[&Metric::P99Ms])
    };
    round.insert(Metric::P99Ms, p99_beside(CatchUp::with_backlog(topic, log)?)?);
    round.insert(Metric::DiskReplayP99Ms, p99_beside(CatchUp::new(topic, Source::Disk, turn.seconds)?)?);
    Ok(round)
}

/// Fills a tiered topic, and waits until all its records have left the disk.
fn evicted_log(cluster: &Cluster, seconds: f64) -> Result<Log<'_>> {
    let topic = Topic::create(cluster, 1, 1, Acks::Defaults)?;
    let mut log = Log::connect(&topic, FOUR_MB.batch, false)?;
    log.fill(batches_in_volume(seconds, log.batch_bytes()))?;
    let configs = ["--config=remote.storage.enable=true", "--config=local.retention.ms=1"];
    ottla(cluster, &[&["topic", "alter", &topic.name, "--yes"][..], &configs].concat())?;
    ottla(cluster, &["cluster", "enable-tiering", "--yes"])?;

    let (mut client, end_offset) = (cluster.connect(0)?, topic.positions()?[0].end_offset);
    wait_for("the eviction of all records", || {
        ottla(cluster, &["backup", "now"])?;
        let listed = client.call(LIST_OFFSETS_VERSION, &requests::list_offsets(&topic.name, 0, EARLIEST_LOCAL))?;
        Ok(listed.topics.iter().flat_map(|it| &it.partitions).any(|it| it.offset == end_offset).then_some(()))
    })?;
    Ok(log)
}

/// Has curl download all objects in ranges, and discard them. Returns its MB/s.
fn download(store: &ObjectStore) -> Result<f64> {
    let objects = backup::objects(store)?;
    let mut curl = Command::new("curl");
    curl.args(backup::PARALLEL).arg("--fail-early");
    let ranges = objects.iter().flat_map(|(url, bytes)| (0..bytes.div_ceil(RANGE_BYTES)).map(move |nth| (url, nth)));
    for (number, (url, nth)) in ranges.enumerate() {
        let range = format!("{}-{}", nth * RANGE_BYTES, (nth + 1) * RANGE_BYTES - 1);
        curl.args((number > 0).then_some("--next")).args(backup::curl_options());
        curl.args(["--output", "/dev/null", "--range", &range, url]);
    }

    let began_at = Instant::now();
    run(&mut curl)?;
    Ok(objects.iter().map(|(_, bytes)| *bytes as f64).sum::<f64>() / 1e6 / began_at.elapsed().as_secs_f64())
}

/// Reads `log` once, with a cache that is empty at first.
fn replay(log: &mut Log<'_>, meter: &Meter) -> Result<Round> {
    let cluster = log.topic.cluster;
    let cache_bytes = || metric(cluster, "ottla_tiering_cache_bytes");
    ensure!(metric(cluster, "ottla_tiering_downloaded_bytes_total")? == 0.0, "the cache is not cold");
    let (first_record, peak_bytes, mut usage) = thread::scope(|scope| {
        let (ended, has_ended) = mpsc::channel::<()>();
        let sampler = scope.spawn(move || {
            let mut peak_bytes = 0.0;
            while has_ended.recv_timeout(CACHE_SAMPLE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                peak_bytes = cache_bytes()?.max(peak_bytes);
            }
            Ok(cache_bytes()?.max(peak_bytes))
        });
        let (first_record, usage) = meter.measure(&cluster.pids(), || read_all(log))?;
        drop(ended);
        anyhow::Ok((first_record, join(sampler).context("sample the cache")?, usage))
    })?;
    usage.add_bytes(log.batches() * log.batch_bytes() as u64);
    usage.add(Metric::FirstRecordMs, first_record.as_secs_f64() * 1e3);
    usage.add(Metric::CacheRatio, peak_bytes / CACHE_BYTES as f64);
    Ok(usage.round)
}

/// Returns the time until the first record has arrived.
fn read_all(log: &mut Log<'_>) -> Result<Duration> {
    let began_at = Instant::now();
    let mut next = log.fetch(0, FOUR_MB.batches_per_fetch)?;
    let first_record = began_at.elapsed();
    while next < log.batches() {
        next += log.fetch(next, FOUR_MB.batches_per_fetch)?;
    }
    Ok(first_record)
}
