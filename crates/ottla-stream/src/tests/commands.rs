//! The commands without groups, and the syntax of all.

use std::time::Duration;

use ottla_base::{Offset, Timestamp};

use super::{Leader, args, batch_of, command, show};
use crate::{COMMANDS, Command, EntryId, IdKind, Job, Kind, Log, Parsed, Protocol, parse};

#[test]
fn ids_are_generated_or_checked_as_in_redis() {
    let mut leader = Leader::new();
    leader.check(
        "XADD s 0-0 a 1 => -ERR The ID specified in XADD must be greater than 0-0
         XADD s 0-* a 1 => 0-1
         XADD s 5 a 1 => 5-0
         XADD s 5-* a 1 => 5-1
         XADD s 5-1 a 1 => -ERR The ID specified in XADD is equal or smaller than the target stream top item
         XADD s 4-* a 1 => -ERR The ID specified in XADD is equal or smaller...
         XADD s * a 1 => 1000-3
         XADD s * a 1 => 1000-4
         XADD s 2000-18446744073709551614 a 1 => 2000-18446744073709551614
         XADD s * a 1 => 2000-18446744073709551615
         XADD s 2000-* a 1 => -ERR The ID specified in XADD is equal or smaller...
         XADD s * a 1 => 2001-0",
    );
    leader.log.now = Timestamp(3000);
    leader.check(
        "XADD s * a 1 => 3000-8
         XADD s 18446744073709551615-18446744073709551615 a 1 => 18446744073709551615-18446744073709551615
         XADD s * a 1 => -ERR The stream has exhausted the last possible ID, unable to add more items
         XLEN s => :10",
    );
}

#[test]
fn the_topic_decides_which_ids_a_client_may_choose() {
    Leader::of(IdKind::Offsets).check(
        "XADD s * a 1 => 0-1
         XADD s 5-5 a 2 => -ERR an explicit ID needs a topic with message.timestamp.type=LogAppendTime
         XSETID s 5-5 => -ERR an explicit ID needs...
         XADD s * a 3 => 0-2
         XRANGE s 0-2 + => [[0-2 [a 3]]]",
    );
    Leader::of(IdKind::AppendTimes).check(
        "XADD s 1000-7 a 1 => 1000-7
         XADD s 1001-0 a 1 => -ERR an ID that is ahead of the clock needs a topic with redis.stream=true
         XADD s * a 1 => 1000-8",
    );
}

