//! `ottla queue add`.

use std::ffi::OsString;
use std::io::{self, Read as _};
use std::os::unix::ffi::OsStrExt as _;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use bytes::Bytes;
use ottla_admin::Admin;
use ottla_admin::queues::{AddedJob, BackoffType, JobId, JobProducer, NewJob, PlacedJob, QueueName, Uniqueness};
use ottla_admin::text::{counted, size, time};
use ottla_base::{Clock as _, SystemClock, ThreadWorkers, Timestamp, queue_headers};
use serde::Serialize;
use serde::de::IgnoredAny;

use super::advise;
use crate::cli::args::{duration, name_value};
use crate::cli::connect::Connect;
use crate::cli::produce::lines::{Lines, Mode};
use crate::cli::terminal::output::{Output, note, write_to_stdout};
use crate::cli::terminal::table::or_dash;

/// The largest job of `--whole-input`: a record must fit into a request, of `socket.request.max.bytes`.
const INPUT_BYTES_MAX: u64 = 100 << 20;

/// The arguments of `ottla queue add`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Without JOB, each line of standard input that is not empty is a job. Jobs are on disk when the command succeeds.
JSON that spans lines is rejected, unless you add --whole-input or --raw.

Examples:
    ottla queue add mail '{\"to\": \"ann@example.com\"}'
    ottla queue add mail --delay 15m --unique reminder-ann '{\"to\": \"ann@example.com\"}'
    ottla queue add mail --id digest-ann --unique-until end --priority 5 '{\"to\": \"ann@example.com\"}'
    ottla queue add mail --attempts 8 --backoff 1m --backoff-type fixed '{\"to\": \"ann@example.com\"}'
    ls *.png | ottla queue add thumbnails --header size=small --ids
    ottla queue add reports --at 2030-01-31T10:00:00Z --whole-input < report.json"
)]
pub(super) struct Add {
    /// The queue
    #[arg(value_name = "NAME")]
    topic: String,

    /// The data of a job; may be repeated
    #[arg(value_name = "JOB")]
    jobs: Vec<OsString>,

    /// Add all of standard input as one job, byte for byte
    #[arg(long, conflicts_with = "jobs")]
    whole_input: bool,

    /// Keep every byte of a line: carriage returns and byte order marks stay, and UTF-16 is not converted
    #[arg(long)]
    raw: bool,

    /// Deliver after this time, as in 90s, 15m, 2h or 7d
    #[arg(short, long, value_name = "SPAN", allow_hyphen_values = true, value_parser = duration::parse)]
    delay: Option<Duration>,

    /// Deliver at this time, as in 2030-01-31T10:00:00Z or @1893456000000
    #[arg(long, value_name = "TIME", conflicts_with = "delay", value_parser = due_time)]
    at: Option<Timestamp>,

    /// Skip the job if the queue has had this id within the last hour (queue.unique.window.ms)
    #[arg(short, long, value_name = "ID", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    unique: Option<String>,

    /// The id by which `ottla queue job --id` finds the job
    #[arg(long, conflicts_with = "unique", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    id: Option<String>,

    /// Add nothing if the last job with this --id has not reached this point
    #[arg(long, value_name = "POINT", requires = "id")]
    unique_until: Option<UniqueUntil>,

    /// Add nothing if the last job with this --id was added within this time
    #[arg(long, value_name = "SPAN", requires = "id", conflicts_with = "unique_until", value_parser = duration::parse)]
    unique_for: Option<Duration>,

    /// The share group whose jobs keep their ids unique [default: NAME]
    #[arg(short, long, requires = "id")]
    group: Option<String>,

    /// Wait for all jobs with a lower number, from 0 to 255 [default: 0]
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    priority: Option<u8>,

    /// The key, which chooses the partition, and the line in a queue that is ordered by key [default: the id]
    #[arg(short, long)]
    key: Option<String>,

