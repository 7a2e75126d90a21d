//! Ottla answers as Apache Kafka did, and the comparison notices when it does not.

use anyhow::Result;
use parity::{Suite, check};

#[test]
fn conversations_with_a_node_go_as_with_kafka() -> Result<()> {
    check("node", Suite::replay)
}

#[test]
fn a_conversation_beyond_a_quota_goes_as_with_kafka() -> Result<()> {
    check("quota", Suite::replay)
}

#[test]
fn conversations_without_the_consumer_protocol_go_as_with_kafka() -> Result<()> {
    check("classic", Suite::replay)
}

#[test]
fn conversations_with_an_authorizer_go_as_with_kafka() -> Result<()> {
    check("acls", Suite::replay)
}

#[test]
fn conversations_with_a_cluster_go_as_with_kafka() -> Result<()> {
    check("cluster", Suite::replay)
}

#[test]
fn every_served_version_has_a_conversation() -> Result<()> {
    let gaps = Suite::new("node")?.gaps()?;
    assert!(gaps.is_empty(), "see tests/parity/README.md\n{gaps}");
    Ok(())
}

// A wide test also looks for the differences that are planted in the output of tools.
#[test]
fn planted_differences_in_responses_are_found() -> Result<()> {
    let lines: Vec<&str> = include_str!("../conversations/planted/expected.out").split_inclusive('\n').collect();
    let by_step = lines.chunk_by(|_, next| next.starts_with(' '));
    let expected: String = by_step.filter(|lines| !lines[0].contains(": kafka-")).map(<[&str]>::concat).collect();
    let findings = Suite::new("planted")?.without_tools().replay()?;
    assert!(findings == expected, "other findings:\n{findings}");
    Ok(())
}

#[test]
fn planted_gaps_are_found() -> Result<()> {
    let gaps = Suite::new("planted")?.gaps()?;
    assert!(gaps.contains("PushTelemetry 0 has no conversation"), "{gaps}");
    assert!(gaps.contains("Produce 8 has no conversation") && !gaps.contains("Produce 9 "), "{gaps}");
    Ok(())
}
