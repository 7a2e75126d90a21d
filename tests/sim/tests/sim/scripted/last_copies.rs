//! Outages after which a damaged replica returns first. No election or repair may cost the records of the others.

use std::path::Path;
use std::time::Duration;

use ottla_base::BrokerId;
use ottla_net::timer;
use ottla_storage::disk::sim::PAGE_SIZE;
use ottla_storage::disk::{Disk, Open, read_file};

use super::cluster::{Cluster, PATIENCE, run_seeds};

const CONTROLLERS: [i32; 3] = [1, 2, 3];
const SEGMENT: &str = "/data/orders-0/00000000000000000000.log";

#[test]
fn a_volume_that_comes_back_outdated_does_not_lead() {
    run_seeds(1, async |cluster| {
        start_with_records(cluster, &[], 1, 5).await;
        cluster.node(4).stop().await;
        let volume = cluster.node(4).disk().clone();
        cluster.empty_disk(4);
        cluster.start(&[4]).await;
        cluster.watch(5, |partition| partition.isr.len() == 2).await.expect("the empty replica catches up");
        produce(cluster, 5, 5..10).await;
        cluster.node(5).stop().await;
        cluster.node(4).stop().await;

        cluster.node(4).replace_disk(volume);
        return_in_turn(cluster, Duration::from_secs(2)).await;
        assert_serves(cluster, 10).await;
    });
}

#[test]
fn an_empty_replica_does_not_win_against_a_shortened_one() {
    run_seeds(1, async |cluster| {
        start_with_records(cluster, &["log.journal.bytes=0"], 2, 10).await;
        // The recovery point passes the last record.
        timer::sleep(Duration::from_secs(3)).await;
        cluster.crash(&[4, 5]).await;
        cluster.empty_disk(4);
        shorten_within(cluster, 5, 9);

        return_in_turn(cluster, Duration::ZERO).await;
        assert_serves(cluster, 9).await;
    });
}

#[test]
fn a_replica_with_a_corrupt_journal_does_not_lead_however_late_the_other_is() {
    run_seeds(1, async |cluster| {
        corrupt_journal_in_outage(cluster).await;
        cluster.start(&CONTROLLERS).await;
        return_in_turn(cluster, PATIENCE).await;
        assert_serves(cluster, 10).await;
    });
}

#[test]
fn a_replica_with_a_corrupt_journal_does_not_lead_after_a_second_start() {
    run_seeds(1, async |cluster| {
        corrupt_journal_in_outage(cluster).await;
        timer::timeout(Duration::from_secs(2), cluster.node(4).start()).await.expect_err("there is no controller");
        assert!(cluster.take_log().contains("journal-corrupt"));
        cluster.node(4).kill().await;

        cluster.start(&CONTROLLERS).await;
        return_in_turn(cluster, Duration::from_secs(5)).await;
        assert_serves(cluster, 10).await;
    });
}

// No record is replayed behind a hole here, so the log itself shows no sign of the loss.
#[test]
fn a_replica_with_a_missing_journal_does_not_lead() {
    run_seeds(1, async |cluster| {
        corrupt_journal_in_outage(cluster).await;
        cluster.node(4).disk().remove_file(Path::new("/data/journal-0")).unwrap();
        cluster.start(&CONTROLLERS).await;
        return_in_turn(cluster, Duration::from_secs(5)).await;
        assert_serves(cluster, 10).await;
    });
}

#[test]
fn replicas_that_are_corrupt_in_different_batches_repair_each_other() {
    run_seeds(1, async |cluster| {
        start_with_records(cluster, &["log.index.interval.bytes=1"], 1, 10).await;
        for (id, record) in [(4, 2), (5, 6)] {
            cluster.node(id).stop().await;
            let position = position_of(cluster, id, SEGMENT, record);
            cluster.node(id).disk().rot(Path::new(SEGMENT), position, 1).unwrap();
        }
        return_in_turn(cluster, Duration::from_secs(2)).await;
        assert_serves(cluster, 10).await;
    });
}

fn value(number: i64) -> String {
    format!("record-{number}-")
}

/// Starts all nodes, and writes records to a partition on brokers 4 and 5, which have `settings`.
async fn start_with_records(cluster: &mut Cluster, settings: &[&str], min_isr: usize, count: i64) {
    for id in [4, 5] {
        cluster.node(id).settings_mut().extend(settings.iter().map(|setting| (*setting).to_owned()));
    }
    cluster.start(&[1, 2, 3, 4, 5]).await;
    cluster.create_topic(&[4, 5], min_isr).await;
    produce(cluster, 4, 0..count).await;
}

async fn produce(cluster: &mut Cluster, leader: i32, numbers: std::ops::Range<i64>) {
    cluster.wait_until_leads(leader).await;
    for number in numbers {
        assert_eq!(cluster.produce(leader, &value(number)).await, Ok(number));
    }
}

/// Ends all nodes. Broker 4 has the records from 5 on only in its journal, where all but the last are corrupt.
async fn corrupt_journal_in_outage(cluster: &mut Cluster) {
    let settings = ["log.flush.offset.checkpoint.interval.ms=60000", &format!("log.journal.bytes={}", 64 * PAGE_SIZE)];
    start_with_records(cluster, &settings, 2, 5).await;
    let synced = cluster.node(4).disk().open(Path::new(SEGMENT), Open::Read).and_then(|file| file.len());
    produce(cluster, 4, 5..10).await;
    cluster.node(4).kill().await;
    cluster.crash(&[1, 2, 3, 5]).await;
    shorten(cluster, 4, synced.expect("the segment exists"));
    for record in 5..9 {
        let position = position_of(cluster, 4, "/data/journal-0", record);
        cluster.node(4).disk().rot(Path::new("/data/journal-0"), position, 1).expect("the journal exists");
    }
}

fn position_of(cluster: &mut Cluster, id: i32, path: &str, record: i64) -> u64 {
    let bytes =
        read_file(&**cluster.node(id).disk(), Path::new(path), 1 << 20).ok().flatten().expect("the file exists");
    let value = value(record);
    bytes.windows(value.len()).position(|window| window == value.as_bytes()).expect("it has the record") as u64
}

fn shorten_within(cluster: &mut Cluster, id: i32, record: i64) {
    let position = position_of(cluster, id, SEGMENT, record);
    shorten(cluster, id, position);
}

fn shorten(cluster: &mut Cluster, id: i32, len: u64) {
    let file = cluster.node(id).disk().open(Path::new(SEGMENT), Open::Write).expect("the segment exists");
    file.set_len(len).and_then(|()| file.sync_data()).expect("the disk has no fault");
}

/// Starts broker 4, which must not lead alone, and after `delay` broker 5.
async fn return_in_turn(cluster: &mut Cluster, delay: Duration) {
    cluster.start(&[4]).await;
    timer::sleep(delay).await;
    // Broker 4 would hand over to the longer log, but only if no producer came first.
    let led = cluster.watch(4, |_| true).await.and_then(|partition| partition.leader);
    assert_ne!(led, Some(BrokerId(4)), "a damaged replica leads");
    cluster.start(&[5]).await;
}

/// Asserts that the leader comes to serve the first `count` records.
async fn assert_serves(cluster: &mut Cluster, count: i64) {
    let expected: Vec<_> = (0..count).map(value).collect();
    let begin = timer::now();
    loop {
        timer::sleep(Duration::from_secs(1)).await;
        let served = [cluster.fetch(4).await, cluster.fetch(5).await];
        if served.iter().flatten().any(|values| *values == expected) {
            return;
        }
        assert!(begin.elapsed() < PATIENCE, "acknowledged records are not served: {served:?}");
    }
}
