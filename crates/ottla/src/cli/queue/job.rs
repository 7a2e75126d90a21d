//! `ottla queue job`, `cancel`, `remove` and `promote`: the commands that take the ids of jobs.

use std::time::Duration;

use anyhow::ensure;
use ottla_admin::queues::{self, Job, JobId, JobState, QueueName};
use ottla_admin::records::{Part, Record};
use ottla_admin::text::{counted, size, time};
use ottla_admin::{Admin, Error};
use ottla_base::{Clock as _, SystemClock, Timestamp};

use super::jobs::WithRecord;
use super::{advise, between, printable, read_limits};
use crate::cli::args::duration;
use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::Unprompted;
use crate::cli::terminal::output::{Output, note};

/// The most bytes that are shown of a job's record.
const RECORD_BYTES: usize = 1 << 20;

/// The width of the column with the names of a job's fields.
const LABEL_WIDTH: usize = 10;

/// The arguments of `ottla queue job`.
#[derive(Debug, clap::Args)]
#[command(after_help = "A queue remembers how its latest jobs have ended. An older one is only known to be finished.

Examples:
    ottla queue job mail:0:17
    ottla queue job mail --id digest-ann --wait 5m
    ottla queue job signups:2:40 --group welcome-mail --json")]
pub(super) struct Show {
    /// The job, as TOPIC:PARTITION:OFFSET; with --id, only its topic
    #[arg(value_name = "ID")]
    job: String,

    /// Find the latest job that was added with this --id
    #[arg(long)]
    id: Option<String>,

    /// Wait up to this time until the job has ended, and fail if it has not
    #[arg(long, value_name = "SPAN", value_parser = duration::parse)]
    wait: Option<Duration>,

    #[command(flatten)]
    options: Options,
}

/// The arguments of `ottla queue cancel`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A cancelled job is never delivered to the group. Its record stays in the topic, and other groups keep their jobs.
A job that a worker holds cannot be cancelled.

Example:
    ottla queue cancel mail:0:17 mail:0:18"
)]
pub(super) struct Cancel {
    #[command(flatten)]
    jobs: Jobs,

    #[command(flatten)]
    _yes: Unprompted,
}

/// The arguments of `ottla queue remove`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Cancels a job. One that has ended then counts as cancelled too, which drops its result and frees its id. A dead letter stays.

Example:
    ottla queue remove mail:0:17"
)]
pub(super) struct Remove {
    #[command(flatten)]
    jobs: Jobs,

    #[command(flatten)]
    _yes: Unprompted,
}

/// The arguments of `ottla queue promote`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Ends the delay or the backoff of a job, which then waits for a worker like any other.

Example:
    ottla queue promote mail:0:17")]
pub(super) struct Promote {
    #[command(flatten)]
    jobs: Jobs,
}

/// The arguments that name the jobs to change.
#[derive(Debug, clap::Args)]
struct Jobs {
    /// The jobs, each as TOPIC:PARTITION:OFFSET
    #[arg(value_name = "ID", required = true)]
    ids: Vec<JobId>,

    #[command(flatten)]
    options: Options,
}

