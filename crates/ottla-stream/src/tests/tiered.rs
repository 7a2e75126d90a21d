//! Streams whose older records are only in a bucket, which is slow or absent.

use std::time::Duration;

use ottla_base::{Offset, Timestamp};

use super::{Leader, command, show};
use crate::limits::BUCKET_WAIT_MAX;
use crate::{Command, IdKind, Job, Protocol, Turn};

/// The time of the first entry.
const FIRST_MS: i64 = 1_700_000_000_000;

/// More batches than the stream's cache usually keeps.
const ENTRIES: i64 = 40;

const TRYAGAIN: &str = "-TRYAGAIN The stream is tiered, and the bucket is slow";

/// Commands that read old entries. `#n` is the ID of the entry at offset `n`.
const READERS: [&str; 18] = [
    "XRANGE s - +",
    "XRANGE s #7 #9",
    "XREVRANGE s + -",
    "XREAD STREAMS s #3",
    "XLEN s",
    "XINFO STREAM s",
    "XINFO STREAM s FULL",
    "XINFO GROUPS s",
    "XREADGROUP GROUP behind c STREAMS s >",
    "XREADGROUP GROUP behind c STREAMS s 0",
    "XCLAIM s behind d 0 #1 #2",
    "XAUTOCLAIM s behind d 0 0",
    "XDEL s #4 #20",
    "XTRIM s MAXLEN 25",
    "XTRIM s MAXLEN ~ 0 LIMIT 1000",
    "XTRIM s MINID #12",
    "XTRIM s MINID 1700000000012",
    "XSETID s #39",
];

/// A stream with a batch for each entry. The group `behind` has three pending entries, and `ahead` has read all but five. Then the offsets
/// below `evicted_end` are evicted, and another broker leads.
fn stream(evicted_end: i64) -> Leader {
    let mut leader = Leader::of(IdKind::AppendTimes);
    for n in 0..ENTRIES {
        leader.log.now = Timestamp(FIRST_MS + n);
        leader.run(&format!("XADD s * n {n}"));
    }
    leader.check("XGROUP CREATE s behind 0 => +OK\nXGROUP CREATE s ahead 0 => +OK");
    leader.run("XREADGROUP GROUP behind c COUNT 3 STREAMS s >");
    leader.run("XREADGROUP GROUP ahead c COUNT 35 NOACK STREAMS s >");

    leader.log.now = Timestamp(FIRST_MS + 1000);
    leader.log.evicted_end = Offset(evicted_end);
    leader.reload();
    leader
}

fn with_ids(text: &str) -> Command {
    let word = |word: &str| match word.strip_prefix('#') {
        Some(offset) => format!("{}-{offset}", FIRST_MS + offset.parse::<i64>().unwrap()),
        None => word.to_owned(),
    };
    command(&Vec::from_iter(text.split(' ').map(word)).join(" "))
}

fn job(commands: &[Command]) -> Job<'_> {
    Job { commands, protocol: Protocol::Resp3, is_atomic: false, confirmed_end: Offset::MAX, waited: Duration::ZERO }
}

fn replies(turn: &Turn) -> Option<Vec<String>> {
    match turn {
        Turn::Ran(outcomes) => Some(outcomes.iter().map(show).collect()),
        Turn::NotYet => None,
    }
}

impl Leader {
    /// Repeats `job`, and downloads what each attempt has missed.
    fn run_with_downloads(&mut self, job: Job<'_>) -> Vec<String> {
        for _ in 0..ENTRIES * 4 {
            if let Some(replies) = replies(&self.run_round(&[job])[0]) {
                return replies;
            }
            self.log.downloaded = self.log.missed.take();
        }
        panic!("{job:?} makes no progress");
    }

    /// Runs a command that has waited long enough, without a download.
    fn run_without_bucket(&mut self, command: Command) -> String {
        self.run_jobs(&[Job { waited: BUCKET_WAIT_MAX, ..job(&[command]) }])[0].iter().map(show).collect()
    }

    /// The entries, the groups and the pending entries.
    fn contents(&mut self) -> String {
        self.log.evicted_end = Offset::ZERO;
        ["XRANGE s - +", "XINFO GROUPS s", "XPENDING s behind - + 100"].map(|text| self.run(text)).join("\n")
    }
}

