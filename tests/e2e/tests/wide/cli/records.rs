//! `ottla produce` and `ottla consume`.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};

use e2e::{Target, read};
use rdkafka::Offset;
use serde_json::Value;
use testkit::{Broker, Launcher, OttlaCli, Page, wait};

fn json_lines(written: &str) -> Vec<Value> {
    written.lines().map(|line| serde_json::from_str(line).expect("JSON on each line")).collect()
}

/// A consumer may see a record before its producer is acknowledged, so this waits for the response itself.
fn pause_after_first_produce(broker: &Broker) {
    let responded = "ottla_request_duration_seconds_count{api=\"Produce\"} 1\n";
    let metrics = || Page::get(broker.admin_address(), "/metrics").expect("it is served").body;
    wait::until("the first record is acknowledged", || metrics().contains(responded).then_some(()));
    broker.pause().expect("it runs");
}

/// One line for each number in `range`.
fn numbers(range: std::ops::Range<u32>) -> String {
    range.map(|number| format!("{number}\n")).collect()
}

#[test]
fn other_clients_read_what_produce_writes() {
    let target = Target::start();
    let cli = OttlaCli::new(target.bootstrap());
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let topic = target.create_topic(codec, 1, &[]);
        let arguments = ["produce", &topic, "-k", ":", "-H", "source=shell", "--compression", codec];
        let written = cli.run(&arguments, "alice:1\nbob:größte\nempty:\nlast:line".as_bytes()).expect("written");
        assert_eq!(written, format!("wrote 4 records to {topic}\n"));

        let shown = target.kcat().run_text(&["-C", "-q", "-t", &topic, "-e", "-f", "%k|%s|%h\n"], b"").expect("read");
        assert_eq!(
            shown,
            "alice|1|source=shell\nbob|größte|source=shell\nempty||source=shell\nlast|line|source=shell\n"
        );
        let shown = cli.run(&["consume", &topic, "--exit", "--format", "key-value", "-k", "="], b"").expect("read");
        assert_eq!(shown, "alice=1\nbob=größte\nempty=\nlast=line\n");
    }
}

#[test]
fn consume_shows_what_other_clients_write() {
    let target = Target::start();
    let topic = target.create_topic("others", 1, &[]);
    let kcat = target.kcat();
    kcat.run(&["-P", "-t", &topic, "-K", ":", "-H", "a=1", "-H", "b=2", "-Z"], b"key:value\ngone:\n").expect("written");
    kcat.run(&["-P", "-t", &topic, "-z", "lz4", "-D", ";"], b"\xff\xfe").expect("written");
    let shown = OttlaCli::new(target.bootstrap()).run(&["consume", &topic, "-e", "--json"], b"").expect("read");
    let records = json_lines(&shown);
    assert_eq!(records.len(), 3);
    assert_eq!((&records[0]["key"], &records[0]["value"]), (&"key".into(), &"value".into()));
    let headers = serde_json::json!([{"key": "a", "value": "1"}, {"key": "b", "value": "2"}]);
    assert_eq!(records[0]["headers"], headers);
    assert_eq!((&records[1]["key"], &records[1]["value"]), (&"gone".into(), &Value::Null));
    assert_eq!((&records[2]["key"], &records[2]["value_base64"]), (&Value::Null, &"//4=".into()));
    for (offset, record) in records.iter().enumerate() {
        assert_eq!((&record["topic"], &record["partition"]), (&topic.as_str().into(), &0.into()));
        assert_eq!(record["offset"], offset);
        assert!(record["timestamp"].as_i64().is_some_and(|timestamp| timestamp > 1_600_000_000_000));
    }
}

