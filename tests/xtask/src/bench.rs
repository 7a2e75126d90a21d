//! `cargo xtask bench`: builds the binary of the packages and runs the bench program, which defines the benchmarks and their
//! options. `bench limits` instead runs the wide tests that hold times and memory to limits.

use clap::Parser as _;

use crate::command::{cargo, execute};
use crate::{soak, workspace};

/// Arguments with which the bench program does not run the workspace's binary.
const WITHOUT_BINARY: [&str; 5] = ["--ottla", "--help", "list", "render", "micro"];

/// The benchmark and its options.
#[derive(Debug, clap::Args)]
#[command(disable_help_flag = true)]
pub(crate) struct Options {
    /// The benchmark and its options; `--help` lists them
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    if options.arguments.first().is_some_and(|name| name == "limits") {
        return soak::run_limits(soak::Choice::parse_from(&options.arguments));
    }

    let mut bench = cargo(&["run", "--quiet", "--profile=dist", "--package", "bench", "--"]);
    let mut names = options.arguments.iter().filter_map(|argument| argument.split('=').next());
    if std::env::var_os("OTTLA_BIN").is_none() && !names.any(|name| WITHOUT_BINARY.contains(&name)) {
        // Alone, so that it gets no features that only the benchmark needs.
        execute(&mut cargo(&["build", "--profile=dist", "--package", "ottla"]))?;
        bench.env("OTTLA_BIN", workspace::target_dir().join("dist/ottla"));
    }
    execute(bench.args(&options.arguments))
}
