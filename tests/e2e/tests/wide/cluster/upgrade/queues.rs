//! [`Queues`]: two queues that the last release creates, and that the command lines of both versions use.
//!
//! `busy` has a worker of each version throughout. `idle` keeps jobs in each state, and its only worker holds one of them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use tempfile::NamedTempFile;
use testkit::{binary, wait};

/// The program of the workers. A job's name decides its fate, and is its result. The job `held` lasts until the file
/// in its header is gone.
const SCRIPT: &str = r#"
    job=$(cat)
    case $job:$OTTLA_JOB_ATTEMPT in dead*) exit 65;; retried*:1) exit 1;; esac
    while [ -e "$OTTLA_JOB_HEADER_FILE" ]; do sleep 0.2; done
    printf %s "$job"
"#;

const STATES: [&str; 6] = ["waiting", "active", "retrying", "delayed", "dying", "dead"];

/// The ids of two of the delayed jobs of `idle`.
const CANCELLED: &str = "idle:0:5";
const PROMOTED: &str = "idle:0:6";

pub(super) struct Queues {
    old: Cli,
    new: Cli,
    workers: Vec<Child>,
    /// The file of the job `held`, until that job may end.
    hold: Option<NamedTempFile>,
    added: BTreeSet<String>,
}

/// The command line of one version.
struct Cli {
    binary: PathBuf,
    bootstrap: String,
}

impl Queues {
    pub(super) fn start(released: &Path, bootstrap: String) -> Result<Queues> {
        let old = Cli { binary: released.to_owned(), bootstrap: bootstrap.clone() };
        let new = Cli { binary: binary(), bootstrap };
        old.run("queue create idle --backoff 1h")?;
        old.run("queue add idle finished retried dead")?;
        old.run("queue work idle --max-jobs 3")?;
        let hold = NamedTempFile::new()?;
        old.run(&format!("queue add idle held --header file={}", hold.path().display()))?;
        old.run("queue add idle waiting")?;
        old.run("queue add idle cancelled promoted delayed --delay 1h")?;
        // The rate keeps the workers busy while a node restarts.
        old.run("queue create busy --partitions 3 --attempts 10 --backoff 1s --backoff-max 1s --lock 15s --rate 20")?;
        let mut queues = Queues { old, new, workers: Vec::new(), hold: Some(hold), added: BTreeSet::new() };
        for cli in [&queues.old, &queues.new] {
            queues.workers.push(cli.command("queue work busy --concurrency 2 --results results").spawn()?);
        }
        queues.workers.push(queues.old.command("queue work idle --max-jobs 1 --results late").spawn()?);
        queues.check_idle_queue()?;
        Ok(queues)
    }

    /// Adds jobs of each fate to `busy`, with and without a delay.
    pub(super) fn add_jobs(&mut self) -> Result<()> {
        for cli in [&self.old, &self.new] {
            for delay in ["", "--delay 5s"] {
                let first = self.added.len();
                let fates = ["finished", "retried", "dead"].repeat(3).into_iter().zip(first..);
                let jobs: Vec<String> = fates.map(|(fate, number)| format!("{fate}-{number}")).collect();
                cli.run(&format!("queue add busy --key {first} {delay} {}", jobs.join(" ")))?;
                self.added.extend(jobs);
            }
        }
        Ok(())
    }

    pub(super) fn check_idle_queue(&self) -> Result<()> {
        [&self.old, &self.new].iter().try_for_each(|cli| cli.wait_for_counts("idle", &[1, 1, 1, 3, 0, 1]))
    }

    /// Checks that each job of `busy` has a result or a dead letter, and that the open jobs of `idle` can still run.
    pub(super) fn finish(mut self) -> Result<()> {
        self.add_jobs()?;
        self.new.wait_for_counts("busy", &[0; 5])?;
        for worker in &mut self.workers {
            ensure!(worker.try_wait()?.is_none(), "a worker has exited");
        }
        let (dead, finished): (BTreeSet<_>, _) = self.added.iter().cloned().partition(|job| job.starts_with("dead"));
        assert_eq!(self.new.values("results")?, finished);
        assert_eq!(self.new.values("dlq.busy")?, dead);
        self.finish_idle_queue()
    }

    fn finish_idle_queue(&mut self) -> Result<()> {
        self.check_idle_queue()?;
        self.hold = None;
        self.new.run(&format!("queue cancel {CANCELLED}"))?;
        self.new.run(&format!("queue promote {PROMOTED}"))?;
        self.old.run("queue redrive idle --retrying")?;
        self.new.run("queue redrive idle")?;
        self.new.wait_for_counts("idle", &[4, 0, 0, 1, 0, 0])?;
        self.new.run("queue work idle --exit --results late")?;
        assert_eq!(Vec::from_iter(self.new.values("late")?), ["held", "promoted", "retried", "waiting"]);
        Ok(())
    }
}

impl Drop for Queues {
    fn drop(&mut self) {
        for worker in &mut self.workers {
            // It may have exited already.
            let _ = worker.kill();
            let _ = worker.wait();
        }
    }
}

impl Cli {
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(line.split_whitespace()).args(["--bootstrap-server", &self.bootstrap]);
        if line.starts_with("queue work") {
            command.args(["--", "sh", "-c", SCRIPT]);
        }
        command
    }

    fn run(&self, line: &str) -> Result<String> {
        let output = self.command(line).output()?;
        ensure!(output.status.success(), "{} {line}: {output:?}", self.binary.display());
        Ok(String::from_utf8(output.stdout)?)
    }

    fn values(&self, topic: &str) -> Result<BTreeSet<String>> {
        Ok(self.run(&format!("consume {topic} --exit"))?.lines().map(str::to_owned).collect())
    }

    /// Waits until `queue describe` reaches all partitions, and has these numbers of jobs in the first [`STATES`].
    fn wait_for_counts(&self, queue: &str, counts: &[u64]) -> Result<()> {
        let check = || {
            let status: Value = self.run(&format!("queue describe {queue} --json"))?.parse()?;
            let has_counts = STATES.iter().zip(counts).all(|(state, count)| status[state] == *count);
            ensure!(has_counts && status["unavailable_partitions"][0].is_null(), "{status}");
            Ok(())
        };
        let outcome = wait::for_up_to(wait::TIMEOUT * 3, || check().ok()).map_or_else(check, Ok);
        outcome.with_context(|| format!("{} expects {counts:?}", self.binary.display()))
    }
}
