//! Producing over HTTP, as librdkafka reads it back.

use std::collections::BTreeMap;

use anyhow::Result;
use e2e::Sample;
use rdkafka::Offset;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use serde_json::{Value, json};
use testkit::{Broker, HttpConnection, requests, wait};

use super::support::{V2_JSON, assert_fails, client_of, elements, number, open_node, place, text};

#[test]
fn records_that_are_posted_reach_kafka_clients() -> Result<()> {
    let node = open_node()?.setting("auto.create.topics.enable", false).start()?;
    a_plain_post_keeps_every_byte(&node)?;
    v2_takes_json_and_base64(&node)?;
    keys_go_where_the_java_partitioner_puts_them(&node)?;
    an_invalid_record_fails_only_its_own_request(&node)
}

fn a_plain_post_keeps_every_byte(node: &Broker) -> Result<()> {
    requests::make_topic(&mut node.client()?, "plain", 2, &[]);
    let (mut connection, every_byte) = (client_of(node).connect()?, Vec::from_iter(0..=255_u8));
    let mut post =
        |query: &str, body: &[u8]| connection.call("POST", &format!("/api/v1/topics/plain/records?{query}"), body);
    let written = post("partition=1&key=%FF%00&header=a:1&header=a:%FE&timestamp=1700000000000", &every_byte)?;
    assert_eq!(written.json()?, json!({ "partition": 1, "offset": 0 }));
    post("partition=1&timestamp=1", b"")?.json()?;
    post("partition=1&timestamp=2&key=gone&tombstone=true", b"")?.json()?;
    assert_fails(&post("partition=2", b"x")?, 404, "40402");
    assert_fails(&post("kye=x", b"x")?, 400, "unknown parameter");
    assert_fails(&connection.call("POST", "/api/v1/topics/missing/records", "x")?, 404, "40401");

    let headers = vec![("a".to_owned(), Some(b"1".to_vec())), ("a".to_owned(), Some(vec![0xfe]))];
    let expected = [
        Sample { key: Some(vec![0xff, 0]), value: Some(every_byte), headers, timestamp: Some(1_700_000_000_000) },
        Sample { key: None, value: Some(Vec::new()), headers: Vec::new(), timestamp: Some(1) },
        Sample { key: Some(b"gone".to_vec()), value: None, headers: Vec::new(), timestamp: Some(2) },
    ];
    e2e::assert_same(&e2e::read(&node.bootstrap(), "plain", 1, Offset::Beginning, 3), &expected);
    Ok(())
}

fn v2_takes_json_and_base64(node: &Broker) -> Result<()> {
    requests::make_topic(&mut node.client()?, "v2", 2, &[]);
    let post = |format: &str, path: &str, body: &str| {
        client_of(node)
            .header("Content-Type", &format!("application/vnd.kafka.{format}.v2+json"))
            .call("POST", path, body)
    };
    let records = r#"{"records": [{"key": "k", "value": {"id": 12345678901234567890123}, "partition": 1},
        {"value": 1.50, "partition": 1}]}"#;
    let written = post("json", "/topics/v2", records)?.json()?;
    assert_eq!(Vec::from_iter(elements(&written["offsets"]).iter().map(place)), [(1, 0), (1, 1)]);
    let written =
        post("binary", "/topics/v2/partitions/1", r#"{"records": [{"key": "/wA=", "value": null}]}"#)?.json()?;
    assert_eq!(written["offsets"], json!([{ "partition": 1, "offset": 2, "error_code": null, "error": null }]));
    assert_fails(&post("binary", "/topics/v2", r#"{"records": [{"value": "aGk="}, {"value": "!"}]}"#)?, 422, "base64");
    assert_fails(&post("json", "/topics/v2", r#"{"records": [{"value": 1}, {"Value": 2}]}"#)?, 422, "mean `value`");
    assert_fails(&client_of(node).get("/api/v1/topics/v2/records?isolation_level=x")?, 400, "mean `isolation`");
    assert_fails(&post("xml", "/topics/v2", records)?, 415, "Content-Type must be");
    assert_fails(&post("json", "/topics/missing", records)?, 404, "40401");

    let read = e2e::read(&node.bootstrap(), "v2", 1, Offset::Beginning, 3);
    type Field<'a> = Option<&'a [u8]>;
    let expected: [(Field<'_>, Field<'_>); 3] =
        [(Some(b"\"k\""), Some(br#"{"id":12345678901234567890123}"#)), (None, Some(b"1.50")), (Some(b"\xff\0"), None)];
    assert_eq!(Vec::from_iter(read.iter().map(|it| (it.key.as_deref(), it.value.as_deref()))), expected);
    assert_eq!(elements(&client_of(node).get("/api/v1/topics/v2/records")?.json()?["records"]).len(), 3);
    Ok(())
}

fn keys_go_where_the_java_partitioner_puts_them(node: &Broker) -> Result<()> {
    requests::make_topic(&mut node.client()?, "keyed", 7, &[]);
    let producer: BaseProducer = e2e::config(&node.bootstrap(), &[("partitioner", "murmur2")]).create()?;
    let keys = Vec::from_iter((0..40).map(|number| "k".repeat(number % 5) + &number.to_string()));
    for key in &keys {
        producer.send(BaseRecord::to("keyed").key(key).payload("")).map_err(|(error, _)| error)?;
    }
    producer.flush(wait::TIMEOUT)?;
    let mut connection = client_of(node).connect()?;
    let of_librdkafka = connection.call("GET", "/api/v1/topics/keyed/search", "")?.json()?;
    let of_librdkafka =
        BTreeMap::from_iter(elements(&of_librdkafka["records"]).iter().map(|it| (text(&it["key"]), place(it).0)));
    for key in &keys {
        let written = connection.call("POST", &format!("/api/v1/topics/keyed/records?key={key}"), "")?.json()?;
        assert_eq!(number(&written["partition"]), of_librdkafka[&**key], "{key}");
    }
    Ok(())
}

/// Concurrent requests share a batch, and a compacted topic rejects a batch with a record that has no key.
fn an_invalid_record_fails_only_its_own_request(node: &Broker) -> Result<()> {
    requests::make_topic(&mut node.client()?, "compacted", 1, &[("cleanup.policy", "compact")]);
    let client = client_of(node).header("Content-Type", V2_JSON);
    let mut connections = (0..20).map(|_| client.connect()).collect::<Result<Vec<HttpConnection>>>()?;
    let mut acknowledged = BTreeMap::new();
    for round in 0..5 {
        let key = |index: usize| (index % 7 != 3).then(|| format!("{round}-{index}"));
        for (index, connection) in connections.iter_mut().enumerate() {
            let query = key(index).map(|key| format!("key={key}")).unwrap_or_default();
            connection.send("POST", &format!("/api/v1/topics/compacted/records?{query}"), "value")?;
        }
        for (index, connection) in connections.iter_mut().enumerate() {
            match (key(index), connection.receive()?) {
                (Some(key), page) => assert_eq!(acknowledged.insert(number(&page.json()?["offset"]), key), None),
                (None, page) => assert_fails(&page, 400, "key"),
            }
        }
    }
    let stored = client.get("/api/v1/topics/compacted/records?limit=1000")?.json()?;
    let stored = elements(&stored["records"]).iter().map(|it| (number(&it["offset"]), text(&it["key"]).to_owned()));
    assert_eq!(BTreeMap::from_iter(stored), acknowledged);

    let outcome: Value = client.call("POST", "/topics/compacted", r#"{"records": [{"value": 1}]}"#)?.json()?;
    assert_eq!(outcome["offsets"][0]["error_code"], 50002);
    Ok(())
}
