//! Selects tests by their paths. A filter of `cargo test` would match anywhere in a path, and pass if it matches nothing.

use std::process::Command;

use anyhow::{Context as _, ensure};

use crate::command::{cargo, execute, line, output};

/// Builds the tests that `cargo` selects with `arguments`, and returns the command that runs those for whose paths `is_wanted` returns
/// true. Further arguments go to the test harness. Errors: the build fails, or there is no such test.
pub(crate) fn select(arguments: &[&str], is_wanted: impl Fn(&str) -> bool) -> anyhow::Result<Command> {
    execute(cargo(arguments).arg("--no-run"))?;
    let list = output(cargo(arguments).args(["--", "--list"])).context("list the tests")?;
    let paths = list.lines().filter_map(|line| line.strip_suffix(": test"));
    let paths: Vec<&str> = paths.filter(|path| is_wanted(path)).collect();
    let mut tests = cargo(arguments);
    ensure!(!paths.is_empty(), "`{}` has no such test", line(&tests));
    tests.args(["--", "--exact"]).args(paths);
    Ok(tests)
}
