//! Real file systems stop under a busy node, and lose all that was not synced. `kill -9` would keep the page cache.

mod clients;
mod disks;
mod routes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use anyhow::{Context as _, Result};
use e2e::{EAGER_TOPIC, consumer, eager_launcher, fetch_all, read_messages};
use rdkafka::{Message as _, Offset};
use testkit::{Broker, Client, proof, requests, wait};

use self::clients::{TRANSACTIONAL_TOPICS, Transactor, key, produce, relocate, value};
use self::disks::{Disks, KINDS};

const PLAIN: &str = "plain";
const TABLE: &str = "table";
const MOVED: [&str; 3] = [TABLE, PLAIN, TRANSACTIONAL_TOPICS[0]];

/// The number of confirmed steps of each client.
#[derive(Debug, Default)]
struct Progress {
    plain: Steps,
    table: Steps,
    transactions: Steps,
    moves: Steps,
}

#[derive(Debug, Default)]
struct Steps(AtomicUsize);

impl Steps {
    fn count(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    /// Calls `step` with rising numbers until it fails.
    fn run(&self, mut client: Client, mut step: impl FnMut(&mut Client, usize) -> Result<()>) {
        while step(&mut client, self.count()).is_ok() {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }
}

#[test]
fn no_acknowledged_record_is_lost() -> Result<()> {
    for case in proof::cases(2) {
        let (_disks, broker, progress) = crash_and_restart(case, "false").with_context(|| format!("case {case}"))?;
        println!("case {case}: {progress:?}");
        assert_eq!(lost_records(&broker, progress.plain.count()), 0, "case {case}");
        check_table(&broker, progress.table.count());
        check_transactions(&broker, progress.transactions.count())?;
        proof::report("acknowledged records", (progress.plain.count() + progress.table.count()) as u128);
        proof::report("transactions", progress.transactions.count() as u128);
        proof::report("moves", progress.moves.count() as u128);
    }
    Ok(())
}

/// Shows that the other test can fail. A move or a sync of the whole file system may save the records of a case.
#[test]
fn records_are_lost_with_write_caching() {
    let loses = |case| {
        let (_disks, broker, progress) = crash_and_restart(case, "true").expect("the node recovers");
        lost_records(&broker, progress.plain.count()) > 0
    };
    assert!((0..10).any(loses), "the shutdowns keep what was never synced");
}

fn crash_and_restart(case: u64, write_caching: &str) -> Result<(Disks, Broker, Progress)> {
    let disks = Disks::create()?;
    // The cases vary the disk that has the metadata, and the one that stops first.
    let mut kinds = KINDS;
    kinds.rotate_left((case % 2) as usize);
    let log_dirs = kinds.map(|kind| disks.mount_point(kind).join("data").display().to_string());
    kinds.rotate_left((case / 2 % 2) as usize);
    let launcher = eager_launcher().started_by(disks.prefix()).setting("log.dirs", log_dirs.join(","));
    let mut broker = launcher.setting("transaction.state.log.num.partitions", 1).start()?;
    let [plain, table, mut transactional, mut admin] = [(); 4].map(|()| broker.client().expect("the broker listens"));
    requests::make_topic(&mut admin, PLAIN, 1, &[("segment.bytes", "1048576"), ("write.caching", write_caching)]);
    requests::make_topic(&mut admin, TABLE, 1, &EAGER_TOPIC);
    TRANSACTIONAL_TOPICS.iter().for_each(|topic| requests::make_topic(&mut admin, topic, 1, &[]));
    let mut transactor = Transactor::init(&mut transactional)?;
    let progress = Progress::default();
    thread::scope(|scope| {
        scope.spawn(|| progress.plain.run(plain, |client, number| produce(client, PLAIN, number)));
        scope.spawn(|| progress.table.run(table, |client, number| produce(client, TABLE, number)));
        scope.spawn(|| {
            progress.transactions.run(transactional, |client, it| transactor.transact(client, it, commits(it)))
        });
        scope.spawn(|| progress.moves.run(admin, |client, number| relocate(client, MOVED[number % MOVED.len()])));
        let outcome =
            wait_for_work(&broker, &progress, case).and_then(|()| kinds.iter().try_for_each(|it| disks.shut_down(it)));
        // This ends the clients. The node may have exited by itself, without its disks.
        let _ = broker.kill();
        outcome
    })?;
    kinds.iter().try_for_each(|kind| disks.remount(kind))?;
    broker.start()?;
    Ok((disks, broker, progress))
}

/// Waits until every kind of work has happened, and then for a number of records that depends on the case.
fn wait_for_work(broker: &Broker, progress: &Progress, case: u64) -> Result<()> {
    let until = |condition: &dyn Fn() -> bool| {
        let reached = wait::for_up_to(wait::TIMEOUT, || condition().then_some(()));
        reached.with_context(|| format!("the workload is stuck at {progress:?}\n{}", broker.stderr()))
    };
    until(&|| progress.transactions.count() >= 4 && progress.moves.count() >= 1)?;
    until(&|| broker.stderr().lines().any(|line| line.contains("compacted") && line.contains(TABLE)))?;
    let goal = progress.plain.count() + 1 + (case * 37 % 150) as usize;
    until(&|| progress.plain.count() >= goal)
}

fn commits(number: usize) -> bool {
    number % 3 != 1
}

/// The keys and values of `topic`, in order.
fn read(broker: &Broker, topic: &str) -> impl Iterator<Item = (String, String)> {
    let records = wait::until("the topic is served", || fetch_all(&mut broker.client().ok()?, topic));
    let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or_default()).into_owned();
    records.into_iter().map(move |record| (text(record.key.as_deref()), text(record.value.as_deref())))
}

fn lost_records(broker: &Broker, acknowledged: usize) -> usize {
    let values = BTreeSet::from_iter(read(broker, PLAIN).map(|(_, value)| value));
    (0..acknowledged).filter(|number| !values.contains(&value(*number))).count()
}

/// The record that was in flight may or may not be there.
fn check_table(broker: &Broker, acknowledged: usize) {
    let found = BTreeMap::from_iter(read(broker, TABLE));
    let after = |count| BTreeMap::from_iter((0..count).map(|number| (key(number), value(number))));
    assert!(found == after(acknowledged) || found == after(acknowledged + 1), "the table differs: {:?}", found.keys());
}

/// The transaction that was in flight is in both topics, or in neither.
fn check_transactions(broker: &Broker, confirmed: usize) -> Result<()> {
    const LAST: usize = usize::MAX;
    let mut client = broker.client()?;
    Transactor::init(&mut client)?.transact(&mut client, LAST, true)?;
    let settings = [("isolation.level", "read_committed"), ("fetch.wait.max.ms", "10")];
    let [debit, credit] = TRANSACTIONAL_TOPICS.map(|topic| {
        let consumer = consumer(&broker.bootstrap(), topic, 0, Offset::Offset(0), &settings);
        let next = || read_messages(&consumer, 1, |it| it.payload_view::<str>()?.ok()?.parse::<usize>().ok())[0];
        Vec::from_iter(std::iter::from_fn(next).take_while(|number| *number != LAST))
    });
    assert_eq!(debit, credit);
    let after = |count| Vec::from_iter((0..count).filter(|number| commits(*number)));
    assert!(debit == after(confirmed) || debit == after(confirmed + 1), "{confirmed} have ended: {debit:?}");
    Ok(())
}
