//! Every reader gets from a tiered topic what it gets from its untiered twin, whether the store is slow or absent.
//!
//! Each reader has topics of its own, and one for each state of the store, so that it never finds its records in the cache.

use std::sync::LazyLock;
use std::thread::{self, ScopedJoinHandle};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use ottla_base::{Clock as _, SystemClock, Timestamp};
use ottla_records::{BatchBuilder, Compression};
use serde_json::Value;
use testkit::{Broker, DelayingProxy, HttpClient, Kcat, Launcher, OttlaCli, Page, Resp, ShareSession, requests, wait};

use self::Outage::{Ends, MayWait, Succeeds};
use super::tiering::launcher;
use super::{json, minio, ottla};

/// Each batch is too large to share a chunk.
const BATCHES: usize = 3;
const RECORDS: usize = BATCHES * 10;

/// The time of all records: they have used 90 % of their retention.
static WRITTEN_AT: LazyLock<Timestamp> = LazyLock::new(|| Timestamp(SystemClock::new().wall().0 - 9_000_000));
const RETENTION_MS: &str = "10000000";

const SETTINGS: [&str; 7] = [
    "remote.log.storage.system.enable=true",
    "remote.log.manager.task.interval.ms=100",
    // Every Fetch that needs the store comes back without records.
    "remote.fetch.max.wait.ms=20",
    "backup.interval.ms=500",
    "backup.object.bytes=1024",
    "offsets.topic.num.partitions=1",
    "console.access=open",
];

struct Reader {
    name: &'static str,
    /// Runs before the eviction.
    prepare: fn(&Topic) -> Result<()>,
    /// Returns all that the reader takes for the whole result. It can be repeated after an error.
    read: fn(&Topic) -> Result<Vec<String>>,
    outage: Outage,
}

/// The duty of a reader while the store is absent, besides returning nothing wrong.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outage {
    MayWait,
    /// It has a timeout.
    Ends,
    Succeeds,
}

#[rustfmt::skip]
const READERS: &[Reader] = &[
    Reader { name: "kafka-consumer", prepare: nothing,       read: kafka_consumer, outage: MayWait },
    Reader { name: "share-consumer", prepare: open_queue,    read: share_consumer, outage: MayWait },
    Reader { name: "consume",        prepare: nothing,       read: consume,        outage: Ends },
    Reader { name: "download",       prepare: nothing,       read: download,       outage: MayWait },
    Reader { name: "search",         prepare: nothing,       read: search,         outage: Ends },
    Reader { name: "pages-forward",  prepare: nothing,       read: pages_forward,  outage: Ends },
    Reader { name: "pages-backward", prepare: nothing,       read: pages_backward, outage: Ends },
    Reader { name: "poll",           prepare: nothing,       read: poll,           outage: Ends },
    Reader { name: "record",         prepare: nothing,       read: record,         outage: Ends },
    Reader { name: "value",          prepare: nothing,       read: value,          outage: MayWait },
    Reader { name: "console",        prepare: nothing,       read: console,        outage: Ends },
    Reader { name: "group-skip",     prepare: commit_offset, read: group_skip,     outage: Ends },
    Reader { name: "waiting-jobs",   prepare: open_queue,    read: waiting_jobs,   outage: Ends },
    Reader { name: "dlq.redrive",    prepare: kill_jobs,     read: redrive,        outage: Ends },
    Reader { name: "group-lag",      prepare: commit_offset, read: group_lag,      outage: Succeeds },
    Reader { name: "queue-lag",      prepare: open_queue,    read: queue_lag,      outage: Succeeds },
    Reader { name: "xrange",         prepare: nothing,       read: xrange,         outage: MayWait },
    Reader { name: "xrevrange",      prepare: nothing,       read: xrevrange,      outage: MayWait },
    Reader { name: "xlen",           prepare: nothing,       read: xlen,           outage: MayWait },
    Reader { name: "xread",          prepare: nothing,       read: xread,          outage: MayWait },
    Reader { name: "xreadgroup",     prepare: create_group,  read: xreadgroup,     outage: MayWait },
    Reader { name: "xautoclaim",     prepare: leave_pending, read: xautoclaim,     outage: MayWait },
];

