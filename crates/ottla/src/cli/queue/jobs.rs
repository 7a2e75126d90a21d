//! The lists of `ottla queue describe --waiting`, `--delayed`, `--open` and `--dead`.

use std::collections::BTreeSet;

use anyhow::ensure;
use ottla_admin::Admin;
use ottla_admin::queues::{Job, JobId, JobList, JobPage, JobQuery, QueueName};
use ottla_admin::records::{Cursor, Part, Record};
use ottla_admin::text::{first_few, time};
use ottla_base::{Clock as _, Offset, SystemClock, Timestamp};
use ottla_records::RecordHeader;
use serde::{Serialize, Serializer};

use super::{advise, between, printable, read_limits, title};
use crate::cli::terminal::output::{Output, note};
use crate::cli::terminal::record_json::RecordJson;
use crate::cli::terminal::table::{Table, or_dash};

/// The most bytes that are read of a record. In a letter, the broker's headers follow the key and the job's own.
const RECORD_BYTES: usize = 16 << 10;

/// The most jobs of a page, which then has room for as much of each.
const PAGE_JOBS: usize = 100;

/// The most characters of a job's key, data or reason in a table.
const SHOWN_MAX: usize = 60;

/// A job with its record, as JSON.
#[derive(Debug, Serialize)]
pub(super) struct WithRecord<'a, T> {
    #[serde(flatten)]
    job: &'a T,
    /// Null if it is deleted, or the user may not read it.
    #[serde(serialize_with = "record_json")]
    record: Option<&'a Record>,
    /// True if `record` has only its beginning.
    truncated: bool,
}

impl<'a, T> WithRecord<'a, T> {
    pub(super) fn new(job: &'a T, record: Option<&'a Record>) -> WithRecord<'a, T> {
        WithRecord { job, record, truncated: record.is_some_and(|record| record.is_truncated) }
    }
}

pub(super) async fn show_list(
    admin: &Admin,
    name: &QueueName,
    list: JobList,
    limit: usize,
    output: Output,
) -> anyhow::Result<()> {
    let page = read_list(admin, name, list, limit).await.map_err(|error| advise(error, name))?;
    let JobPage { jobs, unavailable_partitions, .. } = page;
    if !unavailable_partitions.is_empty() {
        let partitions = first_few(&unavailable_partitions);
        let gap =
            format!("cannot list the jobs of unavailable partitions ({partitions}): see `ottla cluster describe`");
        // An empty list would say that there are none.
        ensure!(!jobs.is_empty(), gap);
        note(gap);
    }
    if jobs.is_empty() {
        return output.show(&jobs, &format_args!("{} has no {list} jobs\n", title(name)));
    }
    let now = SystemClock::new().wall();
    let table = match list {
        JobList::Waiting | JobList::Completed => waiting_table(&jobs, now),
        JobList::Delayed => delayed_table(&jobs, now),
    };
    output.show(&Vec::from_iter(jobs.iter().map(|job| WithRecord::new(job, job.record.as_ref()))), &table)
}

/// The first `limit` jobs as one page.
async fn read_list(admin: &Admin, name: &QueueName, list: JobList, limit: usize) -> ottla_admin::Result<JobPage> {
    let limits = read_limits();
    let mut jobs = Vec::new();
    let mut unavailable = BTreeSet::new();
    let mut cursor = None;
    loop {
        let limit_of_page = (limit - jobs.len()).min(PAGE_JOBS);
        let query = JobQuery { list, cursor, limit: limit_of_page, record_bytes_max: RECORD_BYTES };
        let page = admin.list_jobs(name, query, &limits).await?;
        jobs.extend(page.jobs);
        unavailable.extend(page.unavailable_partitions);
        cursor = page.cursor;
        if cursor.is_none() || jobs.len() >= limit {
            return Ok(JobPage { jobs, cursor, unavailable_partitions: Vec::from_iter(unavailable) });
        }
    }
}

fn waiting_table(jobs: &[Job], now: Timestamp) -> Table {
    let mut table = Table::new(["job", "attempts", "age", "key", "data"]);
    for job in jobs {
        let age = job.record.as_ref().map(|record| between(Timestamp(record.timestamp), now));
        let [key, data] = key_and_data(job);
        table.row([job.id.to_string(), or_dash(job.attempts), or_dash(age), key, data]);
    }
    table
}

fn delayed_table(jobs: &[Job], now: Timestamp) -> Table {
    let mut table = Table::new(["job", "due", "time left", "key", "data"]);
    for job in jobs {
        let due = job.until.map(Timestamp);
        let left = due.map(|due| between(now, due));
        let [key, data] = key_and_data(job);
        table.row([job.id.to_string(), or_dash(due.map(time::format)), or_dash(left), key, data]);
    }
    table
}

fn key_and_data(job: &Job) -> [String; 2] {
    let parts = job.record.as_ref().map_or([None, None], |record| [record.key.as_ref(), record.value.as_ref()]);
    parts.map(|part| or_dash(part.map(|part| beginning(&part.bytes))))
}

pub(super) async fn show_open(admin: &Admin, name: &QueueName, limit: usize, output: Output) -> anyhow::Result<()> {
    let jobs = admin.open_jobs(name, limit).await?;
    if jobs.is_empty() {
        return output.show(&jobs, &format_args!("{} has no open jobs\n", title(name)));
    }
    let (mut table, now) = (Table::new(["job", "state", "attempts", "time left", "worker"]), SystemClock::new().wall());
    for job in &jobs {
        table.row([
            JobId::new(&name.topic, job.partition, job.offset).to_string(),
            job.state.to_string(),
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
        let page = admin.dead_jobs(name, cursor, (limit - jobs.len()).min(PAGE_JOBS), RECORD_BYTES, &limits).await;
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
            or_dash(job.best_reason().map(gist)),
            or_dash(job.record.value.as_ref().map(|value| beginning(&value.bytes))),
        ]);
    }
    output.show(&Vec::from_iter(jobs.iter().map(|job| WithRecord::new(job, Some(&job.record)))), &table)
}

/// The beginning of a user's text, for a cell of a table.
pub(super) fn beginning(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => printable(&text[..end]) + "…",
        None => printable(&text),
    }
}

/// The first and the last line of a reason. Some languages name the cause before a stack trace, and others after it.
fn gist(reason: &str) -> String {
    let mut lines = reason.lines().map(str::trim).filter(|line| !line.is_empty());
    let ends = [lines.next(), lines.next_back()].into_iter().flatten();
    Vec::from_iter(ends.map(|line| beginning(line.as_bytes()))).join(" … ")
}

fn record_json<S: Serializer>(record: &Option<&Record>, serializer: S) -> Result<S::Ok, S::Error> {
    record.map(plain).as_ref().map(RecordJson::of).serialize(serializer)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_shows_both_ends_of_a_reason_in_one_printable_line() {
        assert_eq!(
            gist("exit code 1: Traceback\n  File x\nKeyError:\x1b'to'\n\n"),
            "exit code 1: Traceback … KeyError: 'to'"
        );
        assert_eq!(gist("timed out"), "timed out");
    }
}
