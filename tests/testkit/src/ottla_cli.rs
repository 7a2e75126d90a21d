//! [`OttlaCli`]: the binary's command line as a client of a broker.

use std::ffi::OsStr;
use std::io::{Read as _, Write as _};
use std::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};

use crate::binary;

const LIMIT_SECONDS: &str = "60";

/// The command line, for one broker or for commands that need none.
#[derive(Debug, Clone)]
pub struct OttlaCli {
    bootstrap: Option<String>,
}

/// The exit code and output of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandOutput {
    /// The exit code; `None` if a signal ended the command.
    pub code: Option<i32>,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

/// A command that is still running.
#[derive(Debug)]
pub struct RunningCommand {
    child: Child,
}

impl OttlaCli {
    /// The command line for the broker at `bootstrap`.
    pub fn new(bootstrap: impl Into<String>) -> Self {
        Self { bootstrap: Some(bootstrap.into()) }
    }

    /// The command line for commands that need no broker.
    pub fn offline() -> Self {
        Self { bootstrap: None }
    }

    /// Runs a command that must succeed, and returns its standard output. Errors: the command failed; the error contains its standard
    /// error.
    pub fn run<A: AsRef<OsStr>>(&self, arguments: &[A], input: &[u8]) -> Result<String> {
        let ended = self.run_to_end(arguments, input)?;
        ensure!(ended.code == Some(0), "ended with {:?}: {}", ended.code, ended.stderr);
        Ok(ended.stdout)
    }

    /// Runs a command that must fail, and returns its standard error. Errors: it did not exit with 1, or printed nothing there.
    pub fn refusal<A: AsRef<OsStr>>(&self, arguments: &[A], input: &[u8]) -> Result<String> {
        let ended = self.run_to_end(arguments, input)?;
        ensure!(ended.code == Some(1), "ended with {:?}: {}{}", ended.code, ended.stdout, ended.stderr);
        ensure!(!ended.stderr.is_empty(), "failed without a word");
        Ok(ended.stderr)
    }

    /// Runs a command that may succeed or fail.
    pub fn run_to_end<A: AsRef<OsStr>>(&self, arguments: &[A], input: &[u8]) -> Result<CommandOutput> {
        let mut running = self.spawn(arguments)?;
        let mut stdin = running.stdin();
        // A command that ends early does not read all of its input.
        let _ = stdin.write_all(input);
        drop(stdin);
        running.end()
    }

    /// Starts a command without waiting for its end.
    pub fn spawn<A: AsRef<OsStr>>(&self, arguments: &[A]) -> Result<RunningCommand> {
        // The time limit keeps a test from hanging.
        let mut command = Command::new("timeout");
        // What follows `--` belongs to another program.
        let own = arguments.iter().take_while(|argument| argument.as_ref() != "--").count();
        command.args(["--signal=KILL", LIMIT_SECONDS]).arg(binary()).args(&arguments[..own]);
        if let Some(bootstrap) = &self.bootstrap {
            command.args(["--bootstrap-server", bootstrap]);
        }
        command.args(&arguments[own..]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        crate::wait::on_program_started();
        Ok(RunningCommand { child: command.spawn().context("run ottla")? })
    }
}

impl RunningCommand {
    /// Takes the command's standard input. Panics on the second call. Dropping it ends the input.
    pub fn stdin(&mut self) -> ChildStdin {
        self.child.stdin.take().expect("it is taken once")
    }

    /// Takes the command's standard output. Panics on the second call. Dropping it closes the pipe.
    pub fn stdout(&mut self) -> ChildStdout {
        self.child.stdout.take().expect("it is taken once")
    }

    /// Takes the command's standard error. Panics on the second call.
    pub fn stderr(&mut self) -> ChildStderr {
        self.child.stderr.take().expect("it is taken once")
    }

    /// Interrupts the command, as Ctrl-C does.
    pub fn interrupt(&self) -> Result<()> {
        // `timeout` passes the signal on to the command.
        let pid = Pid::from_raw(self.child.id().try_into()?).context("a process has an id")?;
        kill_process(pid, Signal::INT).context("interrupt ottla")
    }

    /// Waits for the command's end. Streams that were taken are empty in the result.
    pub fn end(mut self) -> Result<CommandOutput> {
        drop(self.child.stdin.take());
        let mut stdout = String::new();
        if let Some(mut pipe) = self.child.stdout.take() {
            pipe.read_to_string(&mut stdout).context("read what ottla wrote")?;
        }
        let output = self.child.wait_with_output().context("wait for ottla")?;
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        Ok(CommandOutput { code: output.status.code(), stdout, stderr })
    }
}
