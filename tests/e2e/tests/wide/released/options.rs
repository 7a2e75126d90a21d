//! The facts of the help texts, of `ottla` and of the Kafka tools that it stands in for.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use anyhow::{Result, ensure};
use testkit::binary;

use super::facts::Facts;

/// The names that the binary can be called by.
const PROGRAMS: &[&str] = &[
    "ottla",
    "kafka-acls",
    "kafka-broker-api-versions",
    "kafka-cluster",
    "kafka-configs",
    "kafka-console-consumer",
    "kafka-console-producer",
    "kafka-console-share-consumer",
    "kafka-consumer-groups",
    "kafka-delete-records",
    "kafka-features",
    "kafka-get-offsets",
    "kafka-leader-election",
    "kafka-log-dirs",
    "kafka-metadata-quorum",
    "kafka-reassign-partitions",
    "kafka-server-start",
    "kafka-share-groups",
    "kafka-storage",
    "kafka-topics",
    "kafka-transactions",
];

pub(super) fn add_all(facts: &mut Facts) -> Result<()> {
    PROGRAMS.iter().try_for_each(|program| add_command(facts, program, &[]))
}

/// Adds the options of a command, and of all commands below it.
fn add_command(facts: &mut Facts, program: &str, command: &[&str]) -> Result<()> {
    let output = Command::new(binary()).arg0(program).args(command).arg("-h").output()?;
    ensure!(output.status.success(), "{program} {command:?}: {output:?}");
    let help = String::from_utf8(output.stdout)?;
    facts.add_options(&format!("{program} {}", command.join(" ")), &help);

    let listed = help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    for name in listed.filter_map(|line| line.split_whitespace().next()).filter(|name| *name != "help") {
        add_command(facts, program, &[command, &[name]].concat())?;
    }
    Ok(())
}
