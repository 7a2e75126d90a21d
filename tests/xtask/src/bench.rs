//! `cargo xtask bench NAME`: builds the release binary and runs the bench program, which defines the benchmarks and their options.

use crate::command::{cargo, execute};
use crate::workspace;

/// The benchmark and its options.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The benchmark and its options; `--help` lists them
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
    arguments: Vec<String>,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    // Alone, so that it gets no features that only the benchmark needs, and is the binary that `cargo install` makes.
    execute(&mut cargo(&["build", "--release", "--package", "ottla"]))?;
    let mut bench = cargo(&["run", "--quiet", "--release", "--package", "bench", "--"]);
    if std::env::var_os("OTTLA_BIN").is_none() {
        bench.env("OTTLA_BIN", workspace::target_dir().join("release/ottla"));
    }
    execute(bench.args(&options.arguments))
}
