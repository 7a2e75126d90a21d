//! `cargo xtask test`: all checks that must pass before a change lands.
//!
//! Tests with real clients need Debian packages (`packages`). Without them, the other checks run and the missing packages are named. With
//! `CI=true`, the packages are installed without asking, and to go without them is a failure.

use std::process::Command;

use anyhow::ensure;

use crate::command::{self, execute, now};
use crate::{packages, workspace};

/// The options of the chore.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Install what is missing without asking
    #[arg(long)]
    yes: bool,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    let in_ci = std::env::var("CI").is_ok_and(|value| value == "true");
    let missing = packages::ensure_installed(options.yes || in_ci)?;
    let mut times = Vec::new();
    for (step, mut command) in steps(missing.is_empty()) {
        println!("\n== {step}");
        let started = now();
        execute(&mut command)?;
        times.push((step, started.elapsed()));
    }
    println!();
    for (step, took) in times {
        println!("{:>5} s  {step}", took.as_secs());
    }
    if !missing.is_empty() {
        println!("skipped  real clients: they need {}", missing.join(", "));
    }
    ensure!(!in_ci || missing.is_empty(), "CI may skip nothing");
    Ok(())
}

/// `cargo test` with the profile and the packages of [`steps`], so that other chores compile nothing once more with other features.
pub(crate) fn tests(arguments: &[&str]) -> Command {
    command::cargo(&[&["test", "--profile", "checked", "--workspace"], arguments].concat())
}

/// The steps in their order; those that fail fast come first. A step runs all its tests, so that one run names every failure.
///
/// All of them select the same packages: another selection would have other features, and cargo would compile most crates once more. For
/// the same reason the clients talk to the binary that the tests' profile has built.
fn steps(with_clients: bool) -> Vec<(&'static str, Command)> {
    let scope: &[&str] =
        if with_clients { &["--workspace"] } else { &["--workspace", "--exclude", "e2e", "--exclude", "parity"] };
    let cargo = |subcommand: &str, targets: &[&str]| {
        let mut command = command::cargo(&[&[subcommand, "--profile", "checked"], scope, targets].concat());
        command.env("OTTLA_BIN", workspace::target_dir().join("checked/ottla"));
        command
    };
    vec![
        ("format", command::cargo(&["fmt", "--all", "--check"])),
        ("lint", cargo("clippy", &["--all-targets", "--", "-D", "warnings"])),
        ("unit and crash tests", cargo("test", &["--no-fail-fast", "--lib", "--bins"])),
        ("simulation, tidiness and real clients", cargo("test", &["--no-fail-fast", "--test", "*"])),
    ]
}
