//! Both protocols reach the same log: entries are records, and records are entries.

use anyhow::Result;
use e2e::Sample;
use rdkafka::Offset;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use testkit::{Broker, ClusterPlan, Launcher, OttlaCli, Resp, RespClient, StreamEntry, StreamId, requests, wait};

use crate::queues::support::{ottla, wall_ms};

fn start() -> Result<(Broker, RespClient)> {
    let broker = Launcher::default().redis()?.start()?;
    broker.redis_client().map(|client| (broker, client))
}

fn record(value: &str) -> Sample {
    Sample { key: None, value: Some(value.into()), headers: Vec::new(), timestamp: None }
}

fn produce(bootstrap: &str, topic: &str, partition: i32, settings: &[(&str, &str)], records: &[Sample]) {
    let outcomes = e2e::produce(bootstrap, topic, partition, settings, records);
    assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
}

fn words(entries: &[StreamEntry]) -> Vec<String> {
    entries.iter().map(StreamEntry::words).collect()
}

#[test]
fn a_kafka_consumer_reads_what_xadd_writes() -> Result<()> {
    let (broker, mut client) = start()?;
    let began_ms = wall_ms();
    let fields = ["user 7 action \"login\"", "value plain", "a 1 a 2", "_key k _h.trace 4bf9 total 12"];
    let ids = fields.map(|fields| client.run(&format!("XADD app:events * {fields}"))?.id());

    let records = e2e::read(&broker.bootstrap(), "app--3Aevents", 0, Offset::Beginning, fields.len());
    let values: Vec<_> =
        records.iter().map(|it| String::from_utf8_lossy(it.value.as_deref().unwrap_or_default())).collect();
    let repeated = "*4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\na\r\n$1\r\n2\r\n";
    assert_eq!(values, [r#"{"user":"7","action":"\"login\""}"#, "plain", repeated, r#"{"total":"12"}"#]);
    assert_eq!(records[3].key.as_deref(), Some(b"k".as_slice()));
    assert!(records[3].headers.contains(&("trace".into(), Some(b"4bf9".into()))), "{:?}", records[3]);
    for ((id, record), offset) in ids.into_iter().zip(&records).zip(0..) {
        let ms = record.timestamp.unwrap_or_default() as u64;
        assert_eq!(id?, StreamId(ms, offset));
        assert!((began_ms..=wall_ms()).contains(&ms), "{ms} is not the time of the XADD");
    }
    Ok(())
}

#[test]
fn redis_clients_read_what_a_kafka_producer_writes_with_any_compression() -> Result<()> {
    let (broker, mut client) = start()?;
    requests::make_topic(&mut broker.client()?, "events", 1, &[]);
    // librdkafka compresses only what gets smaller.
    let long = "long".repeat(100);
    let records = [
        record(r#"{"user": "Zo\u00eb", "total": 12.50, "tags": ["a"], "paid": true}"#),
        record(&long),
        record("[1,2]"),
        Sample {
            key: Some(b"k".into()),
            headers: vec![("trace".into(), Some(b"4bf9".into()))],
            ..record(r#"{"a":"b"}"#)
        },
    ];
    let codecs = ["none", "gzip", "snappy", "lz4", "zstd"];
    for codec in codecs {
        produce(&broker.bootstrap(), "events", 0, &[("compression.type", codec), ("linger.ms", "50")], &records);
    }

    let entries = client.run("XRANGE events - +")?.entries()?;
    let expected = [
        r#"user Zoë total 12.50 tags ["a"] paid true"#,
        &format!("value {long}"),
        "value [1,2]",
        "_key k a b _h.trace 4bf9",
    ];
    assert_eq!(words(&entries), expected.repeat(codecs.len()));
    // Producers' clocks have no order, so the IDs of this topic are its offsets.
    assert!(entries.iter().map(|entry| entry.id).eq((1..=20).map(|sequence| StreamId(0, sequence))), "{entries:?}");
    assert_eq!(client.run("XRANGE events 0-6 0-11")?.entries()?, entries[5..11]);
    assert!(client.run("XREVRANGE events + -")?.entries()?.iter().eq(entries.iter().rev()));
    client.run("XGROUP CREATE events g 0")?;
    for expected in entries.chunks(3) {
        assert_eq!(client.run("XREADGROUP GROUP g alice COUNT 3 STREAMS events >")?.entries_read()?, expected);
    }
    assert_eq!(client.run("XADD events * a b")?.id()?, StreamId(0, 21));
    Ok(())
}

#[test]
fn redis_clients_see_only_committed_transactions() -> Result<()> {
    let (broker, mut client) = start()?;
    client.run("XGROUP CREATE events g $ MKSTREAM")?;
    let producer: BaseProducer = e2e::config(&broker.bootstrap(), &[("transactional.id", "t")]).create()?;
    producer.init_transactions(wait::TIMEOUT)?;
    let begin = |value: &str| -> Result<()> {
        producer.begin_transaction()?;
        producer.send(BaseRecord::<(), _>::to("events").partition(0).payload(value)).map_err(|(error, _)| error)?;
        Ok(producer.flush(wait::TIMEOUT)?)
    };
    begin("aborted")?;
    producer.abort_transaction(wait::TIMEOUT)?;
    begin("committed")?;
    client.run("XADD events * value behind")?;
    assert_eq!(client.run("XRANGE events - +")?.entries()?, []);
    assert!(client.run("XREADGROUP GROUP g alice STREAMS events >")?.is_null());

    client.send("XREADGROUP GROUP g alice BLOCK 0 STREAMS events >".split(' '))?;
    producer.commit_transaction(wait::TIMEOUT)?;
    let delivered = client.receive()?.entries_read()?;
    assert_eq!(words(&delivered), ["value committed", "value behind"]);
    assert_eq!(client.run("XRANGE events - +")?.entries()?, delivered);
    assert!(client.run("XREVRANGE events + -")?.entries()?.iter().eq(delivered.iter().rev()));
    Ok(())
}

#[test]
fn each_partition_of_a_topic_is_a_stream() -> Result<()> {
    let (broker, mut client) = start()?;
    requests::make_topic(&mut broker.client()?, "orders", 4, &[]);
    produce(&broker.bootstrap(), "orders", 3, &[], &[record("produced")]);
    client.run("XADD orders#2 * value added")?;

    assert_eq!(words(&client.run("XRANGE orders#3 - +")?.entries()?), ["value produced"]);
    assert_eq!(e2e::read(&broker.bootstrap(), "orders", 2, Offset::Beginning, 1)[0].value, record("added").value);
    assert_eq!(client.run("XLEN orders#0")?, Resp::Integer(0));
    let rejection = client.rejection("XADD orders * a b")?;
    assert!(rejection.contains("orders#"), "{rejection}");
    Ok(())
}

#[test]
fn a_kafka_producer_wakes_readers_on_every_node() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).with_redis().start()?;
    let mut blocked = Vec::new();
    for id in cluster.ids() {
        let mut client = cluster.node(id).redis_client()?;
        client.run(&format!("XGROUP CREATE events g{id} $ MKSTREAM"))?;
        for read in
            [format!("XREADGROUP GROUP g{id} alice BLOCK 0 STREAMS events >"), "XREAD BLOCK 0 STREAMS events 0".into()]
        {
            let mut reader = cluster.node(id).redis_client()?;
            reader.send(read.split(' '))?;
            blocked.push(reader);
        }
        // A read creates its consumer when it finds nothing, too.
        let consumers = format!("XINFO CONSUMERS events g{id}");
        wait::until("the read blocks", || (client.run(&consumers).ok()?.items().ok()?.len() == 1).then_some(()));
    }
    produce(&cluster.bootstrap(), "events", 0, &[], &[record(r#"{"user":"7"}"#)]);
    for mut reader in blocked {
        assert_eq!(words(&reader.receive()?.entries_read()?), ["user 7"]);
    }
    Ok(())
}

#[test]
fn a_stream_of_both_protocols_outlasts_a_restart() -> Result<()> {
    let (mut broker, mut client) = start()?;
    let ahead = StreamId(wall_ms() + 600_000, 5);
    client.run("XADD events 1-1 value trimmed")?;
    client.run("XADD events 2-1 value deleted")?;
    client.run(&format!("XADD events {ahead} value ahead"))?;
    client.run("XGROUP CREATE events g 0")?;
    client.run("XREADGROUP GROUP g alice STREAMS events >")?;
    for line in ["XACK events g 1-1", "XTRIM events MAXLEN 2", "XDEL events 2-1"] {
        assert_eq!(client.run(line)?, Resp::Integer(1), "{line}");
    }
    broker.stop()?;
    broker.start()?;

    // No command has touched the stream since the start, and still the record's ID must be above the last one.
    produce(&broker.bootstrap(), "events", 0, &[], &[record("produced")]);
    let mut client = broker.redis_client()?;
    let entries = client.run("XRANGE events - +")?.entries()?;
    assert_eq!(words(&entries), ["value ahead", "value produced"]);
    assert!(entries[0].id == ahead && entries[1].id > ahead, "{entries:?}");
    let pending = client.run("XREADGROUP GROUP g alice STREAMS events 0")?.entries_read()?;
    assert_eq!(pending, [StreamEntry { id: StreamId(2, 1), fields: Vec::new() }, entries[0].clone()]);
    assert_eq!(client.run("XREADGROUP GROUP g bob STREAMS events >")?.entries_read()?, entries[1..]);
    Ok(())
}

#[test]
fn a_kafka_producer_stays_above_an_id_that_is_ahead_of_the_clock() -> Result<()> {
    let (mut broker, mut client) = start()?;
    let ahead_ms = wall_ms() + 1_800_000;
    client.run(&format!("XADD s {ahead_ms}-7 a b"))?;
    broker.kill()?;
    broker.start()?;
    produce(&broker.bootstrap(), "s", 0, &[], &[record("later")]);
    let mut client = broker.redis_client()?;
    assert_eq!(client.run("XRANGE s - +")?.entries()?[1].id, StreamId(ahead_ms + 1, 1));

    client.run(&format!("XSETID s {}-0", ahead_ms * 2))?;
    let outcomes = e2e::produce(&broker.bootstrap(), "s", 0, &[], &[record("too early")]);
    assert!(format!("{outcomes:?}").contains("Invalid timestamp"), "{outcomes:?}");
    client.run(&format!("XSETID s {}-0", ahead_ms + 2))?;
    produce(&broker.bootstrap(), "s", 0, &[], &[record("in time")]);
    Ok(())
}

#[test]
fn dead_letters_reach_a_stream_that_nobody_has_used_since_a_restart() -> Result<()> {
    let (mut broker, mut client) = start()?;
    client.run("XGROUP CREATE dlq.jobs readers 0 MKSTREAM")?;
    ottla(&broker.bootstrap(), "topic alter dlq.jobs --set errors.deadletterqueue.group.enable=true", "")?;
    ottla(&broker.bootstrap(), "queue create jobs --attempts 2 --backoff 1ms", "")?;
    broker.kill()?;
    broker.start()?;
    ottla(&broker.bootstrap(), "queue add jobs hopeless", "")?;
    let worker = OttlaCli::new(broker.bootstrap()).spawn(&["queue", "work", "jobs", "--", "false"])?;
    let letters = e2e::read(&broker.bootstrap(), "dlq.jobs", 0, Offset::Beginning, 1);
    assert_eq!(letters[0].value.as_deref(), Some(b"hopeless".as_slice()));
    worker.interrupt()?;
    worker.end().map(drop)
}

#[test]
fn the_topic_of_a_stream_gets_no_more_partitions() -> Result<()> {
    let (broker, mut client) = start()?;
    client.run("XADD s * a b")?;
    let error = ottla(&broker.bootstrap(), "topic alter s --partitions 2", "").expect_err("it is rejected");
    assert!(format!("{error:#}").contains("redis.stream=false"), "{error:#}");
    Ok(())
}

#[test]
fn each_node_sees_at_once_what_another_has_created_or_deleted() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).with_redis().start()?;
    let mut clients = cluster.ids().map(|id| cluster.node(id).redis_client()).collect::<Result<Vec<_>>>()?;
    for turn in 0..12 {
        let mut run = |step: usize, command| clients[(turn + step) % 3].run(command);
        run(0, "XGROUP CREATE s g 0 MKSTREAM")?;
        run(1, "XPENDING s g")?;
        run(2, "XADD s 1-1 a b")?;
        assert_eq!(run(0, "XLEN s")?.integer()?, 1);
        assert_eq!(run(1, "DEL s")?.integer()?, 1);
        run(2, "XADD s 1-1 a b")?;
        assert_eq!(run(0, "DEL s")?.integer()?, 1);
    }
    Ok(())
}