#[test]
fn every_reader_gives_the_whole_log_or_waits_or_fails() -> Result<()> {
    let mut store = minio();
    let data = tempfile::tempdir()?;
    let settings = store.settings();
    let base = || Launcher::default().data_dir(data.path()).settings(&settings).settings(SETTINGS).admin()?.redis();
    let mut node = base()?.start()?;
    write_and_evict(&node)?;
    node.stop()?;

    let link = DelayingProxy::start(store.endpoint.trim_start_matches("http://").parse()?, Duration::from_millis(100))?;
    let node = &base()?.setting("bucket.endpoint", format!("http://{}", link.address())).start()?;
    let expected = for_all(node, "twin", |reader, topic| {
        let result = (reader.read)(topic)?;
        ensure!(!result.is_empty(), "there is nothing to compare");
        Ok(result)
    })?;

    let slow = for_all(node, "slow", |reader, topic| (reader.read)(topic))?;
    assert_same(&slow, &expected, "slow");

    store.kill()?;
    let first_results = thread::scope(|scope| {
        let start = |reader: &'static Reader| scope.spawn(move || (reader.read)(&Topic::of(node, reader, "absent")));
        let running = Vec::from_iter(READERS.iter().map(start));
        let overdue = || {
            let unfinished = READERS.iter().zip(&running).filter(|(_, thread)| !thread.is_finished());
            Vec::from_iter(unfinished.filter(|(reader, _)| reader.outage != MayWait).map(|(reader, _)| reader.name))
        };
        wait::for_up_to(wait::TIMEOUT, || overdue().is_empty().then_some(()));
        let overdue = overdue();

        store.start_again()?;
        ensure!(overdue.is_empty(), "{overdue:?} wait for the absent store");
        Ok(Vec::from_iter(running.into_iter().map(join)))
    })?;

    let mut absent = Vec::new();
    for (reader, first) in READERS.iter().zip(first_results) {
        let again = || (reader.read)(&Topic::of(node, reader, "absent")).ok();
        absent.push(match first {
            Ok(result) => result,
            Err(error) if reader.outage == Succeeds => return Err(error.context(reader.name)),
            Err(_) => wait::until(&format!("{} works once the store is back", reader.name), again),
        });
    }
    assert_same(&absent, &expected, "absent");
    Ok(())
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test damages the files of a bucket")]
fn a_download_that_fails_midway_is_aborted_and_says_so() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let node = launcher(bucket.path()).setting("console.access", "open").admin()?.start()?;
    let broker = &node.bootstrap();
    ottla(broker, "cluster enable-tiering --yes", "");
    ottla(broker, "topic create events -p 2 --config remote.storage.enable=true --config local.retention.ms=1", "");
    ottla(broker, "produce events --partition 1", "evicted\n");
    let is_evicted = || json(broker, "topic describe events")[0]["partitions"][1]["local_start_offset"] == 1;
    wait::until("the record is evicted", || is_evicted().then_some(()));
    std::fs::rename(bucket.path().join("data"), bucket.path().join("away"))?;
    ottla(broker, "produce events --partition 0", "readable\n");

    let mut connection = HttpClient::new(node.admin_address()).connect()?;
    connection.send("GET", "/api/v1/topics/events/download", "")?;
    assert_eq!(connection.receive_head()?.status, 200);
    let mut file = Vec::new();
    while let Ok(piece) = connection.read_piece() {
        file.extend(piece.context("the body ends like a complete one")?);
    }

    let file = String::from_utf8(file)?;
    let [record, failure] = Vec::from_iter(file.lines())[..] else { panic!("{file}") };
    assert!(record.contains("readable") && failure.contains("this file is incomplete"), "{file}");
    Ok(())
}

fn write_and_evict(node: &Broker) -> Result<()> {
    for state in ["twin", "slow", "absent"] {
        for_all(node, state, |reader, topic| {
            topic.write(state != "twin")?;
            (reader.prepare)(topic)
        })?;
    }

    let cli = OttlaCli::new(node.bootstrap());
    cli.run(&["cluster", "enable-tiering", "--yes"], b"")?;
    let mut client = node.client()?;
    let mut offset = |topic: &Topic, timestamp| {
        let response = client.call(11, &requests::list_offsets(&topic.name, 0, timestamp)).expect("the node responds");
        response.topics[0].partitions[0].offset
    };
    for topic in READERS.iter().flat_map(|reader| ["slow", "absent"].map(|state| Topic::of(node, reader, state))) {
        let end = offset(&topic, -1);
        wait::until(&format!("{} is evicted", topic.name), || (offset(&topic, -4) == end).then_some(()));
    }
    Ok(())
}

