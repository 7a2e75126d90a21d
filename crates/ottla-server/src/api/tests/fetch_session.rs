//! Tests of fetch sessions (KIP-227) with whole requests.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_base::{Entropy, LeaderEpoch, SeededEntropy};
use ottla_broker::wire;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use ottla_protocol::messages::{FetchRequest, FetchResponse};

use super::requests::Story;
use crate::testing::run;

/// With topic names.
const VERSION: i16 = 12;

/// A request of the session `(id, epoch)` that names partitions of `t`, each with its offset.
fn request(session: (i32, i32), partitions: &[(i32, i64)], forgotten: &[i32]) -> FetchRequest {
    let partition = |(index, offset): &(i32, i64)| {
        FetchPartition::default()
            .with_partition(*index)
            .with_fetch_offset(*offset)
            .with_current_leader_epoch(-1)
            .with_partition_max_bytes(1 << 20)
    };
    let topic = FetchTopic::default()
        .with_topic(wire::topic_name("t"))
        .with_partitions(partitions.iter().map(partition).collect());
    let gone = ForgottenTopic::default().with_topic(wire::topic_name("t")).with_partitions(forgotten.to_vec());
    FetchRequest::default()
        .with_replica_id((-1).into())
        .with_max_wait_ms(100)
        .with_min_bytes(1)
        .with_max_bytes(8 << 20)
        .with_session_id(session.0)
        .with_session_epoch(session.1)
        .with_topics(if partitions.is_empty() { Vec::new() } else { vec![topic] })
        .with_forgotten_topics_data(if forgotten.is_empty() { Vec::new() } else { vec![gone] })
}

/// The partitions in a response, each with its error, its high watermark and whether it has records.
fn partitions(response: &FetchResponse) -> Vec<(i32, ErrorCode, i64, bool)> {
    assert_eq!(error(response), ErrorCode::None);
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let described = partitions.map(|partition| {
        let has_records = partition.records.as_ref().is_some_and(|records| !records.is_empty());
        let error = ErrorCode::from_code(partition.error_code).expect("a code of Kafka's");
        (partition.partition_index, error, partition.high_watermark, has_records)
    });
    described.collect()
}

fn error(response: &FetchResponse) -> ErrorCode {
    ErrorCode::from_code(response.error_code).expect("a code of Kafka's")
}

impl Story {
    async fn session(&self, session: (i32, i32), partitions: &[(i32, i64)], forgotten: &[i32]) -> FetchResponse {
        self.broker.call(VERSION, request(session, partitions, forgotten)).await
    }

    /// Begins a session with both partitions, and returns its id.
    async fn begin_session(&self) -> i32 {
        let begun = self.session((0, 0), &[(0, 0), (1, 0)], &[]).await;
        assert_eq!(partitions(&begun).len(), 2);
        assert!(begun.session_id > 0);
        begun.session_id
    }

    /// Writes a record that consumers can read.
    async fn write_durably(&self, index: i32) {
        self.write(index).await;
        self.sync(usize::try_from(index).unwrap());
    }
}

#[test]
fn a_session_returns_only_the_partitions_with_news() {
    run(async {
        let story = Story::begin_with(&[]).await;
        let id = story.begin_session().await;
        for epoch in 1..4 {
            let idle = story.session((id, epoch), &[], &[]).await;
            assert_eq!((idle.session_id, partitions(&idle)), (id, vec![]));
        }
        story.write_durably(1).await;
        let news = vec![(1, ErrorCode::None, 1, true)];
        assert_eq!(partitions(&story.session((id, 4), &[], &[]).await), news);
        // The client has not taken the record: it has named no other offset.
        assert_eq!(partitions(&story.session((id, 5), &[], &[]).await), news);
        assert_eq!(partitions(&story.session((id, 6), &[(1, 1)], &[]).await), vec![]);
    });
}

#[test]
fn a_waiting_request_returns_the_records_of_an_idle_partition_at_once() {
    run(async {
        let story = Story::begin_with(&[]).await;
        let id = story.begin_session().await;
        for epoch in 1..4 {
            let position = [(1, i64::from(epoch) - 1)];
            let mut waiting = Box::pin(story.session((id, epoch), &position, &[]));
            assert!(timer::timeout(Duration::from_millis(10), &mut waiting).await.is_err());
            story.write_durably(1).await;
            let news = timer::timeout(Duration::ZERO, waiting).await.expect("there is a record");
            assert_eq!(partitions(&news), [(1, ErrorCode::None, i64::from(epoch), true)]);
        }
    });
}