#[test]
fn keys_go_where_the_java_producer_puts_them() {
    let target = Target::start();
    let topic = target.create_topic("keyed", 7, &[]);
    let lines: String = (0..200).map(|n| format!("key-{n}:ours\n")).collect();
    OttlaCli::new(target.bootstrap()).run(&["produce", &topic, "-k", ":"], lines.as_bytes()).expect("written");
    let theirs = lines.replace(":ours", ":theirs");
    let murmur2 = ["-P", "-t", &topic, "-K", ":", "-X", "topic.partitioner=murmur2_random"];
    target.kcat().run(&murmur2, theirs.as_bytes()).expect("written");

    let shown = OttlaCli::new(target.bootstrap()).run(&["consume", &topic, "-e", "--json"], b"").expect("read");
    let mut placed: Vec<(String, String)> =
        json_lines(&shown).iter().map(|record| (record["key"].to_string(), record["partition"].to_string())).collect();
    assert_eq!(placed.len(), 400);
    placed.sort();
    placed.dedup();
    assert_eq!(placed.len(), 200, "each key has one partition");
}

#[test]
fn consume_honours_from_and_max_messages() {
    let target = Target::start();
    let cli = OttlaCli::new(target.bootstrap());
    let topic = target.create_topic("bounds", 2, &[]);
    let kcat = target.kcat();
    kcat.run(&["-P", "-t", &topic, "-p", "0"], numbers(0..10).as_bytes()).expect("written");
    kcat.run(&["-P", "-t", &topic, "-p", "1"], b"other\n").expect("written");
    let read = |arguments: &[&str]| {
        let arguments: Vec<&str> = ["consume", &topic, "-p", "0"].iter().chain(arguments).copied().collect();
        cli.run(&arguments, b"").expect("read")
    };
    assert_eq!(read(&["--exit"]), numbers(0..10));
    assert_eq!(read(&["--exit", "--from", "7"]), numbers(7..10));
    assert_eq!(read(&["--from", "2", "--max-messages", "3"]), numbers(2..5));
    assert_eq!(read(&["--exit", "--from", "end"]), "");
    let beyond =
        cli.run_to_end(&["consume", &topic, "-p", "0", "-p", "0", "--exit", "--from", "99"], b"").expect("it ends");
    assert_eq!(beyond.stderr, "ottla: offset 99 is out of range for partition 0 (0 to 10): reset to 10\n");
    assert_eq!(read(&["--exit", "--from", "1h"]), numbers(0..10));
    assert_eq!(read(&["--exit", "--from", "2001-01-01T00:00:00Z", "-n", "1"]), numbers(0..1));
    let third: serde_json::Value = serde_json::from_str(&read(&["--from", "2", "-n", "1", "--json"])).expect("JSON");
    let timestamp = format!("@{}", third["timestamp"]);
    assert!(read(&["--exit", "--from", &timestamp]).ends_with(&numbers(2..10)), "as --json shows it");
    let refusal = cli.refusal(&["consume", &topic, "-p", "2"], b"").expect("there is none");
    assert_eq!(refusal, format!("ottla: topic {topic} has no partition 2: it has 2, numbered from 0\n"));
    assert_eq!(cli.run(&["consume", &topic, "-e"], b"").expect("read").lines().count(), 11);
}

#[test]
fn consume_follows_a_topic_as_it_grows() {
    let target = Target::start();
    let cli = OttlaCli::new(target.bootstrap());
    let topic = target.create_topic("growing", 1, &[]);
    let mut following = cli.spawn(&["consume", &topic, "--max-messages", "2"]).expect("it runs");
    let mut shown = BufReader::new(following.stdout()).lines();
    for line in ["first", "second"] {
        cli.run(&["produce", &topic], line.as_bytes()).expect("written");
        assert_eq!(shown.next().expect("a line").expect("read"), line, "it is shown as soon as it is there");
    }
    assert_eq!(following.end().expect("it ends by itself").code, Some(0));
}

