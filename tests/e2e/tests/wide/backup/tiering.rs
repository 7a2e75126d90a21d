//! Tiered storage, with real processes and stores.
#![expect(clippy::disallowed_methods, reason = "the tests damage the files of a bucket")]

use std::io::{BufRead as _, BufReader, BufWriter, Write as _};
use std::path::Path;
use std::process::Stdio;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result};
use ottla_base::Offset;
use ottla_protocol::ErrorCode;
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer as _, ThreadedProducer};
use testkit::{Broker, ClusterPlan, Kcat, Launcher, ProcessUsage, ShareSession, Tmpfs, proof, requests, wait};

use super::{failure, json, minio, ottla, records, url_of};

const SETTINGS: [&str; 4] = [
    "remote.log.storage.system.enable=true",
    "remote.log.manager.task.interval.ms=100",
    "backup.interval.ms=300",
    "backup.object.bytes=2048",
];

/// A topic whose records all leave the disks at once.
const TIERED: &str = "--config remote.storage.enable=true --config local.retention.ms=1 --config retention.ms=-1";

/// The timestamp of the first record. Each later one is a second newer.
const EPOCH: i64 = 1_700_000_000_000;

pub(super) fn launcher(bucket: &Path) -> Launcher {
    Launcher::default().setting("bucket.url", url_of(bucket)).settings(SETTINGS)
}

/// A node with the topic `events`, in which every third of 30 transactions is aborted. All its records are evicted.
pub(super) fn node_with_events(bucket: &Path) -> Result<(Broker, Vec<String>)> {
    let node = launcher(bucket).start()?;
    let before = evict_events(&node.bootstrap())?;
    Ok((node, before))
}

pub(super) fn evict_events(broker: &str) -> Result<Vec<String>> {
    ottla(broker, &format!("topic create events {TIERED}"), "");
    write_transactions(broker)?;
    let before = records(broker, "events", "%o %T %s");
    ottla(broker, "backup now", "");
    assert_eq!(offsets(broker, "events"), [0, 0, 330], "the backup alone evicts nothing");

    assert!(ottla(broker, "cluster enable-tiering --yes", "").contains("events"));
    wait::until("all segments are evicted", || (offsets(broker, "events") == [0, 330, 330]).then_some(()));
    Ok(before)
}

fn write_transactions(broker: &str) -> Result<()> {
    let mut config = rdkafka::ClientConfig::new();
    let config = config.set("bootstrap.servers", broker).set("transactional.id", "writer");
    let producer: ThreadedProducer<DefaultProducerContext> = config.create()?;
    producer.init_transactions(wait::TIMEOUT)?;
    for transaction in 0..30 {
        producer.begin_transaction()?;
        for number in transaction * 10..(transaction + 1) * 10 {
            let value = format!("{number:040}");
            let record = BaseRecord::<(), _>::to("events").payload(&value).timestamp(EPOCH + number * 1000);
            producer.send(record).map_err(|(error, _)| error)?;
        }
        wait::until("the records are delivered", || producer.flush(e2e::FLUSH_STEP).ok());
        match transaction % 3 {
            0 => producer.abort_transaction(wait::TIMEOUT)?,
            _ => producer.commit_transaction(wait::TIMEOUT)?,
        }
    }
    Ok(())
}

/// The log start offset, the local start and the end of the first partition.
pub(super) fn offsets(broker: &str, topic: &str) -> [i64; 3] {
    let partition = &json(broker, &format!("topic describe {topic}"))[0]["partitions"][0];
    let start = partition["start_offset"].as_i64().unwrap_or(-1);
    [start, partition["local_start_offset"].as_i64().unwrap_or(start), partition["end_offset"].as_i64().unwrap_or(-1)]
}

/// The error code of a Fetch from offset 0 of `events`.
pub(super) fn first_fetch(node: &Broker) -> Result<i16> {
    let response = node.client()?.call(12, &requests::fetch("events", 0, Offset::ZERO, 1 << 20, 0))?;
    Ok(response.responses[0].partitions[0].error_code)
}

fn chunks_in(bucket: &Path) -> usize {
    std::fs::read_dir(bucket.join("data")).expect("the bucket has objects").count()
}

/// The number of objects that have a record of [`write_transactions`].
fn objects_with_events(bucket: &Path) -> usize {
    let padding = "0".repeat(37);
    let objects = std::fs::read_dir(bucket.join("data")).expect("the bucket has objects").flatten();
    // The sweep may delete an object meanwhile.
    let contents = objects.filter_map(|object| std::fs::read(object.path()).ok());
    contents.filter(|bytes| String::from_utf8_lossy(bytes).contains(&padding)).count()
}

