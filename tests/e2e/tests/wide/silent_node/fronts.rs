//! The start of each front, which returns its [`Step`].
#![expect(clippy::disallowed_methods, reason = "a test reads what the jobs wrote")]

use std::io::Write as _;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use testkit::{RespClient, wait};

use super::{Scene, Step};
use crate::http::support::{Events, elements, text};
use crate::outbox::postgres::Postgres;
use crate::outbox::relay::Relay;
use crate::queues::worker::Process;

/// Notes its value in the directory `$0`, and whether it is running already. A long job lasts as long as the directory.
const JOB: &str = r#"
    value=$(cat)
    exec 9> "$0/$OTTLA_JOB_ID"
    flock -n 9 || echo "twice: $OTTLA_JOB_ID" >> "$0/log"
    echo "$value" >> "$0/log"
    case $value in long*) while [ -d "$0" ]; do sleep 1 9>&-; done; esac
"#;

/// Commands that start while the node is silent.
pub(super) fn commands(scene: &Scene) -> Result<Step<'_>> {
    Ok(Box::new(|partition, _| {
        let lines = ["group list", "queue add TOPIC a b c", "consume TOPIC --from beginning --exit"];
        scene.run(lines[partition as usize]).map(drop)
    }))
}

/// Lines without a key, which go to each partition in turn.
pub(super) fn produce(scene: &Scene) -> Result<Step<'_>> {
    let (stdin, mut lines) = std::io::pipe()?;
    let producer = scene.spawn("produce TOPIC", &[], stdin.into())?;
    let consumer = scene.spawn("consume TOPIC --from beginning", &[], Stdio::null())?;
    Ok(Box::new(move |_, value| {
        writeln!(lines, "{value}")?;
        prints_once(&consumer, value).with_context(|| producer.stderr())
    }))
}

pub(super) fn consume(scene: &Scene) -> Result<Step<'_>> {
    consume_with(scene, &[])
}

pub(super) fn group(scene: &Scene) -> Result<Step<'_>> {
    consume_with(scene, &["--group", &scene.topic])
}

/// Two workers, which also run one long job of each partition throughout.
pub(super) fn worker(scene: &Scene) -> Result<Step<'_>> {
    scene.run("queue create TOPIC --lock 15s")?;
    let directory = tempfile::tempdir()?;
    let job = ["--", "sh", "-c", JOB, directory.path().to_str().context("the path is not UTF-8")?];
    let start = || scene.spawn("queue work TOPIC --concurrency 5", &job, Stdio::null());
    let workers = [start()?, start()?];
    let step = move |partition, value: &str| {
        scene.post(partition, value)?;
        let log = eventually(|| {
            let log = std::fs::read_to_string(directory.path().join("log"))?;
            ensure!(log.contains(value), "{value} has not run: {:?}", workers.each_ref().map(Process::stderr));
            Ok(log)
        })?;

        // A partition without a leader renews no lock, so its job may be delivered again.
        let ran_twice = |partition: &u32| log.contains(&format!("twice: {}:{partition}:", scene.topic));
        ensure!(!scene.partitions.iter().any(ran_twice), "{log}{:?}", workers.each_ref().map(Process::stderr));
        Ok(())
    };
    (0..3).try_for_each(|partition| step(partition, &format!("long-{partition}")))?;
    Ok(Box::new(step))
}

pub(super) fn console(scene: &Scene) -> Result<Step<'_>> {
    Ok(Box::new(|partition, _| {
        let paths = ["/", "/groups", &format!("/topics/{}", scene.topic)];
        let page = scene.http.get(paths[partition as usize])?;
        ensure!(page.status == 200, "{page:?}");
        Ok(())
    }))
}

/// Each request comes behind one for the silent node's partition.
pub(super) fn http_produce(scene: &Scene) -> Result<Step<'_>> {
    let mut waiting = Vec::new();
    Ok(Box::new(move |partition, value| {
        let mut connection = scene.http.connect()?;
        connection.send("POST", &scene.records(&format!("partition={}", scene.silent_partition)), value)?;
        waiting.push(connection);
        scene.post(partition, value)
    }))
}

