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
use tempfile::TempDir;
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

fn launcher(bucket: &Path) -> Launcher {
    Launcher::default().setting("bucket.url", url_of(bucket)).settings(SETTINGS)
}

/// A node with the topic `events`, in which every third of 30 transactions is aborted. All its records are evicted.
fn node_with_events(bucket: &Path) -> Result<(Broker, Vec<String>)> {
    let node = launcher(bucket).start()?;
    let before = evict_events(&node.bootstrap())?;
    Ok((node, before))
}

fn evict_events(broker: &str) -> Result<Vec<String>> {
    ottla(broker, &format!("topic create events {TIERED}"), "");
    write_transactions(broker)?;
    let before = records(broker, "events", "%o %T %s");
    ottla(broker, "backup now", "");
    assert_eq!(offsets(broker, "events"), [0, 0, 330], "the backup alone evicts nothing");

    assert!(ottla(broker, "cluster enable-tiering --yes", "").contains("events"));
    wait::until("all segments are evicted", || (offsets(broker, "events") == [0, 330, 330]).then_some(()));
    Ok(before)
}

/// A bucket that a copy of a node's disks has taken over. Both have evicted a record of their own at offset 330 of `events`.
struct Fork {
    bucket: TempDir,
    /// Its directory `stale` has the bucket from before those records.
    copies: TempDir,
}

impl Fork {
    /// Also returns the node, back on its own disks, and its records.
    fn create() -> Result<(Fork, Broker, Vec<String>)> {
        Fork::with(|_| ())
    }

    /// The same, after `last_act` with the broker of the copy.
    fn with(last_act: fn(&str)) -> Result<(Fork, Broker, Vec<String>)> {
        let fork = Fork { bucket: tempfile::tempdir()?, copies: tempfile::tempdir()? };
        let (mut node, _) = node_with_events(fork.bucket.path())?;
        let write_and_evict = |broker: &str, value: &str| {
            ottla(broker, "produce events", value);
            wait::until("it is evicted", || (offsets(broker, "events") == [0, 331, 331]).then_some(()));
        };

        fork.while_stopped(&mut node, "cp -a $DATA old && cp -a $BUCKET stale")?;
        write_and_evict(&node.bootstrap(), "real");
        let real = records(&node.bootstrap(), "events", "%o %T %s");

        fork.while_stopped(&mut node, "mv $DATA real && mv old $DATA")?;
        ottla(&node.bootstrap(), "backup attach --take-over", "");
        write_and_evict(&node.bootstrap(), "other");
        last_act(&node.bootstrap());
        fork.while_stopped(&mut node, "rm -r $DATA && mv real $DATA")?;
        Ok((fork, node, real))
    }

    fn while_stopped(&self, node: &mut Broker, commands: &str) -> Result<()> {
        node.stop()?;
        let (data, objects) = (node.data_dir().display().to_string(), self.bucket.path().display().to_string());
        crate::manual::run(self.copies.path(), &[("DATA", &data), ("BUCKET", &objects)], commands).expect(commands);
        node.start()
    }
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
        producer.flush(wait::TIMEOUT)?;
        match transaction % 3 {
            0 => producer.abort_transaction(wait::TIMEOUT)?,
            _ => producer.commit_transaction(wait::TIMEOUT)?,
        }
    }
    Ok(())
}

/// The log start offset, the local start and the end of the first partition.
fn offsets(broker: &str, topic: &str) -> [i64; 3] {
    let partition = &json(broker, &format!("topic describe {topic}"))[0]["partitions"][0];
    let start = partition["start_offset"].as_i64().unwrap_or(-1);
    [start, partition["local_start_offset"].as_i64().unwrap_or(start), partition["end_offset"].as_i64().unwrap_or(-1)]
}

/// Deletes all records of `events`, also from the newest restore point.
fn delete_events(broker: &str) {
    let [.., end] = offsets(broker, "events");
    ottla(broker, &format!("topic delete-records events --before {end} --yes"), "");
    ottla(broker, "backup now", "");
}

/// The error code of a Fetch from offset 0 of `events`.
fn first_fetch(node: &Broker) -> Result<i16> {
    let response = node.client()?.call(12, &requests::fetch("events", 0, Offset::ZERO, 1 << 20, 0))?;
    Ok(response.responses[0].partitions[0].error_code)
}

/// Stops `node`, deletes the files `lost` from its log directory, and rebuilds its metadata.
fn rebuild(node: &mut Broker, lost: &str) -> Result<()> {
    node.stop()?;
    let commands = format!("rm -r {lost} && ottla quorum rebuild --override log.dirs=$PWD --single-node --yes");
    crate::manual::run(node.data_dir(), &[], &commands).expect("the metadata is rebuilt");
    Ok(())
}

