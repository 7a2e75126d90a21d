//! Transactions that have lost their markers or their coordinator's state.
#![expect(clippy::disallowed_methods, reason = "changes the files of the process under test")]

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use e2e::config;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use testkit::{ClusterPlan, Launcher, OttlaCli, wait};

const TIMEOUT: Duration = Duration::from_secs(30);
const STATE_PARTITIONS: &str = "transaction.state.log.num.partitions";
const CREATE: &str = "topic create t --partitions 1 --config segment.bytes=1048576";
const READ_COMMITTED: &str = "consume t --from beginning --exit --isolation read_committed";

/// The segment with the marker of the first transaction.
const SEGMENT: &str = "t-0/00000000000000000002.log";

#[test]
fn a_transaction_without_its_marker_is_hidden_and_reported_until_the_file_is_back() -> Result<()> {
    let mut broker = Launcher::default().setting(STATE_PARTITIONS, 1).start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    run(&cli, CREATE)?;
    write_two_transactions(&broker.bootstrap(), true)?;
    wait_for_records(&cli, &["first", "second"]);
    broker.stop()?;
    let bytes = remove_segment(broker.data_dir())?;

    broker.start()?;
    wait_for_records(&cli, &["second"]);
    wait_for_description(&cli, 1, "offsets 0 to");
    assert!(run(&cli, "consume t --from beginning --exit --isolation read_uncommitted")?.starts_with("first"));

    broker.stop()?;
    fs::write(broker.data_dir().join(SEGMENT), bytes)?;
    broker.start()?;
    wait_for_records(&cli, &["first", "second"]);
    wait_for_description(&cli, 0, "cluster");
    Ok(())
}

#[test]
fn a_transaction_stays_aborted_on_all_replicas_that_have_lost_its_marker() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).setting(STATE_PARTITIONS, 1).start()?;
    let cli = OttlaCli::new(cluster.bootstrap());
    run(&cli, &format!("{CREATE} --replication-factor 3"))?;
    write_two_transactions(&cluster.bootstrap(), false)?;
    wait_for_records(&cli, &["second"]);
    for id in cluster.ids() {
        cluster.node(id).stop()?;
        remove_segment(cluster.node(id).data_dir())?;
    }

    cluster.ids().try_for_each(|id| cluster.node(id).spawn())?;
    cluster.wait_until_joined()?;
    wait_for_records(&cli, &["second"]);
    wait_for_description(&cli, 1, "offsets 0 to");
    wait::until("the loss is acknowledged", || {
        run(&cli, "partition acknowledge-loss t").ok();
        run(&cli, "cluster describe").ok()
    });
    for id in cluster.ids() {
        cluster.node(id).stop()?;
        wait_for_records(&cli, &["second"]);
        cluster.node(id).start()?;
        wait_for_description(&cli, 0, "cluster");
    }
    Ok(())
}

#[test]
fn a_transaction_that_a_salvaged_coordinator_has_forgotten_is_found_and_aborted() -> Result<()> {
    let mut broker = Launcher::default().setting(STATE_PARTITIONS, 1).start()?;
    let cli = OttlaCli::new(broker.bootstrap());
    run(&cli, CREATE)?;
    begin(&producer(&broker.bootstrap())?, "hanging")?;
    cli.run(&["produce", "t"], b"after\n")?;
    broker.stop()?;
    let state = broker.data_dir().join("__transaction_state-0/00000000000000000000.log");
    fs::write(&state, vec![0; fs::read(&state)?.len()])?;

    let salvage = ["log", "salvage", "__transaction_state-0", "--yes"].map(String::from).to_vec();
    let advice = OttlaCli::offline().run(&[salvage, broker.overrides()].concat(), b"")?;
    assert!(advice.contains("ottla transaction find-hanging"), "{advice}");
    broker.start()?;
    wait_for_records(&cli, &[]);

    let hanging = run(&cli, "transaction find-hanging --idle-since 0s --json")?;
    let start_offset = &serde_json::from_str::<serde_json::Value>(&hanging)?[0]["start_offset"];
    run(&cli, &format!("transaction abort --topic t --partition 0 --start-offset {start_offset}"))?;
    wait_for_records(&cli, &["after"]);
    Ok(())
}