/// `head` closes its input in the same way. No further record arrives here whose write could fail.
#[test]
fn consume_ends_when_its_output_closes_on_a_quiet_topic() {
    let target = Target::start();
    let cli = OttlaCli::new(target.bootstrap());
    let topic = target.create_topic("quiet", 1, &[]);
    cli.run(&["produce", &topic], b"only\n").expect("written");
    let group = target.unused_topic_name("group");
    for command in [&["consume", &topic][..], &["consume", &topic, "--group", &group]] {
        let mut reading = cli.spawn(command).expect("it runs");
        let mut only = String::new();
        BufReader::new(reading.stdout()).read_line(&mut only).expect("a line");
        assert_eq!(only, "only\n");
        assert_eq!(reading.end().expect("it ends by itself").code, Some(0), "{command:?}");
    }
}

/// `head` closes its input in the same way.
#[test]
fn closing_the_output_of_consume_is_no_error() {
    let target = Target::start();
    let cli = OttlaCli::new(target.bootstrap());
    let topic = target.create_topic("enough", 1, &[]);
    cli.run(&["produce", &topic], numbers(0..100_000).as_bytes()).expect("written");
    let mut reading = cli.spawn(&["consume", &topic]).expect("it runs");
    let mut first = String::new();
    BufReader::new(reading.stdout()).read_line(&mut first).expect("a line");
    assert_eq!(first, "0\n");
    let ended = reading.end().expect("it ends by itself");
    assert_eq!((ended.code, ended.stderr.as_str()), (Some(0), ""));
}

#[test]
fn produce_reports_each_line_that_was_not_written() {
    let target = Target::start();
    let cli = OttlaCli::new(target.bootstrap());
    let topic = target.create_topic("small", 1, &[("max.message.bytes", "1000")]);
    let input = format!("{}{}\n{}", numbers(0..500), "x".repeat(2000), numbers(500..503));
    let ended = cli.run_to_end(&["produce", &topic], input.as_bytes()).expect("it ends");
    assert_eq!(ended.code, Some(1));
    assert!(ended.stderr.contains("line 501, for partition 0: "), "{}", ended.stderr);
    assert!(ended.stderr.contains("(MESSAGE_TOO_LARGE)"), "{}", ended.stderr);
    assert!(ended.stderr.ends_with(&format!("1 of 504 records were not written to {topic}\n")), "{}", ended.stderr);
    assert_eq!(cli.run(&["consume", &topic, "-e"], b"").expect("read"), numbers(0..503), "all others, in order");
}

#[test]
fn produce_writes_the_lines_before_one_without_a_key() {
    let target = Target::start();
    let cli = OttlaCli::new(target.bootstrap());
    let topic = target.create_topic("cut", 1, &[]);
    let saved_on_windows = "\u{feff}a:1\r\n\r\nb:2\r\nnone\r\nc:3\r\n";
    let ended = cli.run_to_end(&["produce", &topic, "-k", ":"], saved_on_windows.as_bytes()).expect("it ends");
    assert_eq!((ended.code, ended.stdout), (Some(1), format!("wrote 2 records to {topic}\n")));
    let expected = format!("ottla: wrote 2 records to {topic}, then stopped: line 4 has no \":\"");
    assert!(ended.stderr.starts_with(&expected), "{}", ended.stderr);
    assert_eq!(cli.run(&["consume", &topic, "-e", "-k", "="], b"").expect("read"), "a=1\nb=2\n");
}

#[test]
fn produce_writes_with_every_acks_setting() {
    let target = Target::start();
    let cli = OttlaCli::new(target.bootstrap());
    let topic = target.create_topic("acks", 1, &[]);
    for arguments in [&["--acks", "all"][..], &["--acks", "1"], &["--acks", "0"], &["--no-idempotence"]] {
        let arguments: Vec<&str> = ["produce", &topic].iter().chain(arguments).copied().collect();
        cli.run(&arguments, b"x\n").expect("written");
    }
    let values: Vec<_> =
        read(target.bootstrap(), &topic, 0, Offset::Beginning, 4).into_iter().map(|sample| sample.value).collect();
    assert_eq!(values, vec![Some(b"x".to_vec()); 4]);
}