#[test]
fn a_session_goes_on_only_with_the_next_epoch() {
    run(async {
        let story = Story::begin_with(&[]).await;
        let id = story.begin_session().await;
        let other = if id == 1 { 2 } else { 1 };
        for (session, expected) in [
            ((other, 1), ErrorCode::FetchSessionIdNotFound),
            ((0, 1), ErrorCode::FetchSessionIdNotFound),
            ((id, 2), ErrorCode::InvalidFetchSessionEpoch),
            ((id, -2), ErrorCode::InvalidFetchSessionEpoch),
            ((id, 1), ErrorCode::None),
            ((id, 1), ErrorCode::InvalidFetchSessionEpoch),
        ] {
            let response = story.session(session, &[], &[]).await;
            assert_eq!((error(&response), response.responses.len()), (expected, 0), "{session:?}");
        }
        let by_id = story.broker.call(13, request((id, 2), &[], &[])).await;
        assert_eq!(error(&by_id), ErrorCode::FetchSessionTopicIdError);
    });
}

#[test]
fn a_full_request_ends_the_session_that_it_names() {
    run(async {
        let story = Story::begin_with(&[]).await;
        let id = story.begin_session().await;
        let replaced = story.session((id, 0), &[(0, 0)], &[]).await;
        assert!(replaced.session_id > 0 && replaced.session_id != id);
        let ended = story.session((replaced.session_id, -1), &[(0, 0)], &[]).await;
        assert_eq!((ended.session_id, partitions(&ended).len()), (0, 1));
        for id in [id, replaced.session_id] {
            assert_eq!(error(&story.session((id, 1), &[], &[]).await), ErrorCode::FetchSessionIdNotFound);
        }
    });
}

#[test]
fn a_forgotten_partition_is_not_read_and_a_session_ends_with_its_last_one() {
    run(async {
        let story = Story::begin_with(&[]).await;
        let id = story.begin_session().await;
        let forgetting = story.session((id, 1), &[], &[1, 7]).await;
        assert_eq!((forgetting.session_id, partitions(&forgetting)), (id, vec![]));
        story.write_durably(1).await;
        assert_eq!(partitions(&story.session((id, 2), &[], &[]).await), vec![]);
        let added = story.session((id, 3), &[(1, 0)], &[]).await;
        assert_eq!(partitions(&added), [(1, ErrorCode::None, 1, true)]);
        let ended = story.session((id, 4), &[], &[0, 1]).await;
        assert_eq!((ended.session_id, partitions(&ended)), (0, vec![]));
        assert_eq!(error(&story.session((id, 5), &[], &[]).await), ErrorCode::FetchSessionIdNotFound);
    });
}

#[test]
fn the_next_request_ends_one_that_still_waits() {
    run(async {
        let story = Story::begin_with(&[]).await;
        let id = story.begin_session().await;
        let mut first = Box::pin(story.session((id, 1), &[], &[]));
        assert!(timer::timeout(Duration::from_millis(10), &mut first).await.is_err());
        let mut second = Box::pin(story.session((id, 2), &[], &[]));
        assert!(timer::timeout(Duration::from_millis(10), &mut second).await.is_err());
        let first = timer::timeout(Duration::ZERO, first).await.expect("its epoch is over");
        assert_eq!(error(&first), ErrorCode::InvalidFetchSessionEpoch);
        story.write_durably(0).await;
        assert_eq!(partitions(&second.await), [(0, ErrorCode::None, 1, true)]);
    });
}

#[test]
fn an_error_is_told_at_once_and_in_each_response_until_it_is_over() {
    run(async {
        let story = Story::begin_with(&[]).await;
        let id = story.begin_session().await;
        let mut waiting = Box::pin(story.session((id, 1), &[], &[]));
        assert!(timer::timeout(Duration::from_millis(10), &mut waiting).await.is_err());
        let partition = &story.partitions[0].partition;
        partition.stop();
        let told = vec![(0, ErrorCode::NotLeaderOrFollower, -1, false)];
        assert_eq!(partitions(&timer::timeout(Duration::ZERO, waiting).await.expect("an error")), told);
        assert_eq!(partitions(&story.session((id, 2), &[], &[]).await), told);
        story.partitions[0].lead(LeaderEpoch(2));
        // The client knows the high watermark no longer.
        assert_eq!(partitions(&story.session((id, 3), &[], &[]).await), [(0, ErrorCode::None, 0, false)]);
        assert_eq!(partitions(&story.session((id, 4), &[], &[]).await), vec![]);
    });
}

#[test]
fn partitions_take_turns_if_there_is_no_room_for_all() {
    run(async {
        let story = Story::begin_with(&[]).await;
        let id = story.begin_session().await;
        story.write_durably(0).await;
        story.write_durably(1).await;
        let mut returned = Vec::new();
        for epoch in 1..5 {
            let response = story.broker.call(VERSION, request((id, epoch), &[], &[]).with_max_bytes(1)).await;
            let with_records = partitions(&response).into_iter().filter(|(.., has_records)| *has_records);
            returned.extend(with_records.map(|(index, ..)| index));
        }
        assert_eq!(returned, [0, 1, 0, 1]);
    });
}

