//! Limits, rejected batches, failed reads, crashes and lost records.

use ottla_base::{Offset, Timestamp};
use ottla_records::{BatchBuilder, Compression};

use super::{Leader, batch_of, command, show};
use crate::limits::STATE_BYTES_MAX;
use crate::{Command, IdKind, Job, LoadError, Outcome, Protocol, Stream};

fn job(commands: &[Command], is_atomic: bool) -> Job<'_> {
    Job {
        commands,
        protocol: Protocol::Resp3,
        is_atomic,
        confirmed_end: ottla_base::Offset::MAX,
        waited: Default::default(),
    }
}

/// The first word of each reply, job after job.
fn first_words(outcomes: &[Vec<Outcome>]) -> Vec<String> {
    outcomes.iter().flatten().map(|outcome| show(outcome).split(' ').next().unwrap().to_owned()).collect()
}

#[test]
fn a_rejected_add_fails_only_itself_and_its_multi() {
    let mut leader = Leader::new();
    let commands = ["XADD s * a 1", "XADD s * _h.ottla-delay-ms soon", "XADD s * a 1"].map(command);
    let outcomes = leader.run_jobs(&[job(&commands, false), job(&commands, true), job(&commands[..1], true)]);
    assert_eq!(first_words(&outcomes), ["1000-0", "-ERR", "1000-1", "-ERR", "-ERR", "-ERR", "1000-2"]);
    leader.check("XLEN s => :3");
}

#[test]
fn an_entry_that_is_too_large_fails_only_itself() {
    let mut leader = Leader::new();
    leader.log.batch_bytes_max = 1000;
    let large = format!("XADD s * a {}", "x".repeat(950));
    let commands = ["XADD s * a 1", &large, "XADD s * a 1"].map(command);
    let outcomes = leader.run_jobs(&[job(&commands, false), job(&commands, true)]);
    assert_eq!(first_words(&outcomes), ["1000-0", "-ERR", "1000-1", "1000-2", "-ERR", "1000-3"]);
    leader.check(&format!("{large} => -ERR the entry exceeds the topic's max.message.bytes (1000)"));
}

#[test]
fn a_multi_is_split_only_if_it_exceeds_a_batch() {
    let mut leader = Leader::new();
    // Four of the entries fit.
    leader.log.batch_bytes_max = 1000;
    let commands = vec![command(&format!("XADD s * a {}", "x".repeat(180))); 9];
    let outcomes = leader.run_jobs(&[3, 3, 9, 2].map(|count| job(&commands[..count], true)));
    assert_eq!(first_words(&outcomes), (0..17).map(|offset| format!("1000-{offset}")).collect::<Vec<_>>());
    assert_eq!(leader.log.batches.iter().map(|batch| batch.header().record_count).collect::<Vec<_>>(), [3, 3, 4, 4, 3]);
}

#[test]
fn replies_are_bounded() {
    let mut leader = Leader::of(IdKind::Offsets);
    let batch = batch_of(&[&"x".repeat(1 << 20)]);
    (0..65).for_each(|_| _ = leader.log.produce(batch.clone()));
    leader.check("XRANGE s - + => -ERR the reply would exceed 64 MiB: use COUNT...\nXGROUP CREATE s g 0 => +OK");

    let commands = [command("XREADGROUP GROUP g c STREAMS s >"), command("XLEN s")];
    let outcomes = leader.run_jobs(&[job(&commands, false), job(&commands, true)]);
    assert_eq!(outcomes.iter().map(Vec::len).collect::<Vec<_>>(), [1, 0]);
    leader.check("XPENDING s g => [:32 ...");

    let commands = ["XRANGE s - + COUNT 63", "XREVRANGE s + - COUNT 2", "XRANGE s - + COUNT 1", "XLEN s"].map(command);
    let outcomes = leader.run_jobs(&[job(&commands, true)]).remove(0);
    assert_eq!(
        outcomes[2..].iter().map(show).collect::<Vec<_>>(),
        ["-ERR the replies of this MULTI exceed 64 MiB", ":65"]
    );
}

#[test]
fn names_have_a_limit() {
    let name = "n".repeat(1025);
    Leader::new().check(&format!(
        "XGROUP CREATE s {name} 0 MKSTREAM => -ERR the name of a group has at most 1024 bytes
         XGROUP CREATE s g 0 => +OK
         XREADGROUP GROUP g {name} STREAMS s > => -ERR the name of a consumer has at most 1024 bytes"
    ));
}

