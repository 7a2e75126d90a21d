//! One producer writes to many logs without a pause, in sizes that send each flush the same way. With mixed sizes, a later sync of the
//! segments would hide what the journal had missed.

use std::thread;

use anyhow::{Context as _, Result, ensure};
use ottla_records::BatchBuilder;
use testkit::{Client, Launcher, proof, requests, wait};

use super::clients::request;
use super::disks::{Disks, KINDS};
use super::{Steps, read};

/// Each disk gets more than are synced one by one.
const TOPICS: usize = 12;

type Configs = &'static [(&'static str, &'static str)];

/// The settings of topics that roll every few requests.
const ROLLING: Configs = &[("segment.ms", "10")];

/// The routes, with the bytes of a record in the first two topics and in the others, and the topics' settings.
const ROUTES: [(&str, usize, usize, Configs); 6] = [
    ("small batches are journaled", 300, 300, &[]),
    ("full batches are journaled from their write buffers", 16_000, 16_000, &[]),
    ("rolls are journaled", 16_000, 300, ROLLING),
    ("large batches fill pieces", 70_000, 70_000, &[]),
    ("a segment is synced after the journal", 270_000, 300, &[]),
    ("the file system is synced", 270_000, 270_000, &[]),
];

#[test]
fn no_route_of_the_flush_loses_an_acknowledged_record() -> Result<()> {
    for case in proof::cases(ROUTES.len() as u64) {
        let (route, first_bytes, other_bytes, configs) = ROUTES[case as usize % ROUTES.len()];
        let value = |topic, number| {
            format!("{topic:02}{number:08}").repeat(if topic < 2 { first_bytes } else { other_bytes } / 10)
        };
        // About the same volume for each route.
        let requests = 4 + case as usize * 37 % (4_000_000 / first_bytes).min(200);
        crash_after(requests, configs, value).with_context(|| format!("case {case}: {route}"))?;
    }
    Ok(())
}

fn crash_after(requests: usize, configs: Configs, value: impl Fn(usize, usize) -> String + Sync) -> Result<()> {
    let disks = Disks::create()?;
    let log_dirs = KINDS.map(|kind| disks.mount_point(kind).join("data").display().to_string());
    let mut broker = Launcher::default().started_by(disks.prefix()).setting("log.dirs", log_dirs.join(",")).start()?;
    let mut client = broker.client()?;
    (0..TOPICS).for_each(|topic| requests::make_topic(&mut client, &topic.to_string(), 1, configs));

    let steps = Steps::default();
    thread::scope(|scope| {
        scope.spawn(|| steps.run(client, |client, number| produce(client, |topic| value(topic, number))));
        let reached = wait::for_up_to(wait::TIMEOUT, || (steps.count() >= requests).then_some(()));
        let stopped = KINDS.iter().try_for_each(|kind| disks.shut_down(kind));
        // The node may have exited by itself, without its disks.
        let _ = broker.kill();
        reached.context("the producer is stuck").and(stopped)
    })?;
    KINDS.iter().try_for_each(|kind| disks.remount(kind))?;
    broker.start()?;

    for topic in 0..TOPICS {
        let found = Vec::from_iter(read(&broker, &topic.to_string()).map(|(_, value)| value));
        let intact = (0..).zip(found).take_while(|(number, found)| *found == value(topic, *number)).count();
        ensure!(
            intact >= steps.count(),
            "topic {topic} has {intact} of {} records\n{}",
            steps.count(),
            broker.stderr()
        );
    }
    proof::report("acknowledged records", (steps.count() * TOPICS) as u128);
    Ok(())
}

/// Writes a record to each topic, in one request.
fn produce(client: &mut Client, value: impl Fn(usize) -> String) -> Result<()> {
    let single = |topic: usize| request(&topic.to_string(), BatchBuilder::default(), "", &value(topic));
    let mut request = single(0);
    request.topic_data.extend((1..TOPICS).flat_map(|topic| single(topic).topic_data));

    let response = client.call(requests::PRODUCE_VERSION, &request)?;
    ensure!(response.responses.iter().all(|topic| topic.partition_responses[0].error_code == 0), "{response:?}");
    Ok(())
}