    /// Deliveries of the job before it is dead, from 1 to 1000 [default: the queue's]
    #[arg(
        short,
        long,
        value_name = "NUMBER",
        allow_negative_numbers = true,
        value_parser = clap::value_parser!(u16).range(1..=i64::from(queue_headers::ATTEMPTS_MAX))
    )]
    attempts: Option<u16>,

    /// Pause before the job's second attempt [default: the queue's]
    #[arg(long, value_name = "SPAN", allow_hyphen_values = true, value_parser = duration::parse)]
    backoff: Option<Duration>,

    /// exponential doubles the pause with each further attempt, and fixed does not [default: exponential]
    #[arg(long, value_name = "TYPE")]
    backoff_type: Option<BackoffType>,

    /// A header for every job; may be repeated
    #[arg(short = 'H', long, value_name = "NAME=VALUE", value_parser = name_value::parse)]
    header: Vec<(String, String)>,

    /// Print only the id of each job, one a line
    #[arg(long, conflicts_with = "json")]
    ids: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum UniqueUntil {
    /// It is completed, dead or cancelled
    End,
    /// It is removed, or the queue has forgotten it
    Removal,
}

/// The output of `ottla queue add`.
#[derive(Debug, Serialize)]
struct Added<'a> {
    topic: &'a str,
    added: usize,
    /// Left out for the lines of standard input, which may be without end.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    jobs: Vec<Identified>,
    /// True if the job repeats its unique id. Left out without one, or if the broker has not told.
    #[serde(skip_serializing_if = "Option::is_none")]
    duplicate: Option<bool>,
}

#[derive(Debug, Serialize)]
struct Identified {
    /// Null if the offset is.
    id: Option<JobId>,
    #[serde(flatten)]
    place: AddedJob,
}

pub(super) fn run(add: &Add) -> anyhow::Result<()> {
    let named =
        [("--unique", &add.unique), ("--id", &add.id)].into_iter().find_map(|(flag, id)| Some((flag, id.as_ref()?)));
    if let Some((flag, _)) = named.filter(|_| add.jobs.len() != 1 && !add.whole_input) {
        bail!("{flag} names a single job: give it as one argument, or use --whole-input");
    }
    let mut values: Vec<Bytes> = add.jobs.iter().map(|job| Bytes::copy_from_slice(job.as_bytes())).collect();
    if add.whole_input {
        values.push(whole_input()?);
    }
    add.connect.run(async |admin| {
        let mut producer = admin.job_producer(&add.topic).await.map_err(|error| add.advise(error))?;
        let mut added = Added { topic: &add.topic, added: 0, jobs: Vec::new(), duplicate: None };
        if values.is_empty() {
            let outcome = add.add_lines(admin, &mut producer, &mut added.added).await;
            outcome.map_err(|error| match added.added {
                0 => error,
                count => error.context(format!("added {}, then stopped", counted(count, "job", "jobs"))),
            })?;
        } else {
            let placed = add.add(admin, &mut producer, values).await?;
            added.duplicate = named.and(placed[0].duplicate);
            added.jobs = placed.iter().map(|it| Identified { id: it.place.id(&add.topic), place: it.place }).collect();
            added.added = added.jobs.len();
        }

        let is_taken = add.id.is_some() && added.duplicate == Some(true);
        added.added -= usize::from(is_taken);
        if let Some(id) = add.unique.as_ref().filter(|_| added.duplicate == Some(true)) {
            note(format_args!("warning: workers will skip this job, because it repeats the unique id {id}"));
        }
        let text = match &added.jobs[..] {
            _ if add.ids => String::new(),
            [Identified { id: Some(id), .. }] if is_taken => format!("added nothing: job {id} has this id\n"),
            [Identified { id: Some(id), .. }] => format!("added job {id}\n"),
            _ => format!("added {} to {}\n", counted(added.added, "job", "jobs"), add.topic),
        };
        add.output.show(&added, &text)
    })
}

impl Add {
    async fn add_lines(&self, admin: &Admin, producer: &mut JobProducer<'_>, added: &mut usize) -> anyhow::Result<()> {
        let workers = ThreadWorkers::new(1);
        let mut lines = Lines::read(io::stdin(), if self.raw { Mode::Raw } else { Mode::Text }, &workers);
        while let Some(available) = lines.next().await? {
            let values = Vec::from_iter(available.into_iter().map(|line| line.text).filter(|text| !text.is_empty()));
            if !self.raw && has_spanning_document(&values) {
                bail!(
                    "the input is JSON that spans lines, and each line would be a job: add --whole-input for one job, \
                     or put each on one line with `jq -c`"
                );
            }

            *added += self.add(admin, producer, values).await?.len();
        }
        Ok(())
    }

