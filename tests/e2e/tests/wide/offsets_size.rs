//! The size of `__consumer_offsets` under commits, which compaction must bound.

use std::path::Path;
use std::time::Duration;

use e2e::log_files;
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::{FindCoordinatorRequest, GroupId, OffsetCommitRequest, StrBytes};
use testkit::{Broker, Client, proof, requests, wait};

const TOPIC: &str = "table";
const GROUPS: u64 = 1000;
const COMMIT_VERSION: i16 = 8;

fn stored_bytes(data_dir: &Path, topic: &str) -> u64 {
    log_files(data_dir, topic, "log").iter().filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum()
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
#[ignore = "takes minutes: cargo xtask soak offsets-size"]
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
