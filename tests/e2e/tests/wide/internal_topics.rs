//! The fronts guard internal topics, and a node works on after a client has deleted them.

use anyhow::Result;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use testkit::wait::{self, TIMEOUT};
use testkit::{Broker, HttpClient, Launcher, OttlaCli};

use crate::queues::support::ottla;

const INTERNAL: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__queue_state"];

#[test]
fn the_console_rejects_their_deletion_and_the_node_survives_it() -> Result<()> {
    let settings = [
        "console.access=open",
        "audit.log.topic=audit",
        "offsets.topic.num.partitions=1",
        "transaction.state.log.num.partitions=1",
        "share.coordinator.state.topic.num.partitions=1",
    ];
    let broker = Launcher::default().settings(settings).admin()?.redis()?.start()?;
    ottla(&broker.bootstrap(), "queue create jobs --partitions 1", "")?;
    use_every_service(&broker, "before")?;

    let error = ottla(&broker.bootstrap(), "topic alter __queue_state --delete cleanup.policy --yes", "").unwrap_err();
    assert!(format!("{error:#}").contains("keeps cleanup.policy=compact"), "{error:#}");

    let http = HttpClient::new(broker.admin_address()).header("content-type", "application/json");
    let changes =
        [("DELETE", ""), ("PATCH", r#"{"partitions":9}"#), ("PATCH", r#"{"configs":{"cleanup.policy":null}}"#)];
    for topic in INTERNAL {
        let path = format!("/api/v1/topics/{topic}");
        for (method, body) in changes {
            let page = http.call(method, &path, body)?;
            assert!(page.status == 400 && page.body.contains("is internal"), "{method} {body}: {}", page.body);
        }
        assert_eq!(http.call("PATCH", &path, r#"{"partitions":1,"configs":{"segment.ms":"9999999"}}"#)?.status, 200);
        let deleted = OttlaCli::new(broker.bootstrap()).run_to_end(&["topic", "delete", topic], b"")?;
        assert!(deleted.code == Some(0) && deleted.stderr.contains("is internal"), "{deleted:?}");
        ottla(&broker.bootstrap(), "topic delete audit", "")?;
        use_every_service(&broker, &format!("after{topic}"))?;
    }
    broker.wait_for_log("internal-topic-deleted");
    broker.wait_for_log("deletion-paused");
    Ok(())
}

fn use_every_service(broker: &Broker, word: &str) -> Result<()> {
    let bootstrap = broker.bootstrap();
    let producer: BaseProducer = e2e::config(&bootstrap, &[("transactional.id", "shop")]).create()?;
    producer.init_transactions(TIMEOUT)?;
    producer.begin_transaction()?;
    producer.send(BaseRecord::<(), str>::to("jobs").payload(word)).map_err(|(error, _)| error)?;
    producer.commit_transaction(TIMEOUT)?;
    ottla(&bootstrap, &format!("quota set --client {word}-client producer_byte_rate=1000"), "")?;
    for (command, expected) in [
        (format!("consume jobs --group readers --from beginning --exit --bootstrap-server {bootstrap}"), word),
        (format!("queue work jobs --exit --bootstrap-server {bootstrap} -- cat"), word),
        (format!("consume audit --from beginning --exit --bootstrap-server {bootstrap}"), &format!("{word}-client")),
    ] {
        let arguments = Vec::from_iter(command.split(' '));
        wait::until(&command, || OttlaCli::offline().run(&arguments, b"").ok().filter(|it| it.contains(expected)));
    }
    let mut redis = broker.redis_client()?;
    redis.run("XADD stream * a b")?.ok()?;
    redis.run(&format!("XGROUP CREATE stream {word} 0"))?.ok().map(drop)
}