#[test]
fn a_request_waits_for_as_many_bytes_as_all_partitions_can_return() {
    run(async {
        let story = Story::begin_with(&[]).await;
        let id = story.begin_session().await;
        assert_eq!(partitions(&story.session((id, 1), &[], &[]).await), vec![]);
        let mut waiting = Box::pin(story.broker.call(VERSION, request((id, 2), &[], &[]).with_min_bytes(100)));
        assert!(timer::timeout(Duration::from_millis(10), &mut waiting).await.is_err(), "no partition is due");
        story.write_durably(0).await;
        assert!(timer::timeout(Duration::from_millis(10), &mut waiting).await.is_err(), "one record is too short");
        story.write_durably(1).await;
        assert_eq!(partitions(&timer::timeout(Duration::ZERO, waiting).await.expect("two are enough")).len(), 2);
    });
}

#[test]
fn a_request_with_a_backlog_does_not_wait_for_bytes_that_it_may_not_take() {
    // Two batches fit into the limit, and leave some of it unused.
    const LIMIT: i32 = 200;
    run(async {
        let story = Story::begin_with(&[]).await;
        for _ in 0..3 {
            story.write_durably(0).await;
        }
        for epoch in [-1, 0] {
            let limited = |offset, partition_max_bytes, max_bytes| {
                let mut request = request((0, epoch), &[(0, offset), (1, 0)], &[]);
                request.topics[0].partitions[0].partition_max_bytes = partition_max_bytes;
                story.broker.call(VERSION, request.with_min_bytes(LIMIT).with_max_bytes(max_bytes))
            };
            for (partition_max_bytes, max_bytes) in [(LIMIT, 1 << 20), (1 << 20, LIMIT)] {
                let response = timer::timeout(Duration::ZERO, limited(0, partition_max_bytes, max_bytes)).await;
                assert_eq!(partitions(&response.expect("a third batch waits"))[0], (0, ErrorCode::None, 3, true));
                let at_the_end = timer::timeout(Duration::from_millis(99), limited(1, partition_max_bytes, max_bytes));
                assert!(at_the_end.await.is_err(), "the last two batches are too few bytes");
            }
        }
    });
}

#[test]
fn without_slots_there_are_no_sessions() {
    run(async {
        let story = Story::begin_with(&["max.incremental.fetch.session.cache.slots=0"]).await;
        let response = story.session((0, 0), &[(0, 0), (1, 0)], &[]).await;
        assert_eq!((response.session_id, partitions(&response).len()), (0, 2));
    });
}

/// A client that keeps its positions as Kafka's consumers do, and tells the broker only the changes.
#[derive(Default)]
struct Follower {
    session: (i32, i32),
    /// The next offset and the known high watermark of each partition.
    known: [(i64, i64); 2],
    /// The partitions whose positions the session has, or has had.
    told: [Option<i64>; 2],
    paused: BTreeSet<usize>,
}

impl Follower {
    async fn fetch(&mut self, story: &Story, wait_ms: i32) {
        let wanted = (0..2).filter(|index| !self.paused.contains(index));
        let changed: Vec<_> = wanted.filter(|index| self.told[*index] != Some(self.known[*index].0)).collect();
        let forgotten: Vec<_> = self.paused.iter().copied().filter(|index| self.told[*index].is_some()).collect();
        let named: Vec<_> = changed.iter().map(|index| (*index as i32, self.known[*index].0)).collect();
        let gone: Vec<_> = forgotten.iter().map(|index| *index as i32).collect();
        let response = story.broker.call(VERSION, request(self.session, &named, &gone).with_max_wait_ms(wait_ms)).await;
        changed.iter().for_each(|index| self.told[*index] = Some(self.known[*index].0));
        forgotten.iter().for_each(|index| self.told[*index] = None);
        for (index, error, high_watermark, has_records) in partitions(&response) {
            assert_eq!(error, ErrorCode::None);
            let index = usize::try_from(index).unwrap();
            assert!(!self.paused.contains(&index));
            // Each record is a batch, and a response has all of them.
            let next = if has_records { high_watermark } else { self.known[index].0 };
            self.known[index] = (next, high_watermark);
        }
        self.session = (response.session_id, self.session.1 + 1);
        if response.session_id == 0 {
            (self.session, self.told) = ((0, 0), [None; 2]);
        }
    }
}

#[test]
fn a_follower_of_changes_misses_nothing() {
    run(async {
        let story = Story::begin_with(&[]).await;
        let (mut follower, entropy) = (Follower::default(), SeededEntropy::new(7));
        let mut written = [0; 2];
        for _ in 0..3000 {
            let index = entropy.below(2) as usize;
            match entropy.below(8) {
                0 | 1 => written[index] = story.write(index as i32).await + 1,
                2 | 3 => story.sync(index),
                4 => _ = follower.paused.insert(index),
                5 => follower.paused.clear(),
                _ => follower.fetch(&story, if entropy.one_in(2) { 0 } else { 100 }).await,
            }
        }
        follower.paused.clear();
        story.sync(0);
        story.sync(1);
        follower.fetch(&story, 0).await;
        follower.fetch(&story, 0).await;
        assert_eq!(follower.known, written.map(|end| (end, end)));
        assert!(written.iter().all(|end| *end > 100), "{written:?}");
    });
}
