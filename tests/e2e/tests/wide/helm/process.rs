//! Child processes of the chart's tests.

use std::fs;
use std::io::Write as _;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::NamedTempFile;
use testkit::wait;

/// A process in the background. Dropping it kills the process; a failing test prints its log.
pub(super) struct Process {
    name: String,
    child: Child,
    log: NamedTempFile,
}

impl Process {
    pub(super) fn spawn(name: &str, mut command: Command) -> Process {
        let log = NamedTempFile::new().expect("a temporary file");
        let output = || log.as_file().try_clone().expect("a file descriptor");
        let child = command.stdin(Stdio::null()).stdout(output()).stderr(output()).spawn();
        Process { name: name.to_owned(), child: child.unwrap_or_else(|error| panic!("start {name}: {error}")), log }
    }

    /// Sends SIGTERM. Panics unless the process exits successfully within `grace_period`.
    pub(super) fn terminate(self, grace_period: Duration) {
        kill_process(Pid::from_child(&self.child), Signal::TERM).expect("the process is a child");
        self.succeed_within(grace_period);
    }

    /// Panics unless the process exits successfully within `timeout`.
    pub(super) fn succeed_within(mut self, timeout: Duration) {
        let status = wait::for_up_to(timeout, || self.child.try_wait().expect("the process is a child"));
        assert!(status.is_some_and(|status| status.success()), "exit of {}: {status:?}", self.name);
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            let log = fs::read_to_string(&self.log).unwrap_or_default();
            let lines = Vec::from_iter(log.lines());
            eprintln!("--- end of the log of {}\n{}", self.name, lines[lines.len().saturating_sub(40)..].join("\n"));
        }
    }
}

/// Runs `command` with `input`. Returns its standard output, or all its output if it fails.
pub(super) fn run(command: &mut Command, input: &str) -> Result<String, String> {
    let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = piped.spawn().expect("the program is installed");
    // A command that fails early does not read its input.
    let _ = child.stdin.take().expect("the input is piped").write_all(input.as_bytes());
    let output = child.wait_with_output().expect("the process is a child");
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    if output.status.success() { Ok(stdout) } else { Err(stdout + &stderr) }
}
