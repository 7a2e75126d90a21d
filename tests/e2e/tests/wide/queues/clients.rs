//! The share consumers of Java, librdkafka and franz-go, in a plain share group and then in a queue.

use std::time::Duration;

use anyhow::Result;
use testkit::certificates::Authority;
use testkit::{Broker, ClientProgram, Launcher, free_port, wait};

use super::support::{is_drained, ottla, status};
use super::worker::Worker;

const QUEUE: &str = "jobs";
const PASSWORD: &str = "correct-horse";

/// With them a new member gets its partitions at once.
const QUICK_HEARTBEATS: [&str; 2] =
    ["group.share.min.heartbeat.interval.ms=200", "group.share.heartbeat.interval.ms=200"];

/// The start of a JVM and a few requests, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(90);

/// The value of each job, and the acknowledgements that it gets with a delivery limit of 3.
const JOBS: [(&str, &[&str]); 5] = [
    ("0 accept", &["accept"]),
    ("1 release accept", &["release", "accept"]),
    ("2 reject", &["reject"]),
    ("3 release", &["release", "release", "release"]),
    ("4 renew", &["renew", "accept"]),
];

#[test]
fn java_consumes_releases_rejects_and_renews() -> Result<()> {
    plain_and_secured(ClientProgram::Java, &JOBS)
}

#[test]
fn franz_go_consumes_releases_rejects_and_renews() -> Result<()> {
    plain_and_secured(ClientProgram::FranzGo, &JOBS)
}

#[test]
fn librdkafka_consumes_releases_and_rejects() -> Result<()> {
    plain_and_secured(ClientProgram::ConfluentKafka, &JOBS[..4])
}

/// Each fetch is far smaller than the producer's batches, so the broker splits those.
#[test]
fn each_client_gets_the_jobs_of_large_batches_once() -> Result<()> {
    let values = Vec::from_iter((0..600).map(|number| format!("{number:0100} accept")));
    let jobs = Vec::from_iter(values.iter().map(|value| (value.as_str(), &["accept"][..])));

    for program in [ClientProgram::Java, ClientProgram::FranzGo, ClientProgram::ConfluentKafka] {
        let broker = Launcher::default().settings(QUICK_HEARTBEATS).start()?;
        let bootstrap = broker.bootstrap();
        ottla(&bootstrap, &format!("queue create {QUEUE}"), "")?;
        ottla(&bootstrap, &format!("config alter --group {QUEUE} --set share.fetch.max.records=20"), "")?;
        add(&bootstrap, &jobs)?;

        finishes(&broker, Worker::start(program, &bootstrap, QUEUE, &[])?, 0, &jobs)?;
    }
    Ok(())
}

/// Kafka's first response has only the partition whose state is loaded first.
#[test]
fn the_first_poll_of_librdkafka_has_the_records_of_both_partitions() -> Result<()> {
    let broker = Launcher::default().settings(QUICK_HEARTBEATS).start()?;
    let bootstrap = broker.bootstrap();
    ottla(&bootstrap, &format!("topic create {QUEUE} --partitions 2"), "")?;
    ottla(&bootstrap, &format!("config alter --group {QUEUE} --set share.auto.offset.reset=earliest"), "")?;
    for partition in 0..2 {
        ottla(&bootstrap, &format!("produce {QUEUE} --partition {partition}"), &"job accept\n".repeat(50))?;
    }

    let mut worker = Worker::start(ClientProgram::ConfluentKafka, &bootstrap, QUEUE, &[])?;
    let first_at = wait::for_up_to(PATIENCE, || worker.events().0.first().map(|record| record.at_ns));
    worker.stop()?;

    let (received, _) = worker.events();
    assert_eq!(received.iter().filter(|record| Some(record.at_ns) == first_at).count(), 100, "{received:?}");
    Ok(())
}

