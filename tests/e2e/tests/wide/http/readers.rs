//! The readers of a topic in the console, the API, the command line and `/metrics`, which must agree.

use anyhow::Result;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use serde_json::{Value, json};
use testkit::{Broker, OttlaCli, RespClient, wait};

use super::support::{assert_fails, client_of, elements, now_ms, open_node, ottla};

#[test]
fn all_fronts_agree_on_the_readers_of_a_topic() -> Result<()> {
    let settings = ["share.coordinator.state.topic.num.partitions=1", "transaction.state.log.num.partitions=1"];
    let node = open_node()?.settings(settings).redis()?.start()?;
    aborted_records_are_marked_and_are_neither_unread_nor_lost(&node)?;
    all_three_kinds_are_named(&node)?;
    stopped_groups_start_at_the_beginning_of_new_partitions(&node)?;
    deleting_a_queue_keeps_the_topic_of_a_redis_group(&node)
}

fn aborted_records_are_marked_and_are_neither_unread_nor_lost(node: &Broker) -> Result<()> {
    let http = client_of(node);
    let cli = |command: &str| ottla(&node.bootstrap(), command);
    cli("topic create ledger --config cleanup.policy=compact,delete")?;
    let settings = [("transactional.id", "ledger"), ("retry.backoff.ms", "5")];
    let producer: BaseProducer = e2e::config(&node.bootstrap(), &settings).create()?;
    producer.init_transactions(wait::TIMEOUT)?;
    let begin = |key: i32| {
        producer.begin_transaction()?;
        let key = key.to_be_bytes();
        let record = BaseRecord::to("ledger").key(&key[..]).payload("v").timestamp(now_ms() - 3_600_000);
        producer.send(record).map_err(|(error, _)| error)?;
        producer.flush(wait::TIMEOUT)
    };
    begin(4711)?;
    producer.commit_transaction(wait::TIMEOUT)?;
    begin(-7)?;
    cli("group reset-offsets auditor --topic ledger --to 1 --execute")?;
    let page = http.get("/topics/ledger/records")?.body;
    assert!(page.matches(">undecided<").count() == 1 && page.contains(">4711 ") && page.contains(">-7 "), "{page}");

    producer.abort_transaction(wait::TIMEOUT)?;
    wait_for_series(node, r#"ottla_group_lag_seconds{group="auditor",topic="ledger"} 0"#);
    wait_for_series(node, r#"ottla_group_lag_records{group="auditor",topic="ledger"} 3"#);
    let described: Value = cli("group describe auditor --json")?.parse()?;
    let topic = http.get("/api/v1/topics/ledger")?.json()?;
    for source in [&described[0], &topic["summary"], &topic["readers"][0]] {
        assert_eq!(json!([source["lag"], source["lag_seconds"]]), json!([3, 0.0]));
    }
    assert!(!http.get("/group?id=auditor")?.body.contains("/group/skip"));
    assert!(http.get("/topics/ledger")?.body.contains("Offsets (compacted)"));
    assert_eq!(http.get("/topics/ledger/records")?.body.matches(">aborted<").count(), 1);
    let records = http.get("/api/v1/topics/ledger/records")?.json()?;
    assert_eq!(columns(&records["records"], &["offset", "aborted"]), json!([[0, null], [2, true]]));

    assert_eq!(warnings(node, "topic delete-records ledger --before end --yes")?, "");
    assert_eq!(http.call("DELETE", "/api/v1/groups/auditor", "")?.json()?["lost_records"], 0);
    assert_fails(&http.call("DELETE", "/api/v1/groups/auditor", "")?, 404, "auditor");
    Ok(())
}

fn all_three_kinds_are_named(node: &Broker) -> Result<()> {
    let http = client_of(node);
    let cli = |command: &str| ottla(&node.bootstrap(), command);
    cli("queue create mail --partitions 1")?;
    OttlaCli::new(node.bootstrap()).run(&["produce", "mail"], b"a\nb\nc\n")?;
    cli("group reset-offsets archive --topic mail --to 2 --execute")?;
    let mut redis = node.redis_client()?;
    for command in ["XGROUP CREATE mail search 0", "XREADGROUP GROUP search one COUNT 1 STREAMS mail >"] {
        redis.send_bytes(&RespClient::encode(command.split(' ')))?;
        redis.receive()?;
    }
    let expected = json!([["group", "archive", 1, null], ["queue", "mail", 3, 0], ["redis_group", "search", 2, 1]]);
    let agrees = |topic: &Value| columns(&topic["readers"], &["kind", "group", "lag", "pending"]) == expected;
    let get = |path: &str| http.get(path).ok()?.json().ok();
    wait::until("the API has all readers", || get("/api/v1/topics/mail").filter(agrees));
    assert!(agrees(&cli("topic describe mail --json")?.parse::<Value>()?[0]));
    for (path, fields, row) in [
        ("/api/v1/topics", ["topic", "readers", "lag"], json!(["mail", 3, 3])),
        ("/api/v1/groups", ["group", "topics", "lag"], json!(["mail", ["mail"], 3])),
    ] {
        wait::until(path, || get(path).filter(|list| elements(&columns(&list["items"], &fields)).contains(&row)));
    }
    wait_for_series(node, r#"ottla_redis_group_lag_entries{group="search",topic="mail",partition="0"} 2"#);
    for path in ["/topics/mail", "/topics/mail/delete"] {
        let page = http.get(path)?.body;
        assert!([">group<", ">queue<", ">Redis group<"].iter().all(|kind| page.contains(kind)), "{page}");
    }
    let warned = warnings(node, "topic delete-records mail --before 1 --yes")?;
    assert!(warned.contains("group archive, queue mail, Redis group search"), "{warned}");
    Ok(())
}

fn stopped_groups_start_at_the_beginning_of_new_partitions(node: &Broker) -> Result<()> {
    let http = client_of(node);
    let warned = warnings(node, "topic alter mail --partitions 2 --start-groups=false")?;
    for part in ["50% of the keys", "start again: archive\n", "new ones: search", "--topic mail:1 --to beginning"] {
        assert!(warned.contains(part), "{warned}");
    }
    warnings(node, "topic alter mail --partitions 9 --start-groups --dry-run")?;
    warnings(node, "topic alter mail --partitions 3")?;
    let altered = http.call("PATCH", "/api/v1/topics/mail", r#"{"partitions":4}"#)?.json()?;
    assert_eq!(columns(&altered["groups_at_risk"], &["group", "started"]), json!([["archive", true]]));
    let group = http.get("/api/v1/groups/archive")?.json()?;
    assert_eq!(columns(&group["partitions"], &["partition", "committed_offset"]), json!([[0, 2], [2, 0], [3, 0]]));
    Ok(())
}

fn deleting_a_queue_keeps_the_topic_of_a_redis_group(node: &Broker) -> Result<()> {
    ottla(&node.bootstrap(), "group delete archive")?;
    let deleted = ottla(&node.bootstrap(), "queue delete mail")?;
    assert!(deleted.contains("kept topic mail: Redis group search uses it\n  deleted topic dlq.mail"), "{deleted}");
    Ok(())
}

/// Runs a command line that must succeed, and returns its standard error.
fn warnings(node: &Broker, command: &str) -> Result<String> {
    let ended = OttlaCli::new(node.bootstrap()).run_to_end(&Vec::from_iter(command.split(' ')), b"")?;
    assert_eq!(ended.code, Some(0), "{ended:?}");
    Ok(ended.stderr)
}

fn wait_for_series(node: &Broker, line: &str) {
    wait::until(line, || client_of(node).get("/metrics").ok().filter(|page| page.body.lines().any(|it| it == line)));
}

/// The `fields` of each element of `array`.
fn columns(array: &Value, fields: &[&str]) -> Value {
    elements(array).iter().map(|element| Value::from_iter(fields.iter().map(|field| element[field].clone()))).collect()
}
