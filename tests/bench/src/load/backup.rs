//! The backup and the restore, with MinIO. Its objects are in memory, so that it does not share the nodes' disk.

use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};
use testkit::{ObjectStore, Page};

use super::bulk::Log;
use super::keyed::Workload;
use super::{Driver, batches_in_volume};
use crate::case::{Acks, LARGE, Load, STANDARD};
use crate::cluster::{Cluster, Server};
use crate::data::DataDirectory;
use crate::meter::Meter;
use crate::metric::{Metric, Round};
use crate::options::Turn;
use crate::topic::Topic;

/// The first point is a minute after the start, and its upload must end within the window.
const WARM_UP_SECONDS: f64 = 10.0;

const RESTORED_TOPICS: u32 = 4;

/// The options with which curl has as many requests at a time as a restore or a replay.
pub(super) const PARALLEL: [&str; 4] = ["--parallel", "--parallel-immediate", "--parallel-max", "8"];

pub(crate) fn take(turn: Turn<'_>, binary: &Path, parent: &DataDirectory, meter: &Meter) -> Result<Round> {
    let store = ObjectStore::minio(Path::new("/dev/shm"))?;
    let start = || Cluster::ottla(binary, turn.case, &store.settings(), parent);

    let source = start()?;
    if let Load::Backup = turn.case.load {
        lower_priority(&store)?;
        return back_up(turn, &source, meter);
    }
    let bytes = fill(&source, turn.seconds)?;
    ottla(&source, &["backup", "now"])?;
    drop(source);

    meter.level_memory(bytes)?;
    let (_, plain) = meter.measure(&[], || download(&store, parent))?;
    meter.level_memory(bytes)?;
    let target = start()?;
    let (_, mut usage) = meter.measure(&target.pids(), || ottla(&target, &["cluster", "restore", "--drill"]))?;
    usage.add_bytes(bytes);
    usage.add(Metric::DownloadRatio, plain.seconds / usage.seconds);
    Ok(usage.round)
}

fn back_up(turn: Turn<'_>, cluster: &Cluster, meter: &Meter) -> Result<Round> {
    let metric = |name| metric(cluster, name);
    let puts = || metric(r#"ottla_bucket_requests_total{operation="put"}"#);
    let mut workload = Workload::new(&Topic::for_case(cluster, turn.case)?, STANDARD)?;
    workload.turn(&Meter::default(), WARM_UP_SECONDS)?;

    let earlier_puts = puts()?;
    let mut round = workload.turn(meter, turn.seconds)?;
    ensure!(metric("ottla_backup_age_seconds")? < turn.seconds.min(60.0), "the window lacks a complete point");
    round.insert(Metric::PutsPerMinute, (puts()? - earlier_puts) * 60.0 / turn.seconds);
    round.insert(Metric::StallMs, metric("ottla_backup_stall_max_seconds")? * 1e3);
    Ok(round)
}

/// Returns the number of bytes.
fn fill(cluster: &Cluster, seconds: f64) -> Result<u64> {
    let fill_one = |_| {
        let mut log = Log::connect(&Topic::create(cluster, 1, 1, Acks::Defaults)?, LARGE, false)?;
        log.fill(batches_in_volume(seconds / f64::from(RESTORED_TOPICS), log.batch_bytes()))?;
        Ok(log.batches() * log.batch_bytes() as u64)
    };
    (0..RESTORED_TOPICS).map(fill_one).sum()
}

/// Has curl download all objects, and syncs them. They last as long as the result.
fn download(store: &ObjectStore, parent: &DataDirectory) -> Result<DataDirectory> {
    let (directory, urls) = (parent.child()?, objects(store)?.into_iter().map(|(url, _)| url));
    let mut curl = Command::new("curl");
    run(curl.args(curl_options()).args(PARALLEL).arg("--remote-name-all").args(urls).current_dir(directory.path()))?;
    rustix::fs::syncfs(File::open(directory.path())?)?;
    Ok(directory)
}

/// The URL and the size of each object.
pub(super) fn objects(store: &ObjectStore) -> Result<Vec<(String, u64)>> {
    let bucket = format!("{}/backups", store.endpoint);
    let listing = run(Command::new("curl").args(curl_options()).arg(&bucket))?;
    let object = |entry: &str| {
        let field = |tag| Some(entry.split_once(tag)?.1.split_once('<')?.0);
        Some((format!("{bucket}/{}", field("<Key>")?), field("<Size>")?.parse().ok()?))
    };
    listing.split("<Contents>").skip(1).map(|entry| object(entry).context("parse the listing")).collect()
}

/// The options of each request to the store.
pub(super) fn curl_options() -> impl Iterator<Item = String> {
    let options = ["--no-progress-meter", "--fail", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", "--user"];
    options.map(str::to_owned).into_iter().chain([[ObjectStore::KEY_ID, ObjectStore::SECRET].join(":")])
}

/// Gives the store idle priority, since a real one does not take the cores of the brokers.
pub(super) fn lower_priority(store: &ObjectStore) -> Result<()> {
    run(Command::new("chrt").args(["--all-tasks", "--idle", "--pid", "0", &store.pid().to_string()])).map(drop)
}

/// Reads a metric of the first node.
pub(super) fn metric(cluster: &Cluster, name: &str) -> Result<f64> {
    Metrics::read(cluster)?.value(name)
}

/// One scrape of the first node.
pub(super) struct Metrics(Page);

impl Metrics {
    pub(super) fn read(cluster: &Cluster) -> Result<Metrics> {
        Page::get(cluster.http_address.context("no admin listener")?, "/metrics").map(Metrics)
    }

    pub(super) fn value(&self, name: &str) -> Result<f64> {
        let value = self.0.body.lines().find_map(|line| line.strip_prefix(name));
        Ok(value.with_context(|| format!("there is no metric {name}"))?.trim().parse()?)
    }
}

/// Runs a command of the nodes' binary against the first node.
pub(super) fn ottla(cluster: &Cluster, command: &[&str]) -> Result<String> {
    let Server::Ottla { binary } = &cluster.server else { bail!("the nodes are not Ottla's") };
    run(Command::new(binary).args(command).arg("-b").arg(cluster.nodes[0].address.to_string()))
}

pub(super) fn run(command: &mut Command) -> Result<String> {
    let output = command.stdin(Stdio::null()).output()?;
    ensure!(output.status.success(), "{:?}: {}", command.get_program(), String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}
