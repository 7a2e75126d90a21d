//! Order by key for share consumers that know nothing of it. Each asks for 500 records with a fetch.

use std::time::Duration;

use anyhow::Result;
use testkit::{Broker, ClientProgram, wait};

use super::support::{is_drained, ottla, status};
use super::worker::Worker;

const QUEUE: &str = "jobs";

/// The key of each job, and the acknowledgement of each of its deliveries. The queue allows three.
const JOBS: [(&str, &str); 8] = [
    ("a", "release release accept"),
    ("a", "accept"),
    ("b", "accept"),
    ("b", "release accept"),
    ("c", "release release release"),
    ("b", "reject"),
    ("c", "accept"),
    ("b", "accept"),
];

#[test]
fn java_gets_the_jobs_of_a_key_one_at_a_time_and_in_order() -> Result<()> {
    gets_jobs_in_order(ClientProgram::Java)
}

#[test]
fn librdkafka_gets_the_jobs_of_a_key_one_at_a_time_and_in_order() -> Result<()> {
    gets_jobs_in_order(ClientProgram::ConfluentKafka)
}

fn gets_jobs_in_order(program: ClientProgram) -> Result<()> {
    let broker = Broker::start_default()?;
    let bootstrap = broker.bootstrap();
    ottla(&bootstrap, &format!("queue create {QUEUE} --attempts 3 --backoff 100ms"), "")?;
    ottla(&bootstrap, &format!("config alter --group {QUEUE} --set share.key.order.enable=true"), "")?;
    let lines = JOBS.map(|(key, verbs)| format!("{key}:{key} {verbs}\n")).concat();
    ottla(&bootstrap, &format!("produce {QUEUE} --key-separator :"), &lines)?;

    let mut worker = Worker::start(program, &bootstrap, QUEUE, &[])?;
    let is_done = || status(broker.address(), QUEUE, 0).is_ok_and(|status| is_drained(&status));
    let drained = wait::for_up_to(wait::TIMEOUT * 3, || {
        wait::observe(Duration::from_millis(50), || None::<()>);
        is_done().then_some(())
    });
    worker.stop()?;
    assert!(drained.is_some(), "{}", worker.process.stdout());

    // The programs acknowledge records in the order in which they have received them.
    let (received, sent) = worker.events();
    for key in ["a", "b", "c"] {
        let deliveries = Vec::from_iter(received.iter().zip(&sent).filter(|(it, _)| it.value.starts_with(key)));
        let found = Vec::from_iter(deliveries.iter().map(|(it, sent)| (it.offset, sent.verb.as_str())));
        let jobs = (0..).zip(JOBS).filter(|(_, job)| job.0 == key);
        let expected = jobs.flat_map(|(offset, (_, verbs))| verbs.split(' ').map(move |verb| (offset, verb)));
        assert_eq!(found, Vec::from_iter(expected), "key {key}");
        let is_one_at_a_time = deliveries.windows(2).all(|pair| pair[0].1.begun_ns < pair[1].0.at_ns);
        assert!(is_one_at_a_time, "key {key}:\n{}", worker.process.stdout());
    }
    let position = |offset| received.iter().position(|it| it.offset == offset);
    assert!(position(2) < position(1), "other keys pass a job that waits:\n{}", worker.process.stdout());
    Ok(())
}
