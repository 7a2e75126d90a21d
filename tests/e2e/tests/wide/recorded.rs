//! The parts of `tests/parity` that need Java: Kafka's console tools, and the recording.

use anyhow::Result;
use parity::{Suite, check, record_protocol};

#[test]
fn the_tour_of_the_tools_goes_as_with_kafka() -> Result<()> {
    check("tools", Suite::replay)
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
    record_protocol()?;
    ["node", "quota", "acls", "cluster", "tools"].into_iter().try_for_each(|folder| check(folder, Suite::record))
}
