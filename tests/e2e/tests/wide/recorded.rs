//! The parts of `tests/parity` that need Java: Kafka's console tools, and the recording.

use anyhow::Result;
use parity::{Suite, check, check_tool_options, record_protocol, record_tool_options};

#[test]
fn the_tour_of_the_tools_goes_as_with_kafka() -> Result<()> {
    check("tools", Suite::replay)
}

#[test]
fn the_tour_goes_as_with_kafka_with_ottlas_own_tools() -> Result<()> {
    check("tools", Suite::replay_with_own_tools)
}

#[test]
fn the_listed_options_are_those_of_kafkas_tools() -> Result<()> {
    check_tool_options()
}

#[test]
fn all_planted_differences_are_found() -> Result<()> {
    let findings = Suite::new("planted")?.replay()?;
    assert!(
        findings == include_str!("../../../parity/conversations/planted/expected.out"),
        "other findings:\n{findings}"
    );
    Ok(())
}

#[test]
#[ignore = "writes to the tree: cargo xtask parity record"]
fn record() -> Result<()> {
    record_tool_options()?;
    record_protocol()?;
    ["node", "quota", "classic", "acls", "cluster", "tools"]
        .into_iter()
        .try_for_each(|folder| check(folder, Suite::record))
}
