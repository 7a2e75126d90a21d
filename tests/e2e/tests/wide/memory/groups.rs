//! Memory of what groups make the broker hold: what their members say of themselves, and long responses that nobody takes.

use std::time::Duration;

use bytes::Bytes;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::{
    FindCoordinatorRequest, GroupId, JoinGroupRequest, OffsetCommitRequest, OffsetFetchRequest, StrBytes,
};
use testkit::{Broker, Client, Launcher, requests, wait};

use super::{MIB, anonymous_bytes, assert_bound, peak_once_filled};

/// The last version that joins without being assigned a member id first.
const JOIN_GROUP_VERSION: i16 = 3;
const FIND_COORDINATOR_VERSION: i16 = 3;
const OFFSET_COMMIT_VERSION: i16 = 7;
const OFFSET_FETCH_VERSION: i16 = 5;

fn group_id(group: &str) -> GroupId {
    GroupId(StrBytes::from_string(group.to_owned()))
}

/// Starts a broker that coordinates groups.
fn start() -> (Broker, Client) {
    // The allocator would keep freed responses for a second, which makes up to 35 MiB that nothing holds.
    let launcher = Launcher::default().variable("_RJEM_MALLOC_CONF", "dirty_decay_ms:0");
    let broker = launcher.start().expect("the broker starts");
    let mut client = broker.client().expect("the broker listens");
    let find = FindCoordinatorRequest::default().with_key(StrBytes::from_static_str("group"));
    wait::until("there is a coordinator", || {
        let found = client.call(FIND_COORDINATOR_VERSION, &find).expect("FindCoordinator is answered");
        (found.error_code == 0).then_some(())
    });
    (broker, client)
}

#[test]
fn what_members_say_of_themselves_holds_128_mib_together() {
    let (broker, _client) = start();
    let metadata = Bytes::from(vec![7; 3_900_000]);
    let join = &|group: usize| {
        let protocol = JoinGroupRequestProtocol::default()
            .with_name(StrBytes::from_static_str("range"))
            .with_metadata(metadata.clone());
        let request = JoinGroupRequest::default()
            .with_group_id(group_id(&format!("group {group}")))
            .with_session_timeout_ms(300_000)
            .with_rebalance_timeout_ms(300_000)
            .with_protocol_type(StrBytes::from_static_str("consumer"))
            .with_protocols(vec![protocol]);
        let mut client = broker.client().expect("the broker listens");
        client.send(JOIN_GROUP_VERSION, &request).expect("the broker takes it");
        client
    };
    let is_refused = &|mut client: Client| {
        let joined = client.receive::<JoinGroupRequest>(JOIN_GROUP_VERSION).expect("JoinGroup is answered");
        match ErrorCode::from_code(joined.error_code) {
            Some(ErrorCode::None) => false,
            Some(ErrorCode::CoordinatorNotAvailable) => true,
            code => panic!("{code:?}"),
        }
    };
    let (refused, peak) = std::thread::scope(|scope| {
        let answers: Vec<_> = (0..50).map(|group| scope.spawn(move || is_refused(join(group)))).collect();
        let mut peak = 0;
        wait::until("all joins are answered", || {
            let are_answered = answers.iter().all(|answer| answer.is_finished());
            peak = peak.max(anonymous_bytes(&broker));
            are_answered.then_some(())
        });
        let refused = answers.into_iter().filter_map(|answer| answer.join().expect("an answer").then_some(()));
        (refused.count(), peak)
    });
    assert!((15..=30).contains(&refused), "{refused} of 50 are refused");
    // Members that say much leave a quarter to the others. Their responses repeat what they say, and have half of the memory of responses.
    assert_bound(peak, 128 * MIB + 32 * MIB);
}

/// Commits offsets of 500 partitions with 4 KB of metadata each, so that a request of 20 bytes has a response of 2 MB.
fn commit_much(client: &mut Client) {
    requests::make_topic(client, "read", 500, &[]);
    for first in (0..500).step_by(100) {
        let partition = |index| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(index)
                .with_committed_metadata(Some(StrBytes::from_string("x".repeat(4_000))))
        };
        let topic = OffsetCommitRequestTopic::default()
            .with_name(requests::topic_name("read"))
            .with_partitions((first..first + 100).map(partition).collect());
        let request = OffsetCommitRequest::default().with_group_id(group_id("group")).with_topics(vec![topic]);
        let response = client.call(OFFSET_COMMIT_VERSION, &request).expect("OffsetCommit is answered");
        assert_eq!(response.topics[0].partitions[0].error_code, 0);
    }
}

#[test]
fn responses_that_nobody_takes_hold_64_mib_together_and_others_are_served() {
    let (broker, mut reader) = start();
    commit_much(&mut reader);
    let request = OffsetFetchRequest::default().with_group_id(group_id("group")).with_topics(None);
    let mut silent: Vec<Client> = (0..100).map(|_| broker.client().expect("the broker listens")).collect();
    let peak = std::thread::scope(|scope| {
        let peak = scope.spawn(|| peak_once_filled(&broker, 64 * MIB, Duration::from_secs(3)));
        for client in &mut silent {
            for _ in 0..3 {
                client.send(OFFSET_FETCH_VERSION, &request).expect("the broker takes it");
            }
        }
        for _ in 0..5 {
            let started = wait::now();
            let response = reader.call(OFFSET_FETCH_VERSION, &request).expect("OffsetFetch is answered");
            assert_eq!(response.topics[0].partitions.len(), 500);
            println!("a response beside 100 silent clients: {:?}", wait::now() - started);
        }
        peak.join().expect("it measures")
    });
    // Such requests wait while half of the memory is held.
    assert_bound(peak, 64 * MIB);
}
