//! `kafka-server-start.sh`: `ottla start`, for the line after `kafka-storage.sh` in a start script.

use std::ffi::OsString;

use anyhow::ensure;

use crate::cli::start::{self, Start};

/// Start a node.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-server-start", version, mut_arg("file", |file| file.required(true)))]
pub(super) struct ServerStart {
    #[command(flatten)]
    start: Start,
}

pub(super) fn run(line: &[OsString]) -> anyhow::Result<()> {
    ensure!(
        line.iter().all(|word| word != "-daemon"),
        "Kafka's option -daemon is not supported: run the command in the background with &"
    );
    start::run(&super::parse::<ServerStart>(line).start)
}
