//! [`Runner`]: runs the command for one job, and writes its result.

use std::env;
use std::ffi::{OsStr, OsString};
use std::future::pending;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use ottla_admin::text::size;
use ottla_base::{Clock as _, SystemClock};
use ottla_client::{AcknowledgeType, AcquiredRecord, ClusterClient, Producer, ProducerOptions, ProducerRecord, Topics};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{Access, FileType, access, stat};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::unix::pipe;
use tokio::signal::unix::{SignalKind, signal};

use super::environment::{PREFIX, job_id, variables};

/// The exit code that rejects a job: `EX_DATAERR` of sysexits(3), "the input data was incorrect".
const REJECT: i32 = 65;

/// The most output of a command that is kept as its result.
const RESULT_BYTES_MAX: u64 = 16 << 20;

/// The header of a result that has the id of its job's topic.
const TOPIC_ID_HEADER: &str = "ottla-job-topic-id";

/// Runs the command.
#[derive(Debug)]
pub(super) struct Runner {
    /// The program and its arguments.
    pub(super) command: Vec<OsString>,
    /// The topic for the commands' output.
    pub(super) results: Option<(Arc<ClusterClient>, String)>,
    /// True if standard output is not free for the commands.
    pub(super) prints_to_stderr: bool,
}

/// The end of an attempt.
#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) kind: AcknowledgeType,
    /// The cause, unless the job is accepted.
    pub(super) failure: Option<String>,
}

/// A command that is killed with all its descendants if it is dropped before its end.
struct Running(Child);

impl Runner {
    /// Errors: the command cannot be started, which is no fault of the job.
    pub(super) async fn run(&self, job: &AcquiredRecord) -> anyhow::Result<Verdict> {
        let context = || format!("run {}", self.command[0].display());
        let mut running = Running(self.command(job).spawn().with_context(context)?);
        let (stdin, stdout) = (running.0.stdin.take(), running.0.stdout.take());
        let ended = async { tokio::try_join!(running.wait(), read_result(stdout)) };
        let (status, output) = tokio::select! {
            biased;
            ended = ended => ended.with_context(context)?,
            error = feed(stdin, job.record.value.as_deref().unwrap_or_default()) => return Err(error).with_context(context),
        };
        let failed = |kind, failure| Verdict { kind, failure: Some(failure) };
        Ok(match status.code() {
            Some(0) => match self.write_result(job, output).await {
                Ok(()) => Verdict { kind: AcknowledgeType::Accept, failure: None },
                Err(error) => failed(AcknowledgeType::Release, format!("its result cannot be written: {error:#}")),
            },
            Some(REJECT) => failed(AcknowledgeType::Reject, format!("exit code {REJECT}")),
            Some(code) => failed(AcknowledgeType::Release, format!("exit code {code}")),
            None => failed(AcknowledgeType::Release, format!("signal {}", status.signal().unwrap_or_default())),
        })
    }

    fn command(&self, job: &AcquiredRecord) -> Command {
        let mut command = Command::new(&self.command[0]);
        // A worker that a job has started must not pass that job's variables on.
        for (name, _) in env::vars_os().filter(|(name, _)| name.as_bytes().starts_with(PREFIX.as_bytes())) {
            command.env_remove(name);
        }
        let stdout = match self.results {
            Some(_) => Stdio::piped(),
            None if self.prints_to_stderr => io::stderr().into(),
            None => Stdio::inherit(),
        };
        // In a process group of its own, the command does not get the terminal's Ctrl-C.
        command.args(&self.command[1..]).envs(variables(job)).stdin(Stdio::piped()).stdout(stdout).process_group(0);
        command
    }

