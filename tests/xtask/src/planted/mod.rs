//! `cargo xtask planted`: checks the tests. It plants the known bugs of `tests/sim/planted` in a copy of the committed tree, and a test
//! that `.ci/run` runs must find each; otherwise the chore fails. `PLANTED=NAME,NAME` chooses some of the patches.
//!
//! The patches that change only the bodies of functions share one build, and are switched on one at a time. Each other one has its own.
//!
//! One patch is no bug: `next-version` adds a field to the metadata, and nodes with and without it must work as one cluster.

mod switches;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};

use crate::command::{cargo, command, execute, execute_reading, output};
use crate::workspace;

/// The test that must find a bug.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Judge {
    /// The fixed seeds of a random world of `tests/sim`.
    World { name: &'static str },
    /// A scripted world, by a part of its name, and the words with which it must fail.
    Script { test: &'static str, verdict: &'static str },
    /// The randomised and scripted tests in one module of a package.
    Unit { package: &'static str, module: &'static str },
}

const RECORDS: Judge = Judge::World { name: "node_records" };
const GROUPS: Judge = Judge::World { name: "node_groups" };
const TRANSACTIONS: Judge = Judge::World { name: "cluster_transactions" };
const QUEUES: Judge = Judge::World { name: "node_queues" };
const STREAMS: Judge = Judge::World { name: "node_streams" };
const REGISTRY: Judge = Judge::World { name: "cluster_registry" };
const MIRROR: Judge = Judge::World { name: "clusters_mirror" };
const BACKUP: Judge = Judge::World { name: "clusters_backup" };
const TIERING: Judge = Judge::World { name: "node_tiering" };
const TIERED_STREAMS: Judge = Judge::World { name: "tiered_streams" };
const TIERED_ACCIDENTS: Judge = Judge::World { name: "node_tiered_accidents" };
const ACCIDENTS: Judge = Judge::World { name: "node_accidents" };
const JOURNAL: Judge = Judge::Unit { package: "ottla-storage", module: "log::tests::journal::crashes" };
const JOURNAL_FAULTS: Judge = Judge::Unit { package: "ottla-storage", module: "log::tests::journal::faults" };
const BUFFERING: Judge = Judge::Unit { package: "ottla-storage", module: "log::tests::journal::buffering" };
const REPLICATION: Judge = Judge::Unit { package: "ottla-replica", module: "tests" };

