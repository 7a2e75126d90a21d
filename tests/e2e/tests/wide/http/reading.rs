//! Reading over HTTP on one node: paging and searching, downloads, large records, and skipping a record for a group.

use anyhow::{Context as _, Result};
use e2e::Sample;
use ottla_base::Timestamp;
use ottla_records::{BatchBuilder, Compression};
use rdkafka::Offset;
use rdkafka::consumer::Consumer as _;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use serde_json::{Value, json};
use testkit::{Broker, HttpClient, OttlaCli, requests, wait};

use super::support::{assert_fails, client_of, elements, number, open_node, place, text};

#[test]
fn paging_and_searching_return_each_record_once_despite_transaction_markers() -> Result<()> {
    let node = open_node()?.setting("transaction.state.log.num.partitions", 1).start()?;
    let (client, written) = (client_of(&node), write_transactions(&node)?);
    let ids = |is_wanted: &dyn Fn(i64, bool) -> bool| {
        Vec::from_iter(written.iter().filter(|(id, is_committed)| is_wanted(*id, *is_committed)).map(|(id, _)| *id))
    };
    // The last markers are written after the producer has its response.
    let committed = ids(&|_, is_committed| is_committed);
    wait::until("all is stable", || (search(&client, "isolation=read_committed").ok()? == committed).then_some(()));
    for from in ["beginning", "newest"] {
        for limit in [1, 7, 1000] {
            let query = format!("from={from}&limit={limit}");
            assert_eq!(search(&client, &query)?, ids(&|_, _| true), "{query}");
            assert_eq!(search(&client, &format!("{query}&isolation=read_committed"))?, committed, "{query}");
        }
    }
    assert_eq!(search(&client, "limit=3&q=even")?, ids(&|id, _| id % 2 == 0));
    assert_eq!(search(&client, "limit=3&match=regex&q=%5Ekey-.?7$")?, ids(&|id, _| id % 10 == 7));
    assert_eq!(search(&client, "limit=3&match=json_path&q=$.id%3E=50")?, ids(&|id, _| id >= 50));
    assert_eq!(search(&client, "q=absent")?, [0; 0]);

    let lines = client.get("/api/v1/topics/ledger/download?isolation=read_committed")?.body;
    assert_eq!(sorted_ids(&lines.lines().map(serde_json::from_str).collect::<Result<Vec<_>, _>>()?)?, committed);
    Ok(())
}

/// Writes transactions of different sizes to three of four partitions, and aborts every third. Returns the id of each record, and whether
/// it is committed.
fn write_transactions(node: &Broker) -> Result<Vec<(i64, bool)>> {
    requests::make_topic(&mut node.client()?, "ledger", 4, &[]);
    let settings = [("transactional.id", "ledger"), ("retry.backoff.ms", "5"), ("linger.ms", "0")];
    let producer: BaseProducer = e2e::config(&node.bootstrap(), &settings).create()?;
    producer.init_transactions(wait::TIMEOUT)?;
    let mut written = Vec::new();
    for (number, size) in [9, 1, 14, 2, 25, 3, 11].into_iter().enumerate() {
        let is_committed = number % 3 != 2;
        producer.begin_transaction()?;
        for id in (written.len() as i64..).take(size) {
            let value = json!({ "id": id, "parity": if id % 2 == 0 { "even" } else { "odd" } }).to_string();
            let (key, partition) = (format!("key-{id}"), (id % 3) as i32);
            // Timestamps repeat and go back, as they do with several producers.
            let record =
                BaseRecord::to("ledger").partition(partition).key(&key).payload(&value).timestamp(1000 + id * 7 % 10);
            producer.send(record).map_err(|(error, _)| error)?;
            written.push((id, is_committed));
        }
        producer.flush(wait::TIMEOUT)?;
        if is_committed {
            producer.commit_transaction(wait::TIMEOUT)?
        } else {
            producer.abort_transaction(wait::TIMEOUT)?
        }
    }
    Ok(written)
}

/// Follows the cursor of a search to its end, and returns the sorted ids.
fn search(client: &HttpClient, query: &str) -> Result<Vec<i64>> {
    let (mut connection, mut records, mut cursor) = (client.connect()?, Vec::new(), String::new());
    for _ in 0..1000 {
        let step =
            connection.call("GET", &format!("/api/v1/topics/ledger/search?{query}&cursor={cursor}"), "")?.json()?;
        records.extend_from_slice(elements(&step["records"]));
        let Some(next) = step["cursor"].as_str() else { return sorted_ids(&records) };
        cursor = next.to_owned();
    }
    anyhow::bail!("the search {query} does not end: {cursor}")
}

