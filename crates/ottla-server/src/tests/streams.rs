//! Tests of streams with real partitions and a real shard, on one broker. The tests decide when the disks sync.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_base::{BrokerId, LeaderEpoch, Timestamp};
use ottla_broker::topics::internal::QUEUE_STATE;
use ottla_broker::{StreamClient, UnknownOutcome, wire};
use ottla_metadata::{DeleteTopics, TopicReference};
use ottla_net::timer;
use ottla_protocol::messages::ProduceRequest;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_records::{BatchBuilder, Rules, TimestampType};
use ottla_replica::PartitionConfig;
use ottla_stream::{Outcome, Parsed, Protocol, parse};

use crate::testing::{LedPartition, TestBroker, connection_to, run};

/// A broker that leads the only partition of `__queue_state`, and the stream `s`.
struct Story {
    broker: TestBroker,
    state: LedPartition,
    stream: LedPartition,
}

impl Story {
    async fn begin() -> Story {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        let state = broker.lead_topic(QUEUE_STATE, &[BrokerId(1)]).await;
        let stream = broker.lead_topic("s", &[BrokerId(1)]).await;
        broker.coordinators().lead(&state.partition, LeaderEpoch(0));
        let config = (*stream.partition.config()).clone();
        let rules = Rules { timestamp_type: TimestampType::LogAppendTime, ..config.rules.clone() };
        stream.partition.reconfigure(PartitionConfig { rules, is_stream: true, ..config });
        let story = Story { broker, state, stream };
        story.syncing(timer::sleep(Duration::from_millis(100))).await;
        assert_eq!(story.call("XGROUP CREATE s g 0").await, "+OK");
        story
    }

    /// Sends one command on a new connection, and returns its reply with spaces for line ends.
    async fn send(&self, line: &str) -> Result<String, UnknownOutcome> {
        let mut client = StreamClient::new(self.broker.broker().streams.clone(), connection_to("127.0.0.1:6379"));
        let args: Vec<_> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        let outcomes = match parse(&args).unwrap().unwrap() {
            Parsed::Command(command) => client.run(&[command], Protocol::Resp2, false).await?,
            Parsed::Read { reads, block } => client.read(&reads, Protocol::Resp2, block).await?,
            Parsed::Help(_) => panic!("no stream is named"),
        };
        Ok(match &outcomes[0] {
            Outcome::Reply(reply) => String::from_utf8_lossy(reply).trim_end().replace("\r\n", " "),
            Outcome::Empty(_) => "empty".to_owned(),
        })
    }

    async fn call(&self, line: &str) -> String {
        self.syncing(self.send(line)).await.unwrap()
    }

    /// Waits for `future`, and makes all records durable as soon as they are written.
    async fn syncing<R>(&self, future: impl Future<Output = R>) -> R {
        let mut future = pin!(future);
        loop {
            if let Some(output) = after_syncs(&[&self.stream, &self.state], &mut future).await {
                return output;
            }
        }
    }

    /// Returns the time of the append.
    async fn produce(&self) -> i64 {
        let mut batch = BatchBuilder::default();
        batch.append(Timestamp(1), None, Some(b"from Kafka"));
        let partition = PartitionProduceData::default().with_records(Some(batch.build().bytes()));
        let topic = TopicProduceData::default().with_name(wire::topic_name("s")).with_partition_data(vec![partition]);
        let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(30_000).with_topic_data(vec![topic]);
        let response = &self.syncing(self.broker.call(9, request)).await.responses[0].partition_responses[0];
        assert_eq!(response.error_code, 0);
        response.log_append_time_ms
    }
}

/// Runs `future` for a while in which only the partitions `synced` are made durable.
async fn after_syncs<R>(synced: &[&LedPartition], mut future: impl Future<Output = R> + Unpin) -> Option<R> {
    for _ in 0..10 {
        if let Ok(output) = timer::timeout(Duration::from_millis(1), &mut future).await {
            return Some(output);
        }
        synced.iter().for_each(|led| led.syncs.run_all());
    }
    None
}

#[test]
fn an_entry_is_neither_confirmed_nor_named_in_the_state_before_it_is_durable() {
    run(async {
        let story = Story::begin().await;
        let state_end = story.state.partition.log().log_end_offset();
        let mut both = pin!(join_all(["XADD s 1-1 a b", "XREADGROUP GROUP g c STREAMS s >"].map(|it| story.send(it))));
        assert_eq!(after_syncs(&[&story.state], &mut both).await, None);
        assert_eq!(story.state.partition.log().log_end_offset(), state_end);
        assert_eq!(after_syncs(&[&story.stream], &mut both).await, None, "the pending entry is not durable");
        let replies = after_syncs(&[&story.state], &mut both).await.unwrap();
        assert_eq!(replies, [Ok("$3 1-1".to_owned()), Ok("*1 *2 $3 1-1 *2 $1 a $1 b".to_owned())]);
    });
}

#[test]
fn a_new_leader_has_the_pending_entries_and_an_unconfirmed_add_has_no_reply() {
    run(async {
        let story = Story::begin().await;
        for line in ["XADD s 1-1 a b", "XADD s 1-2 a b", "XREADGROUP GROUP g c STREAMS s >", "XACK s g 1-1"] {
            story.call(line).await;
        }
        let mut add = pin!(story.send("XADD s 1-3 a b"));
        assert_eq!(after_syncs(&[], &mut add).await, None);
        story.stream.lead(LeaderEpoch(1));
        assert_eq!(add.await, Err(UnknownOutcome));
        assert_eq!(story.call("XPENDING s g").await, "*4 :1 $3 1-2 $3 1-2 *1 *2 $1 c $1 1");
        assert!(story.call("XADD s 1-3 a b").await.contains("equal or smaller"));
    });
}