pub(super) fn http_poll(scene: &Scene) -> Result<Step<'_>> {
    let mut cursor = String::new();
    Ok(Box::new(move |partition, value| {
        scene.post(partition, value)?;
        let page = scene.http.get(&scene.records(&format!("wait=20&cursor={cursor}")))?.json()?;
        ensure!(elements(&page["records"]).iter().map(|record| text(&record["value"])).eq([value]), "{page}");
        cursor = text(&page["cursor"]).to_owned();
        Ok(())
    }))
}

pub(super) fn http_events(scene: &Scene) -> Result<Step<'_>> {
    let mut events = Events::open(&scene.http, &format!("/api/v1/topics/{}/events", scene.topic))?;
    Ok(Box::new(move |partition, value| {
        scene.post(partition, value)?;
        let record = eventually(|| events.until_next_id()?.pop().context("no record has come"))?;
        ensure!(record["value"] == value, "{record}");
        Ok(())
    }))
}

pub(super) fn http_worker(scene: &Scene) -> Result<Step<'_>> {
    scene.run("queue create TOPIC")?;
    Ok(Box::new(|partition, value| {
        scene.post(partition, value)?;
        let taken = scene.http.call("POST", &format!("/api/v1/queues/{}/take?wait=20", scene.topic), "")?.json()?;
        let job = &taken["jobs"][0];
        ensure!(job["value"] == value, "expected {value}: {taken}");
        scene.http.call("POST", &format!("/api/v1/receipts/{}/accept", text(&job["receipt"])), "")?.json().map(drop)
    }))
}

/// A node closes the connection if it cannot know what became of a command, so the client repeats it.
pub(super) fn redis(scene: &Scene) -> Result<Step<'_>> {
    Ok(Box::new(|partition, value| {
        let key = format!("{}#{partition}", scene.topic);
        eventually(|| {
            let mut client = RespClient::connect(scene.redis)?;
            client.run(&format!("XADD {key} * value {value}"))?.id()?;
            let last = client.run(&format!("XREVRANGE {key} + - COUNT 1"))?.entries()?;
            ensure!(last.iter().any(|entry| entry.words().contains(value)), "{value} is not the last entry");
            Ok(())
        })
    }))
}

/// The keys of each step cover all partitions.
pub(super) fn relay(scene: &Scene) -> Result<Step<'_>> {
    let postgres = Postgres::with_outbox()?;
    let relay = Relay::start(&postgres.url(), &scene.bootstrap, &[])?;
    let consumer = scene.spawn("consume TOPIC --from beginning --isolation read_committed", &[], Stdio::null())?;
    Ok(Box::new(move |_, value| {
        let rows = format!("SELECT '{}', n, to_jsonb(n || '{value}') FROM generate_series(0, 9) n", scene.topic);
        postgres.sql(&format!("INSERT INTO outbox (event_type, key, payload) {rows}"))?;
        (0..10).try_for_each(|key| prints_once(&consumer, &format!("{key}{value}"))).with_context(|| relay.log())
    }))
}

fn consume_with<'a>(scene: &'a Scene, options: &[&str]) -> Result<Step<'a>> {
    let consumer = scene.spawn("consume TOPIC --from beginning", options, Stdio::null())?;
    Ok(Box::new(move |partition, value| {
        scene.post(partition, value)?;
        prints_once(&consumer, value)
    }))
}

fn prints_once(consumer: &Process, value: &str) -> Result<()> {
    eventually(|| {
        let count = consumer.stdout().matches(value).count();
        ensure!(count == 1, "{value} was printed {count} times: {}", consumer.stderr());
        Ok(())
    })
}

/// Repeats `attempt` until it succeeds. Errors: the last one.
fn eventually<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let paced = || attempt().ok().or_else(|| wait::observe(Duration::from_millis(20), || None));
    wait::for_up_to(wait::TIMEOUT, paced).map_or_else(attempt, Ok)
}