#[test]
fn groups_and_consumers_have_limits() {
    let mut leader = Leader::new();
    for n in 0..500 {
        leader.check(&format!("XGROUP CREATE s {n} 0 => +OK\nXGROUP CREATECONSUMER s 0 {n} => :1"));
    }
    leader.check(
        "XGROUP CREATE s g 0 => -ERR a stream has at most 500 groups...
         XREADGROUP GROUP 0 c STREAMS s > => -ERR a group has at most 500 consumers...
         XREADGROUP GROUP 0 499 STREAMS s > => empty at 0-0",
    );
}

#[test]
fn a_full_pending_list_takes_entries_again_after_xack() {
    Leader::with_entries(502).check(
        "XGROUP CREATE s g 0 => +OK
         XREADGROUP GROUP g c STREAMS s > => [[1-0 ...
         XREADGROUP GROUP g c STREAMS s > => -ERR a group has at most 500 pending entries...
         XCLAIM s g c 0 502 FORCE => -ERR a group has at most 500 pending entries...
         XACK s g 7 => :1
         XREADGROUP GROUP g c STREAMS s > => [[501-0 [n 501]]]",
    );
}

#[test]
fn at_the_limit_of_deleted_ranges_xdel_only_extends_them() {
    let odd: Vec<String> = (1..1000).step_by(2).map(|n| n.to_string()).collect();
    Leader::with_entries(1005).check(&format!(
        "XDEL s {} => :500
         XDEL s 1000 1003 => -ERR the stream would have more than 500 separate ranges...
         XDEL s 1001 1000 => :2
         XDEL s 2 1004 => :2",
        odd.join(" ")
    ));
}

#[test]
fn a_failed_read_changes_no_entry() {
    let mut leader = Leader::of(IdKind::Offsets);
    (0..8).for_each(|_| _ = leader.log.produce(batch_of(&[&"x".repeat(70_000)])));
    leader.run("XGROUP CREATE s g 0");
    leader.run("XREADGROUP GROUP g c COUNT 4 STREAMS s >");
    let stored = leader.stored.clone();
    for text in [
        "XREADGROUP GROUP g c STREAMS s >",
        "XREADGROUP GROUP g c STREAMS s 0",
        "XCLAIM s g c 0 0-1 0-2 0-3 LASTID 0-6",
        "XAUTOCLAIM s g c 0 0",
        "XDEL s 0-1 0-3 0-5",
    ] {
        leader.stream.drop_cache();
        leader.log.reads_left = 2;
        assert_eq!(leader.run(text), "-ERR the disk has failed", "{text}");
        assert_eq!(leader.stored, stored, "{text}");
    }
}

#[test]
fn a_batch_that_cannot_be_decoded_fails_only_the_reads_that_reach_it() {
    let (mut leader, mut too_large) = (Leader::of(IdKind::Offsets), BatchBuilder::new(Compression::Lz4));
    too_large.append(Timestamp(5), None, Some(&vec![0; 5 << 20]));
    for batch in [batch_of(&["a"]), too_large.build(), batch_of(&["c"])] {
        leader.log.produce(batch);
    }
    leader.check(
        "XRANGE s - + => -ERR cannot decode the batch at offset 1: ...
         XREAD COUNT 1 STREAMS s 0 => [[0-1 [value a]]]
         XRANGE s 0-3 + => [[0-3 [value c]]]",
    );
}

#[test]
fn a_crash_between_the_writes_of_a_delivery_skips_no_entry() {
    for written in 0..=5 {
        let mut leader = Leader::with_entries(150);
        leader.run("XGROUP CREATE s g 0");
        leader.stream.run(
            &mut leader.log,
            &[job(&[command("XREADGROUP GROUP g c STREAMS s >")], false)],
            Timestamp(1000),
        );
        let mut changes = leader.stream.take_changes();
        assert_eq!(changes.len(), 5);
        changes.truncate(written);
        leader.store(changes);
        leader.reload();
        leader.run("XREADGROUP GROUP g d STREAMS s >");
        leader.check("XPENDING s g => [:150 ...");
    }
}

#[test]
fn loading_deletes_what_a_destroyed_group_has_left() {
    let mut leader = Leader::with_entries(1);
    leader.run("XGROUP CREATE s g 0");
    leader.run("XREADGROUP GROUP g c STREAMS s >");
    leader.stream.run(&mut leader.log, &[job(&[command("XGROUP DESTROY s g")], false)], Timestamp(1000));
    let mut changes = leader.stream.take_changes();
    changes.truncate(1);
    leader.store(changes);
    leader.reload();
    leader.check("XINFO GROUPS s => []");
    assert_eq!(leader.stored.keys().collect::<Vec<_>>(), [&[0]], "only the head is left");
}

#[test]
fn state_about_lost_records_does_not_hide_the_records_that_take_their_offsets() {
    for (kind, new_id) in [(IdKind::Offsets, "0-2"), (IdKind::Any, "1000-3")] {
        let mut leader = Leader::of(kind);
        let ids = [1, 2, 3].map(|n| leader.run(&format!("XADD s * n {n}")));
        leader.run("XGROUP CREATE s g 0");
        leader.run("XREADGROUP GROUP g c STREAMS s >");
        leader.run(&format!("XDEL s {}", ids[1]));
        leader.log.truncate(Offset(1));
        leader.reload();
        leader.check(&format!(
            "XPENDING s g => [:1 ...
             XADD s * n 4 => {new_id}
             XREADGROUP GROUP g c STREAMS s > => [[{new_id} [n 4]]]"
        ));
        leader.reload();
        leader.check("XLEN s => :2");
    }
}

#[test]
fn state_about_lost_records_does_not_apply_to_those_that_were_produced_before_the_load() {
    for command in ["XTRIM s MAXLEN 1", "XDEL s 0-3", "XREADGROUP GROUP g c STREAMS s >"] {
        let mut leader = Leader::of(IdKind::Offsets);
        (1..=3).for_each(|n| drop(leader.run(&format!("XADD s * n {n}"))));
        leader.run("XGROUP CREATE s g 0");
        leader.run(command);

        let batches = leader.log.batches.clone();
        leader.log.truncate(Offset::ZERO);
        for batch in batches {
            leader.log.produce(batch);
        }
        leader.reload();
        assert_eq!(leader.stream.trim_point(), Offset::ZERO);
        leader.check(
            "XLEN s => :3
             XREADGROUP GROUP g c COUNT 1 STREAMS s > => [[0-1 [n 1]]]",
        );

        leader.reload();
        leader.check("XPENDING s g => [:1 ...");
    }
}

#[test]
fn unknown_stored_state_is_malformed() {
    for (key, value) in [(&[9][..], &[][..]), (&[0], &[255]), (&[1, 0], &[])] {
        let loaded = Stream::load([(key, value)].into_iter(), &mut Leader::new().log, Timestamp(0));
        assert_eq!(loaded.unwrap_err(), LoadError::Malformed);
    }
}

#[test]
fn the_stored_state_of_all_groups_has_one_limit() {
    const FULL: &str = "-ERR the groups of this stream have reached the limit of their stored size";
    let (mut leader, long) = (Leader::with_entries(400), "n".repeat(1000));
    let fill = |leader: &mut Leader, text: &dyn Fn(usize) -> String| {
        let error = (0..400).map(|n| leader.run(&text(n))).find(|reply| reply.starts_with('-')).unwrap();
        assert!(error.starts_with(FULL), "{error}");
        let bytes: usize = leader.stored.iter().map(|(key, value)| key.len() + value.len()).sum();
        assert!((STATE_BYTES_MAX / 2..=STATE_BYTES_MAX).contains(&bytes), "{bytes}");
    };
    leader.check("XGROUP CREATE s a 0 => +OK\nXGROUP CREATE s b 0 => +OK");
    fill(&mut leader, &|n| format!("XREADGROUP GROUP {} {long}{n} COUNT 1 STREAMS s >", ["a", "b"][n % 2]));
    leader.reload();
    leader.check(&format!(
        "XREADGROUP GROUP a {long} STREAMS s > => {FULL}...
         XAUTOCLAIM s b d 0 0 => [0-0 [[1-0 ...
         XGROUP DESTROY s a => :1"
    ));
    fill(&mut leader, &|n| format!("XGROUP CREATE s {long}{n} 0"));
    leader.check(&format!(
        "XGROUP CREATECONSUMER s b {long}long => {FULL}...
         XREADGROUP GROUP b d STREAMS s > => {FULL}...
         XCLAIM s b {long}1 0 1 => {FULL}...
         XAUTOCLAIM s b {long}1 0 0 => {FULL}...
         XACK s b 1 => :1
         XGROUP DELCONSUMER s b {long}1 => :0
         XGROUP CREATECONSUMER s b {long} => :1"
    ));
}

#[test]
fn a_read_of_new_entries_is_not_repeated() {
    assert!(command("XREADGROUP GROUP g c STREAMS s 0").may_repeat());
    assert!(!command("XREADGROUP GROUP g c STREAMS s >").may_repeat());
    assert!(!command("XREADGROUP GROUP g c NOACK STREAMS s >").may_repeat());
}

#[test]
fn the_length_leaves_out_the_offsets_that_a_partition_has_skipped() {
    let mut leader = Leader::new();
    for _ in 0..3 {
        leader.check("XADD s * a 1 => 1...\nXADD s * a 2 => 1...");
        leader.log.end += 100_000_000;
        leader.reload();
    }
    leader.check("XLEN s => :6\nXADD s * a 3 => 1...\nXLEN s => :7\nXTRIM s MAXLEN 4 => :3\nXLEN s => :4");
}
