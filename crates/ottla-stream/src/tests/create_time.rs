//! Topics that have `CreateTime`, or once had it.

use super::{Leader, batch_of};
use crate::IdKind;

#[test]
fn a_time_neither_trims_nor_places_a_group() {
    let mut leader = Leader::of(IdKind::Offsets);
    leader.log.produce(batch_of(&["a", "b"]));
    leader.check(
        "XADD s MINID ~ 500 * a 1 => -ERR a MINID with a time needs a topic with message.timestamp.type=LogAppendTime...
         XTRIM s MINID 1 => -ERR a MINID with a time needs...
         XLEN s => :2
         XGROUP CREATE s g 500 => -ERR a group's ID with a time needs...
         XGROUP CREATE s g 0-1 => +OK
         XGROUP SETID s g 500 => -ERR a group's ID with a time needs...
         XCLAIM s g c 0 0-1 LASTID 500 => -ERR a group's ID with a time needs...
         XREADGROUP GROUP g c STREAMS s > => [[0-2 [value b]]]
         XTRIM s MINID 0-2 => :1",
    );
}

#[test]
fn a_time_does_not_trim_the_records_from_before_log_append_time() {
    let mut leader = Leader::of(IdKind::Offsets);
    leader.log.produce(batch_of(&["a", "b"]));
    leader.log.kind = IdKind::AppendTimes;
    leader.check(
        "XADD s * a 1 => 1000-2
         XADD s MINID 500 * a 2 => -ERR this MINID would delete all records from when the topic had...
         XTRIM s MINID 500 => -ERR this MINID would delete...
         XTRIM s MINID 0-3 => :2
         XTRIM s MINID 2000 => :1",
    );
    Leader::new().check("XADD s 0-1 a 1 => 0-1\nXTRIM s MINID 1 => :1");
}

#[test]
fn going_back_to_create_time_stops_adds_and_groups() {
    for (is_produced, is_trimmed) in [(false, false), (true, false), (true, true)] {
        let mut leader = Leader::of(IdKind::AppendTimes);
        leader.check("XADD s * a 1 => 1000-0\nXGROUP CREATE s g 0 => +OK");
        if is_trimmed {
            leader.run("XREADGROUP GROUP g c STREAMS s >");
            leader.log.start = leader.log.end;
        }
        leader.log.kind = IdKind::Offsets;
        if is_produced {
            leader.log.produce(batch_of(&["x"]));
        }
        leader.reload();
        let error = "-ERR the topic now has CreateTime, so new IDs would be below 1000-0: set its message.timestamp.type=LogAppendTime";
        leader.check(&format!("XADD s * a 2 => {error}\nXREADGROUP GROUP g c STREAMS s > => {error}"));
        leader.log.kind = IdKind::AppendTimes;
        leader.check("XADD s * a 2 => 1000-...");
    }
}

#[test]
fn records_with_create_time_between_others_are_read_and_not_trimmed_early() {
    let mut leader = Leader::of(IdKind::AppendTimes);
    leader.check("XADD s * a 1 => 1000-0\nXGROUP CREATE s g 0 => +OK\nXGROUP CREATE s late $ => +OK");
    leader.run("XREADGROUP GROUP g c STREAMS s >");
    leader.log.kind = IdKind::Offsets;
    leader.log.produce(batch_of(&["x", "y"]));
    leader.log.kind = IdKind::AppendTimes;

    leader.check(
        "XREADGROUP GROUP g c COUNT 1 STREAMS s > => [[0-2 [value x]]]
         XTRIM s MINID 1001 => -ERR this MINID would delete...
         XADD s * a 2 => 1000-3
         XREADGROUP GROUP g c STREAMS s > => [[0-3 [value y]] [1000-3 [a 2]]]
         XREADGROUP GROUP late c COUNT 1 STREAMS s > => [[0-2 [value x]]]
         XREAD COUNT 1 STREAMS s 1000-0 => [[0-2 [value x]]]
         XREAD STREAMS s 0-3 => [[1000-3 [a 2]]]
         XTRIM s MINID 1000-3 => -ERR this MINID would delete...
         XTRIM s MINID 1001 => :4",
    );
}