    async fn add(
        &self,
        admin: &Admin,
        producer: &mut JobProducer<'_>,
        values: Vec<Bytes>,
    ) -> anyhow::Result<Vec<PlacedJob>> {
        let until = self.unique_until.map(|until| match until {
            UniqueUntil::End => Uniqueness::UntilEnd,
            UniqueUntil::Removal => Uniqueness::UntilRemoval,
        });
        let job = NewJob {
            key: self.key.clone().map(Bytes::from),
            value: None,
            headers: self.header.iter().map(|(name, value)| (name.clone(), Some(value.clone().into()))).collect(),
            delay: self.delay,
            due: self.at,
            unique_id: self.unique.clone(),
            id: self.id.clone(),
            uniqueness: until.or(self.unique_for.map(Uniqueness::For)),
            id_free_to: None,
            priority: self.priority,
            attempts: self.attempts,
            backoff: self.backoff,
            backoff_type: self.backoff_type,
        };
        let jobs = values.into_iter().map(|value| NewJob { value: Some(value), ..job.clone() }).collect();
        let now = SystemClock::new().wall();
        let placed = admin.add_unless_taken(&self.queue(), jobs, now, |jobs| producer.add(jobs, now)).await;
        let jobs = placed.map_err(|error| self.advise(error))?;
        if self.ids {
            let lines = String::from_iter(jobs.iter().map(|job| or_dash(job.place.id(&self.topic)) + "\n"));
            // A closed output usually ends a command with success, but here jobs may be left to add.
            write_to_stdout(lines.as_bytes()).map_err(|error| anyhow!("print the ids of added jobs: {error:#}"))?;
        }
        Ok(jobs)
    }

    fn advise(&self, error: ottla_admin::Error) -> anyhow::Error {
        advise(error, &self.queue())
    }

    fn queue(&self) -> QueueName {
        QueueName::new(&self.topic, self.group.as_deref())
    }
}

/// Returns true if one of `lines` begins a JSON object or array that the next ones continue. More lines may follow.
fn has_spanning_document(lines: &[Bytes]) -> bool {
    let text = lines.join(&b'\n');
    let mut rest = &text[..];
    lines.iter().any(|line| {
        let mut documents = serde_json::Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
        rest = rest.get(line.len() + 1..).unwrap_or_default();
        if !matches!(line.trim_ascii_start(), [b'{' | b'[', ..]) {
            return false;
        }

        match documents.next() {
            Some(Err(error)) => error.is_eof() && (!rest.is_empty() || line.trim_ascii().len() == 1),
            _ => documents.byte_offset() > line.len(),
        }
    })
}

fn whole_input() -> anyhow::Result<Bytes> {
    let mut input = Vec::new();
    io::stdin().take(INPUT_BYTES_MAX + 1).read_to_end(&mut input).context("read standard input")?;
    ensure!(input.len() as u64 <= INPUT_BYTES_MAX, "standard input has more than {}", size(INPUT_BYTES_MAX));
    Ok(input.into())
}

/// Other commands read a span as a time ago, which is no use here.
fn due_time(text: &str) -> Result<Timestamp, &'static str> {
    if duration::parse(text).is_ok() {
        return Err("this is a span: use --delay");
    }
    time::parse_absolute(text).ok_or("write a time as in 2030-01-31T10:00:00Z, or @ and the milliseconds since 1970")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_json_that_goes_on_spans_lines() {
        let spans = |text: &'static str| has_spanning_document(&Vec::from_iter(text.lines().map(Bytes::from)));
        for text in ["{", " [\n1\n]", "{\"a\": 1,\n\"b\": 2", " \n{}\n{\n\"a\": 1\n}\n{}"] {
            assert!(spans(text), "{text}");
        }
        for text in ["{}\n[1] ", "[INFO] started", "{\nfoo", "{\"a\":1\n{\"a\":2}", "{}\n{\"a\":", "\"a", ""] {
            assert!(!spans(text), "{text}");
        }
    }
}