#[test]
fn a_producer_waits_for_a_new_leader_to_load_the_last_id() {
    run(async {
        let story = Story::begin().await;
        let ahead = story.produce().await + 600_000;
        assert_eq!(story.call(&format!("XSETID s {ahead}-7")).await, "+OK");
        story.stream.lead(LeaderEpoch(1));
        assert_eq!(story.produce().await, ahead + 1);
    });
}

#[test]
fn a_blocked_read_goes_on_with_a_new_leader_from_where_it_began() {
    run(async {
        let story = Story::begin().await;
        story.call("XADD s 1-1 a b").await;
        let mut read = pin!(story.send("XREAD BLOCK 0 STREAMS s $"));
        assert_eq!(after_syncs(&[], &mut read).await, None);
        story.stream.lead(LeaderEpoch(1));
        story.produce().await;
        assert!(story.syncing(read).await.unwrap().ends_with("from Kafka"));
    });
}

#[test]
fn dollar_is_the_last_entry_that_was_confirmed_when_the_read_arrived() {
    run(async {
        let story = Story::begin().await;
        let read = "XREAD BLOCK 1 STREAMS s $";
        // The XADD waits for its entry, or for the state.
        for synced in [&story.state, &story.stream] {
            let mut add = pin!(story.send("XADD s MAXLEN 1 * a b"));
            assert_eq!(after_syncs(&[synced], &mut add).await, None);
            let replies = story.syncing(join_all([read, "XREAD STREAMS s $"].map(|it| story.send(it)))).await;
            let id = add.await.unwrap();
            assert_eq!(replies, [Ok(format!("*1 *2 {id} *2 $1 a $1 b")), Ok("empty".to_owned())]);
            assert_eq!(story.call(read).await, "empty");
        }
        let last_id = story.call("XADD s * a b").await;
        let by_id = format!("XREAD STREAMS s {}", last_id.split_once(' ').unwrap().1);
        let mut one_round = pin!(join_all([read, &by_id, "XADD s * c d", read].map(|it| story.send(it))));
        assert_eq!(after_syncs(&[], &mut one_round).await, None);
        let replies = story.syncing(one_round).await;
        assert!(replies[0].as_ref().unwrap().ends_with("c $1 d"), "{replies:?}");
        assert_eq!([&replies[1], &replies[3]], [&replies[0]; 2]);

        let mut timed_out = pin!(story.send("XREAD BLOCK 15 STREAMS s $"));
        assert_eq!(after_syncs(&[], &mut timed_out).await, None);
        assert_eq!(after_syncs(&[], pin!(story.send("XADD s * e f"))).await, None);
        assert!(story.syncing(timed_out).await.unwrap().ends_with("e $1 f"));
    });
}

#[test]
fn an_entry_reaches_a_blocked_consumer_although_those_before_it_are_gone_or_stalled() {
    run(async {
        let story = Story::begin().await;
        let read = |consumer: &str| {
            let (story, line) = (&story, format!("XREADGROUP GROUP g {consumer} BLOCK 0 STREAMS s >"));
            Box::pin(async move { story.send(&line).await })
        };
        let (mut gone, mut stalled, mut live) = (read("gone"), read("stalled"), read("live"));
        for read in [&mut gone, &mut stalled, &mut live] {
            assert_eq!(after_syncs(&[&story.state], read).await, None);
        }
        drop(gone);
        story.call("XADD s 1-1 a b").await;
        assert_eq!(story.syncing(live).await.unwrap(), "*1 *2 $3 1-1 *2 $1 a $1 b");
        assert!(story.call("XPENDING s g").await.ends_with("*1 *2 $4 live $1 1"));
    });
}

#[test]
fn commands_get_tryagain_while_the_state_is_unavailable_and_work_again_after() {
    run(async {
        let story = Story::begin().await;
        story.stream.lead(LeaderEpoch(1));
        assert!(story.send("XLEN s").await.unwrap().starts_with("-TRYAGAIN"));
        assert_eq!(story.call("XLEN s").await, ":0");
    });
}

#[test]
fn the_log_start_follows_a_trim() {
    run(async {
        let story = Story::begin().await;
        for trimmed in 0..3 {
            story.call("XADD s MAXLEN 1 * a b").await;
            story.syncing(timer::sleep(Duration::from_secs(1))).await;
            assert_eq!(story.stream.partition.log_start_offset().0, trimmed);
        }
    });
}

#[test]
fn a_read_with_block_0_waits_for_ever() {
    run(async {
        let story = Story::begin().await;
        let mut read = pin!(story.send("XREAD BLOCK 0 STREAMS s $"));
        assert!(timer::timeout(Duration::from_secs(100), &mut read).await.is_err());
        story.call("XADD s 1-1 a b").await;
        assert_eq!(story.syncing(read).await.unwrap(), "*1 *2 $3 1-1 *2 $1 a $1 b");
    });
}

#[test]
fn a_read_of_new_entries_whose_outcome_is_unknown_is_repeated_only_if_its_stream_is_deleted() {
    for is_deleted in [false, true] {
        run(async {
            let story = Story::begin().await;
            story.call("XADD s 1-1 a b").await;
            let mut read = pin!(story.send("XREADGROUP GROUP g c STREAMS s >"));
            assert_eq!(after_syncs(&[], &mut read).await, None);
            if is_deleted {
                let topics = vec![TopicReference::Id(story.stream.partition.topic_id())];
                story.broker.decide(DeleteTopics { topics }).await;
            }
            story.stream.lead(LeaderEpoch(1));
            let is_missing = story.syncing(read).await.map(|reply| reply.starts_with("-NOGROUP"));
            assert_eq!(is_missing, if is_deleted { Ok(true) } else { Err(UnknownOutcome) });
        });
    }
}