#[test]
fn ranges_take_bounds_and_counts() {
    let mut leader = Leader::with_entries(4);
    leader.check(
        "XRANGE s - + COUNT 2 => [[1-0 [n 1]] [2-0 [n 2]]]
         XRANGE s (1 (4-0 => [[2-0 [n 2]] [3-0 [n 3]]]
         XRANGE s 4 4 => [[4-0 [n 4]]]
         XRANGE s 3 2 => []
         XRANGE s - + COUNT 0 => nil
         XREVRANGE s + - COUNT 2 => [[4-0 [n 4]] [3-0 [n 3]]]
         XREVRANGE s 2 - => [[2-0 [n 2]] [1-0 [n 1]]]
         XREVRANGE s 0 - => []
         XREAD COUNT 1 STREAMS s 2 => [[3-0 [n 3]]]
         XREAD STREAMS s s s 3 $ 9 => [[4-0 [n 4]]], empty at 4-0, empty at 4-0",
    );
    leader.protocol = Protocol::Resp2;
    leader.check("XRANGE s - + COUNT -1 => *-1");
}

#[test]
fn the_last_id_outlives_its_entry() {
    for removal in ["XDEL s 5000", "XTRIM s MAXLEN 0", "XTRIM s MINID 6000"] {
        let mut leader = Leader::new();
        leader.check(&format!("XADD s 5000 a 1 => 5000-0\n{removal} => :1"));
        leader.log.start = leader.stream.trim_point();
        leader.reload();
        leader.check("XLEN s => :0\nXADD s * a 1 => 5000-1");
    }
}

#[test]
fn deleting_and_trimming_count_entries() {
    let mut leader = Leader::with_entries(9);
    leader.check(
        "XDEL s 2 2 8 77 => :2
         XDEL s 3 x => -ERR Invalid stream ID specified as stream command argument
         XTRIM s MAXLEN 5 => :2
         XTRIM s MINID = 5 => :1
         XADD s MAXLEN 3 10 n 10 => 10-0
         XRANGE s - + => [[7-0 [n 7]] [9-0 [n 9]] [10-0 [n 10]]]
         XINFO STREAM s => {length :3 radix-tree-keys :1 radix-tree-nodes :2 last-generated-id 10-0 max-deleted-entry-id 8-0 \
         entries-added :10 recorded-first-entry-id 7-0 groups :0 first-entry [7-0 [n 7]] last-entry [10-0 [n 10]]}",
    );
    assert_eq!(leader.stream.trim_point(), Offset(6));
}

#[test]
fn approximate_trimming_removes_whole_hundreds() {
    Leader::with_entries(450).check(
        "XTRIM s MAXLEN ~ 351 => :0
         XTRIM s MAXLEN ~ 10 LIMIT 99 => :0
         XTRIM s MAXLEN ~ 10 LIMIT 150 => :100
         XTRIM s MINID ~ 390 => :200
         XTRIM s MAXLEN ~ 0 => :150",
    );
}

#[test]
fn trimming_frees_deleted_records_and_their_stored_ranges() {
    let mut leader = Leader::with_entries(3);
    leader.check("XDEL s 1 2 => :2\nXTRIM s MAXLEN 100 => :0");
    assert_eq!((leader.stream.trim_point(), leader.stored.len()), (Offset(2), 1));
}

#[test]
fn xsetid_moves_the_last_id_both_ways() {
    let mut leader = Leader::with_entries(3);
    leader.check(
        "XSETID s 2 => -ERR The ID specified in XSETID is smaller than the target stream top item
         XSETID s 3 ENTRIESADDED 2 => -ERR The entries_added specified in XSETID is smaller than the target stream length
         XSETID s 90000 ENTRIESADDED 50 MAXDELETEDID 7 => +OK
         XSETID s 6 => -ERR The ID specified in XSETID is smaller than current max_deleted_entry_id
         XSETID s 7 => +OK
         XADD s * a 1 => 1000-3
         XSETID s 90000 => +OK",
    );
    leader.reload();
    leader.log.produce(batch_of(&["x"]));
    leader.check(
        "XINFO STREAM s => {length :5 radix-tree-keys :1 radix-tree-nodes :2 last-generated-id 90001-4 max-deleted-entry-id 7-0 \
         entries-added :52 ...
         XTRIM s MAXLEN 0 => :5
         XSETID s 7 => +OK
         XADD s * a 1 => 1000-0",
    );
}

#[test]
fn consecutive_adds_of_all_jobs_are_one_batch_and_change_no_state() {
    let mut leader = Leader::new();
    let (first, second) =
        ([command("XADD s * a 1"), command("XADD s * a 2")], [command("XADD s * a 3"), command("XLEN s")]);
    let jobs = [&first, &second].map(|commands| Job {
        commands,
        protocol: Protocol::Resp2,
        is_atomic: false,
        confirmed_end: ottla_base::Offset::MAX,
        waited: Default::default(),
    });
    let replies: Vec<Vec<String>> =
        leader.run_jobs(&jobs).iter().map(|outcomes| outcomes.iter().map(show).collect()).collect();
    assert_eq!(replies, [["1000-0", "1000-1"], ["1000-2", ":3"]]);
    assert_eq!((leader.log.batches.len(), leader.stored.len()), (1, 0));
}

#[test]
fn each_add_of_a_batch_trims_in_its_turn() {
    let mut leader = Leader::new();
    leader.run_all(&["XADD s 1 n 1", "XADD s MAXLEN 1 2 n 2", "XADD s MAXLEN 0 2 n 2", "XADD s 3 n 3"].map(command));
    leader.check("XRANGE s - + => [[2-0 [n 2]] [3-0 [n 3]]]");
}

#[test]
fn an_id_is_found_with_few_reads() {
    let mut leader = Leader::new();
    let value = "x".repeat(10_000);
    for time in 1000..1300 {
        leader.log.now = Timestamp(time);
        leader.log.produce(batch_of(&[&value]));
    }
    leader.reload();
    assert_eq!(leader.reads_of("XRANGE s 1100-100 + COUNT 1"), 1);
    assert_eq!(leader.reads_of("XREAD COUNT 1 STREAMS s 1200-200"), 2);
    // MAXLEN searches the producer's 3 MB for gaps, but only once.
    assert_eq!(leader.reads_of("XADD s MAXLEN 300 * a 1"), 3);
    assert_eq!(leader.reads_of("XADD s MAXLEN 300 * a 1"), 0);
    assert!(leader.reads_of("XRANGE s 1150 + COUNT 1") <= 14);
}

#[test]
fn a_blocked_read_is_ready_only_when_there_is_an_entry_for_it() {
    let mut leader = Leader::with_entries(1);
    leader.check("XGROUP CREATE s g $ => +OK");
    let reads = ["XREAD STREAMS s 1-0", "XREADGROUP GROUP g c STREAMS s >"];
    let readiness = |leader: &Leader| reads.map(|read| leader.is_ready(read));
    assert_eq!(readiness(&leader), [false, false]);

    // A marker looks like a record until it has been read.
    leader.log.end += 1;
    assert_eq!(readiness(&leader), [true, true]);
    leader.check("XREAD STREAMS s 1-0 => empty at 1-0");
    assert_eq!(readiness(&leader), [false, false]);

    leader.check("XADD s 2 a 1 => 2-0");
    assert_eq!(readiness(&leader), [true, true]);
    leader.log.start = leader.log.visible().end;
    assert_eq!(readiness(&leader), [false, false]);
    leader.check("XGROUP DESTROY s g => :1");
    assert_eq!(readiness(&leader), [false, true]);
}

#[test]
fn syntax_errors_are_those_of_redis() {
    Leader::new().check(
        "XADD s * a => -ERR wrong number of arguments for 'xadd' command
         XADD s MAXLEN 1 NOMKSTREAM => -ERR wrong number of arguments for 'xadd' command
         XADD s 1-2-* a b => -ERR Invalid stream ID specified as stream command argument
         XADD s MAXLEN 01 * a b => -ERR value is not an integer or out of range
         XADD s MAXLEN -1 * a b => -ERR The MAXLEN argument must be >= 0.
         XADD s MAXLEN 1 MINID 1 * a b => -ERR syntax error, MAXLEN and MINID options at the same time are not compatible
         XTRIM s MAXLEN 1 LIMIT 1 => -ERR syntax error, LIMIT cannot be used without the special ~ option
         XTRIM s LIMIT 1 => -ERR syntax error, LIMIT cannot be used without specifying a trimming strategy
         XTRIM s LIMIT 0 => -ERR syntax error, XTRIM must be called with a trimming strategy
         XRANGE s (- + => -ERR Invalid stream ID...
         XRANGE s - (0-0 => -ERR invalid end ID for the interval
         XRANGE s - + COUNT => -ERR syntax error
         XREAD BLOCK -1 STREAMS s 0 => -ERR timeout is negative
         XREAD STREAMS s s 0 => -ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified.
         XREAD STREAMS s > => -ERR The > ID can be specified only when calling XREADGROUP...
         XREADGROUP COUNT 1 NOACK STREAMS s > => -ERR Missing GROUP option for XREADGROUP
         xgroup frob => -ERR unknown subcommand 'frob'. Try XGROUP HELP.
         XGROUP CREATE s g => -ERR wrong number of arguments for 'xgroup|create' command
         XGROUP SETID s g 0 MKSTREAM => -ERR unknown subcommand or wrong number of arguments for 'SETID'. Try XGROUP HELP.
         XINFO STREAM s FULL COUNT => -ERR unknown subcommand or wrong number of arguments for 'STREAM'. Try XINFO HELP.
         XINFO HELP => XINFO <subcommand>...
         XAUTOCLAIM s g c 0 0 COUNT 0 => -ERR COUNT must be > 0",
    );
    let aborts_multi = |text| parse(&args(text)).unwrap().unwrap_err().is_arity();
    assert_eq!(["XLEN", "XGROUP frob", "XADD s * a b c", "XRANGE s x y"].map(aborts_multi), [true, true, false, false]);
    assert_eq!(parse(&args("GET s")), None);
}

#[test]
fn every_listed_command_has_a_syntax() {
    for info in COMMANDS.iter().flat_map(|info| info.subcommands.iter().chain([info])) {
        let mut words = args(&info.name.replace('|', " "));
        words.resize(info.arity.unsigned_abs() as usize, "1".into());
        let is_known = parse(&words).unwrap().err().is_none_or(|error| !error.is_arity());
        assert_eq!(is_known, info.subcommands.is_empty(), "{}", info.name);
    }
}

#[test]
fn a_command_says_what_it_needs_and_what_a_missing_stream_gets() {
    for (text, kind, has_group, without_stream) in [
        ("XADD s NOMKSTREAM * a b", Kind::Add, false, "nil"),
        ("XADD s NOMKSTREAM MINID 1 * a b", Kind::AddAndTrim, false, "nil"),
        ("XSETID s 1", Kind::SetId, false, "-ERR no such key"),
        ("XDEL s x", Kind::Delete, false, ":0"),
        ("XRANGE s - + COUNT 0", Kind::Read, false, "[]"),
        ("XREAD BLOCK 5 COUNT 2 STREAMS s $", Kind::Read, false, "empty at 0-0"),
        ("XINFO CONSUMERS s g", Kind::Describe, true, "-ERR no such key"),
        ("XPENDING s g", Kind::Describe, true, "-NOGROUP No such key 's' or consumer group 'g'"),
        ("XACK s g x", Kind::Consume, true, ":0"),
        (
            "XREADGROUP NOACK GROUP g c STREAMS s >",
            Kind::Consume,
            true,
            "-NOGROUP No such key 's' or consumer group 'g' in",
        ),
        ("XGROUP DESTROY s g", Kind::DestroyGroup, true, "-ERR The XGROUP subcommand requires the key to exist."),
    ] {
        let command = command(text);
        assert_eq!((command.key(), command.kind(), command.creates_stream()), (&"s".into(), kind, false), "{text}");
        assert_eq!(command.group(), has_group.then_some(&"g".into()), "{text}");
        assert!(show(&command.without_stream(Protocol::Resp3)).starts_with(without_stream), "{text}");
        for command in command.probe().into_iter().chain([command.after(EntryId::MAX), command]) {
            assert_eq!(Command::from_args(command.args()), Ok(command));
        }
    }
}

#[test]
fn a_read_is_split_by_stream() {
    let reads = vec![command("XREAD COUNT 2 STREAMS a 0"), command("XREAD BLOCK 5 COUNT 2 STREAMS b $")];
    assert_eq!(reads[1].after(EntryId { ms: 1, seq: 2 }), command("XREAD COUNT 2 STREAMS b 1-2"));
    let parsed = parse(&args("xread block 0 count 2 streams a b 0 $"));
    assert_eq!(parsed, Some(Ok(Parsed::Read { reads, block: Some(Duration::ZERO) })));
}
