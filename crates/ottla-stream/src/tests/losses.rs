//! Trims and claims in a stream whose log has lost entries.

use std::ops::Range;

use ottla_base::Offset;

use super::Leader;

/// The trim point after `command`, in a stream of the entries `10-0` to `90-0` that has lost those at the `lost` offsets.
fn trim_point_after(command: &str, lost: Range<i64>, is_acknowledged: bool) -> i64 {
    let mut leader = Leader::new();
    for n in 1..=9 {
        leader.run(&format!("XADD s {n}0 n {n}"));
    }

    leader.log.batches.retain(|batch| !lost.contains(&batch.header().base_offset.0));
    if !is_acknowledged {
        leader.log.losses.push(Offset(lost.start)..Offset(lost.end));
    }
    leader.reload();

    let reply = leader.run(command);
    assert!(!reply.starts_with('-'), "{command}: {reply}");
    leader.stream.trim_point().0
}

#[test]
fn a_trim_stops_at_lost_entries_that_it_might_have_to_keep() {
    for (command, lost, expected) in [
        ("XTRIM s MINID 50", 3..6, 3),
        ("XTRIM s MINID 35", 3..6, 3),
        ("XADD s MINID 50 100 n 10", 3..6, 3),
        ("XTRIM s MINID 20", 0..3, 0),
        ("XTRIM s MINID 80", 6..9, 6),
        ("XTRIM s MAXLEN 8", 0..3, 0),
    ] {
        assert_eq!(trim_point_after(command, lost, false), expected, "{command}");
    }
}

#[test]
fn a_trim_passes_lost_entries_that_are_surely_below_its_threshold() {
    for (command, expected) in [("XTRIM s MINID 71", 7), ("XTRIM s MAXLEN 2", 7), ("XTRIM s MAXLEN 0", 9)] {
        assert_eq!(trim_point_after(command, 3..6, false), expected, "{command}");
    }
}

#[test]
fn a_trim_passes_an_acknowledged_loss() {
    assert_eq!(trim_point_after("XTRIM s MINID 50", 3..6, true), 6);
}

#[test]
fn lost_entries_stay_pending_until_the_loss_is_acknowledged() {
    let mut leader = Leader::with_entries(2);
    leader.check("XGROUP CREATE s g 0 => +OK\n XREADGROUP GROUP g c STREAMS s > => [[1-0 ...");
    leader.log.batches.clear();
    leader.log.losses.push(Offset(0)..Offset(2));
    leader.reload();

    for command in ["XAUTOCLAIM s g d 0 0", "XCLAIM s g d 0 1-0", "XREADGROUP GROUP g c STREAMS s 0"] {
        let reply = leader.run(command);
        assert!(!reply.starts_with('-') && !reply.contains("1-0"), "{command}: {reply}");
    }

    leader.log.losses.clear();
    assert!(leader.run("XAUTOCLAIM s g d 0 0").contains("1-0"));
}