fn sorted_ids(records: &[Value]) -> Result<Vec<i64>> {
    let id = |record: &Value| Ok(number(&serde_json::from_str::<Value>(text(&record["value"]))?["id"]));
    let mut ids = records.iter().map(id).collect::<Result<Vec<_>>>()?;
    ids.sort_unstable();
    Ok(ids)
}

#[test]
fn hostile_text_is_data_in_json_and_no_formula_in_csv() -> Result<()> {
    let node = open_node()?.start()?;
    requests::make_topic(&mut node.client()?, "hostile", 1, &[]);
    let texts = [
        "=1+1",
        "+1",
        "-1",
        "@SUM(A1)",
        "\t=1",
        "\r=1",
        "\n=1",
        "  =1",
        "＝1",
        "a\",=1,\"b",
        "a\r\n=1",
        "<b>\u{1b}[0m\0",
    ];
    let sample = |name: &str, bytes: &[u8]| {
        let bytes = Some(bytes.to_vec());
        Sample { key: bytes.clone(), value: bytes.clone(), headers: vec![(name.to_owned(), bytes)], timestamp: None }
    };
    let samples =
        Vec::from_iter(texts.iter().map(|it| sample(it, it.as_bytes())).chain([sample("broken", b"=\xff\xc3")]));
    assert!(e2e::produce(&node.bootstrap(), "hostile", 0, &[], &samples).iter().all(Result::is_ok));

    let page = client_of(&node).get("/api/v1/topics/hostile/records")?;
    assert_eq!(
        [page.header("content-type"), page.header("x-content-type-options")],
        [Some("application/json"), Some("nosniff")]
    );
    let records = page.json()?["records"].take();
    for (record, text) in elements(&records).iter().zip(texts) {
        assert_eq!([&record["key"], &record["value"], &record["headers"][0]["value"]], [text; 3]);
    }
    assert_eq!(records[texts.len()]["value_base64"], "Pf/D");

    let file = client_of(&node).get("/api/v1/topics/hostile/download?format=csv")?;
    assert_eq!(file.header("content-disposition"), Some("attachment; filename=\"hostile.csv\""));
    let rows = parse_csv(&file.body);
    assert_eq!(Vec::from_iter(rows.iter().map(Vec::len)), vec![7; samples.len() + 1]);
    for cell in rows.iter().flatten() {
        let is_formula =
            cell.starts_with(['\t', '\r', '\n']) || cell.trim_start().starts_with(['=', '+', '-', '@', '＝']);
        assert!(!is_formula && !cell.contains(['\0', '\u{1b}']), "{cell:?}");
    }
    assert_eq!([&rows[1][4], &rows[10][4], &rows[13][4]], ["'=1+1", texts[9], "base64:Pf/D"]);
    Ok(())
}

/// The cells of each row, by RFC 4180.
fn parse_csv(file: &str) -> Vec<Vec<String>> {
    let (mut rows, mut row, mut cell, mut is_quoted) = (Vec::new(), Vec::new(), String::new(), false);
    let mut characters = file.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '"' if is_quoted && characters.next_if_eq(&'"').is_some() => cell.push('"'),
            '"' => is_quoted = !is_quoted,
            ',' | '\r' if !is_quoted => row.push(std::mem::take(&mut cell)),
            '\n' if !is_quoted => rows.push(std::mem::take(&mut row)),
            _ => cell.push(character),
        }
    }
    rows
}