/// Restarts `node`, and copies its metadata to `directory` meanwhile.
fn save_metadata(node: &mut Broker, directory: &Path) -> Result<()> {
    node.stop()?;
    let data = node.data_dir().display().to_string();
    crate::manual::run(directory, &[("DATA", &data)], "cp -a $DATA/__cluster_metadata-0 .").expect("it is copied");
    node.start()
}

/// Restarts `node` with the metadata in `directory`.
fn restore_metadata(node: &mut Broker, directory: &Path) -> Result<()> {
    node.stop()?;
    let data = node.data_dir().display().to_string();
    let commands = "rm -r $DATA/__cluster_metadata-0 && mv __cluster_metadata-0 $DATA \
        && ottla quorum recover --override log.dirs=$DATA --yes";
    crate::manual::run(directory, &[("DATA", &data)], commands).expect("the quorum is recovered");
    node.start()
}

fn newest_point(broker: &str) -> u64 {
    json(broker, "backup now")["number"].as_u64().expect("a point has a number")
}

fn chunks_in(bucket: &Path) -> usize {
    std::fs::read_dir(bucket.join("data")).expect("the bucket has objects").count()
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

    let chunks = chunks_in(bucket.path());
    ottla(
        broker,
        "topic alter events --config remote.storage.enable=false --config remote.log.delete.on.disable=true",
        "",
    );
    starts_within(330..331);
    ottla(broker, "config alter --cluster --set backup.retention.ms=0", "");
    wait::until("the sweep deletes chunks", || (chunks_in(bucket.path()) < chunks / 2).then_some(()));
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
fn metadata_that_is_lost_learns_of_the_evicted_records_from_the_bucket() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (mut node, before) = node_with_events(bucket.path())?;
    let last_point = newest_point(&node.bootstrap());
    rebuild(&mut node, "__cluster_metadata-0")?;

    // At first the bucket is not mounted either, for so long that the point numbers pass the real ones.
    let (objects, elsewhere) = (bucket.path().display().to_string(), tempfile::tempdir()?);
    for commands in ["mv $BUCKET whole && mkdir $BUCKET", "rm -rf $BUCKET && mv whole $BUCKET"] {
        crate::manual::run(elsewhere.path(), &[("BUCKET", &objects)], commands).expect(commands);
        node.start()?;
        if commands.contains("mkdir") {
            wait::until("it has more points", || (newest_point(&node.bootstrap()) > last_point + 10).then_some(()));
        }
        assert_eq!(first_fetch(&node)?, ErrorCode::KafkaStorageError.code(), "no consumer may skip the records");
        assert!(failure(&node.bootstrap(), "cluster resume-deletion --yes").contains("the metadata has forgotten"));
        node.stop()?;
    }

    node.start()?;
    let broker = &node.bootstrap();
    assert!(failure(broker, "backup now").contains("--take-over"));
    ottla(broker, "backup attach --take-over", "");
    ottla(broker, "backup now", "");
    assert_eq!(records(broker, "events", "%o %T %s"), before);
    Ok(())
}

#[test]
fn older_metadata_does_not_advise_deleting_records_that_a_later_point_has() -> Result<()> {
    let (bucket, copies) = (tempfile::tempdir()?, tempfile::tempdir()?);
    let (mut node, _) = node_with_events(bucket.path())?;
    save_metadata(&mut node, copies.path())?;
    ottla(&node.bootstrap(), "produce events", "later");
    wait::until("it is evicted", || (offsets(&node.bootstrap(), "events") == [0, 331, 331]).then_some(()));
    let before = records(&node.bootstrap(), "events", "%o %T %s");
    restore_metadata(&mut node, copies.path())?;

    let broker = &node.bootstrap();
    let has_gap = |problems: &String| problems.contains("offsets 330 to 330 of events-0");
    let problems = wait::until("the gap is a problem", || Some(failure(broker, "cluster describe")).filter(has_gap));
    assert!(!problems.contains("delete-records"), "{problems}");

    ottla(broker, "backup attach --take-over", "");
    assert_eq!(records(broker, "events", "%o %T %s"), before);
    Ok(())
}

#[test]
fn a_node_with_a_new_cluster_id_finds_its_evicted_records_and_reports_configs_that_they_rule_out() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (mut node, before) = node_with_events(bucket.path())?;
    rebuild(&mut node, "__cluster_metadata-0 meta.properties")?;
    node.start()?;

    let broker = &node.bootstrap();
    ottla(broker, "topic alter events --set cleanup.policy=compact", "");
    ottla(broker, "backup attach --take-over", "");
    ottla(broker, "backup now", "");
    assert_eq!(records(broker, "events", "%o %T %s"), before);
    assert!(failure(broker, "backup status").contains("events has cleanup.policy=compact"));
    Ok(())
}

