//! A topic that is created again on another broker, while a producer runs.

use std::time::Duration;

use anyhow::Result;
use rdkafka::ClientConfig;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use testkit::{ClusterPlan, OttlaCli, wait};

#[test]
fn librdkafka_finds_the_leader_of_a_topic_that_is_created_again() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3).setting("auto.create.topics.enable", false).start()?;
    let cli = OttlaCli::new(cluster.node(1).bootstrap());
    let run = |line: &str| cli.run(&Vec::from_iter(line.split(' ')), b"");
    let producer: BaseProducer = ClientConfig::new().set("bootstrap.servers", cluster.bootstrap()).create()?;
    let produce = |value: &str| {
        producer.send(BaseRecord::<(), _>::to("t").payload(value)).map_err(|(error, _)| error)?;
        producer.flush(Duration::from_secs(30))
    };

    run("broker drain 3 --yes")?;
    run("topic create t --partitions 1 --replication-factor 1")?;
    run("partition reassign t --to 3")?;
    wait::until("broker 3 leads", || {
        cluster.partitions(3, "t").ok().filter(|it| it.iter().any(|it| it.leader == Some(3)))
    });
    produce("old")?;

    run("topic delete t --yes")?;
    run("topic create t --partitions 1 --replication-factor 1")?;
    produce("new")?;
    assert_eq!(run("consume t --from beginning --exit")?, "new\n");
    Ok(())
}
