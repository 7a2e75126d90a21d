//! The commands of consumer groups.

use ottla_base::Timestamp;

use super::Leader;
use crate::Protocol;

/// Five entries, of which alice has `1-0` and `2-0` since the time 1000, and bob `3-0` since 1500. The time is 2000.
fn with_deliveries() -> Leader {
    let mut leader = Leader::with_entries(5);
    leader
        .check("XGROUP CREATE s g 0 => +OK\nXREADGROUP GROUP g alice COUNT 2 STREAMS s > => [[1-0 [n 1]] [2-0 [n 2]]]");
    leader.log.now = Timestamp(1500);
    leader.check("XREADGROUP GROUP g bob COUNT 1 STREAMS s > => [[3-0 [n 3]]]");
    leader.log.now = Timestamp(2000);
    leader
}

#[test]
fn delivered_entries_are_pending_until_they_are_acknowledged() {
    let mut leader = with_deliveries();
    leader.reload();
    leader.check(
        "XPENDING s g => [:3 1-0 3-0 [[alice 2] [bob 1]]]
         XPENDING s g - + 10 => [[1-0 alice :1000 :1] [2-0 alice :1000 :1] [3-0 bob :500 :1]]
         XPENDING s g IDLE 501 (1 + 10 => [[2-0 alice :1000 :1]]
         XPENDING s g - + 10 bob => [[3-0 bob :500 :1]]
         XPENDING s g - + 10 nobody => []
         XREADGROUP GROUP g carol NOACK STREAMS s > => [[4-0 [n 4]] [5-0 [n 5]]]
         XREADGROUP GROUP g carol STREAMS s > => empty at 5-0
         XINFO CONSUMERS s g => [{name alice pending :2 idle :1000 inactive :1000} {name bob pending :1 idle :500 inactive :500} \
         {name carol pending :0 idle :0 inactive :-1}]
         XACK s g 1 1 4 => :1
         XGROUP DELCONSUMER s g alice => :1
         XACK s g 3 => :1
         XPENDING s g => [:0 nil nil nil]",
    );
    leader.protocol = Protocol::Resp2;
    leader.check("XPENDING s g => [:0 $-1 $-1 *-1]");
}

#[test]
fn the_history_of_a_consumer_counts_as_a_delivery_and_shows_deleted_entries() {
    with_deliveries().check(
        "XDEL s 1 => :1
         XREADGROUP GROUP g alice STREAMS s 0 => [[1-0 nil] [2-0 [n 2]]]
         XREADGROUP GROUP g alice STREAMS s 2 => []
         XPENDING s g - + 2 => [[1-0 alice :1000 :1] [2-0 alice :0 :2]]",
    );
}

#[test]
fn xclaim_takes_idle_entries() {
    with_deliveries().check(
        "XCLAIM s g carol 600 1 1 3 4 => [[1-0 [n 1]]]
         XCLAIM s g carol 0 3 JUSTID IDLE 30 => [3-0]
         XCLAIM s g dave 0 4 9 FORCE TIME 1900 RETRYCOUNT 7 LASTID 4 => [[4-0 [n 4]]]
         XDEL s 2 => :1
         XCLAIM s g dave 99999 2 => []
         XPENDING s g - + 10 => [[1-0 carol :0 :2] [3-0 carol :30 :1] [4-0 dave :100 :7]]
         XREADGROUP GROUP g dave STREAMS s > => [[5-0 [n 5]]]
         XCLAIM s g dave 0 1 IDLE => -ERR Unrecognized XCLAIM option 'IDLE'
         XCLAIM s h dave x 1 => -NOGROUP No such key 's' or consumer group 'h'",
    );
}

#[test]
fn xautoclaim_continues_at_its_cursor_and_lists_deleted_entries() {
    with_deliveries().check(
        "XTRIM s MINID 2 => :1
         XAUTOCLAIM s g carol 600 - COUNT 1 => [2-0 [] [1-0]]
         XAUTOCLAIM s g carol 600 2-0 => [0-0 [[2-0 [n 2]]] []]
         XAUTOCLAIM s g dave 0 (2 JUSTID => [0-0 [3-0] []]
         XPENDING s g - + 10 => [[2-0 carol :0 :2] [3-0 dave :0 :1]]",
    );
}

#[test]
fn setting_a_group_back_delivers_entries_again() {
    with_deliveries().check(
        "XGROUP SETID s g 1 => +OK
         XREADGROUP GROUP g bob COUNT 1 STREAMS s > => [[2-0 [n 2]]]
         XPENDING s g => [:3 1-0 3-0 [[alice 1] [bob 2]]]
         XGROUP SETID s g 7 => +OK
         XADD s 6 n 6 => 6-0
         XADD s 8 n 8 => 8-0
         XREADGROUP GROUP g bob STREAMS s > => [[8-0 [n 8]]]",
    );
}

#[test]
fn the_lag_is_unknown_while_a_deletion_lies_ahead() {
    let group = "XINFO GROUPS s => [{name g consumers :2 pending";
    with_deliveries().check(&format!(
        "{group} :3 last-delivered-id 3-0 entries-read :3 lag :2}}]
         XDEL s 4 => :1
         {group} :3 last-delivered-id 3-0 entries-read :3 lag nil}}]
         XREADGROUP GROUP g bob STREAMS s > => [[5-0 [n 5]]]
         {group} :4 last-delivered-id 5-0 entries-read :5 lag :0}}]"
    ));
}

