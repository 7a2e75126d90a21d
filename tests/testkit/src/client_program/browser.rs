//! [`Browser`]: the program under `tests/clients/console`, which uses the web console in Chromium.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use super::install::{Program, node};
use crate::binary;

/// Ends a program that hangs. Each of its steps has a deadline of its own, and all of them together take minutes on a slow machine.
const LIMIT_SECONDS: &str = "900";

/// The installed program.
#[derive(Debug)]
pub struct Browser(Program);

impl Browser {
    /// Returns the program, after installing it if necessary.
    pub fn get() -> Result<Self> {
        node("console").map(Self).context("install the browser program")
    }

    /// Runs a command of the program, and returns its standard output. Errors: it failed; the error contains all that it printed.
    pub fn run(&self, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new("timeout");
        // The program closes Chromium on SIGTERM.
        command.args(["--kill-after=10", LIMIT_SECONDS]).arg(&self.0.command).args(&self.0.arguments).args(arguments);
        let output = command.env("OTTLA_BIN", binary()).output().context("run the browser program")?;
        let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        ensure!(output.status.success(), "{}: {}\n{stdout}{stderr}", arguments.join(" "), output.status);
        Ok(stdout.into_owned())
    }
}
