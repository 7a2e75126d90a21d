//! [`Kcat`]: the command-line client over an older librdkafka. `KCAT` names the program if it is not on the path.

use std::ffi::OsString;
use std::io::Write as _;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};

const LIMIT_SECONDS: u32 = 60;

/// kcat for one broker.
#[derive(Debug, Clone)]
pub struct Kcat {
    bootstrap: String,
    settings: Vec<String>,
}

impl Kcat {
    /// kcat for the broker at `bootstrap`.
    pub fn new(bootstrap: impl Into<String>) -> Self {
        Self { bootstrap: bootstrap.into(), settings: Vec::new() }
    }

    /// Adds settings of librdkafka, each as `name=value`.
    #[must_use]
    pub fn with(mut self, settings: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.settings.extend(settings.into_iter().map(Into::into));
        self
    }

    /// The command for a run that the caller attends to. It is killed after `seconds`: kcat waits for a broker without a limit.
    pub fn command(&self, seconds: u32, arguments: &[&str]) -> Command {
        let program = std::env::var_os("KCAT").unwrap_or_else(|| OsString::from("kcat"));
        let mut command = Command::new("timeout");
        command.args(["--signal=KILL", &seconds.to_string()]).arg(program).args(["-b", &self.bootstrap]);
        command.args(self.settings.iter().flat_map(|setting| ["-X", setting])).args(arguments);
        command
    }

    /// Runs kcat with `arguments` and `input`, and returns its standard output. Errors: kcat failed; the error contains its standard error.
    pub fn run(&self, arguments: &[&str], input: &[u8]) -> Result<Vec<u8>> {
        let mut command = self.command(LIMIT_SECONDS, arguments);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        crate::wait::on_program_started();
        let mut child = command.spawn().context("run kcat: is the package installed?")?;
        child.stdin.take().expect("it was asked for").write_all(input).context("give kcat its input")?;
        let output = child.wait_with_output().context("wait for kcat")?;
        let words = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "kcat {}: {}\n{words}", arguments.join(" "), output.status);
        Ok(output.stdout)
    }

    /// Like [`Kcat::run`], for output that is text.
    pub fn run_text(&self, arguments: &[&str], input: &[u8]) -> Result<String> {
        String::from_utf8(self.run(arguments, input)?).context("kcat wrote no UTF-8")
    }
}