#[test]
fn a_large_record_is_shown_truncated_and_downloads_whole() -> Result<()> {
    let node = open_node()?.start()?;
    let (client, mut kafka) = (client_of(&node), node.client()?);
    requests::make_topic(&mut kafka, "large", 2, &[("max.message.bytes", "30000000")]);
    // Each line has its number, so that a piece in the wrong place shows.
    let value = String::from_iter((0..20_000).map(|line| format!("{line:0>999}\n")));
    for (partition, compression) in [(0, Compression::None), (1, Compression::Zstd)] {
        let mut batch = BatchBuilder::new(compression);
        batch.append(Timestamp(1), None, Some(b"before"));
        batch.append_with_headers(Timestamp(2), Some(b"key"), Some(value.as_bytes()), &[]);
        for records in [batch.build().bytes(), requests::batch(compression, [&b"after"[..]])] {
            let response =
                kafka.call(requests::PRODUCE_VERSION, &requests::produce("large", partition, records, -1))?;
            assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
        }

        let path = format!("/topics/large/partitions/{partition}/records/1");
        let record = client.get(&format!("/api/v1{path}"))?.json()?;
        assert_eq!(record["truncated"], json!({ "key_bytes": 3, "value_bytes": value.len() }), "{compression:?}");
        let shown = text(&record["value"]);
        assert!(!shown.is_empty() && shown.len() <= 8 << 20 && value.starts_with(shown), "{} bytes", shown.len());
        let page = client.get(&path)?;
        assert!(page.status == 200 && page.body.len() < 2 << 20, "{}: {} bytes", page.status, page.body.len());
        let file = client.get(&format!("/api/v1{path}/value"))?;
        assert!(file.status == 200 && file.body == value, "{compression:?}: {}, {} bytes", file.head, file.body.len());

        let found = client.get(&format!("/api/v1/topics/large/search?cursor={partition}:0-3&q=after"))?.json()?;
        let next = |step: &Value| {
            let cursor = step["cursor"].as_str()?;
            Some(
                client
                    .get(&format!("/api/v1/topics/large/search?cursor={cursor}&q=after"))
                    .and_then(|it| it.json())
                    .expect("a step"),
            )
        };
        let matches = std::iter::successors(Some(found), next).flat_map(|step| elements(&step["records"]).to_vec());
        // A search also returns the record that it could not examine whole.
        let matches = matches.filter(|record| record["truncated"].is_null());
        assert_eq!(Vec::from_iter(matches.map(|record| place(&record))), [(partition.into(), 2)]);
    }
    Ok(())
}

#[test]
fn a_group_skips_one_record_and_a_copy_is_kept() -> Result<()> {
    let node = open_node()?.setting("group.initial.rebalance.delay.ms", 0).start()?;
    let (client, cli) = (client_of(&node), OttlaCli::new(node.bootstrap()));
    requests::make_topic(&mut node.client()?, "jobs", 1, &[]);
    let samples = &e2e::samples()[4..7];
    e2e::produce(&node.bootstrap(), "jobs", 0, &[], samples);
    client.call("POST", "/api/v1/groups/workers/reset", r#"{"to": "beginning", "topic": "jobs"}"#)?.json()?;
    let committed =
        || anyhow::Ok(number(&client.get("/api/v1/groups/workers")?.json()?["partitions"][0]["committed_offset"]));
    let skip = |query: &str, offset: i64| {
        let body = json!({ "topic": "jobs", "partition": 0, "offset": offset });
        client.call("POST", &format!("/api/v1/groups/workers/skip{query}"), body.to_string())
    };
    let command = |option| ["group", "skip", "workers", "--topic", "jobs", option];

    assert!(cli.run(&command("--dry-run"), b"")?.contains("would skip offset 0 of jobs-0"));
    assert!(cli.refusal(&command("--json"), b"")?.contains("--yes"));
    assert_eq!(skip("?dry_run=true", 0)?.json()?["copy_offset"], Value::Null);
    assert_eq!((committed()?, client.get("/api/v1/topics/jobs.skipped")?.status), (0, 404));

    assert!(cli.run(&command("--yes"), b"")?.contains("skipped offset 0 of jobs-0; the copy is in jobs.skipped"));
    assert_eq!(skip("", 1)?.json()?["copy_offset"], 1);
    assert_fails(&skip("", 1)?, 409, "at offset 2 now");
    for (offset, copy) in e2e::read(&node.bootstrap(), "jobs.skipped", 0, Offset::Beginning, 2).iter().enumerate() {
        assert_eq!((&copy.key, &copy.value), (&samples[offset].key, &samples[offset].value));
        let added = copy.headers.strip_prefix(&*samples[offset].headers).context("the copy has lost headers")?;
        assert!(added.contains(&("ottla.skipped.offset".to_owned(), Some(offset.to_string().into()))), "{added:?}");
    }

    let settings = [("group.id", "workers"), ("enable.auto.commit", "false")];
    let member: rdkafka::consumer::BaseConsumer = e2e::config(&node.bootstrap(), &settings).create()?;
    member.subscribe(&["jobs"])?;
    e2e::assert_same(&e2e::read_messages(&member, 1, e2e::sample), &samples[2..]);
    assert_fails(&skip("", 2)?, 409, "stop them first");
    cli.refusal(&command("--yes"), b"")?;
    assert_eq!(committed()?, 2);
    Ok(())
}