/// Runs `work` for all readers at once, each with its topic for this `state` of the store.
fn for_all<T: Send>(node: &Broker, state: &str, work: impl Fn(&Reader, &Topic) -> Result<T> + Sync) -> Result<Vec<T>> {
    let run = |reader| {
        let topic = Topic::of(node, reader, state);
        work(reader, &topic).context(topic.name)
    };
    thread::scope(|scope| {
        let running = Vec::from_iter(READERS.iter().map(|reader| scope.spawn(move || run(reader))));
        running.into_iter().map(join).collect()
    })
}

fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().expect("the reader does not panic")
}

#[track_caller]
fn assert_same(results: &[Vec<String>], expected: &[Vec<String>], state: &str) {
    let mut differences = Vec::new();
    for ((reader, result), expected) in READERS.iter().zip(results).zip(expected) {
        if result != expected {
            differences.push(format!("{}: {result:?} instead of {expected:?}", reader.name));
        }
    }
    assert!(differences.is_empty(), "with the store {state}:\n{}", differences.join("\n"));
}

/// One reader's topic. Its groups have the same name.
struct Topic<'a> {
    node: &'a Broker,
    name: String,
}

impl<'a> Topic<'a> {
    fn of(node: &'a Broker, reader: &Reader, state: &str) -> Topic<'a> {
        Topic { node, name: format!("{}.{state}", reader.name) }
    }

    fn write(&self, is_tiered: bool) -> Result<()> {
        let mut configs = vec![("retention.ms", RETENTION_MS)];
        if is_tiered {
            configs.extend([("remote.storage.enable", "true"), ("local.retention.ms", "1")]);
        }
        let mut client = self.node.client()?;
        requests::make_topic(&mut client, &self.name, 1, &configs);

        for numbers in Vec::from_iter(0..RECORDS).chunks(RECORDS / BATCHES) {
            let mut batch = BatchBuilder::new(Compression::None);
            for number in numbers {
                batch.append(*WRITTEN_AT, None, Some(format!("order-{number:02}{:100}", "").as_bytes()));
            }
            let response = client.call(9, &requests::produce(&self.name, 0, batch.build().bytes(), -1))?;
            ensure!(response.responses[0].partition_responses[0].error_code == 0, "{response:?}");
        }
        Ok(())
    }

    /// `text` with the topic's name for each `@`.
    fn fill(&self, text: &str) -> String {
        text.replace('@', &self.name)
    }

    fn ottla(&self, command: &str) -> Result<String> {
        OttlaCli::new(self.node.bootstrap()).run(&Vec::from_iter(self.fill(command).split(' ')), b"")
    }

    fn get(&self, path: &str) -> Result<String> {
        let page = Page::get(self.node.admin_address(), &self.fill(path))?;
        // A record that is said not to exist is a wrong result, and no error.
        ensure!(page.status < 500, "status {}: {}", page.status, page.body);
        Ok(page.body)
    }

    fn redis(&self, command: &str) -> Result<Resp> {
        self.node.redis_client()?.run(&self.fill(command))
    }

    /// The value of the series of `metric` for this topic.
    fn series(&self, metrics: &str, metric: &str) -> Option<f64> {
        let label = format!("topic=\"{}\"", self.name);
        let line = metrics.lines().find(|line| line.starts_with(&format!("{metric}{{")) && line.contains(&label))?;
        line.rsplit(' ').next()?.parse().ok()
    }
}

/// The numbers of the records whose values `text` shows, in its order.
fn orders(text: &str) -> Vec<String> {
    text.split("order-").skip(1).map(|rest| rest.chars().take(2).collect()).collect()
}

fn orders_in(entries: &[testkit::StreamEntry]) -> Vec<String> {
    entries.iter().flat_map(|entry| orders(&entry.words())).collect()
}

fn nothing(_: &Topic) -> Result<()> {
    Ok(())
}

fn commit_offset(topic: &Topic) -> Result<()> {
    topic.ottla("group reset-offsets @ --topic @ --to 5 --execute").map(drop)
}

/// Leaves a queue that has finished its first job.
fn open_queue(topic: &Topic) -> Result<()> {
    topic.ottla("config alter --group @ --set share.auto.offset.reset=earliest")?;
    let mut worker = ShareSession::connect(topic.node.address(), &topic.name, 0)?;
    worker.take(1)?;
    worker.accept()
}

/// Adds three dead letters to the topic.
fn kill_jobs(topic: &Topic) -> Result<()> {
    topic.ottla("queue create @.jobs --attempts 1 --dead-letter-topic @")?;
    OttlaCli::new(topic.node.bootstrap()).run(&["produce", &topic.fill("@.jobs")], b"a\nb\nc\n")?;
    topic.ottla("queue work @.jobs --exit -- false")?;

    let mut client = topic.node.client()?;
    wait::until("the letters are written", || {
        let response = client.call(11, &requests::list_offsets(&topic.name, 0, -1)).ok()?;
        (response.topics[0].partitions[0].offset == RECORDS as i64 + 3).then_some(())
    });
    Ok(())
}

fn create_group(topic: &Topic) -> Result<()> {
    topic.redis("XGROUP CREATE @ billing 0").map(drop)
}

fn leave_pending(topic: &Topic) -> Result<()> {
    create_group(topic)?;
    topic.redis("XREADGROUP GROUP billing crashed STREAMS @ >").map(drop)
}

fn kafka_consumer(topic: &Topic) -> Result<Vec<String>> {
    Ok(orders(&Kcat::new(topic.node.bootstrap()).run_text(&["-C", "-e", "-q", "-t", &topic.name], b"")?))
}

fn share_consumer(topic: &Topic) -> Result<Vec<String>> {
    let mut worker = ShareSession::connect(topic.node.address(), &topic.name, 1)?;
    let mut delivered = Vec::new();
    while delivered.len() < RECORDS - 1 {
        let values = worker.take(RECORDS)?.into_iter().filter_map(|record| record.value);
        delivered.extend(values.flat_map(|value| orders(&String::from_utf8_lossy(&value))));
    }
    Ok(delivered)
}

fn consume(topic: &Topic) -> Result<Vec<String>> {
    Ok(orders(&topic.ottla("consume @ --exit --timeout 4")?))
}

fn download(topic: &Topic) -> Result<Vec<String>> {
    Ok(orders(&topic.get("/api/v1/topics/@/download")?))
}

fn search(topic: &Topic) -> Result<Vec<String>> {
    all_pages(topic, "q=order-25")
}

fn pages_forward(topic: &Topic) -> Result<Vec<String>> {
    all_pages(topic, "from=beginning&limit=7")
}

fn pages_backward(topic: &Topic) -> Result<Vec<String>> {
    all_pages(topic, "from=newest&limit=7")
}

fn all_pages(topic: &Topic, query: &str) -> Result<Vec<String>> {
    let mut found = Vec::new();
    let mut path = format!("/api/v1/topics/@/search?{query}");
    loop {
        let page = topic.get(&path)?;
        found.extend(orders(&page));
        let Value::String(cursor) = &page.parse::<Value>()?["cursor"] else { return Ok(found) };
        path = format!("/api/v1/topics/@/search?{query}&cursor={cursor}");
    }
}

/// Polls until a response has no records.
fn poll(topic: &Topic) -> Result<Vec<String>> {
    let mut found = Vec::new();
    loop {
        let page = orders(&topic.get(&format!("/api/v1/topics/@/records?from={}", found.len()))?);
        if page.is_empty() {
            return Ok(found);
        }
        found.extend(page);
    }
}

fn record(topic: &Topic) -> Result<Vec<String>> {
    Ok(orders(&topic.get("/api/v1/topics/@/partitions/0/records/15")?))
}

fn value(topic: &Topic) -> Result<Vec<String>> {
    Ok(orders(&topic.get("/api/v1/topics/@/partitions/0/records/15/value")?))
}

fn console(topic: &Topic) -> Result<Vec<String>> {
    Ok(orders(&topic.get("/topics/@/records")?))
}

fn group_skip(topic: &Topic) -> Result<Vec<String>> {
    match topic.ottla("group skip @ --topic @ --dry-run --timeout 4") {
        Err(error) if error.to_string().contains("has no unread record") => Ok(Vec::new()),
        output => Ok(orders(&output?)),
    }
}

fn waiting_jobs(topic: &Topic) -> Result<Vec<String>> {
    Ok(orders(&topic.get("/api/v1/queues/@/jobs")?))
}

fn redrive(topic: &Topic) -> Result<Vec<String>> {
    let redriven: Value = topic.ottla("queue redrive @.jobs --json --timeout 4")?.parse()?;
    Ok(vec!["reopened".to_owned(); redriven["reopened"].as_u64().context("no count")? as usize])
}

fn group_lag(topic: &Topic) -> Result<Vec<String>> {
    alerts(topic, &[("ottla_group_lag_seconds", 9000.0), ("ottla_group_retention_used_ratio", 0.9)])
}

fn queue_lag(topic: &Topic) -> Result<Vec<String>> {
    // A restarted node has not loaded the queue yet.
    topic.get("/api/v1/queues/@")?;
    alerts(topic, &[("ottla_queue_oldest_waiting_seconds", 9000.0)])
}

/// Waits until each metric has just passed its threshold. They are measured in the background.
fn alerts(topic: &Topic, thresholds: &[(&str, f64)]) -> Result<Vec<String>> {
    let all_fire = || {
        let metrics = topic.get("/metrics").ok()?;
        let fires = |&(metric, least): &(&str, f64)| {
            let value = topic.series(&metrics, metric)?;
            (least..least * 1.1).contains(&value).then(|| metric.to_owned())
        };
        thresholds.iter().map(fires).collect()
    };
    wait::for_up_to(wait::TIMEOUT, all_fire).with_context(|| format!("one of {thresholds:?} is not reached"))
}

fn xrange(topic: &Topic) -> Result<Vec<String>> {
    Ok(orders_in(&topic.redis("XRANGE @ - +")?.entries()?))
}

fn xrevrange(topic: &Topic) -> Result<Vec<String>> {
    Ok(orders_in(&topic.redis("XREVRANGE @ + -")?.entries()?))
}

fn xlen(topic: &Topic) -> Result<Vec<String>> {
    Ok(vec![topic.redis("XLEN @")?.integer()?.to_string()])
}

fn xread(topic: &Topic) -> Result<Vec<String>> {
    entries_after(topic, "XREAD")
}

/// Like a worker after a crash, it begins with its pending entries.
fn xreadgroup(topic: &Topic) -> Result<Vec<String>> {
    let mut found = entries_after(topic, "XREADGROUP GROUP billing worker")?;
    loop {
        let entries = topic.redis("XREADGROUP GROUP billing worker COUNT 7 STREAMS @ >")?.entries_read()?;
        if entries.is_empty() {
            return Ok(found);
        }
        found.extend(orders_in(&entries));
    }
}

/// Repeats `command` from the last ID on, until it has no entries.
fn entries_after(topic: &Topic, command: &str) -> Result<Vec<String>> {
    let mut found = Vec::new();
    let mut last_id = testkit::StreamId::default();
    loop {
        let entries = topic.redis(&format!("{command} COUNT 7 STREAMS @ {last_id}"))?.entries_read()?;
        let Some(last) = entries.last() else { return Ok(found) };
        last_id = last.id;
        found.extend(orders_in(&entries));
    }
}

fn xautoclaim(topic: &Topic) -> Result<Vec<String>> {
    let mut found = Vec::new();
    let mut cursor = "0-0".to_owned();
    loop {
        let reply = topic.redis(&format!("XAUTOCLAIM @ billing heir 0 {cursor} COUNT 7"))?;
        let [next, claimed, _deleted] = reply.items()? else { anyhow::bail!("XAUTOCLAIM has the reply {reply:?}") };
        found.extend(orders_in(&claimed.clone().entries()?));
        cursor = next.text()?.to_owned();
        if cursor == "0-0" {
            return Ok(found);
        }
    }
}