    /// A retry may write the result twice. Compaction removes the first, so the producer need not be idempotent.
    async fn write_result(&self, job: &AcquiredRecord, output: Vec<u8>) -> anyhow::Result<()> {
        let Some((cluster, topic)) = &self.results else { return Ok(()) };
        ensure!(output.len() as u64 <= RESULT_BYTES_MAX, "it has more than {}", size(RESULT_BYTES_MAX));
        // The result would replace that of the job which has the same id in the new topic.
        ensure!(!is_topic_recreated(cluster, job).await?, "the job's topic has been deleted");
        let topic_id = (TOPIC_ID_HEADER.to_owned(), Some(job.topic_id.to_string().into()));
        let record = ProducerRecord {
            id: 0,
            partition: None,
            timestamp: SystemClock::new().wall(),
            key: Some(job_id(job).into()),
            value: Some(output.into()),
            headers: Arc::new([topic_id]),
        };
        let options = ProducerOptions { enable_idempotence: false, ..ProducerOptions::default() };
        let mut report = Producer::new(cluster, topic, options).await?.send(vec![record]).await;
        report.failures.pop().map_or(Ok(()), |failure| Err(failure.error.into()))
    }
}

impl Running {
    async fn wait(&mut self) -> io::Result<ExitStatus> {
        let mut exits = signal(SignalKind::child())?;
        loop {
            if let Some(status) = self.0.try_wait()? {
                return Ok(status);
            }
            exits.recv().await;
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Until the process is waited for, no other can have its id.
        if let Ok(None) = self.0.try_wait() {
            let _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
        }
    }
}

/// Returns true if nobody reads this process's standard output or standard error any more, which commands inherit.
pub(super) fn is_output_closed() -> bool {
    let (stdout, stderr) = (io::stdout(), io::stderr());
    let mut outputs = [PollFd::new(&stdout, PollFlags::empty()), PollFd::new(&stderr, PollFlags::empty())];
    matches!(poll(&mut outputs, Some(&Timespec::default())), Ok(1..))
}

/// Checks that `program` can be run, before a job pays for a misspelt name with an attempt.
pub(super) fn check_program(program: &OsStr) -> anyhow::Result<()> {
    let is_program = |path: &Path| {
        stat(path).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile)
            && access(path, Access::EXEC_OK).is_ok()
    };
    let name = program.display();
    if program.as_bytes().contains(&b'/') {
        ensure!(is_program(program.as_ref()), "{name} is not an executable file");
    } else if let Some(path) = env::var_os("PATH") {
        let is_found = env::split_paths(&path).any(|folder| is_program(&folder.join(program)));
        ensure!(is_found, "{name} is not a program in PATH; for a line of shell, write: sh -c 'LINE'");
    }
    Ok(())
}

/// Returns true if another topic has taken the name of the job's.
async fn is_topic_recreated(cluster: &ClusterClient, job: &AcquiredRecord) -> anyhow::Result<bool> {
    let metadata = cluster.metadata(Topics::Named(&[&job.topic])).await?;
    Ok(metadata.topics.iter().any(|it| !it.topic_id.is_nil() && it.topic_id.into_bytes() != job.topic_id.0.0))
}

/// Writes `data` to the command and closes its input. Returns only if that is impossible: a command need not read its input.
async fn feed(stdin: Option<ChildStdin>, data: &[u8]) -> io::Error {
    match stdin.map(|stdin| pipe::Sender::from_owned_fd(stdin.into())) {
        Some(Ok(mut stdin)) => drop(stdin.write_all(data).await),
        Some(Err(error)) => return error,
        None => {}
    }
    pending().await
}

/// Reads the command's output to its end, and keeps one byte more than a result may have.
async fn read_result(stdout: Option<ChildStdout>) -> io::Result<Vec<u8>> {
    let mut output = Vec::new();
    if let Some(stdout) = stdout {
        let mut stdout = pipe::Receiver::from_owned_fd(stdout.into())?;
        (&mut stdout).take(RESULT_BYTES_MAX + 1).read_to_end(&mut output).await?;
        tokio::io::copy(&mut stdout, &mut tokio::io::sink()).await?;
    }
    Ok(output)
}
