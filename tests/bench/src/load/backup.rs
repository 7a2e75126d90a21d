//! The backup and the restore, with MinIO. Its objects are in memory, so that it does not share the nodes' disk.

use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use testkit::{ObjectStore, Page};

use super::bulk::Log;
use super::keyed::Workload;
use super::{Driver, batches_in_volume};
use crate::case::{Acks, LARGE, Load, STANDARD};
use crate::cluster::Cluster;
use crate::data::DataDirectory;
use crate::meter::Meter;
use crate::metric::{Metric, Round};
use crate::options::Turn;
use crate::topic::Topic;

/// The first point is a minute after the start, and its upload must end within the window.
const WARM_UP_SECONDS: f64 = 10.0;

const RESTORED_TOPICS: u32 = 4;

/// The requests of a plain download at a time, as many as a restore has.
const PARALLEL_DOWNLOADS: &str = "8";

pub(crate) fn take(turn: Turn<'_>, binary: &Path, parent: &DataDirectory, meter: &Meter) -> Result<Round> {
    let store = ObjectStore::minio(Path::new("/dev/shm"))?;
    let start = || Cluster::ottla(binary, turn.case, &store.settings(), parent);
    let ottla = |cluster: &Cluster, command: &[&str]| {
        run(Command::new(binary).args(command).arg("-b").arg(cluster.nodes[0].address.to_string()))
    };

    let source = start()?;
    if let Load::Backup = turn.case.load {
        // A real store does not take the cores of the brokers.
        run(Command::new("chrt").args(["--all-tasks", "--idle", "--pid", "0", &store.pid().to_string()]))?;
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
    let metric = |name: &str| -> Result<f64> {
        let page = Page::get(cluster.http_address.context("no admin listener")?, "/metrics")?;
        Ok(page.body.lines().find_map(|line| line.strip_prefix(name)).context("no such metric")?.trim().parse()?)
    };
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
    let (directory, bucket) = (parent.child()?, format!("{}/backups", store.endpoint));
    let curl = || {
        let mut curl = Command::new("curl");
        curl.args(["--no-progress-meter", "--fail", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", "--user"]);
        curl.arg([ObjectStore::KEY_ID, ObjectStore::SECRET].join(":")).current_dir(directory.path());
        curl
    };

    let listing = run(curl().arg(&bucket))?;
    let urls = listing.split("<Key>").skip(1).filter_map(|rest| Some(format!("{bucket}/{}", rest.split_once('<')?.0)));
    run(curl()
        .args(["--parallel", "--parallel-immediate", "--parallel-max", PARALLEL_DOWNLOADS, "--remote-name-all"])
        .args(urls))?;
    rustix::fs::syncfs(File::open(directory.path())?)?;
    Ok(directory)
}

fn run(command: &mut Command) -> Result<String> {
    let output = command.stdin(Stdio::null()).output()?;
    ensure!(output.status.success(), "{:?}: {}", command.get_program(), String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}
