//! Compaction at full size: its CPU time and memory beside Apache Kafka's cleaner, and the size of `__consumer_offsets` under commits.

use std::path::Path;
use std::time::Duration;

use e2e::{MeasuredBroker, fetch_all, log_files};
use ottla_base::{Entropy, SeededEntropy, Timestamp};
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::{FindCoordinatorRequest, GroupId, OffsetCommitRequest, StrBytes};
use ottla_records::BatchBuilder;
use testkit::{Broker, Client, OttlaCli, proof, requests, wait};

const TOPIC: &str = "table";
const KEYS: u64 = 1_000_000;
const RECORDS_PER_BATCH: u64 = 15;
/// Batches of 16 KB, a producer's default, which make 5 GB.
const BATCHES: u64 = 325_000;
const GROUPS: u64 = 1000;
const COMMIT_VERSION: i16 = 8;

fn stored_bytes(data_dir: &Path, topic: &str) -> u64 {
    log_files(data_dir, topic, "log").iter().filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum()
}

/// Writes records of 1 KiB with random keys, and one more that closes their last segment. Returns the number of keys.
fn fill(client: &mut Client) -> usize {
    let (entropy, mut is_used) = (SeededEntropy::new(1), vec![false; KEYS as usize]);
    let mut send = |batch: BatchBuilder| {
        let response = client.call(requests::PRODUCE_VERSION, &requests::produce(TOPIC, 0, batch.build().bytes(), 1));
        assert_eq!(response.expect("Produce is answered").responses[0].partition_responses[0].error_code, 0);
    };
    for _ in 0..BATCHES {
        let mut batch = BatchBuilder::default();
        for key in (0..RECORDS_PER_BATCH).map(|_| entropy.below(KEYS)) {
            is_used[key as usize] = true;
            batch.append(Timestamp(1), Some(format!("key-{key:07}").as_bytes()), Some(&[b'v'; 1024]));
        }
        send(batch);
    }
    let mut years_later = BatchBuilder::default();
    years_later.append(Timestamp(1_700_000_000_000), Some(b"last"), Some(b""));
    send(years_later);
    1 + is_used.iter().filter(|is_used| **is_used).count()
}

/// True if either broker has written down that the topic is compacted to its end.
#[expect(clippy::disallowed_methods, reason = "reads what the process under test left, outside of any simulation")]
fn is_compacted(data_dir: &Path) -> bool {
    let checkpoints = [format!("{TOPIC}-0/compaction-checkpoint"), "cleaner-offset-checkpoint".to_owned()];
    let mut texts = checkpoints.iter().filter_map(|name| std::fs::read_to_string(data_dir.join(name)).ok());
    texts.any(|text| text.contains(&(BATCHES * RECORDS_PER_BATCH).to_string()))
}

#[test]
#[ignore = "a proof: it writes 10 GB"]
fn five_gigabytes_are_compacted_with_less_cpu_than_kafka_takes() {
    let measure = |broker: MeasuredBroker| {
        requests::make_topic(&mut broker.client(), TOPIC, 1, &[("retention.ms", "-1")]);
        let keys = fill(&mut broker.client());
        rustix::fs::sync();
        let (cpu_time, memory) = broker.cost_of(|| {
            let alter = ["topic", "alter", TOPIC, "--config", "cleanup.policy=compact"];
            OttlaCli::new(broker.bootstrap()).run(&alter, b"").expect("the topic is altered");
            wait::for_up_to(20 * wait::TIMEOUT, || is_compacted(&broker.data_dir()).then_some(()))
                .expect("it is compacted");
        });
        assert_eq!(fetch_all(&mut broker.client(), TOPIC).map(|records| records.len()), Some(keys));
        broker.report("ms of CPU to compact 5 GB", cpu_time.as_millis());
        if broker.has_limits() {
            broker.report("MB more memory meanwhile", (memory / 1_000_000).into());
            assert!(memory < 200_000_000);
        }
        cpu_time
    };
    let cpu_times: Vec<Duration> = MeasuredBroker::all().into_iter().map(measure).collect();
    assert!(cpu_times.is_sorted(), "{cpu_times:?}");
}

/// Commits `offset` in every group. Returns true if all commits succeed.
fn commit_in_all(client: &mut Client, offset: i64) -> bool {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
    let topic =
        OffsetCommitRequestTopic::default().with_name(requests::topic_name(TOPIC)).with_partitions(vec![partition]);
    let mut request = OffsetCommitRequest::default().with_topics(vec![topic]);
    for group in 0..GROUPS {
        request.group_id = GroupId(StrBytes::from_string(format!("group-{group}")));
        client.send(COMMIT_VERSION, &request).expect("the broker takes it");
    }
    let responses = (0..GROUPS).map(|_| client.receive::<OffsetCommitRequest>(COMMIT_VERSION).expect("it is answered"));
    responses.filter(|response| response.topics[0].partitions[0].error_code != 0).count() == 0
}

#[test]
#[ignore = "a proof: it takes minutes"]
fn ten_million_commits_leave_no_more_than_five_million() {
    const CONNECTIONS: u64 = 20;
    let broker = Broker::start_default().expect("the broker starts");
    let (address, data_dir) = (broker.address(), broker.data_dir());
    let connect = || Client::connect(address).expect("the broker listens");
    requests::make_topic(&mut connect(), TOPIC, 1, &[]);
    connect().call(1, &FindCoordinatorRequest::default().with_key("group-0".into())).expect("it is answered");
    wait::until("the coordinators are loaded", || commit_in_all(&mut connect(), 0).then_some(()));
    let size = || stored_bytes(data_dir, "__consumer_offsets");
    let mut largest = 0;
    let at_rest = [5, 10].map(|millions| {
        std::thread::scope(|scope| {
            let commit = || {
                let mut client = connect();
                assert!((0..5_000_000 / GROUPS / CONNECTIONS).all(|offset| commit_in_all(&mut client, offset as i64)));
            };
            let committers: Vec<_> = (0..CONNECTIONS).map(|_| scope.spawn(commit)).collect();
            while wait::observe(Duration::from_millis(500), || committers.iter().all(|c| c.is_finished()).then_some(()))
                .is_none()
            {
                largest = largest.max(size());
            }
        });
        let mut before = size();
        // The cleaner looks for work every 15 s.
        while let Some(changed) = wait::observe(Duration::from_secs(35), || Some(size()).filter(|now| *now != before)) {
            before = changed;
        }
        proof::report(&format!("KB of offsets after {millions} million commits"), (before / 1000).into());
        before
    });
    proof::report("MB of offsets at the most, under commits at full speed", (largest / 1_000_000).into());
    assert!(at_rest[1] <= at_rest[0] && at_rest[1] < 100_000_000, "{at_rest:?}");
}
