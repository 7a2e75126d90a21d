//! One node.

use anyhow::Result;
use e2e::{Target, assert_same, config, produce, read, read_messages, samples};
use ottla_records::Compression;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::{Message as _, Offset};
use testkit::{Broker, requests};

#[test]
fn records_are_read_as_they_were_written_with_every_codec() {
    let (target, written) = (Target::start(), samples());
    for codec in [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        let (topic, name) = (target.create_topic("codec", 1, &[]), codec.to_string());
        let settings = [("compression.codec", name.as_str()), ("linger.ms", "20"), ("enable.idempotence", "true")];
        let deliveries = produce(target.bootstrap(), &topic, 0, &settings, &written);
        assert!(deliveries.iter().all(Result::is_ok), "{codec}: {deliveries:?}");
        assert!(target.stored_compression(&topic).contains(&codec), "{codec} is kept as it came");
        assert_same(&read(target.bootstrap(), &topic, 0, Offset::Beginning, written.len()), &written);
    }
}

#[test]
fn a_group_resumes_at_its_committed_offset_after_a_kill() -> Result<()> {
    let mut broker = Broker::start_default()?;
    let bootstrap = broker.bootstrap();
    requests::make_topic(&mut broker.client()?, "orders", 1, &[("retention.ms", "-1")]);
    produce(&bootstrap, "orders", 0, &[], &samples()[..6]);
    let read_and_commit_three = || {
        let settings = [("group.id", "billing"), ("auto.offset.reset", "earliest"), ("enable.auto.commit", "false")];
        let consumer: BaseConsumer = config(&bootstrap, &settings).create()?;
        consumer.subscribe(&["orders"])?;
        let offsets = read_messages(&consumer, 3, |message| message.offset());
        consumer.commit_consumer_state(CommitMode::Sync)?;
        anyhow::Ok(offsets)
    };

    assert_eq!(read_and_commit_three()?, [0, 1, 2]);
    broker.kill()?;
    broker.start()?;
    assert_eq!(read_and_commit_three()?, [3, 4, 5]);
    Ok(())
}
