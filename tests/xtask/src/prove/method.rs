//! The ways in which a round of a proof can be run.

use std::ops::Range;
use std::process::Command;

use anyhow::{Context as _, ensure};

use crate::command::{cargo, execute, output};
use crate::workspace;

/// The test that runs the cases. Tests are built in the `checked` profile.
pub(crate) enum Method {
    /// The random worlds of `tests/sim` whose names begin like this.
    World { name: &'static str },
    /// One unit test, by its path in its package.
    Unit { package: &'static str, test: &'static str },
    /// The tests in one module of `tests/e2e`, against the release binary, ignored ones included. They run one after the other, so that
    /// they can measure times.
    RealBinary { module: &'static str },
    /// A target of `tests/fuzz`, which needs cargo-fuzz. A case is one second.
    Fuzz { target: &'static str },
}

impl Method {
    /// True if the proof needs the packages of [`crate::packages`].
    pub(crate) fn needs_clients(&self) -> bool {
        matches!(self, Method::RealBinary { .. })
    }

    /// The command that must run before the first round, if there is any.
    pub(crate) fn preparation(&self) -> Option<Command> {
        match self {
            Method::RealBinary { .. } => Some(cargo(&["build", "--release", "--package", "ottla"])),
            Method::World { .. } | Method::Unit { .. } | Method::Fuzz { .. } => None,
        }
    }

    /// The command that runs these cases. Errors: there is no such test, or the folder for a fuzz target's corpus cannot be created.
    pub(crate) fn round(&self, cases: Range<u64>) -> anyhow::Result<Command> {
        let mut command = match self {
            Method::World { name } => tests("sim", "--test=sim", &format!("worlds::fixed_seeds::{name}"))?,
            Method::Unit { package, test } => tests(package, "--lib", test)?,
            Method::RealBinary { module } => tests("e2e", "--test=wide", &format!("{module}::"))?,
            Method::Fuzz { target } => fuzz(target, cases.end - cases.start)?,
        };
        command.env("PROVE_CASES", format!("{}..{}", cases.start, cases.end));
        command.env("OTTLA_BIN", workspace::target_dir().join("release/ottla"));
        Ok(command)
    }
}

/// Builds a target of `package`, and returns the command that runs the tests whose paths begin with `prefix`. A plain filter would match in
/// the middle of a path too, and pass if it matches nothing.
fn tests(package: &str, target: &str, prefix: &str) -> anyhow::Result<Command> {
    let harness = || cargo(&["test", "--profile", "checked", "--package", package, target]);
    execute(harness().arg("--no-run"))?;
    let list = output(harness().args(["--", "--list"])).context("list the tests")?;
    let paths = list.lines().filter_map(|line| line.strip_suffix(": test"));
    let paths: Vec<&str> = paths.filter(|path| path.starts_with(prefix)).collect();
    ensure!(!paths.is_empty(), "{package} has no test {prefix}");
    let mut tests = harness();
    tests.args(["--", "--exact", "--nocapture", "--include-ignored", "--test-threads=1"]).args(paths);
    Ok(tests)
}

/// The command has no limit on single allocations, because the targets limit their allocations themselves.
fn fuzz(target: &str, seconds: u64) -> std::io::Result<Command> {
    let folder = |kind: &str| format!("tests/fuzz/{kind}/{target}");
    workspace::make_folder(&workspace::root().join(folder("corpus")))?;
    let mut command =
        cargo(&["fuzz", "run", "--fuzz-dir", "tests/fuzz", target, &folder("corpus"), &folder("seeds"), "--"]);
    command.args(["-malloc_limit_mb=0", &format!("-max_total_time={seconds}")]);
    // This lets the stable compiler accept the sanitizer's flags.
    command.env("RUSTC_BOOTSTRAP", "1");
    Ok(command)
}
