//! The ways in which a round of a proof can be run.

use std::ops::Range;
use std::process::Command;

use crate::command::cargo;
use crate::{harness, workspace};

/// The build that a proof runs in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Build {
    /// Tests in the `checked` profile, and the release binary.
    Optimised,
    /// The build of `cargo test`, with the debug binary.
    Dev,
}

/// The test that runs the cases.
pub(crate) enum Method {
    /// The random worlds of `tests/sim` whose names begin like this.
    World { name: &'static str },
    /// One unit test, by its path in its package.
    Unit { package: &'static str, test: &'static str },
    /// The tests in one module of `tests/e2e`, against the real binary, ignored ones included. They run one after the other, so that
    /// they can measure times.
    RealBinary { module: &'static str },
    /// Like `RealBinary`, with limits on speed that only the release binary on an idle machine can meet.
    Speed { module: &'static str },
    /// A target of `tests/fuzz`, which needs cargo-fuzz. A case is one second.
    Fuzz { target: &'static str },
}

impl Method {
    /// True if the proof needs the packages of [`crate::packages`].
    pub(crate) fn needs_clients(&self) -> bool {
        matches!(self, Method::RealBinary { .. } | Method::Speed { .. })
    }

    /// True if the proof can run in [`Build::Dev`].
    pub(crate) fn allows_dev(&self) -> bool {
        !matches!(self, Method::Speed { .. } | Method::Fuzz { .. })
    }

    /// The command that must run before the first round, if there is any.
    pub(crate) fn preparation(&self, build: Build) -> Option<Command> {
        match self {
            Method::RealBinary { .. } | Method::Speed { .. } => {
                (build == Build::Optimised).then(|| cargo(&["build", "--release", "--package", "ottla"]))
            }
            // Otherwise a missing cargo-fuzz would be recorded as a failure of the proof.
            Method::Fuzz { .. } => Some(cargo(&["fuzz", "--version"])),
            Method::World { .. } | Method::Unit { .. } => None,
        }
    }

    /// The command that runs these cases. Errors: there is no such test, or the folder for a fuzz target's corpus cannot be created.
    pub(crate) fn round(&self, cases: Range<u64>, build: Build) -> anyhow::Result<Command> {
        let mut command = match self {
            Method::World { name } => tests(build, "sim", "--test=sim", &format!("worlds::fixed_seeds::{name}"))?,
            Method::Unit { package, test } => tests(build, package, "--lib", test)?,
            Method::RealBinary { module } | Method::Speed { module } => {
                tests(build, "e2e", "--test=wide", &format!("{module}::"))?
            }
            Method::Fuzz { target } => fuzz(target, cases.end - cases.start)?,
        };
        command.env("PROVE_CASES", format!("{}..{}", cases.start, cases.end));
        if build == Build::Optimised {
            command.env("OTTLA_BIN", workspace::target_dir().join("release/ottla"));
        }
        Ok(command)
    }
}

/// The command that runs the tests whose paths begin with `prefix`, in a target of `package`.
fn tests(build: Build, package: &str, target: &str, prefix: &str) -> anyhow::Result<Command> {
    let profile = if build == Build::Dev { "test" } else { "checked" };
    let arguments = ["test", "--profile", profile, "--package", package, target];
    let mut tests = harness::select(&arguments, |path| path.starts_with(prefix))?;
    tests.args(["--nocapture", "--include-ignored", "--test-threads=1"]);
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