#[test]
fn a_takeover_keeps_the_records_of_its_own_disks_and_needs_all_of_them() -> Result<()> {
    let (fork, mut node, expected) = Fork::create()?;
    fork.while_stopped(&mut node, "mv $BUCKET whole && mv stale $BUCKET")?;
    assert!(failure(&node.bootstrap(), "backup attach --take-over").contains("events-0 before offset 331"));

    fork.while_stopped(&mut node, "rm -r $BUCKET && mv whole $BUCKET")?;
    ottla(&node.bootstrap(), "backup attach --take-over", "");
    ottla(&node.bootstrap(), "backup now", "");
    assert_eq!((expected.len(), records(&node.bootstrap(), "events", "%o %T %s")), (201, expected));
    Ok(())
}

#[test]
fn of_two_histories_a_rebuilt_node_serves_its_own() -> Result<()> {
    let (_fork, mut node, expected) = Fork::create()?;
    rebuild(&mut node, "__cluster_metadata-0")?;
    node.start()?;

    ottla(&node.bootstrap(), "backup attach --take-over", "");
    ottla(&node.bootstrap(), "backup now", "");
    assert_eq!(records(&node.bootstrap(), "events", "%o %T %s"), expected);
    Ok(())
}

#[test]
fn of_two_histories_a_node_that_cannot_tell_its_own_serves_neither() -> Result<()> {
    let (_fork, mut node, expected) = Fork::create()?;
    rebuild(&mut node, "__cluster_metadata-0 events-0/evicted-*")?;
    node.start()?;

    ottla(&node.bootstrap(), "backup attach --take-over", "");
    assert_eq!(save_forgotten_events(&node)?, expected);
    Ok(())
}

#[test]
fn no_consumer_of_a_rebuilt_node_waits_for_evicted_records_that_it_has_deleted() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (mut node, _) = node_with_events(bucket.path())?;
    delete_events(&node.bootstrap());
    rebuild(&mut node, "__cluster_metadata-0")?;
    // As if it had stopped before its next retention check.
    std::fs::write(node.data_dir().join("events-0/evicted"), "")?;
    node.start()?;

    let broker = &node.bootstrap();
    ottla(broker, "backup attach --take-over", "");
    wait::until("the log start is known", || (offsets(broker, "events") == [330; 3]).then_some(()));
    assert_eq!(first_fetch(&node)?, ErrorCode::OffsetOutOfRange.code());
    ottla(broker, "cluster resume-deletion --yes", "");
    Ok(())
}

#[test]
fn a_rebuilt_node_does_not_skip_evicted_records_that_a_copy_has_deleted() -> Result<()> {
    let (_fork, mut node, expected) = Fork::with(delete_events)?;
    rebuild(&mut node, "__cluster_metadata-0")?;
    node.start()?;

    ottla(&node.bootstrap(), "backup attach --take-over", "");
    assert_eq!(save_forgotten_events(&node)?, expected);
    Ok(())
}

#[test]
fn a_topic_that_is_adopted_after_a_takeover_does_not_skip_its_evicted_records() -> Result<()> {
    let (bucket, copies) = (tempfile::tempdir()?, tempfile::tempdir()?);
    let mut node = launcher(bucket.path()).start()?;
    ottla(&node.bootstrap(), "backup now", "");
    save_metadata(&mut node, copies.path())?;
    let before = evict_events(&node.bootstrap())?;
    restore_metadata(&mut node, copies.path())?;

    ottla(&node.bootstrap(), "backup attach --take-over", "");
    ottla(&node.bootstrap(), "log stray adopt events", "");
    assert_eq!(save_forgotten_events(&node)?, before);
    Ok(())
}

/// Checks that the consumers of `events` wait, and returns its records in the first kept point.
fn save_forgotten_events(node: &Broker) -> Result<Vec<String>> {
    let broker = &node.bootstrap();
    ottla(broker, "backup now", "");
    assert_eq!(first_fetch(node)?, ErrorCode::KafkaStorageError.code(), "no consumer may skip the records");
    assert!(failure(broker, "cluster resume-deletion --yes").contains("the metadata has forgotten"));

    let points = ottla(broker, "backup list", "");
    let kept = points.lines().rfind(|line| line.contains("kept")).and_then(|line| line.split_whitespace().next());
    ottla(broker, &format!("topic restore events --point {} --as saved", kept.context("no point is kept")?), "");
    Ok(records(broker, "saved", "%o %T %s"))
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
