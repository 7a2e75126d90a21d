//! `cargo xtask deny`: checks the dependencies against `deny.toml`.
//!
//! It runs nightly and not in `.ci/run`: building cargo-deny takes five minutes, and new advisories come without a change of the tree.

use anyhow::ensure;

use crate::command::{cargo, execute, output};

pub(crate) fn run() -> anyhow::Result<()> {
    let installed = output(&mut cargo(&["deny", "--version"])).is_some();
    ensure!(installed, "cargo-deny is not installed: cargo install --locked cargo-deny");
    execute(&mut cargo(&["deny", "check"]))
}