/// The known bugs, by the names of their patches.
const PLANTED: &[(&str, Judge)] = &[
    ("ack-before-sync", RECORDS),
    ("end-before-bytes", Judge::Unit { package: "ottla-storage", module: "log::tests::appending" }),
    ("commit-before-high-watermark", GROUPS),
    ("static-slot-for-ever", GROUPS),
    ("task-moves-before-release", GROUPS),
    // The coordinator's property test, which replays the log after every step, finds this bug too.
    ("expiry-anew-after-load", GROUPS),
    ("late-end-in-next-epoch", TRANSACTIONS),
    ("no-timeout-after-load", TRANSACTIONS),
    ("markers-before-decision", TRANSACTIONS),
    ("queue-ack-before-write", QUEUES),
    ("queue-delivery-before-write", QUEUES),
    ("queue-holds-forgotten-at-load", QUEUES),
    ("queue-cancellations-forgotten-at-load", QUEUES),
    ("queue-tick-not-searched-for", QUEUES),
    ("queue-held-keys-ignored-after-load", QUEUES),
    ("queue-lanes-forgotten-at-load", QUEUES),
    ("queue-settled-letters-return-at-load", QUEUES),
    ("queue-repeat-takes-other-jobs", QUEUES),
    ("queue-id-checked-in-batch-only", QUEUES),
    ("queue-delayed-skipped-after-load", Judge::World { name: "cluster_queues" }),
    ("stream-reply-before-high-watermark", STREAMS),
    ("stream-reply-before-write", STREAMS),
    ("stream-deletions-forgotten-at-load", STREAMS),
    ("stream-starts-at-local-start", TIERED_STREAMS),
    ("stream-takes-download-for-end", TIERED_STREAMS),
    ("registry-reply-before-high-watermark", REGISTRY),
    // The metadata reserves each id too, so no world sees one twice.
    ("registry-highest-id-forgotten", Judge::Unit { package: "ottla-coordinator", module: "registry::tests" }),
    ("registry-not-found-unconfirmed", Judge::Unit { package: "ottla-server", module: "tests::registry" }),
    ("balancing-awaits-no-restart", Judge::World { name: "cluster_balancing" }),
    ("mirror-keeps-producers", MIRROR),
    ("mirror-trusts-new-leader", MIRROR),
    ("mirror-group-ahead", MIRROR),
    ("mirror-group-misled", MIRROR),
    ("backup-reads-past-cut", BACKUP),
    ("backup-misses-tombstones", BACKUP),
    ("sweep-forgets-kept-points", BACKUP),
    ("sweep-takes-newer-objects", BACKUP),
    ("tiering-evicts-unconfirmed", TIERED_ACCIDENTS),
    ("tiering-copy-drops-history", TIERED_ACCIDENTS),
    ("tiering-forgotten-start-trusted", TIERED_ACCIDENTS),
    ("tiering-aborts-of-one-chunk", TIERING),
    ("takeover-keeps-no-last-copies", TIERING),
    ("takeover-by-own-interval", Judge::Unit { package: "sim", module: "backup::scripts" }),
    ("older-metadata-trusted", ACCIDENTS),
    ("first-file-is-log-start", ACCIDENTS),
    ("state-loaded-unverified", ACCIDENTS),
    ("sync-of-removed-segment", ACCIDENTS),
    ("loss-names-first-offset", ACCIDENTS),
    ("sleep-counts-as-jump", ACCIDENTS),
    ("start-counter-from-hidden-file", ACCIDENTS),
    ("manifest-written-once", Judge::Unit { package: "ottla-storage", module: "manifest::tests" }),
    ("unclean-loss-unreported", Judge::World { name: "cluster_accidents" }),
    ("snapshot-without-acls", Judge::World { name: "cluster_accidents" }),
    (
        "dialer-forgets-last-answer",
        Judge::Script { test: "whatever_dns_does", verdict: "DNS has stopped the failover" },
    ),
    ("deposed-leader-goes-on", Judge::Script { test: "only_its_clients", verdict: "a deposed leader takes records" }),
    ("tasks-before-high-watermark", Judge::Script { test: "of_a_streams_group", verdict: "assignment was taken back" }),
    ("created-before-served", Judge::Script { test: "a_broker_that_lags", verdict: "that node 4 knows" }),
    ("isr-from-the-answer", Judge::Script { test: "min_isr_is_raised", verdict: "lacks an acknowledged record" }),
    ("loss-forgotten-at-restart", Judge::Script { test: "lost_its_folder", verdict: "an empty replica leads" }),
    ("new-folder-counts-as-sound", Judge::Script { test: "lost_its_folder", verdict: "an empty replica leads" }),
    ("volume-comes-back", Judge::Script { test: "comes_back_outdated", verdict: "a damaged replica leads" }),
    ("corrupt-journal-leads", Judge::Script { test: "with_a_missing_journal", verdict: "a damaged replica leads" }),
    // Each of these two patches also removes a second defence, which alone would save the records.
    ("empty-replica-wins", Judge::Script { test: "against_a_shortened_one", verdict: "records are not served" }),
    ("discard-before-repair", Judge::Script { test: "repair_each_other", verdict: "records are not served" }),
    // A lone leader never truncates its log, so the simulation of one node cannot find this bug. A test of the storage crate does.
    ("flush-after-truncation", Judge::Unit { package: "ottla-storage", module: "log::tests" }),
    ("journal-outlives-truncation", JOURNAL),
    ("journal-outlives-compaction", JOURNAL),
    ("journal-recycled-early", JOURNAL),
    ("journal-counts-as-segment-sync", JOURNAL),
    ("buffer-outlives-journal", JOURNAL),
    ("buffer-outlives-truncation", JOURNAL),
    ("buffer-outlives-syncfs", BUFFERING),
    ("buffer-overtaken", BUFFERING),
    ("buffer-without-disk-space", BUFFERING),
    ("new-name-outlives-journal", JOURNAL),
    ("recovery-point-passes-new-name", JOURNAL),
    ("snapshot-before-indexes", JOURNAL),
    ("replay-without-fingerprint", RECORDS),
    ("journal-read-error", JOURNAL_FAULTS),
    ("forgotten-write-error", JOURNAL_FAULTS),
    ("move-during-compaction", Judge::Unit { package: "ottla-storage", module: "log::tests::compacting" }),
    ("follower-counts-before-sync", REPLICATION),
    ("join-by-log-end", REPLICATION),
    ("truncate-to-high-watermark", REPLICATION),
    ("flush-of-an-earlier-role", REPLICATION),
    ("diverging-fetch-counts", REPLICATION),
];

const NEXT_VERSION: &str = "next-version";

