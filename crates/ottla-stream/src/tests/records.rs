//! Streams that Kafka's clients also write and read.

use bytes::Bytes;
use ottla_base::{Offset, Timestamp};
use ottla_records::{BatchBuilder, Compression};
use proptest::prelude::*;

use super::{Leader, args, batch_of, command};
use crate::{Command, ID_HEADER, IdKind, Job, Log, Outcome, Protocol, Writer};

/// The entry of a record that a producer has written.
fn entry_of(key: Option<&str>, value: Option<&str>, headers: &[(&str, Option<&[u8]>)]) -> String {
    let (mut leader, mut batch) = (Leader::new(), BatchBuilder::default());
    batch.append_with_headers(Timestamp(5), key.map(str::as_bytes), value.map(str::as_bytes), headers);
    leader.log.produce(batch.build());
    leader.run("XRANGE s - +").strip_prefix("[[1000-0 ").unwrap().strip_suffix("]]").unwrap().to_owned()
}

#[test]
fn xadd_writes_records_that_kafka_consumers_can_use() {
    for (fields, expected) in [
        ("a 1 b \"ü\"\n", r#"None {"a":"1","b":"\"ü\"\n"} ottla-format=json"#),
        ("value {\"a\":1}", r#"None {"a":1} ottla-format=value"#),
        ("a 1 a 2", "None *4\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\na\r\n$1\r\n2\r\n ottla-format=resp"),
        ("_key k value v _h.trace t", r#"Some(b"k") v trace=t ottla-format=value"#),
        ("_h.trace t a 1 _key k", r#"Some(b"k") {"a":"1"} trace=t ottla-format=json;2,0"#),
        ("_h.ottla-id 1", r#"None {"_h.ottla-id":"1"} ottla-format=json"#),
    ] {
        let mut leader = Leader::new();
        leader.run(&format!("XADD s * {fields}"));
        let record = leader.log.batches[0].records(0).next().unwrap().unwrap();
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        let headers = record
            .headers
            .iter()
            .map(|header| format!(" {}={}", text(&header.key), text(header.value.as_ref().unwrap())));
        assert_eq!(
            format!("{:?} {}{}", record.key, text(record.value.as_ref().unwrap()), headers.collect::<String>()),
            expected
        );
    }
}

proptest! {
    #[test]
    fn fields_come_back_as_they_were_added(
        fields in prop::collection::vec((
            prop::string::bytes_regex("(?-u)_key|value|_h\\.(a|b|ottla-format|ottla-id|\\xff|)|[a-z\"]{0,2}").unwrap(),
            prop::string::bytes_regex("(?-u)\\{\"a\":1\\}|\\{\\}|\\xff|\\xc3\\xbc|[a\"\\\\\\x00\\r\\n]{0,4}").unwrap(),
        ), 1..6),
        padding in prop_oneof![4 => Just(0), 1 => Just(20)],
    ) {
        let padding = (0..padding).map(|n: u8| (vec![b'A' + n], Vec::new()));
        let fields: Vec<Bytes> = fields.into_iter().chain(padding).flat_map(|(name, value)| [name.into(), value.into()]).collect();
        let commands = [Command::from_args(&[args("XADD s 1-1"), fields.clone()].concat()).unwrap(), command("XRANGE s - +")];
        let outcomes = Leader::new().run_jobs(&[Job { commands: &commands, protocol: Protocol::Resp2, is_atomic: false, confirmed_end: ottla_base::Offset::MAX, waited: Default::default() }]);

        let mut expected = Writer::new(Protocol::Resp2);
        expected.raw(b"*1\r\n*2\r\n$3\r\n1-1\r\n");
        expected.array(fields.len());
        fields.iter().for_each(|field| expected.bulk(field));
        prop_assert_eq!(&outcomes[0][1], &Outcome::Reply(expected.finish()));
    }
}

#[test]
fn any_record_is_an_entry() {
    let of_value = |value| entry_of(None, Some(value), &[]);
    assert_eq!(
        of_value(r#" {"z": "a\tb", "n": 1.50, "o": {"x": [1]}, "\u00fc": null}"#),
        "[z a\tb n 1.50 o {\"x\": [1]} ü null]"
    );
    assert_eq!(of_value(r#"{"a":"\ud800"}"#), r#"[a "\ud800"]"#);
    for value in ["text", "[1]", "{}", r#"{"a":1} x"#, r#"{"a":1,"#, &"{\"a\":".repeat(10_000)] {
        assert_eq!(of_value(value), format!("[value {value}]"));
    }
    assert_eq!(entry_of(Some("k"), Some("v"), &[("h", Some(b"1")), ("h", None)]), "[_key k value v _h.h 1 _h.h ]");
    assert_eq!(entry_of(Some("k"), None, &[]), "[_key k]");
    assert_eq!(entry_of(None, None, &[]), "[value ]");
}

#[test]
fn a_format_that_does_not_fit_its_record_is_ignored() {
    for format in ["resp", "json", "other", "value;", "value;0,0", "value;0", "value;9,1", "value;0,1,2"] {
        let headers = [("h", Some(&b"1"[..])), ("ottla-format", Some(format.as_bytes()))];
        assert_eq!(
            entry_of(Some("k"), Some("*2\r\n$9\r\n"), &headers),
            "[_key k value *2\r\n$9\r\n _h.h 1]",
            "{format}"
        );
    }
}

#[test]
fn a_copy_of_a_record_gets_an_id_of_its_own() {
    let mut leader = Leader::with_entries(1);
    leader.log.produce(leader.log.batches[0].clone());
    leader.check("XRANGE s - + => [[1-0 [n 1]] [1000-1 [n 1]]]");
}

#[test]
fn a_kafka_producer_cannot_choose_ids() {
    let (mut leader, mut batch) = (Leader::of(IdKind::AppendTimes), BatchBuilder::default());
    for (offset, id) in ["9-0", "3-0", "3-0", "0-0", "18446744073709551615-0"].into_iter().enumerate() {
        let header = format!("{id} {} {offset}", leader.log.topic_id());
        batch.append_with_headers(Timestamp(5), None, Some(b"v"), &[(ID_HEADER, Some(header.as_bytes()))]);
    }
    leader.log.produce(batch.build());
    leader.reload();
    leader.check(
        "XRANGE s - + COUNT 2 => [[1000-0 [value v]] [1000-1 [value v]]]
         XREVRANGE s + - COUNT 1 => [[1000-4 [value v]]]",
    );
}

#[test]
fn a_large_compressed_batch_is_read_in_both_directions() {
    let (mut leader, mut batch) = (Leader::of(IdKind::Offsets), BatchBuilder::new(Compression::Lz4));
    let padding = "x".repeat(1000);
    (0..600).for_each(|n| batch.append(Timestamp(600 - n), None, Some(format!("{n}{padding}").as_bytes())));
    leader.log.produce(batch.build());
    let mut entries: Vec<String> = (0..600).map(|n| format!("[0-{} [value {n}{padding}]]", n + 1)).collect();
    assert!(leader.run("XRANGE s - +") == format!("[{}]", entries.join(" ")));
    entries.reverse();
    leader.stream.drop_cache();
    assert!(leader.run("XREVRANGE s + -") == format!("[{}]", entries.join(" ")));
}

/// Three transactions of two records, each followed by its marker, and the second also by 200 aborted records.
fn with_transactions() -> Leader {
    let mut leader = Leader::of(IdKind::Offsets);
    for (values, gap) in [(["a", "b"], 1), (["c", "d"], 201), (["e", "f"], 1)] {
        leader.log.produce(batch_of(&values));
        leader.log.end += gap;
    }
    leader
}

#[test]
fn maxlen_counts_entries_and_not_offsets() {
    let mut leader = with_transactions();
    leader.run("XTRIM s MAXLEN 5");
    leader.check("XRANGE s - + COUNT 1 => [[0-2 [value b]]]");
    leader.reload();
    leader.check(
        "XADD s MAXLEN 4 * value g => 0-210
         XRANGE s - + => [[0-5 [value d]] [0-207 [value e]] [0-208 [value f]] [0-210 [value g]]]",
    );
}

#[test]
fn the_lag_returns_to_zero_despite_markers() {
    let mut leader = with_transactions();
    leader.run("XGROUP CREATE s g 0");
    leader.run("XREADGROUP GROUP g c COUNT 4 STREAMS s >");
    leader.reload();
    leader.check(
        "XREADGROUP GROUP g c STREAMS s > => [[0-207 [value e]] [0-208 [value f]]]
         XINFO GROUPS s => [{name g consumers :1 pending :6 last-delivered-id 0-208 entries-read :208 lag :0}]",
    );
}

#[test]
fn ids_rise_behind_an_open_transaction() {
    let mut leader = Leader::new();
    leader.log.last_stable = Some(Offset::ZERO);
    leader.log.produce(batch_of(&["x"]));
    leader.check(
        "XADD s 999 a 1 => -ERR The ID specified in XADD is equal or smaller...
         XSETID s 999 => -ERR The ID specified in XSETID is smaller than the target stream top item
         XADD s MAXLEN 1 5000-1 a 1 => 5000-1
         XADD s 5000-2 a 2 => 5000-2
         XRANGE s - + => []",
    );
    leader.reload();
    leader.log.produce(batch_of(&["y"]));
    leader.log.last_stable = None;
    leader.check("XRANGE s - + => [[1000-0 [value x]] [5000-1 [a 1]] [5000-2 [a 2]] [5001-3 [value y]]]");
}

#[test]
fn an_explicit_id_is_checked_again_when_a_producer_comes_first() {
    let mut leader = Leader::new();
    leader.log.rivals = vec![batch_of(&["x"])];
    leader.check("XADD s 999 a 1 => -ERR The ID specified in XADD is equal or smaller...");
    leader.log.rivals = vec![batch_of(&["x"]); 2];
    leader.check("XADD s 5000 a 1 => 5000-0\nXRANGE s 2000 + => [[5000-0 [a 1]]]");
    leader.log.rivals = vec![batch_of(&["x"]); 100];
    leader.check("XADD s 9000 a 1 => -TRYAGAIN...");
}

#[test]
fn retention_and_compaction_remove_pending_entries_like_xdel() {
    let mut leader = Leader::new();
    for n in 1..=4 {
        leader.run(&format!("XADD s {n} n {n}"));
    }
    leader.run("XGROUP CREATE s g 0");
    leader.run("XREADGROUP GROUP g c COUNT 3 STREAMS s >");
    leader.log.start = Offset(1);
    leader.log.batches.retain(|batch| batch.header().base_offset.0 % 2 == 0);
    leader.stream.drop_cache();
    leader.check(
        "XAUTOCLAIM s g d 0 0 => [0-0 [[3-0 [n 3]]] [1-0 2-0]]\nXREADGROUP GROUP g c STREAMS s > => empty at 4-0",
    );
    assert!(!leader.is_ready("XREADGROUP GROUP g c STREAMS s >"));
}

/// Plays DeleteRecords up to the log's end, and a failover.
fn empty_and_reload(leader: &mut Leader) {
    leader.log.start = leader.log.end;
    leader.log.batches.clear();
    leader.reload();
}

#[test]
fn an_explicit_id_outlives_its_record() {
    for (id, next_id) in [("100-0", "1000-1"), ("9000-0", "9000-1")] {
        let mut leader = Leader::new();
        leader.run(&format!("XADD s {id} a 1"));
        empty_and_reload(&mut leader);
        leader.check(&format!(
            "XREAD STREAMS s $ => empty at {id}
             XADD s 50-0 a 1 => -ERR The ID specified in XADD is equal or smaller...
             XADD s * a 1 => {next_id}"
        ));
    }
}

#[test]
fn a_delivered_id_outlives_its_record_unless_xsetid_takes_it_back() {
    let mut leader = Leader::new();
    leader.check(
        "XADD s * a 1 => 1000-0
         XGROUP CREATE s ahead 7000 => +OK
         XGROUP CREATE s g 0 => +OK
         XREADGROUP GROUP g c NOACK STREAMS s > => [[1000-0 [a 1]]]",
    );
    empty_and_reload(&mut leader);
    leader.check("XREAD STREAMS s $ => empty at 1000-0\nXSETID s 5 => +OK");
    leader.reload();
    leader.check("XREAD STREAMS s $ => empty at 5-0");
}

#[test]
fn the_last_id_for_readers_is_before_an_open_transaction() {
    let mut leader = Leader::with_entries(1);
    leader.log.last_stable = Some(leader.log.end);
    leader.log.produce(batch_of(&["x"]));
    leader.check("XADD s 5000 a 1 => 5000-0\nXREAD STREAMS s $ => empty at 1-0");
    leader.reload();
    leader.check("XGROUP CREATE s g $ => +OK");
    leader.log.last_stable = None;
    leader.check("XREADGROUP GROUP g c STREAMS s > => [[1000-1 [value x]] [5000-0 [a 1]]]");
}

#[test]
fn a_large_batch_is_read_once_until_the_cache_is_dropped() {
    let (mut leader, mut batch) = (Leader::of(IdKind::Offsets), BatchBuilder::new(Compression::Lz4));
    (0..3000).for_each(|_| batch.append(Timestamp(5), None, Some(&[b'x'; 1000])));
    leader.log.produce(batch.build());
    assert_eq!(leader.reads_of("XRANGE s - +"), 1);
    assert_eq!(leader.reads_of("XREVRANGE s + -"), 0);
    leader.stream.drop_cache();
    assert_eq!(leader.reads_of("XRANGE s 0-2000 + COUNT 1"), 1);
    (0..1000).for_each(|_| _ = leader.run_all(&[]));
    assert_eq!(leader.reads_of("XRANGE s 0-1000 + COUNT 1"), 1);
}

#[test]
fn maxlen_keeps_enough_entries_among_more_gaps_than_it_remembers() {
    let mut leader = Leader::of(IdKind::Offsets);
    for n in 0..3000 {
        leader.log.produce(batch_of(&["x"]));
        leader.log.end += 1 + n % 3;
    }
    for length in [2500, 2499, 1700, 600, 10] {
        leader.run(&format!("XTRIM s MAXLEN {length}"));
        let kept = leader.run("XRANGE s - +").matches("value").count();
        assert!((length..length + 30).contains(&kept), "{kept} for {length}");
    }
}

#[test]
fn maxlen_beyond_its_search_guesses_only_without_gaps() {
    let batch = batch_of(&[&"x".repeat(1 << 20)]);
    for gap in [0, 1] {
        let mut leader = Leader::of(IdKind::Offsets);
        for _ in 0..70 {
            leader.log.produce(batch.clone());
            leader.log.end += gap;
        }
        if gap > 0 {
            leader.check("XTRIM s MAXLEN 68 => -ERR nothing is trimmed yet...");
            assert_eq!(leader.stream.trim_point(), Offset::ZERO);
        }
        leader.check("XTRIM s MAXLEN 68 => :...");
        assert_eq!(leader.stream.trim_point(), Offset(2 * (1 + gap)));
    }
}

#[test]
fn markers_of_a_promotion_are_in_no_counter() {
    let mut leader = Leader::with_entries(2);
    leader.check("XGROUP CREATE s g 0 ENTRIESREAD 0 => +OK\n XREADGROUP GROUP g c STREAMS s > => [[1-0 ...");
    leader.log.promotion_markers = [Offset(2)..Offset(3), Offset(3)..Offset(5)].into_iter().collect();
    leader.log.end = Offset(5);
    leader.check("XLEN s => :2\n XADD s 2-* n 3 => 2-1\n XADD s 2-* n 4 => 2-2\n XLEN s => :4");
    leader.check("XREADGROUP GROUP g c COUNT 1 STREAMS s > => [[2-1 ...");
    let groups = leader.run("XINFO GROUPS s");
    assert!(groups.contains("entries-read :3 lag :1"), "{groups}");
    leader.check("XTRIM s MAXLEN 3 => :1\n XLEN s => :3\n XTRIM s MAXLEN 1 => :2\n XLEN s => :1");
}
