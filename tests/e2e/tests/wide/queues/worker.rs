//! [`Worker`]: a client program that runs its command `share`, and the events that it prints.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::process::{Child, ExitStatus};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use testkit::{ClientProgram, wait};

use super::support::wall_ns;

/// A process whose output goes to files. Dropping it kills the process; in a failing test, its complaints are printed.
pub(crate) struct Process {
    child: Child,
    stdout: File,
    stderr: File,
}

/// A share consumer.
pub(super) struct Worker {
    pub(super) process: Process,
    started_ns: u64,
}

/// A record that a worker has received.
#[derive(Debug)]
pub(super) struct Received {
    pub(super) partition: u32,
    pub(super) offset: i64,
    pub(super) count: u16,
    pub(super) value: String,
    /// The start of the last poll but one that had records of this partition. The libraries fetch ahead, and Java's may return one response
    /// in two polls.
    pub(super) fetched_after_ns: u64,
    pub(super) at_ns: u64,
}

/// The acknowledgement of a record.
#[derive(Debug)]
pub(super) struct Sent {
    pub(super) partition: u32,
    pub(super) offset: i64,
    pub(super) verb: String,
    pub(super) begun_ns: u64,
    /// The time of its confirmation, if it has one.
    pub(super) confirmed_ns: Option<u64>,
}

impl Process {
    /// Calls `spawn` with the files for standard output and standard error.
    pub(crate) fn start(spawn: impl FnOnce(File, File) -> Result<Child>) -> Result<Process> {
        let (stdout, stderr) = (tempfile::tempfile()?, tempfile::tempfile()?);
        Ok(Process { child: spawn(stdout.try_clone()?, stderr.try_clone()?)?, stdout, stderr })
    }

    pub(crate) fn stdout(&self) -> String {
        whole_lines(&self.stdout)
    }

    pub(crate) fn stderr(&self) -> String {
        whole_lines(&self.stderr)
    }

    pub(super) fn stdout_bytes(&self) -> u64 {
        self.stdout.metadata().expect("the file is open").len()
    }

    /// The exit status, if it has ended.
    pub(crate) fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("it is a child")
    }

    pub(super) fn kill(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("--- standard error of process {}\n{}", self.child.id(), self.stderr());
        }
    }
}

/// The text of a file that another process writes, up to the last newline.
fn whole_lines(file: &File) -> String {
    let mut bytes = vec![0; file.metadata().expect("the file is open").len() as usize];
    file.read_exact_at(&mut bytes, 0).expect("the file only grows");
    bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1));
    String::from_utf8_lossy(&bytes).into_owned()
}

impl Worker {
    /// Starts a member of the group `queue` that reads the topic `queue`. `login` is empty, or an authority, a user and a password.
    pub(super) fn start(program: ClientProgram, bootstrap: &str, queue: &str, login: &[&str]) -> Result<Worker> {
        let arguments = [&["share", bootstrap, queue, queue], login].concat();
        let started_ns = wall_ns();
        Ok(Worker { started_ns, process: Process::start(|stdout, stderr| program.spawn(&arguments, stdout, stderr))? })
    }

    /// Lets it finish its records and leave the group. Errors: it fails, or has failed before.
    pub(super) fn stop(&mut self) -> Result<()> {
        drop(self.process.child.stdin.take());
        let status = wait::for_up_to(wait::TIMEOUT * 3, || self.process.status()).context("the worker does not end")?;
        ensure!(status.success(), "the worker has ended with {status}:\n{}", self.process.stderr());
        Ok(())
    }

    /// All that it has received and sent so far.
    pub(super) fn events(&self) -> (Vec<Received>, Vec<Sent>) {
        let (mut received, mut sent) = (Vec::new(), Vec::<Sent>::new());
        let (mut first_unconfirmed, mut poll_ns) = (0, self.started_ns);
        // For each partition, the starts of the last three polls that had records of it.
        let mut polls = BTreeMap::<u32, [u64; 3]>::new();
        let integer = |value: &Value| value.as_i64().expect("an integer");
        let text = |value: &Value| value.as_str().expect("a string").to_owned();
        for line in self.process.stdout().lines() {
            let event: Value = line.parse().unwrap_or_else(|error| panic!("{error}: {line}"));
            let at_ns = integer(&event["micros"]) as u64 * 1000;
            let rows = |field: &str| event[field].as_array().expect("an array").iter();
            match text(&event["event"]).as_str() {
                "received" => received.extend(rows("records").map(|row| {
                    let (partition, offset, count) =
                        (integer(&row[0]) as u32, integer(&row[1]), integer(&row[2]) as u16);
                    let starts = polls.entry(partition).or_insert([self.started_ns; 3]);
                    if starts[2] != poll_ns {
                        *starts = [starts[1], starts[2], poll_ns];
                    }
                    Received { partition, offset, count, value: text(&row[3]), fetched_after_ns: starts[0], at_ns }
                })),
                "acknowledging" => sent.extend(rows("records").map(|row| Sent {
                    partition: integer(&row[0]) as u32,
                    offset: integer(&row[1]),
                    verb: text(&row[2]),
                    begun_ns: at_ns,
                    confirmed_ns: None,
                })),
                "acknowledged" => {
                    for record in &mut sent[first_unconfirmed..] {
                        let mut results = rows("results").filter(|row| row[0] == record.partition).peekable();
                        record.confirmed_ns =
                            (results.peek().is_some() && results.all(|row| row[1] == "")).then_some(at_ns);
                    }
                    (first_unconfirmed, poll_ns) = (sent.len(), at_ns);
                }
                _ => panic!("an unknown event: {line}"),
            }
        }
        (received, sent)
    }
}