#[derive(Debug, clap::Args)]
struct Options {
    /// The share group that reads the topic [default: TOPIC]
    #[arg(short, long)]
    group: Option<String>,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn show(Show { job, id, wait, options }: &Show) -> anyhow::Result<()> {
    let place = id.is_none().then(|| job.parse::<JobId>()).transpose();
    let place = place.unwrap_or_else(|problem| {
        clap::Error::raw(
            clap::error::ErrorKind::ValueValidation,
            format!("invalid value {job:?} for '<ID>': {problem}\n"),
        )
        .exit()
    });
    let name = QueueName::new(place.as_ref().map_or(job, |place| &place.topic), options.group.as_deref());
    let advised = |error| advise(error, &name);

    options.connect.run(async |admin| {
        let place = match place {
            Some(place) => place,
            None => admin.find_job(&name, id.as_deref().unwrap_or_default()).await.map_err(advised)?.id,
        };
        let job = admin.await_job(&name.group, &place, wait.unwrap_or_default()).await.map_err(advised)?;
        let job = admin.with_record(&name.group, job, RECORD_BYTES, &read_limits()).await?;
        options.output.show(&WithRecord::new(&job, job.record.as_ref()), &render(&job, SystemClock::new().wall()))?;
        ensure!(wait.is_none() || job.state.has_ended(), "job {place} has not ended yet");
        Ok(())
    })
}

pub(super) fn remove(remove: &Remove) -> anyhow::Result<()> {
    remove.jobs.change("removed", Admin::remove_job)
}

pub(super) fn cancel(cancel: &Cancel) -> anyhow::Result<()> {
    cancel.jobs.change("cancelled", Admin::cancel_job)
}

pub(super) fn promote(promote: &Promote) -> anyhow::Result<()> {
    promote.jobs.change("promoted", Admin::promote_job)
}

impl Jobs {
    /// Applies `change` to each job. It goes on after a job that cannot be changed, but not after any other failure.
    fn change(
        &self,
        participle: &str,
        change: impl AsyncFn(&Admin, &str, &JobId) -> ottla_admin::Result<Job>,
    ) -> anyhow::Result<()> {
        let Jobs { ids, options } = self;
        options.connect.run(async |admin| {
            let mut changed = Vec::new();
            let mut outcome = Ok(());
            for id in ids {
                let name = options.queue_of(id);
                match change(admin, &name.group, id).await {
                    Ok(job) => changed.push(job),
                    Err(error) if ids.len() > 1 && concerns_one_job(&error) => note(error),
                    Err(error) => {
                        outcome = Err(advise(error, &name));
                        break;
                    }
                }
            }
            let text = String::from_iter(changed.iter().map(|job| format!("{participle} job {}\n", job.id)));
            options.output.show(&changed, &text)?;
            outcome?;
            let left = ids.len() - changed.len();
            ensure!(left == 0, "{} not {participle}", counted(left, "job was", "jobs were"));
            Ok(())
        })
    }
}

impl Options {
    fn queue_of(&self, id: &JobId) -> QueueName {
        QueueName::new(&id.topic, self.group.as_deref())
    }
}

fn concerns_one_job(error: &Error) -> bool {
    use queues::Error::{NotCancellable, NotPromotable, UnknownJob};
    matches!(
        error,
        Error::UnknownPartition { .. } | Error::Queue(UnknownJob(_) | NotCancellable { .. } | NotPromotable { .. })
    )
}

fn render(job: &Job, now: Timestamp) -> String {
    let until = job.until.map(Timestamp).map(|until| format!("{} (in {})", time::format(until), between(now, until)));
    let until_label = if job.state == JobState::Active { "lock ends" } else { "due" };
    let mut fields = vec![
        ("attempts", job.attempts.map(|attempts| attempts.to_string())),
        (until_label, until),
        ("worker", job.worker.clone()),
        ("progress", job.progress.clone()),
        ("reason", job.reason.clone()),
        ("result", job.result.clone()),
        ("letter", job.letter.map(|letter| letter.to_string())),
        ("warning", job.result_truncated.then(|| "the result is truncated".to_owned())),
    ];
    match &job.record {
        Some(record) => fields.extend(record_fields(record)),
        None => fields.push(("record", Some("deleted, or you may not read it".to_owned()))),
    }
    let lines = fields.into_iter().filter_map(|(label, value)| Some(field(label, &value?)));
    format!("job {}: {}\n{}", job.id, job.state, String::from_iter(lines))
}

fn record_fields(record: &Record) -> Vec<(&'static str, Option<String>)> {
    let header = |(key, value): &(Part, Option<Part>)| {
        ("header", Some(format!("{}={}", text(key), value.as_ref().map(text).unwrap_or_default())))
    };
    let mut fields =
        vec![("added", Some(time::format(Timestamp(record.timestamp)))), ("key", record.key.as_ref().map(text))];
    fields.extend(record.headers.iter().map(header));
    fields.extend([("data", record.value.as_ref().map(text)), ("record", record.fault.clone())]);
    fields
}

fn text(part: &Part) -> String {
    let text = String::from_utf8_lossy(&part.bytes);
    if part.is_truncated() { format!("{text}… ({} in all)", size(part.len as u64)) } else { text.into_owned() }
}

/// One field. Its further lines are indented, so that none of them can pass for another field.
fn field(label: &str, value: &str) -> String {
    let indent = format!("\n{:LABEL_WIDTH$} ", "");
    let lines = Vec::from_iter(value.trim_end().lines().map(printable));
    format!("{label:LABEL_WIDTH$} {}\n", lines.join(&indent))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_keeps_its_lines_and_loses_its_control_characters() {
        let job = Job {
            id: JobId::new("mail", 0, 17),
            state: JobState::Retrying,
            attempts: Some(2),
            until: Some(90_000),
            worker: None,
            reason: Some("exit code 1\r\n\x1b[2Jno route\n".to_owned()),
            result: None,
            result_truncated: false,
            progress: None,
            letter: None,
            record: None,
        };
        let expected = "\
job mail:0:17: retrying
attempts   2
due        1970-01-01T00:01:30.000Z (in 30s)
reason     exit code 1
            [2Jno route
record     deleted, or you may not read it
";
        assert_eq!(render(&job, Timestamp(60_000)), expected);
    }
}
