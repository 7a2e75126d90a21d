//! The promises that hold after every routine operation: nothing is lost, skipped, set aside, paused or reported.
#![expect(clippy::disallowed_methods, reason = "lists the directories of the processes under test")]

use std::fs;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::ledger::Log;
use super::site::{FLEETING, Site};
use super::wire::{Partition, Wire, retry};

/// Warnings that only say that another node is away, and end when it returns.
pub(crate) const OF_ABSENT_NODES: &[&str] =
    &["broker-fenced", "controller-unavailable", "no-active-controller", "rejoin-failed", "replica-fetch-failed"];

/// Warnings about the machine that runs the tests.
pub(crate) const OF_THE_MACHINE: &[&str] = &["open-files-limit", "slow-disk", "virtual-memory-limit"];

/// Checks all promises. It adds a record to each partition, and commits an offset.
pub(super) fn check(site: &mut Site) -> Result<()> {
    site.produce_to_all()?;

    let fleeting = site.ledger.log(FLEETING);
    fleeting.delete_before(fleeting.end_offset);
    for (&partition, log) in &site.ledger.logs {
        check_log(site.wire(), partition, log).with_context(|| format!("read {partition:?}"))?;
    }

    let committed_offset = site.wire().committed_offset()?;
    let expected = site.ledger.committed_offset;
    ensure!(committed_offset == expected, "the group is at offset {committed_offset:?}, not at {expected:?}");
    site.commit()?;

    wait_until_healthy(site)?;
    wait_until_no_entry(site, |name| name.ends_with("-stray"))?;
    check_warnings(site)
}

fn check_log(wire: Wire, partition: Partition, log: &Log) -> Result<()> {
    wait_for_log_start(wire, partition, log.start_offset)?;

    let records = wire.consume(partition, log.start_offset, log.end_offset)?;
    ensure!(records.keys().eq(log.records.keys()), "it has offsets {:?}, not {:?}", records.keys(), log.records.keys());
    for (offset, record) in &records {
        ensure!(*record == log.records[offset], "offset {offset} has another record");
    }
    Ok(())
}

/// Waits until the log starts at `expected`. Retention takes a moment to get there.
pub(super) fn wait_for_log_start(wire: Wire, partition: Partition, expected: i64) -> Result<()> {
    retry(|| {
        let start_offset = wire.log_start_offset(partition)?;
        ensure!(start_offset == expected, "{partition:?} starts at offset {start_offset}, not at {expected}");
        Ok(())
    })
}

/// Waits until `ottla cluster describe` finds no problem. Replicas that are catching up count as one.
pub(super) fn wait_until_healthy(site: &Site) -> Result<()> {
    retry(|| {
        let output = site.cli().run_to_end(&["cluster", "describe", "--json"], b"")?;
        let report: Value = output.stdout.parse().with_context(|| output.stderr.clone())?;
        ensure!(report["problems"].as_array().is_some_and(Vec::is_empty), "problems: {:#}", report["problems"]);
        ensure!(output.code == Some(0), "cluster describe has ended with {:?}: {}", output.code, output.stderr);
        Ok(())
    })
}

/// Waits until no log directory of a running node has an entry with an unwanted name.
pub(super) fn wait_until_no_entry(site: &Site, is_unwanted: impl Fn(&str) -> bool) -> Result<()> {
    retry(|| {
        for directory in site.nodes.values().filter(|node| node.is_up()).flat_map(|node| node.paths()) {
            for entry in fs::read_dir(directory)? {
                let entry = entry?;
                ensure!(!is_unwanted(&entry.file_name().to_string_lossy()), "{} stays", entry.path().display());
            }
        }
        Ok(())
    })
}

fn check_warnings(site: &mut Site) -> Result<()> {
    let mut harmless = [OF_THE_MACHINE, &site.expected_warnings[..]].concat();
    if site.is_replicated() {
        harmless.extend(OF_ABSENT_NODES);
    }

    for (id, node) in &mut site.nodes {
        let log = node.unjudged_log();
        for line in log.lines() {
            let event: Value = line.parse().with_context(|| format!("node {id} has logged {line}"))?;
            let is_alarm = event["level"] == "WARN" || event["level"] == "ERROR";
            // The judge's own topic has a retention that looks like a mistake.
            let is_alarm = is_alarm && !(event["code"] == "config-warning" && event["fields"]["topic"] == FLEETING.0);
            ensure!(!is_alarm || harmless.iter().any(|code| event["code"] == *code), "node {id} has logged {line}");
        }
        node.mark_judged(&log);
    }
    Ok(())
}
