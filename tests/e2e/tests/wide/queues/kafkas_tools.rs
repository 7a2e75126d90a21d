//! Kafka's own `kafka-console-share-consumer.sh` and `kafka-share-groups.sh`.

use anyhow::Result;
use testkit::{KafkaTools, Launcher};

use super::support::ottla;

const CONSUMER: &str = "org.apache.kafka.tools.consumer.ConsoleShareConsumer";
const GROUPS: &str = "org.apache.kafka.tools.consumer.group.ShareGroupCommand";

/// The cells of the last row of a table.
fn last_row(table: &str) -> Vec<&str> {
    table.trim().lines().last().unwrap_or_default().split_whitespace().collect()
}

#[test]
fn kafkas_tools_consume_describe_reset_and_delete() -> Result<()> {
    let heartbeats = ["group.share.min.heartbeat.interval.ms=200", "group.share.heartbeat.interval.ms=200"];
    let (broker, tools) = (Launcher::default().settings(heartbeats).start()?, KafkaTools::get()?);
    let bootstrap = broker.bootstrap();
    let run = |class, arguments: &str| {
        let arguments = format!("--bootstrap-server {bootstrap} {arguments}");
        tools.run_class(class, &arguments.split(' ').collect::<Vec<_>>(), b"")
    };
    // Group, topic, partition, start offset and lag.
    let offsets = || -> Result<String> {
        let table = run(GROUPS, "--describe --group workers")?;
        Ok(last_row(&table).join(" "))
    };
    ottla(&bootstrap, "topic create jobs --partitions 1", "")?;
    ottla(&bootstrap, "config alter --group workers --set share.auto.offset.reset=earliest", "")?;
    ottla(&bootstrap, "produce jobs", "one\ntwo\n")?;

    assert_eq!(run(CONSUMER, "--topic jobs --group workers --max-messages 2")?, "one\ntwo\n");
    ottla(&bootstrap, "produce jobs", "three\n")?;
    assert_eq!(offsets()?, "workers jobs 0 2 1");
    assert_eq!(last_row(&run(GROUPS, "--list --state")?), ["workers", "Empty"]);

    run(GROUPS, "--reset-offsets --group workers --topic jobs --to-earliest --execute")?;
    assert_eq!(run(CONSUMER, "--topic jobs --group workers --max-messages 3")?, "one\ntwo\nthree\n");

    let deleted = run(GROUPS, "--delete-offsets --group workers --topic jobs")?;
    assert_eq!(last_row(&deleted), ["jobs", "Successful"]);
    let deleted = run(GROUPS, "--delete --group workers")?;
    assert!(deleted.contains("was successful"), "{deleted}");
    assert_eq!(run(GROUPS, "--list")?.trim(), "");
    Ok(())
}