pub(crate) fn run() -> anyhow::Result<()> {
    let named = std::env::var("PLANTED").ok();
    let chosen: Vec<&str> = named.as_ref().map_or_else(|| names().collect(), |named| named.split(',').collect());
    for name in &chosen {
        ensure!(names().any(|known| known == *name), "{name} is none of {}", Vec::from_iter(names()).join(", "));
    }
    // The copy lies outside of the project. Otherwise cargo would merge the project's configuration into the copy's, and rebuild
    // everything.
    let tree = std::env::temp_dir().join("ottla-planted");
    let folder = tree.to_string_lossy();
    // Removes the copy that an interrupted run may have left. An error means that there is none.
    let _ = execute(&mut command("git", &["worktree", "remove", "--force", &folder]));
    execute(&mut command("git", &["worktree", "add", "--detach", &folder, "HEAD"]))?;

    let outcome = check_all(&chosen, &tree);
    execute(&mut command("git", &["worktree", "remove", "--force", &folder]))?;
    outcome
}

fn check_all(chosen: &[&str], tree: &Path) -> anyhow::Result<()> {
    let switched = plant_behind_switches(chosen, tree)?;
    check_judges_pass(chosen, tree)?;

    let mut outcomes = Vec::from_iter(switched.iter().map(|name| (name, check(name, tree))));
    for name in chosen.iter().filter(|name| !switched.contains(name)) {
        outcomes.push((name, check_in_own_build(name, tree)));
    }

    let failures = outcomes.into_iter().filter_map(|(name, outcome)| Some(format!("{name}: {:#}", outcome.err()?)));
    let failures = Vec::from_iter(failures);
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

fn names<'a>() -> impl Iterator<Item = &'a str> {
    PLANTED.iter().map(|(name, _)| *name).chain([NEXT_VERSION])
}

/// Plants those of the `chosen` bugs that can be switched, and returns their names.
#[expect(clippy::disallowed_methods, reason = "chores work on real files")]
fn plant_behind_switches<'a>(chosen: &[&'a str], tree: &Path) -> anyhow::Result<Vec<&'a str>> {
    let read = |path: &Path| std::fs::read_to_string(path).with_context(|| format!("read {}", path.display()));
    let mut switched = Vec::new();
    let mut bugs_by_file = BTreeMap::<PathBuf, Vec<_>>::new();
    for &name in chosen.iter().filter(|name| **name != NEXT_VERSION) {
        // The check in its own build reports a stale patch.
        if apply(name, tree).is_err() {
            continue;
        }
        let changed =
            output(in_copy(tree, &mut command("git", &["diff", "--name-only"]))).context("list the changes")?;
        let files = Vec::from_iter(changed.lines().map(|file| tree.join(file)));
        let patched: Vec<_> = files.iter().map(|file| read(file)).collect::<Result<_, _>>()?;
        restore(tree)?;
        let originals: Vec<_> = files.iter().map(|file| read(file)).collect::<Result<_, _>>()?;

        if originals.iter().zip(&patched).all(|(original, patched)| switches::can_switch(original, patched)) {
            switched.push(name);
            for (file, text) in files.into_iter().zip(patched) {
                bugs_by_file.entry(file).or_default().push((name, text));
            }
        }
    }

    for (file, bugs) in bugs_by_file {
        let merged = switches::merge(&read(&file)?, &bugs);
        std::fs::write(&file, merged).with_context(|| format!("write {}", file.display()))?;
    }
    Ok(switched)
}

/// Runs the judges of the `chosen` bugs with all switches off. A judge that fails anyway would seem to find each of its bugs.
fn check_judges_pass(chosen: &[&str], tree: &Path) -> anyhow::Result<()> {
    let judges = PLANTED.iter().filter(|(name, _)| chosen.contains(name)).map(|(_, judge)| judge);
    for judge in BTreeSet::from_iter(judges) {
        execute(in_copy(tree, &mut judge.command())).context("run a judge without any bug")?;
    }
    Ok(())
}

fn check_in_own_build(name: &str, tree: &Path) -> anyhow::Result<()> {
    restore(tree)?;
    if name == NEXT_VERSION {
        return check_next_version(tree);
    }
    apply(name, tree)?;
    check(name, tree)
}