#[test]
fn entries_that_were_trimmed_unread_are_no_lag() {
    with_deliveries().check(
        "XTRIM s MAXLEN 1 => :4
         XREADGROUP GROUP g bob STREAMS s > => [[5-0 [n 5]]]
         XINFO GROUPS s => [{name g consumers :2 pending :4 last-delivered-id 5-0 entries-read :5 lag :0}]",
    );
}

#[test]
fn an_id_that_comes_again_after_xsetid_is_neither_delivered_nor_counted() {
    with_deliveries().check(
        "XTRIM s MAXLEN 0 => :5
         XSETID s 1 => +OK
         XADD s 3 n again => 3-0
         XADD s 4 n 4 => 4-0
         XREADGROUP GROUP g bob STREAMS s > => [[4-0 [n 4]]]
         XINFO GROUPS s => [{name g consumers :2 pending :4 last-delivered-id 4-0 entries-read :4 ...
         XREADGROUP GROUP g bob COUNT 1 STREAMS s 0 => [[3-0 [n again]]]",
    );
}

#[test]
fn xinfo_full_lists_entries_groups_and_consumers() {
    with_deliveries().check(
        "XINFO STREAM s FULL COUNT 1 => {length :5 radix-tree-keys :1 radix-tree-nodes :2 last-generated-id 5-0 \
         max-deleted-entry-id 0-0 entries-added :5 recorded-first-entry-id 1-0 entries [[1-0 [n 1]]] \
         groups [{name g last-delivered-id 3-0 entries-read :3 lag :2 pel-count :3 pending [[1-0 alice :1000 :1]] \
         consumers [{name alice seen-time :1000 active-time :1000 pel-count :2 pending [[1-0 :1000 :1]]} \
         {name bob seen-time :1500 active-time :1500 pel-count :1 pending [[3-0 :1500 :1]]}]}]}",
    );
}

#[test]
fn groups_and_consumers_are_created_and_destroyed() {
    let mut leader = with_deliveries();
    leader.check(
        "XGROUP CREATE s g $ => -BUSYGROUP Consumer Group name already exists
         XGROUP CREATECONSUMER s g bob => :0
         XGROUP CREATECONSUMER s g carol => :1
         XGROUP CREATECONSUMER s h carol => -NOGROUP No such consumer group 'h' for key name 's'
         XGROUP DESTROY s g => :1
         XGROUP DESTROY s g => :0",
    );
    assert_eq!(leader.stored.keys().collect::<Vec<_>>(), [&[0]], "only the head is left");
}

#[test]
fn a_bad_id_for_one_stream_delivers_nothing_of_the_others() {
    with_deliveries().check(
        "XREADGROUP GROUP g bob STREAMS s s > $ => empty at 5-0, -ERR The $ ID is meaningless...
         XREADGROUP GROUP h bob STREAMS s $ => -NOGROUP...
         XPENDING s g => [:3 ...",
    );
}

#[test]
fn a_read_that_finds_nothing_changes_no_stored_state() {
    let mut leader = with_deliveries();
    leader.check("XGROUP SETID s g $ => +OK");
    let stored = leader.stored.clone();
    leader.log.now = Timestamp(1_000_000);
    leader.check("XREADGROUP GROUP g bob STREAMS s > => empty at 5-0\nXAUTOCLAIM s g bob 9999999 0 => [0-0 [] []]");
    assert_eq!(leader.stored, stored);
}