#[test]
fn produce_loses_and_duplicates_nothing_when_the_broker_is_killed() {
    let mut broker = Broker::start_default().expect("the broker starts");
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&["topic", "create", "resumed"], b"").expect("created");
    let mut producing = cli.spawn(&["produce", "resumed"]).expect("it runs");
    let mut input = producing.stdin();
    input.write_all(numbers(0..50_000).as_bytes()).expect("it reads");
    let end = || {
        let described = cli.run(&["topic", "describe", "resumed", "--json"], b"").expect("described");
        let described: Value = serde_json::from_str(&described).expect("JSON");
        described[0]["partitions"][0]["end_offset"].as_u64()
    };
    wait::until("some of it is written", || end().filter(|end| *end > 0));
    broker.kill().expect("it ran until it was killed");
    input.write_all(numbers(50_000..60_000).as_bytes()).expect("it reads on");
    broker.start().expect("it starts again");
    input.write_all(numbers(60_000..70_000).as_bytes()).expect("it reads on");
    drop(input);
    let ended = producing.end().expect("it ends");
    assert_eq!((ended.code, ended.stderr.as_str()), (Some(0), ""));
    assert_eq!(ended.stdout, "wrote 70000 records to resumed\n");
    assert_eq!(cli.run(&["consume", "resumed", "-e"], b"").expect("read"), numbers(0..70_000));
}

#[test]
fn a_timed_out_record_does_not_affect_later_ones() {
    let broker = Launcher::default().admin().and_then(Launcher::start).expect("the broker starts");
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&["topic", "create", "doubted"], b"").expect("created");
    let mut producing = cli.spawn(&["produce", "doubted", "--timeout", "4"]).expect("it runs");
    let (mut input, mut complaints) = (producing.stdin(), BufReader::new(producing.stderr()));
    input.write_all(b"first\n").expect("it reads");
    let shown = || cli.run(&["consume", "doubted", "-e"], b"").expect("read");

    pause_after_first_produce(&broker);
    input.write_all(b"doubted\n").expect("it reads on");
    let mut complaint = String::new();
    complaints.read_line(&mut complaint).expect("it gives up");
    assert!(complaint.contains("may have been written"), "{complaint}");
    broker.resume().expect("it is there");
    input.write_all(b"next\nlast\n").expect("it reads on");
    drop(input);
    let mut summary = String::new();
    complaints.read_to_string(&mut summary).expect("it ends");
    assert_eq!(summary, "ottla: 1 of 4 records may not have been written to doubted\n");
    assert_eq!(producing.end().expect("it ends").code, Some(1));
    // The broker reads the timed-out record from its socket when it continues.
    assert_eq!(shown(), "first\ndoubted\nnext\nlast\n");
}

#[test]
fn produce_tells_unsent_records_from_doubtful_ones() {
    let broker = Launcher::default().admin().and_then(Launcher::start).expect("the broker starts");
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&["topic", "create", "silent"], b"").expect("created");
    let mut producing = cli.spawn(&["produce", "silent", "--timeout", "4"]).expect("it runs");
    let mut input = producing.stdin();
    input.write_all(b"first\n").expect("it reads");
    let shown = || cli.run(&["consume", "silent", "-e"], b"").expect("read");

    pause_after_first_produce(&broker);
    input.write_all(numbers(0..1_000_000).as_bytes()).expect("it reads on");
    drop(input);
    let ended = producing.end().expect("it ends");
    broker.resume().expect("it is there");
    assert_eq!((ended.code, ended.stdout.as_str()), (Some(1), "wrote 1 record to silent\n"));
    let last = ended.stderr.lines().last().expect("it says why it failed");
    let doubtful =
        wait::until("the broker reads what was sent", || Some(shown().lines().count() - 1).filter(|n| *n > 0));
    let counts = format!(
        "ottla: {} of 1000001 records were not written to silent, {doubtful} may not have been, and 1 were: timed out after 4s: ",
        1_000_000 - doubtful
    );
    assert!(last.starts_with(&counts), "{last}");
}