/// Runs the judge of a bug that is planted in `tree`.
fn check(name: &str, tree: &Path) -> anyhow::Result<()> {
    println!("\n== {name}");
    let (_, judge) = PLANTED.iter().find(|(bug, _)| *bug == name).expect("the names were checked");
    let mut test = judge.command();
    test.env(switches::SWITCH, name);
    // A case that proptest saves must not help the judge of the next bug.
    test.env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1");

    let mut is_found = false;
    let outcome = execute_reading(in_copy(tree, &mut test), |line| is_found |= judge.is_verdict(line));
    ensure!(
        outcome.is_err(),
        "no test found the bug: apply its patch, search with `cargo run -p sim -- --until-found`, and add the seed to `worlds.rs`"
    );
    ensure!(is_found, "the run failed without a verdict of the judge");
    println!("found: {name}");
    Ok(())
}

/// Builds the binary without the patch and with it, and runs the test that needs both.
fn check_next_version(tree: &Path) -> anyhow::Result<()> {
    println!("\n== {NEXT_VERSION}");
    let built = workspace::target_dir().join("planted/debug/ottla");
    let unpatched = built.with_file_name("ottla-unpatched");
    let build = || execute(in_copy(tree, &mut cargo(&["test", "--no-run", "--package", "ottla", "--test", "binary"])));
    build()?;
    execute(command("cp", &[]).args([&built, &unpatched]))?;
    apply(NEXT_VERSION, tree)?;
    build()?;
    restore(tree)?;
    let mut test = cargo(&["test", "--package", "sim", "--test", "sim", "--", "--ignored", "next_version::"]);
    let mut has_run = false;
    let test = in_copy(tree, &mut test).env("OTTLA_BIN", unpatched).env("OTTLA_NEXT_BIN", built);
    execute_reading(test, |line| has_run |= line.contains(" 1 passed"))?;
    ensure!(has_run, "there is no such test");
    Ok(())
}

fn restore(tree: &Path) -> anyhow::Result<()> {
    execute(in_copy(tree, &mut command("git", &["checkout", "--quiet", "."])))
}

fn apply(name: &str, tree: &Path) -> anyhow::Result<()> {
    let patch = workspace::root().join("tests/sim/planted").join(name).with_extension("patch");
    execute(in_copy(tree, &mut command("git", &["apply"])).arg(patch))
}

impl Judge {
    /// The command that builds and runs the judge.
    fn command(&self) -> Command {
        let line = match self {
            Judge::World { name } => {
                format!("test --package sim --test sim -- --ignored --exact worlds::fixed_seeds::{name}")
            }
            Judge::Script { test, .. } => format!("test --package sim --test sim {test}"),
            Judge::Unit { package, module } => format!("test --package {package} --lib {module}"),
        };
        cargo(&Vec::from_iter(line.split(' ')))
    }

    /// True if a line of the output says that the judge has found something. A build that fails, a run that hangs and an assertion of the
    /// product say nothing about the judge.
    fn is_verdict(&self, line: &str) -> bool {
        match self {
            Judge::World { .. } => {
                let is_violation = line.strip_prefix("seed ").and_then(|rest| rest.split_once(": "));
                is_violation.is_some_and(|(seed, violation)| {
                    seed.parse::<u64>().is_ok()
                        && !violation.contains("panicked")
                        && !violation.contains("proves nothing")
                })
            }
            Judge::Script { verdict, .. } => line.contains(verdict),
            Judge::Unit { module, .. } => {
                let path = format!("src/{}", module.replace("::", "/"));
                let is_in_module = |place: &str| ["/", ".rs"].iter().any(|end| place.contains(&format!("{path}{end}")));
                line.split_once("panicked at ").is_some_and(|(_, place)| is_in_module(place))
            }
        }
    }
}

/// Sets `command` up for the copy, with a target directory of its own. Cargo does not distinguish two copies of one package, and must not
/// reuse the build of the buggy one.
fn in_copy<'a>(tree: &Path, command: &'a mut Command) -> &'a mut Command {
    command.current_dir(tree).env("CARGO_TARGET_DIR", workspace::target_dir().join("planted"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_patch_is_listed() {
        let folder = workspace::root().join("tests/sim/planted");
        let mut patches: Vec<_> = folder.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
        patches.sort();
        let mut listed: Vec<_> = names().map(|name| folder.join(name).with_extension("patch")).collect();
        listed.sort();
        assert_eq!(patches, listed);
    }

    #[test]
    fn every_patch_applies() {
        let mut stale = Vec::new();
        for name in names() {
            let patch = format!("tests/sim/planted/{name}.patch");
            if execute(&mut command("git", &["apply", "--check", &patch])).is_err() {
                stale.push(patch);
            }
        }
        assert!(stale.is_empty(), "the code has changed under these patches, so rewrite them: {stale:#?}");
    }
}
