//! The project's chores, one file for each: `cargo xtask test`, `install`, `soak`, `planted`, `parity`, `bench`, `docs`, `deny`,
//! `image`, `package`.
//!
//! Chores that check something never write to the tree; `docs`, `bench` and `parity record` do. They share `command` (running
//! programs), `harness` (selecting tests), `packages` and `clients` (what the wide tests need), `static_binary` (what is shipped) and
//! `workspace` (paths and files).

use std::process::ExitCode;

// With it, the tests can reuse the dependencies of this build.
use clap::Parser;
use features as _;

mod bench;
mod clients;
mod command;
mod deny;
mod docs;
mod harness;
mod image;
mod install;
mod package;
mod packages;
mod parity;
mod planted;
mod soak;
mod static_binary;
mod test;
mod workspace;

#[derive(Parser)]
#[command(name = "cargo xtask", about = "The project's chores", version)]
enum Chore {
    /// Runs the wide tests, which `cargo test` leaves out: other clients, network namespaces, compose, more seeds
    Test(test::Options),
    /// Installs the Debian packages and the clients that the wide tests need
    Install {
        /// Install what is missing without asking
        #[arg(long)]
        yes: bool,
    },
    /// Runs the tests that are too long for `.ci/run`, then fresh seeds and the fuzzers, and prints one report
    Soak(soak::Options),
    /// Applies known bugs to a copy of the tree, one by one, and fails unless the simulation or a test finds each
    Planted,
    /// Records Apache Kafka's answers to the conversations of tests/parity, or compares Ottla's with them
    Parity(parity::Options),
    /// Measures the release binary beside Apache Kafka, and writes docs/benchmarks.md; `bench limits` checks its limits
    Bench(bench::Options),
    /// Regenerates the settings pages and the tables of APIs, permissions, routes and commands
    Docs,
    /// Checks licences, sources and advisories of the dependencies with cargo-deny
    Deny,
    /// Makes the container image from a static binary, without a base image
    Image(image::Options),
    /// Makes a tarball and a Debian package with a static binary
    Package,
}

fn main() -> ExitCode {
    let outcome = match Chore::parse() {
        Chore::Test(options) => test::run(&options),
        Chore::Install { yes } => install::run(yes),
        Chore::Soak(options) => soak::run(&options),
        Chore::Planted => planted::run(),
        Chore::Parity(options) => parity::run(&options),
        Chore::Bench(options) => bench::run(&options),
        Chore::Docs => docs::run(),
        Chore::Deny => deny::run(),
        Chore::Image(options) => image::run(&options),
        Chore::Package => package::run(),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}
