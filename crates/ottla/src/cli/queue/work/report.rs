//! [`Report`]: prints and counts the ends of jobs.

use std::collections::BTreeMap;

use ottla_client::{AcknowledgeType, AcquiredRecord, Rejection};
use serde::Serialize;

use super::environment::job_id;
use super::runner::Verdict;
use crate::cli::terminal::output::{Output, note};

/// The finished jobs of a worker.
pub(super) struct Report<'a> {
    output: &'a Output,
    totals: BTreeMap<Outcome, u64>,
}

/// The end of a job, as far as this worker knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum Outcome {
    Accepted,
    Released,
    Rejected,
    /// The broker has not confirmed the verdict.
    Unconfirmed,
}

/// A line of `--json`.
#[derive(Debug, Serialize)]
struct Finished<'a> {
    topic: &'a str,
    topic_id: String,
    partition: i32,
    offset: i64,
    attempt: u16,
    outcome: Outcome,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

impl<'a> Report<'a> {
    pub(super) fn new(output: &'a Output) -> Report<'a> {
        Report { output, totals: BTreeMap::new() }
    }

    /// Errors: standard output cannot be written.
    pub(super) fn add(
        &mut self,
        job: &AcquiredRecord,
        verdict: Verdict,
        confirmation: Result<(), Rejection>,
    ) -> anyhow::Result<()> {
        let (outcome, error) = match (confirmation, verdict.kind) {
            (Err(rejection), _) => (Outcome::Unconfirmed, Some(rejection.to_string())),
            (Ok(()), AcknowledgeType::Accept) => (Outcome::Accepted, None),
            (Ok(()), AcknowledgeType::Reject) => (Outcome::Rejected, verdict.failure),
            (Ok(()), AcknowledgeType::Release | AcknowledgeType::Renew) => (Outcome::Released, verdict.failure),
        };
        *self.totals.entry(outcome).or_default() += 1;
        let attempt = job.delivery_count;
        if self.output.json {
            let line = Finished {
                topic: &job.topic,
                topic_id: job.topic_id.to_string(),
                partition: job.partition,
                offset: job.record.offset.0,
                attempt,
                outcome,
                error,
            };
            return self.output.show(&line, &"");
        }
        let id = job_id(job);
        let reason = error.unwrap_or_default();
        match outcome {
            Outcome::Accepted => {}
            Outcome::Released => note(format_args!("job {id} failed in attempt {attempt}: {reason}")),
            Outcome::Rejected => note(format_args!("job {id} is rejected in attempt {attempt}: {reason}")),
            Outcome::Unconfirmed => note(format_args!("job {id} has run, but may be delivered again: {reason}")),
        }
        Ok(())
    }

    pub(super) fn print_totals(&self) {
        let count = |outcome| self.totals.get(&outcome).copied().unwrap_or_default();
        let [accepted, released, rejected, unconfirmed] =
            [Outcome::Accepted, Outcome::Released, Outcome::Rejected, Outcome::Unconfirmed].map(count);
        let unconfirmed = if unconfirmed > 0 { format!(", {unconfirmed} unconfirmed") } else { String::new() };
        note(format_args!("stopped: {accepted} accepted, {released} released, {rejected} rejected{unconfirmed}"));
    }
}
