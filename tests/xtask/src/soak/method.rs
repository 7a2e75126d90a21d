//! [`Method`]: builds what a part needs, and the command that runs it.

use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;

use testkit::proof;

use super::Options;
use crate::command::{cargo, execute, output};
use crate::{harness, workspace};

/// The tests of a part. Each `prefix` is the beginning of their paths.
pub(super) enum Method {
    /// Random worlds of `tests/sim`.
    World { prefix: &'static str },
    /// The first seeds of all those worlds.
    FirstSeeds,
    /// Unit tests.
    Unit { package: &'static str, prefix: &'static str },
    /// Wide tests, ignored ones included.
    Wide { prefix: &'static str },
    /// Wide tests that also run an earlier release, which `build` compiles once.
    WithRelease { prefix: &'static str, build: fn() -> anyhow::Result<PathBuf> },
    /// A target of `tests/fuzz`. A case is one second.
    Fuzz { target: &'static str },
}

impl Method {
    /// True if the part needs the packages and clients of the wide tests.
    pub(super) fn needs_clients(&self) -> bool {
        matches!(self, Method::Wide { .. } | Method::WithRelease { .. })
    }

    /// Builds the part, and returns the command that runs it. Errors: a build fails, or there is no such test.
    pub(super) fn prepare(&self, options: &Options) -> anyhow::Result<Command> {
        match self {
            Method::World { prefix } => tests(options, "sim", "--test=sim", &format!("worlds::fixed_seeds::{prefix}")),
            Method::FirstSeeds => tests(options, "sim", "--test=sim", "worlds::first_seeds::"),
            Method::Unit { package, prefix } => tests(options, package, "--lib", prefix),
            Method::Wide { prefix } => wide_tests(options, prefix),
            Method::WithRelease { prefix, build } => {
                println!("Building an earlier release, unless the target directory has it");
                build()?;
                wide_tests(options, prefix)
            }
            Method::Fuzz { target } => fuzzer(target),
        }
    }

    /// Makes the prepared `command` run `cases`.
    pub(super) fn set_cases(&self, command: &mut Command, cases: &Range<u64>) {
        if matches!(self, Method::Fuzz { .. }) {
            command.arg(format!("-max_total_time={}", cases.end - cases.start));
        } else {
            command.env(proof::CASES, format!("{cases:?}"));
        }
    }
}

fn wide_tests(options: &Options, prefix: &str) -> anyhow::Result<Command> {
    let mut command = tests(options, "e2e", "--test=wide", prefix)?;
    if !options.dev {
        let profile = if options.dist { "dist" } else { "release" };
        execute(&mut cargo(&["build", "--profile", profile, "--package", "ottla"]))?;
        command.env("OTTLA_BIN", workspace::target_dir().join(profile).join("ottla"));
    }
    Ok(command)
}

fn tests(options: &Options, package: &str, target: &str, prefix: &str) -> anyhow::Result<Command> {
    let profile = if options.dev { "test" } else { "checked" };
    let arguments = ["test", "--profile", profile, "--package", package, target];
    let mut command = harness::select(&arguments, |path| path.starts_with(prefix))?;

    // One after the other, so that they can measure times.
    command.args(["--nocapture", "--include-ignored", "--test-threads=1"]);
    command.env_remove(proof::CASES);
    command.env(proof::FULL_SIZE, if options.full { "1" } else { "0" });
    command.env(proof::TIME_LIMITS, if options.busy { "0" } else { "1" });
    Ok(command)
}

fn fuzzer(target: &str) -> anyhow::Result<Command> {
    if output(&mut cargo(&["fuzz", "--version"])).is_none() {
        execute(&mut cargo(&["install", "--locked", "cargo-fuzz"]))?;
    }
    execute(&mut cargo_fuzz("build", target))?;

    let corpus = format!("tests/fuzz/corpus/{target}");
    workspace::make_folder(&workspace::root().join(&corpus))?;

    // The targets limit their allocations themselves.
    let mut command = cargo_fuzz("run", target);
    command.args([&corpus, &format!("tests/fuzz/seeds/{target}"), "--", "-malloc_limit_mb=0"]);
    Ok(command)
}

fn cargo_fuzz(verb: &str, target: &str) -> Command {
    let mut command = cargo(&["fuzz", verb, "--fuzz-dir", "tests/fuzz", target]);
    // This lets the stable compiler accept the sanitizer's flags.
    command.env("RUSTC_BOOTSTRAP", "1");
    command
}