#[test]
fn every_reader_sees_one_log_also_after_a_restart_and_a_restore() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (mut node, before) = node_with_events(bucket.path())?;
    node.kill()?;
    node.start()?;
    let broker = &node.bootstrap();

    assert_eq!((before.len(), &records(broker, "events", "%o %T %s")), (200, &before));
    assert_eq!(
        ottla(broker, "consume events --from beginning --exit --isolation read_uncommitted", "").lines().count(),
        300
    );
    let mut client = node.client()?;
    for (timestamp, offset) in [(EPOCH + 4500, 5), (-2, 0), (-3, 329), (-4, 330), (-5, 329), (-6, -1)] {
        let found =
            client.call(11, &requests::list_offsets("events", 0, timestamp))?.topics.remove(0).partitions.remove(0);
        assert_eq!((found.error_code, found.offset), (0, offset), "timestamp {timestamp}");
    }
    ottla(broker, "config alter --group events --set share.auto.offset.reset=earliest", "");
    let (mut worker, mut delivered) = (ShareSession::connect(node.address(), "events", 0)?, 0);
    while delivered < 300 {
        delivered += worker.take(100)?.len();
    }
    assert_eq!(delivered, 300);

    ottla(broker, "backup now", "");
    drop(node);
    for options in ["--drill", "--yes"] {
        let restored = launcher(bucket.path()).start()?;
        ottla(&restored.bootstrap(), &format!("cluster restore {options}"), "");
        assert_eq!(offsets(&restored.bootstrap(), "events"), [0, 330, 330], "nothing was downloaded");
        assert_eq!(records(&restored.bootstrap(), "events", "%o %T %s"), before);
    }
    Ok(())
}

#[test]
fn deletion_frees_the_bucket_and_only_on_purpose() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (node, before) = node_with_events(bucket.path())?;
    let broker = &node.bootstrap();
    let starts_within = |range: std::ops::Range<i64>| {
        wait::until("the log start moves", || range.contains(&offsets(broker, "events")[0]).then_some(()));
    };
    for config in ["remote.storage.enable=false", "queue.headers=true", "backup.enable=false"] {
        assert!(failure(broker, &format!("topic alter events --config {config}")).contains("delete.on.disable"));
    }

    ottla(broker, "topic delete-records events --before 15 --yes", "");
    assert_eq!(offsets(broker, "events"), [15, 330, 330]);
    assert_eq!(records(broker, "events", "%o").len(), before.len() - 4);
    ottla(broker, "topic alter events --config retention.bytes=10000 --yes", "");
    starts_within(100..200);

    let chunks = objects_with_events(bucket.path());
    ottla(
        broker,
        "topic alter events --config remote.storage.enable=false --config remote.log.delete.on.disable=true",
        "",
    );
    starts_within(330..331);
    ottla(broker, "config alter --cluster --set backup.retention.ms=0", "");
    wait::until("the sweep deletes chunks", || (objects_with_events(bucket.path()) < chunks / 2).then_some(()));
    ottla(broker, "backup verify", "");
    Ok(())
}

#[test]
fn a_missing_object_is_a_retriable_error_and_a_problem_until_it_is_back() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (node, before) = node_with_events(bucket.path())?;
    let (broker, data, away) = (&node.bootstrap(), bucket.path().join("data"), bucket.path().join("away"));
    ottla(broker, "backup detach", "");
    std::fs::rename(&data, &away)?;

    assert_eq!(first_fetch(&node)?, ErrorCode::KafkaStorageError.code());
    assert!(failure(broker, "cluster describe").contains("is missing"));

    std::fs::rename(&away, &data)?;
    assert_eq!(records(broker, "events", "%o %T %s"), before);
    ottla(broker, "cluster describe", "");
    Ok(())
}

#[test]
fn a_returning_broker_compares_its_records_with_the_bucket_and_a_replaced_one_copies_none() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let plan = ClusterPlan::combined(3).setting("bucket.url", url_of(bucket.path()));
    let settings = SETTINGS.iter().filter_map(|it| it.split_once('='));
    let mut cluster = settings.fold(plan, |plan, (name, value)| plan.setting(name, value)).start()?;
    let broker = &cluster.bootstrap();
    ottla(broker, &format!("topic create events --replication-factor 3 {TIERED}"), "");
    write_transactions(broker)?;
    let (before, replaced) = (records(broker, "events", "%o %s"), cluster.leader("events", 0));

    cluster.node(replaced).stop()?;
    ottla(broker, "cluster enable-tiering --yes", "");
    wait::until("all segments are evicted", || (offsets(broker, "events") == [0, 330, 330]).then_some(()));
    cluster.node(replaced).start()?;
    cluster.node(replaced).wait_for_log("set records aside until they are found in the bucket");
    cluster.node(replaced).wait_for_log("deleted set-aside records");

    cluster.node(replaced).stop()?;
    std::fs::remove_dir_all(cluster.node(replaced).data_dir().join("events-0"))?;
    cluster.node(replaced).start()?;
    cluster.wait_until_in_sync("events");
    ottla(broker, "partition elect-leader events", "");

    assert_eq!((cluster.leader("events", 0), offsets(broker, "events")), (replaced, [0, 330, 330]));
    assert_eq!(records(broker, "events", "%o %s"), before);
    Ok(())
}

