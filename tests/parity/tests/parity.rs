//! Ottla answers as Apache Kafka did, and the comparison notices when it does not.

use anyhow::{Result, ensure};
use parity::Suite;

/// Folders of conversations, each with its number of nodes.
const NODE: (&str, u8) = ("node", 1);
const QUOTA: (&str, u8) = ("quota", 1);
const ACLS: (&str, u8) = ("acls", 1);
const CLUSTER: (&str, u8) = ("cluster", 3);
const TOOLS: (&str, u8) = ("tools", 3);

fn finds_nothing((name, nodes): (&str, u8), action: fn(&Suite) -> Result<String>) -> Result<()> {
    let Some(suite) = Suite::new(name, nodes)?.selected() else { return Ok(()) };
    let findings = action(&suite)?;
    ensure!(findings.is_empty(), "see tests/parity/README.md\n{findings}");
    Ok(())
}

#[test]
fn conversations_with_a_node_go_as_with_kafka() -> Result<()> {
    finds_nothing(NODE, Suite::replay)
}

#[test]
fn a_conversation_beyond_a_quota_goes_as_with_kafka() -> Result<()> {
    finds_nothing(QUOTA, Suite::replay)
}

#[test]
fn conversations_with_an_authorizer_go_as_with_kafka() -> Result<()> {
    finds_nothing(ACLS, Suite::replay)
}

#[test]
fn conversations_with_a_cluster_go_as_with_kafka() -> Result<()> {
    finds_nothing(CLUSTER, Suite::replay)
}

#[test]
fn the_tour_of_the_tools_goes_as_with_kafka() -> Result<()> {
    finds_nothing(TOOLS, Suite::replay)
}

#[test]
fn every_served_version_has_a_conversation() -> Result<()> {
    finds_nothing(NODE, Suite::gaps)
}

#[test]
fn planted_differences_and_gaps_are_found() -> Result<()> {
    let planted = Suite::new("planted", 1)?;
    let findings = planted.replay()?;
    assert!(findings == include_str!("../conversations/planted/expected.out"), "other findings:\n{findings}");
    let gaps = planted.gaps()?;
    assert!(gaps.contains("PushTelemetry 0 has no conversation"), "{gaps}");
    assert!(gaps.contains("Produce 8 has no conversation") && !gaps.contains("Produce 9 "), "{gaps}");
    Ok(())
}

#[test]
#[ignore = "writes to the tree: cargo xtask parity record"]
fn record() -> Result<()> {
    [NODE, QUOTA, ACLS, CLUSTER, TOOLS].into_iter().try_for_each(|folder| finds_nothing(folder, Suite::record))
}