#[test]
fn a_slow_bucket_changes_no_reply_and_no_effect() {
    for text in READERS.into_iter().chain(["XADD s 1700000000500-0 a b", "XADD s #38 a b"]) {
        for evicted_end in [30, ENTRIES] {
            let commands = [with_ids(text)];
            let mut twin = stream(0);
            let mut tiered = stream(evicted_end);

            assert_eq!(tiered.run_with_downloads(job(&commands)), twin.run_all(&commands), "{text}");
            assert_eq!(tiered.contents(), twin.contents(), "{text}");
        }
    }
}

#[test]
fn without_the_bucket_a_command_fails_and_leaves_entries_and_groups_as_they_are() {
    let untouched = || {
        let mut leader = stream(0);
        // A claim creates its consumer at once.
        leader.run("XGROUP CREATECONSUMER s behind d");
        leader.contents()
    };
    for text in READERS {
        let mut leader = stream(30);

        assert_eq!(leader.run_without_bucket(with_ids(text)), TRYAGAIN, "{text}");

        leader.run("XGROUP CREATECONSUMER s behind d");
        assert_eq!(leader.contents(), untouched(), "{text}");
    }
}

#[test]
fn a_trim_that_cannot_read_the_next_first_entry_trims_nothing() {
    let mut leader = stream(30);
    leader.log.downloaded = Some(Offset::ZERO);
    leader.check("XLEN s => :40");

    assert_eq!(leader.run_without_bucket(command("XTRIM s MAXLEN 25")), TRYAGAIN);

    leader.check("XLEN s => :40");
}

#[test]
fn writers_and_a_group_that_keeps_up_need_no_bucket() {
    let mut twin = stream(0);
    let mut tiered = stream(30);
    let texts = ["XREADGROUP GROUP ahead c STREAMS s >", "XPENDING s behind", "XACK s behind #0", "XADD s * a b"];
    for text in texts.into_iter().chain(["XADD s MAXLEN 20 * a b"]) {
        assert_eq!(tiered.run_all(&[with_ids(text)]), twin.run_all(&[with_ids(text)]), "{text}");
    }
    assert_eq!(tiered.contents(), twin.contents());

    stream(ENTRIES).check("XADD s * a b => 1700000001000-40");
}

#[test]
fn a_job_that_waits_holds_up_no_other() {
    let mut leader = stream(30);
    let pipeline = ["XADD s * a b", "XRANGE s - +", "XADD s * c d"].map(command);

    let turns = leader.run_round(&[job(&pipeline[1..]), job(&pipeline), job(&pipeline[2..])]);

    let added = |offset| Some(vec![format!("1700000001000-{offset}")]);
    assert_eq!(Vec::from_iter(turns.iter().map(replies)), [None, added(40), added(41)]);
}

#[test]
fn a_multi_waits_only_if_it_has_changed_nothing() {
    let reads = ["XPENDING s ahead", "XLEN s"].map(command);
    assert_eq!(stream(30).run_with_downloads(Job { is_atomic: true, ..job(&reads) })[1], ":40");

    let writes = ["XADD s * a b", "XLEN s", "XADD s * c d"].map(command);
    let replies = stream(30).run_with_downloads(Job { is_atomic: true, ..job(&writes) });
    assert_eq!(replies, ["1700000001000-40", TRYAGAIN, "1700000001000-41"]);
}

#[test]
fn a_report_has_the_lag_without_the_bucket() {
    let report = stream(0).run_all(&[Command::report()]).remove(0);
    assert!(report.contains("lag :5 ") && report.contains("lag :37 "), "{report}");

    assert_eq!(stream(30).run_all(&[Command::report()]), [report]);

    let report = stream(ENTRIES).run_all(&[Command::report()]).remove(0);
    assert!(report.contains("lag :5 age-ms nil") && report.contains("lag :37 age-ms :1000"), "{report}");
}

#[test]
fn a_group_keeps_its_age_when_its_next_entry_is_evicted() {
    let mut leader = stream(0);
    let report = leader.run_all(&[Command::report()]);

    leader.log.evicted_end = Offset(ENTRIES);
    leader.stream.drop_cache();

    assert_eq!(leader.run_all(&[Command::report()]), report);
}