#[test]
fn no_transaction_that_is_open_at_an_unclean_election_is_committed() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).setting(STATE_PARTITIONS, 1).start()?;
    let cli = OttlaCli::new(cluster.bootstrap());
    run(&cli, "topic create t --partitions 1 --replication-factor 2 --config min.insync.replicas=1")?;
    let payments = producer(&cluster.bootstrap())?;
    let refunds = named_producer(&cluster.bootstrap(), "refunds")?;
    begin(&payments, "aborted")?;
    begin(&refunds, "interrupted")?;

    let leader = cluster.leader("t", 0);
    let follower = cluster.ids().find(|id| *id != leader && cluster.node(*id).data_dir().join("t-0").exists()).unwrap();
    cluster.node(follower).stop()?;
    payments.abort_transaction(TIMEOUT)?;
    send(&refunds, "lost")?;
    cluster.node(leader).kill()?;
    cluster.node(follower).start()?;
    wait::until("the follower leads", || {
        // Until the dead leader is fenced, no election is needed. The consumer must not use up the wait then.
        run(&cli, "partition elect-leader t --unclean").ok();
        run(&cli, "consume t --from beginning --exit --isolation read_uncommitted --timeout 2").ok()
    });

    wait_for_description(&cli, 1, "offsets 0 to");
    let fenced = refunds.commit_transaction(TIMEOUT).unwrap_err();
    assert!(fenced.to_string().contains("fenced"), "{fenced}");
    begin(&payments, "committed")?;
    payments.commit_transaction(TIMEOUT)?;
    wait_for_records(&cli, &["committed"]);
    Ok(())
}

fn run(cli: &OttlaCli, command: &str) -> Result<String> {
    cli.run(&Vec::from_iter(command.split(' ')), b"")
}

fn producer(bootstrap: &str) -> Result<BaseProducer> {
    named_producer(bootstrap, "payments")
}

fn named_producer(bootstrap: &str, id: &str) -> Result<BaseProducer> {
    let settings = [("transactional.id", id), ("transaction.timeout.ms", "600000")];
    let producer: BaseProducer = config(bootstrap, &settings).create()?;
    producer.init_transactions(TIMEOUT)?;
    Ok(producer)
}

fn begin(producer: &BaseProducer, value: &str) -> Result<()> {
    producer.begin_transaction()?;
    send(producer, value)
}

fn send(producer: &BaseProducer, value: &str) -> Result<()> {
    producer.send(BaseRecord::<(), str>::to("t").payload(value)).map_err(|(error, _)| error)?;
    Ok(producer.flush(TIMEOUT)?)
}

/// Writes three segments, with the record `first`, with its marker, and with the committed record `second`.
fn write_two_transactions(bootstrap: &str, commits_first: bool) -> Result<()> {
    let (producer, padding) = (producer(bootstrap)?, " ".repeat(600_000));
    begin(&producer, "first")?;
    send(&producer, &padding)?;
    send(&producer, &padding)?;
    if commits_first {
        producer.commit_transaction(TIMEOUT)?;
    } else {
        producer.abort_transaction(TIMEOUT)?;
    }
    begin(&producer, &format!("second{padding}"))?;
    Ok(producer.commit_transaction(TIMEOUT)?)
}

/// Removes [`SEGMENT`] with its transaction index, and returns its content.
fn remove_segment(data_dir: &Path) -> Result<Vec<u8>> {
    let segment = data_dir.join(SEGMENT);
    let bytes = fs::read(&segment)?;
    [segment.with_extension("txnindex"), segment].iter().filter(|path| path.exists()).try_for_each(fs::remove_file)?;
    Ok(bytes)
}

#[track_caller]
fn wait_for_records(cli: &OttlaCli, expected: &[&str]) {
    let is_expected = |shown: &String| Vec::from_iter(shown.split_whitespace()) == expected;
    wait::until("the committed records", || run(cli, READ_COMMITTED).ok().filter(is_expected));
}

#[track_caller]
fn wait_for_description(cli: &OttlaCli, code: i32, text: &str) {
    let describe = || cli.run_to_end(&["cluster", "describe"], b"").ok();
    wait::until(text, || describe().filter(|output| output.code == Some(code) && output.stdout.contains(text)));
}