fn plain_and_secured(program: ClientProgram, jobs: &[(&str, &[&str])]) -> Result<()> {
    let authority = Authority::new();
    let (plain, secure) = (format!("127.0.0.1:{}", free_port()?), format!("127.0.0.1:{}", free_port()?));
    let users = ["alice", "eve"].map(|user| format!("SCRAM-SHA-256=[name={user},password={PASSWORD}]"));
    let broker = Launcher::default()
        .listen_at(plain.parse()?)
        .setting("listeners", format!("PLAINTEXT://{plain},SASL_SSL://{secure}"))
        .settings(authority.issue("node").settings())
        .setting("sasl.enabled.mechanisms", "SCRAM-SHA-256")
        .setting("sasl.scram.initial.users", users.join(";"))
        .setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .setting("super.users", "User:ANONYMOUS")
        .settings(QUICK_HEARTBEATS)
        .start()?;
    ottla(&plain, &format!("topic create {QUEUE} --partitions 1"), "")?;
    let settings = "--set share.auto.offset.reset=earliest --set share.delivery.count.limit=3";
    ottla(&plain, &format!("config alter --group {QUEUE} {settings}"), "")?;
    ottla(&plain, &format!("acl add --user alice --operation read --topic {QUEUE} --group {QUEUE}"), "")?;
    ottla(&plain, &format!("acl add --user eve --operation read --topic {QUEUE}"), "")?;

    // Eve comes while there are jobs, and before Alice.
    add(&plain, jobs)?;
    let trusted = authority.path().display().to_string();
    let mut eve = Worker::start(program, &secure, QUEUE, &[&trusted, "eve", PASSWORD])?;
    let is_denied = || eve.process.stderr().to_lowercase().replace(['_', ' '], "").contains("groupauthorization");
    assert!(wait::for_up_to(PATIENCE, || is_denied().then_some(())).is_some(), "Eve may read the group");
    eve.process.kill();
    assert_eq!(eve.process.stdout(), "");

    finishes(&broker, Worker::start(program, &secure, QUEUE, &[&trusted, "alice", PASSWORD])?, 0, jobs)?;
    ottla(&plain, &format!("queue create {QUEUE} --backoff 0s"), "")?;
    // The next member gets none of the finished jobs.
    add(&plain, jobs)?;
    finishes(&broker, Worker::start(program, &plain, QUEUE, &[])?, jobs.len() as i64, jobs)
}

fn add(bootstrap: &str, jobs: &[(&str, &[&str])]) -> Result<()> {
    let lines: String = jobs.iter().map(|(value, _)| format!("{value}\n")).collect();
    ottla(bootstrap, &format!("produce {QUEUE}"), &lines).map(drop)
}

/// Checks that `worker` gets exactly `jobs`, which begin at the offset `first`, and that each of its acknowledgements is confirmed.
fn finishes(broker: &Broker, mut worker: Worker, first: i64, jobs: &[(&str, &[&str])]) -> Result<()> {
    let is_done = || status(broker.address(), QUEUE, 0).is_ok_and(|status| is_drained(&status));
    let ended = wait::for_up_to(PATIENCE, || {
        let has_ended = is_done() || worker.process.status().is_some();
        wait::observe(Duration::from_millis(50), || has_ended.then_some(()))
    });
    worker.stop()?;
    assert!(ended.is_some(), "{:?}\n{}", status(broker.address(), QUEUE, 0), worker.process.stdout());

    let (received, sent) = worker.events();
    assert!(received.iter().all(|record| record.offset >= first), "{received:?}");
    assert!(sent.iter().all(|record| record.confirmed_ns.is_some()), "{}", worker.process.stdout());
    for (offset, (value, verbs)) in (first..).zip(jobs) {
        let deliveries = received.iter().filter(|it| it.offset == offset).map(|it| (it.value.as_str(), it.count));
        let expected = (1..).zip(verbs.iter().filter(|verb| **verb != "renew")).map(|(count, _)| (*value, count));
        assert_eq!(deliveries.collect::<Vec<_>>(), expected.collect::<Vec<_>>());
        let acknowledgements = sent.iter().filter(|it| it.offset == offset).map(|it| it.verb.as_str());
        assert_eq!(acknowledgements.collect::<Vec<_>>(), *verbs, "{value}");
    }
    Ok(())
}
