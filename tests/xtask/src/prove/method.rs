//! The ways in which a round of a proof can be run.

use std::ops::Range;
use std::process::Command;

use crate::command::cargo;
use crate::test::tests;
use crate::workspace;

/// The test that runs the cases.
pub(crate) enum Method {
    /// The tests in one file, in the `checked` profile.
    Test { file: &'static str },
    /// One unit test, by its path in its crate, in the same profile.
    Unit { test: &'static str },
    /// The tests in one file of `tests/e2e`, against the release binary. This includes tests that are ignored by default because they take
    /// long.
    RealBinary { file: &'static str },
    /// The same for the tests in one module of such a file, one after the other, so that they can measure times.
    RealBinaryAlone { file: &'static str, module: &'static str },
    /// A target of `tests/fuzz`, which needs cargo-fuzz. A case is one second.
    Fuzz { target: &'static str },
}

impl Method {
    /// True if the proof needs the packages of [`crate::packages`].
    pub(crate) fn needs_clients(&self) -> bool {
        matches!(self, Method::RealBinary { .. } | Method::RealBinaryAlone { .. })
    }

    /// The command that must run before the first round, if there is any.
    pub(crate) fn preparation(&self) -> Option<Command> {
        match self {
            Method::RealBinary { .. } | Method::RealBinaryAlone { .. } => {
                Some(cargo(&["build", "--release", "--package", "ottla"]))
            }
            Method::Test { .. } | Method::Unit { .. } | Method::Fuzz { .. } => None,
        }
    }

    /// The command that runs these cases. Errors: the folder for a fuzz target's corpus cannot be created.
    pub(crate) fn round(&self, cases: Range<u64>) -> std::io::Result<Command> {
        let mut command = match self {
            Method::Test { file } => tests(&["--test", file, "--", "--nocapture"]),
            Method::Unit { test } => tests(&["--lib", test, "--", "--exact", "--nocapture"]),
            Method::RealBinary { file } => tests(&["--test", file, "--", "--nocapture", "--include-ignored"]),
            Method::RealBinaryAlone { file, module } => {
                tests(&["--test", file, "--", module, "--nocapture", "--include-ignored", "--test-threads=1"])
            }
            Method::Fuzz { target } => fuzz(target, cases.end - cases.start)?,
        };
        command.env("PROVE_CASES", format!("{}..{}", cases.start, cases.end));
        command.env("OTTLA_BIN", workspace::target_dir().join("release/ottla"));
        Ok(command)
    }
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
