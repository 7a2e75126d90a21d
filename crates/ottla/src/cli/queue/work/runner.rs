//! [`Runner`]: runs the command for one job, and writes its result.

use std::env;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use ottla_admin::text::{size, span};
use ottla_base::{Clock as _, SystemClock};
use ottla_client::{AcknowledgeType, AcquiredRecord, ClusterClient, Producer, ProducerOptions, ProducerRecord, Topics};
use ottla_net::timer;
use ottla_protocol::job::{AckNote, NOTE_BYTES_MAX};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{Access, FileType, access, stat};
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;

use super::environment::{PREFIX, job_id, variables};
use super::process::Running;
use super::stderr::{Relay, Tail};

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
    /// The longest time of an attempt.
    pub(super) timeout: Option<Duration>,
    /// True if standard output is not free for the commands.
    pub(super) prints_to_stderr: bool,
}

/// The end of an attempt.
#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) kind: AcknowledgeType,
    /// The cause, unless the job is accepted.
    pub(super) failure: Option<String>,
    /// The cause with the end of standard error, or the result.
    pub(super) note: AckNote,
    /// True if some of the command's standard error could not be passed on.
    pub(super) has_unsent_output: bool,
}

/// The end of a command.
enum End {
    /// It has ended by itself, with this standard output if that is its result.
    Exited(ExitStatus, Vec<u8>),
    TimedOut(Duration),
}

impl Verdict {
    pub(super) fn failed(kind: AcknowledgeType, failure: String, stderr: &Tail) -> Verdict {
        let delay_ms = stderr.retry_after_ms().filter(|_| kind == AcknowledgeType::Release);
        let note = AckNote { text: Some(stderr.reason(&failure)), delay_ms, ..AckNote::default() };
        Verdict { kind, failure: Some(failure), note, has_unsent_output: stderr.is_unsent }
    }
}

impl Runner {
    /// Errors: the command cannot be started, which is no fault of the job.
    pub(super) async fn run(&self, job: &AcquiredRecord) -> anyhow::Result<Verdict> {
        let (end, stderr) = self.execute(job).await.with_context(|| format!("run {}", self.command[0].display()))?;
        let released = |failure| Verdict::failed(AcknowledgeType::Release, failure, &stderr);
        let (status, output) = match end {
            End::Exited(status, output) => (status, output),
            End::TimedOut(limit) => return Ok(released(format!("timed out after {}", span(limit.as_secs_f64())))),
        };
        Ok(match status.code() {
            Some(0) => {
                let note = result_note(&output);
                let has_unsent_output = stderr.is_unsent;
                match self.write_result(job, output).await {
                    Ok(()) => Verdict { kind: AcknowledgeType::Accept, failure: None, note, has_unsent_output },
                    Err(error) => released(format!("its result cannot be written: {error:#}")),
                }
            }
            Some(REJECT) => Verdict::failed(AcknowledgeType::Reject, format!("exit code {REJECT}"), &stderr),
            Some(code) => released(format!("exit code {code}")),
            None => released(format!("signal {}", status.signal().unwrap_or_default())),
        })
    }

    async fn execute(&self, job: &AcquiredRecord) -> io::Result<(End, Tail)> {
        let input = input_file(job.record.value.as_deref().unwrap_or_default())?;
        let mut running = Running(self.command(job).stdin(input).spawn()?);
        let relay = Relay::start(running.0.stderr.take().expect("standard error is a pipe"))?;
        let end = self.await_end(&mut running).await?;
        Ok((end, relay.finish().await))
    }

    async fn await_end(&self, running: &mut Running) -> io::Result<End> {
        let stdout = running.0.stdout.take();
        let mut stdout = stdout.map(|stdout| pipe::Receiver::from_owned_fd(stdout.into())).transpose()?;
        // The process is waited for last, so that its group can still be signalled while a descendant keeps the output open.
        let exit = async {
            let output = read_result(stdout.as_mut()).await?;
            running.wait().await.map(|status| End::Exited(status, output))
        };
        let Some(limit) = self.timeout else { return exit.await };
        if let Ok(end) = timer::timeout(limit, exit).await {
            return end;
        }
        running.terminate().await;
        Ok(End::TimedOut(limit))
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
        command.stdout(stdout).stderr(Stdio::piped());
        // In a process group of its own, the command does not get the terminal's Ctrl-C.
        command.args(&self.command[1..]).envs(variables(job)).process_group(0);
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

/// Returns true if nobody reads this process's standard output or standard error any more, to which commands print.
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

/// A file without a name that has all of `data`. A pipe would end early, and look complete, if the worker were killed.
fn input_file(data: &[u8]) -> io::Result<OwnedFd> {
    let file = rustix::fs::memfd_create("job", rustix::fs::MemfdFlags::CLOEXEC)?;

    let mut written = 0;
    while written < data.len() {
        written += rustix::io::retry_on_intr(|| rustix::io::pwrite(&file, &data[written..], written as u64))?;
    }
    Ok(file)
}

/// Reads the command's output to its end, and keeps one byte more than a result may have.
async fn read_result(stdout: Option<&mut pipe::Receiver>) -> io::Result<Vec<u8>> {
    let mut output = Vec::new();
    if let Some(stdout) = stdout {
        (&mut *stdout).take(RESULT_BYTES_MAX + 1).read_to_end(&mut output).await?;
        tokio::io::copy(stdout, &mut tokio::io::sink()).await?;
    }
    Ok(output)
}

/// The beginning of `output`. It has a byte more than fits, so that the note is marked as truncated.
fn result_note(output: &[u8]) -> AckNote {
    let text = String::from_utf8_lossy(&output[..output.len().min(NOTE_BYTES_MAX + 1)]);
    AckNote { text: (!text.is_empty()).then(|| text.into_owned()), ..AckNote::default() }
}