/// The topic has no local retention, and segments that are larger than the disk.
#[test]
fn a_disk_takes_ten_times_its_size() -> Result<()> {
    let mebibytes = if proof::is_full_size() { 1024 } else { 32 };
    let (mut store, disk, count) = (minio(), Tmpfs::mount(mebibytes)?, u64::from(mebibytes) * 10 * 128);
    let launcher = Launcher::default().data_dir(&disk.path().join("data")).setting("log.journal.bytes", 1 << 20);
    let node = launcher.settings(store.settings()).settings(&SETTINGS[..1]).start()?;
    let broker = &node.bootstrap();
    ottla(broker, "cluster enable-tiering --yes", "");
    ottla(broker, "topic create big --config remote.storage.enable=true", "");
    let patience = wait::TIMEOUT * 10;
    let value = |number: u64| format!("{number:016}").repeat(512);
    let kcat =
        Kcat::new(broker).with(["enable.idempotence=true", "message.timeout.ms=0", "queue.buffering.max.kbytes=8192"]);

    let mut producer = kcat.command(3600, &["-P", "-q", "-t", "big"]).stdin(Stdio::piped()).spawn()?;
    let mut input = BufWriter::new(producer.stdin.take().context("no stdin")?);
    thread::scope(|scope| {
        let writer = scope.spawn(move || (0..count).try_for_each(|number| writeln!(input, "{}", value(number))));
        wait::for_up_to(patience, || (offsets(broker, "big")[1] > 0).then_some(())).expect("segments are evicted");
        store.set_paused(true)?;
        let describe = format!("ottla cluster describe -b {broker}");
        let is_full = || crate::manual::run(Path::new("."), &[], &describe).err().filter(|it| it.contains("is full"));
        wait::for_up_to(patience, is_full).expect("the disk is full");
        store.kill()?;
        store.start_again()?;
        anyhow::Ok(writer.join().expect("it does not panic")?)
    })?;
    assert!(producer.wait()?.success());

    let mut consumer =
        Kcat::new(broker).command(3600, &["-C", "-e", "-q", "-t", "big"]).stdout(Stdio::piped()).spawn()?;
    let mut read = 0;
    for line in BufReader::new(consumer.stdout.take().context("no stdout")?).lines() {
        assert!(line? == value(read), "record {read} differs");
        read += 1;
        if read == count / 2 {
            store.kill()?;
            let has_noticed = || Some(node.stderr()).filter(|log| log.contains("tiered-read-failed"));
            // The consumer may have read ahead, and then waits for this loop.
            Kcat::new(broker).command(2, &["-C", "-q", "-t", "big", "-c", "1"]).stdout(Stdio::null()).status()?;
            wait::until("a download fails", has_noticed);
            store.start_again()?;
        }
    }
    assert_eq!((consumer.wait()?.success(), read), (true, count));
    Ok(())
}

#[test]
#[ignore = "takes minutes and 5 GB of memory: cargo xtask soak tiering-million --full"]
fn a_million_chunks_cost_a_node_little() -> Result<()> {
    let (few, many) = (restart_with_chunks(100)?, restart_with_chunks(1_000_000)?);
    for (name, (start, peak_bytes)) in [("100", few), ("a million", many)] {
        proof::report(&format!("ms to start with {name} chunks"), start.as_millis());
        proof::report(&format!("MB at most with {name} chunks"), (peak_bytes / 1_000_000).into());
    }
    assert!(many.0 <= few.0 + proof::limit(Duration::from_millis(100)) && many.1 <= few.1 + 100_000_000);
    Ok(())
}

/// The time of a start, and the most memory until a read of evicted records and a sweep have ended.
fn restart_with_chunks(count: i64) -> Result<(Duration, u64)> {
    let bucket = Tmpfs::mount(6000)?;
    let mut node = launcher(bucket.path()).setting("backup.object.bytes", 1024).start()?;
    let broker = &node.bootstrap();
    ottla(broker, "cluster enable-tiering --yes", "");
    ottla(broker, &format!("topic create events {TIERED}"), "");
    let input = format!("{:0600}\n", 0).repeat(count as usize);
    let mut producer = Kcat::new(broker)
        .with(["batch.num.messages=1"])
        .command(900, &["-P", "-t", "events"])
        .stdin(Stdio::piped())
        .spawn()?;
    producer.stdin.take().context("no stdin")?.write_all(input.as_bytes())?;
    assert!(producer.wait()?.success());
    let is_evicted = || (offsets(broker, "events") == [0, count, count]).then_some(());
    wait::for_up_to(Duration::from_secs(1800), is_evicted).context("the records are not evicted")?;
    assert!(chunks_in(bucket.path()) >= count as usize);
    node.stop()?;

    let unused = bucket.path().join(format!("data/{:012}-{:032x}", 1, 1));
    std::fs::write(&unused, "")?;
    node.start()?;
    let start = node.started().elapsed();
    let middle = (count / 2).to_string();
    assert_eq!(
        Kcat::new(broker).run_text(&["-C", "-q", "-t", "events", "-o", &middle, "-c", "1", "-f", "%o"], b"")?,
        middle
    );
    wait::for_up_to(Duration::from_secs(600), || (!unused.exists()).then_some(())).context("there is no sweep")?;
    Ok((start, ProcessUsage::of(node.pid())?.peak_bytes))
}
