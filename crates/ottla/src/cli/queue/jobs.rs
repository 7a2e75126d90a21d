//! The lists of `ottla queue describe --open` and `--dead`.

use ottla_admin::Admin;
use ottla_admin::queues::{DeadJob, JobState, QueueName};
use ottla_admin::records::{Cursor, Part, Record};
use ottla_base::{Clock as _, Offset, SystemClock, Timestamp};
use ottla_records::RecordHeader;
use serde::Serialize;

use super::{advise, between, read_limits, title};
use crate::cli::terminal::output::Output;
use crate::cli::terminal::record_json::RecordJson;
use crate::cli::terminal::table::{Table, or_dash};

/// The most bytes that are read of a letter. The broker's headers follow the key and the job's own headers.
const LETTER_BYTES: usize = 16 << 10;

/// The most letters of a page, which then has room for as much of each.
const PAGE_LETTERS: usize = 100;

/// The most characters of a job's data in a table.
const SHOWN_MAX: usize = 60;

/// A dead job as JSON.
#[derive(Debug, Serialize)]
struct DeadJson<'a> {
    #[serde(flatten)]
    job: &'a DeadJob,
    record: RecordJson<'a>,
    /// True if `record` has only the beginning of the letter.
    truncated: bool,
}

pub(super) async fn show_open(admin: &Admin, name: &QueueName, limit: usize, output: Output) -> anyhow::Result<()> {
    let jobs = admin.open_jobs(name, limit).await?;
    if jobs.is_empty() {
        return output.show(&jobs, &format_args!("{} has no open jobs\n", title(name)));
    }
    let (mut table, now) = (Table::new(["job", "state", "attempts", "time left", "worker"]), SystemClock::new().wall());
    for job in &jobs {
        let state = match job.state {
            JobState::Waiting => "waiting",
            JobState::Active => "active",
            JobState::Retrying => "retrying",
            JobState::Dying => "dying",
        };
        table.row([
            format!("{}:{}:{}", name.topic, job.partition, job.offset),
            state.to_owned(),
            job.attempts.to_string(),
            or_dash(job.until.map(|until| between(now, Timestamp(until)))),
            or_dash(job.member_id.as_ref()),
        ]);
    }
    output.show(&jobs, &table)
}

pub(super) async fn show_dead(admin: &Admin, name: &QueueName, limit: usize, output: Output) -> anyhow::Result<()> {
    let (limits, mut jobs, mut cursor) = (read_limits(), Vec::new(), None);
    while jobs.len() < limit && !cursor.as_ref().is_some_and(Cursor::is_finished) {
        let page = admin.dead_jobs(name, cursor, (limit - jobs.len()).min(PAGE_LETTERS), LETTER_BYTES, &limits).await;
        let page = page.map_err(|error| advise(error, name))?;
        jobs.extend(page.jobs);
        cursor = Some(page.cursor);
    }
    if jobs.is_empty() {
        return output.show(&jobs, &format_args!("{} has no dead jobs\n", title(name)));
    }
    let (mut table, now) =
        (Table::new(["letter", "job", "attempts", "age", "reason", "data"]), SystemClock::new().wall());
    for job in &jobs {
        let place = job.topic.as_ref().zip(job.partition).zip(job.offset);
        table.row([
            job.letter.to_string(),
            or_dash(place.map(|((topic, partition), offset)| printable(&format!("{topic}:{partition}:{offset}")))),
            or_dash(job.attempts),
            between(Timestamp(job.timestamp), now),
            or_dash(job.reason.as_deref().map(printable)),
            or_dash(job.record.value.as_ref().map(beginning)),
        ]);
    }
    let records: Vec<_> = jobs.iter().map(|job| plain(&job.record)).collect();
    let json = |(job, record)| DeadJson { job, record: RecordJson::of(record), truncated: job.record.is_truncated };
    output.show(&Vec::from_iter(jobs.iter().zip(&records).map(json)), &table)
}

fn beginning(data: &Part) -> String {
    let text = String::from_utf8_lossy(&data.bytes);
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => printable(&text[..end]) + "…",
        None => printable(&text),
    }
}

/// Replaces control characters, which would break the table or command the terminal.
fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

fn plain(record: &Record) -> ottla_records::Record {
    let bytes = |part: &Option<Part>| part.as_ref().map(|part| part.bytes.clone());
    let header = |(key, value): &(Part, _)| RecordHeader { key: key.bytes.clone(), value: bytes(value) };
    ottla_records::Record {
        offset: Offset(record.offset),
        timestamp: Timestamp(record.timestamp),
        key: bytes(&record.key),
        value: bytes(&record.value),
        headers: record.headers.iter().map(header).collect(),
    }
}
