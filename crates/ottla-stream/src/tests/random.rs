//! Random commands, producers and failovers, from seeds.

use std::collections::BTreeSet;

use ottla_base::{Entropy, SeededEntropy};

use super::{Leader, batch_of, command};
use crate::{EntryId, Log};

struct Dice {
    entropy: SeededEntropy,
    /// All IDs that entries have had.
    ids: Vec<EntryId>,
}

impl Dice {
    fn below(&self, end: usize) -> usize {
        self.entropy.below(end as u64) as usize
    }

    /// One of the later IDs.
    fn id(&self) -> EntryId {
        self.ids[self.ids.len() - 1 - self.below(self.ids.len().min(90))]
    }

    fn command(&self, now_ms: i64) -> String {
        let (id, other, count) = (self.id(), self.id(), 1 + self.below(40));
        let (group, consumer) = (self.below(2), self.below(3));
        match self.below(20) {
            0 => format!("XADD s {}-* a {count}", now_ms + count as i64 * 1000),
            1 => format!("XADD s MAXLEN {} * a {count}", count * 5),
            2 => format!("XTRIM s MINID {id}"),
            3..=5 => format!("XDEL s {id} {other}"),
            6 => format!("XSETID s {}-{count}", now_ms + 2),
            7 | 8 => format!("XGROUP CREATE s {group} {id}"),
            9 => [format!("XGROUP SETID s {group} {id}"), format!("XGROUP DESTROY s {group}")][self.below(2)].clone(),
            10 => format!("XGROUP DELCONSUMER s {group} {consumer}"),
            11..=14 => format!("XREADGROUP GROUP {group} {consumer} COUNT {count} STREAMS s >"),
            15 => format!("XREADGROUP GROUP {group} {consumer} STREAMS s {id}"),
            16 | 17 => format!("XACK s {group} {id} {other}"),
            18 => format!("XCLAIM s {group} {consumer} 20000 {id} {other} FORCE"),
            _ => format!("XAUTOCLAIM s {group} {consumer} 20000 {id} COUNT {count}"),
        }
    }
}

/// The reply of XINFO STREAM FULL without the times of consumers, which are not stored with every attempt.
fn state(leader: &mut Leader) -> String {
    let reply = leader.run("XINFO STREAM s FULL COUNT 0");
    let parts = reply.split(" seen-time ").enumerate();
    parts.map(|(index, part)| if index == 0 { part } else { part.split_once("pel-count").unwrap().1 }).collect()
}

fn ids_in(reply: &str) -> Vec<EntryId> {
    let words = reply.split([' ', '[', ']']).filter(|word| word.contains('-'));
    words.map(|word| EntryId::parse(word.as_bytes(), 0).unwrap()).collect()
}

/// Checks a range in both directions against all entries, and that their IDs rise.
fn check_ranges(leader: &mut Leader, first: EntryId, last: EntryId) -> Vec<EntryId> {
    let all = ids_in(&leader.run("XRANGE s - +"));
    assert!(all.is_sorted_by(|a, b| a < b), "{all:?}");
    let mut within: Vec<EntryId> = all.iter().copied().filter(|id| (first..=last).contains(id)).collect();
    leader.stream.drop_cache();
    assert_eq!(ids_in(&leader.run(&format!("XRANGE s {first} {last}"))), within);
    within.reverse();
    assert_eq!(ids_in(&leader.run(&format!("XREVRANGE s {last} {first}"))), within);
    all
}

#[test]
fn a_failover_at_any_point_changes_no_reply() {
    for seed in 0..12 {
        let mut dice = Dice { entropy: SeededEntropy::new(seed), ids: vec![EntryId::MIN] };
        let (mut steady, mut reloaded) = (Leader::new(), Leader::new());
        // Near the end of a page of deleted ranges.
        for leader in [&mut steady, &mut reloaded] {
            (leader.log.start.0, leader.log.end.0) = (950, 950);
        }
        for _ in 0..60 {
            let (produced, gap, trimmed) =
                (dice.below(20).saturating_sub(8), dice.below(6).saturating_sub(3), dice.below(30) == 0);
            let commands: Vec<_> = (0..=dice.below(4)).map(|_| command(&dice.command(steady.log.now.0))).collect();
            reloaded.reload();
            let replies = [&mut steady, &mut reloaded].map(|leader| {
                if produced > 0 {
                    leader.log.produce(batch_of(&vec!["x"; produced]));
                    leader.log.end += gap as i64;
                }
                let replies = leader.run_all(&commands);
                leader.log.now.0 += 10_000;
                leader.log.start = leader.log.start.max(leader.stream.trim_point());
                if trimmed {
                    leader.log.start += (leader.log.visible().end - leader.log.start) / 2;
                }
                (replies, state(leader))
            });
            assert_eq!(replies[0], replies[1], "seed {seed}: {commands:?}");
            let all = check_ranges(&mut steady, dice.id(), dice.id());
            dice.ids = dice.ids.iter().chain(&all).copied().collect::<BTreeSet<_>>().into_iter().collect();
        }
    }
}
