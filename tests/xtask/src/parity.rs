//! `cargo xtask parity`: plays the conversations of `tests/parity` with Apache Kafka or with Ottla.

use crate::command::{cargo, execute};
use crate::test::tests;
use crate::workspace;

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
    let selection = match options.action {
        Action::Record => "--ignored",
        Action::Replay => {
            execute(&mut cargo(&["build", "--profile", "checked", "--workspace", "--bin", "ottla"]))?;
            "as_with_kafka"
        }
    };
    let mut command = tests(&["--test", "parity", "--", "--nocapture", selection]);
    command.env("OTTLA_BIN", workspace::target_dir().join("checked/ottla"));
    execute(command.env("PARITY_ONLY", options.only.join(" ")))
}
