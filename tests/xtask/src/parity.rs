//! `cargo xtask parity`: plays the conversations of `tests/parity` with Apache Kafka or with Ottla.

use crate::command::{cargo, execute};

/// The options of the chore.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    action: Action,
    /// Only the files whose paths below tests/parity/conversations begin like this, such as `node/fetch` or `tools`
    only: Vec<String>,
}

#[derive(Debug, Clone, clap::ValueEnum)]
enum Action {
    /// Ask Apache Kafka, and write its answers into the conversations
    Record,
    /// Ask Ottla, and compare its answers with the recorded ones
    Replay,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    let tests = match options.action {
        Action::Record => ["--ignored", "recorded::record"],
        Action::Replay => ["--nocapture", "as_with_kafka"],
    };
    let mut command = cargo(&["test", "--package=parity", "--package=e2e", "--test=parity", "--test=wide", "--"]);
    execute(command.args(tests).env("PARITY_ONLY", options.only.join(" ")))
}
