//! The routes that acknowledge one job, and the forms in which workers state their verdicts.

use std::time::Duration;

use hyper::StatusCode;
use ottla_client::{JobVerdict, Rejection};
use ottla_protocol::ErrorCode;
use ottla_protocol::dead::Keep;
use ottla_protocol::job::{AckNote, NOTE_BYTES_MAX, RELEASE_DELAY_MS_MAX};
use ottla_protocol::worker::{self, VerdictKind, user_hash};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Lock, Receipt, clients, exchange};
use crate::call::Call;
use crate::error::{Error, Result};

/// The optional body of an accept.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Accept {
    /// The job's result. It is truncated to 4,096 bytes.
    result: Option<String>,
}

/// The optional body of a release.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Release {
    /// The cause of the failure. It is truncated to 4,096 bytes.
    reason: Option<String>,
    /// The pause before the next attempt, in place of the backoff: 30 days at most.
    delay_ms: Option<u64>,
}

/// The optional body of a reject.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Reject {
    /// The cause of the failure. It is truncated to 4,096 bytes.
    reason: Option<String>,
    /// The dead jobs of the partition that stay. By default all.
    keep: Option<KeptJobs>,
}

/// The limits on the dead jobs of a partition. Beyond them, the oldest are removed.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct KeptJobs {
    /// The most jobs. With 0, this job is cancelled and gets no letter, and the others stay.
    count: Option<u64>,
    /// The longest time since a job's death.
    age_ms: Option<u64>,
}

/// The optional body of a deferral.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Defer {
    /// The pause before the job is delivered again: 0 by default, 30 days at most.
    delay_ms: Option<u64>,
}

/// The optional body of a renewal.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Renew {
    /// How far the job has come, in at most 4,096 bytes.
    progress: Option<String>,
}

/// An acknowledgement in a take. It has the fields that the route of its verdict has.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Acknowledgement")]
pub(super) struct Entry {
    receipt: String,
    verdict: Verdict,
    /// For an accept.
    result: Option<String>,
    /// For a release or a reject.
    reason: Option<String>,
    /// For a release or a deferral.
    delay_ms: Option<u64>,
    /// For a renewal.
    progress: Option<String>,
    /// For a reject.
    keep: Option<KeptJobs>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Verdict {
    #[default]
    Accept,
    Release,
    Reject,
    Renew,
    Defer,
}

/// A worker's verdict on one delivery.
pub(super) struct Acknowledgement {
    pub(super) group: String,
    pub(super) verdict: JobVerdict,
    /// True if the result is too long to be kept whole.
    pub(super) truncates_result: bool,
}

/// The job whose acknowledgement is durable.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Acknowledged {
    partition: i32,
    offset: i64,
    /// Present if only the beginning of the result is kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    result_truncated: Option<bool>,
}

pub(crate) async fn accept(call: Call) -> Result<Acknowledged> {
    let Accept { result } = call.json()?;
    Ok(acknowledge(&call, Entry { verdict: Verdict::Accept, result, ..Entry::default() }).await?.0)
}

pub(crate) async fn release(call: Call) -> Result<Acknowledged> {
    let Release { reason, delay_ms } = call.json()?;
    Ok(acknowledge(&call, Entry { verdict: Verdict::Release, reason, delay_ms, ..Entry::default() }).await?.0)
}

pub(crate) async fn reject(call: Call) -> Result<Acknowledged> {
    let Reject { reason, keep } = call.json()?;
    Ok(acknowledge(&call, Entry { verdict: Verdict::Reject, reason, keep, ..Entry::default() }).await?.0)
}

pub(crate) async fn defer(call: Call) -> Result<Acknowledged> {
    let Defer { delay_ms } = call.json()?;
    Ok(acknowledge(&call, Entry { verdict: Verdict::Defer, delay_ms, ..Entry::default() }).await?.0)
}

pub(crate) async fn renew(call: Call) -> Result<Lock> {
    let Renew { progress } = call.json()?;
    Ok(acknowledge(&call, Entry { verdict: Verdict::Renew, progress, ..Entry::default() }).await?.1)
}

/// Returns once the leader has confirmed the acknowledgement, with the lock that a renewal has begun.
async fn acknowledge(call: &Call, entry: Entry) -> Result<(Acknowledged, Lock)> {
    // A `dry_run`, or a delay in the wrong place, must not seem to have been obeyed.
    if !call.query_string().is_empty() {
        return Err(Error::invalid("an acknowledgement has no parameters in its URL"));
    }
    let Acknowledgement { group, verdict, truncates_result } =
        Entry { receipt: call.param("receipt").to_owned(), ..entry }.checked(call)?;
    let delivery = verdict.verdict.delivery;

    let client = clients::of(call, &(group, vec![verdict.topic.clone()]));
    let outcome = exchange::spawn(call, client, vec![verdict], None, None).await?.outcomes.remove(0);
    let acknowledged = Acknowledged {
        partition: delivery.partition.0,
        offset: delivery.offset.0,
        result_truncated: truncates_result.then_some(true),
    };
    Ok((acknowledged, lock_of(call, outcome)?))
}

impl Entry {
    /// Errors: the fields do not fit the verdict, or the receipt is not one of the user of `call`.
    pub(super) fn checked(self, call: &Call) -> Result<Acknowledgement> {
        let Receipt { user_hash: user, topic, group, delivery, .. } = self.receipt.parse()?;
        if user != user_hash(call.principal()) {
            return Err(Error::forbidden("the receipt belongs to another user"));
        }

        let truncates_result = self.result.as_ref().is_some_and(|result| result.len() > NOTE_BYTES_MAX);
        let (kind, note) = self.into_note()?;
        Ok(Acknowledgement {
            group,
            verdict: JobVerdict { topic, verdict: worker::Verdict { delivery, kind, note } },
            truncates_result,
        })
    }

    fn into_note(self) -> Result<(VerdictKind, AckNote)> {
        let Entry { verdict, result, reason, delay_ms, progress, keep, .. } = self;
        if keep.is_some() && verdict != Verdict::Reject {
            return Err(Error::invalid("keep is only for reject"));
        }
        let (kind, text) = match (verdict, result, reason, delay_ms, progress) {
            (Verdict::Accept, result, None, None, None) => (VerdictKind::Accept, result),
            (Verdict::Release, None, reason, _, None) => (VerdictKind::Release, reason),
            (Verdict::Reject, None, reason, None, None) => (VerdictKind::Reject, reason),
            (Verdict::Renew, None, None, None, progress) => (VerdictKind::Renew, progress),
            (Verdict::Defer, None, None, _, None) => (VerdictKind::Release, None),
            _ => {
                return Err(Error::invalid(
                    "result is only for accept, reason for release and reject, delay_ms for release and defer, and progress for renew",
                ));
            }
        };
        if delay_ms > Some(RELEASE_DELAY_MS_MAX) {
            return Err(Error::invalid(format_args!("delay_ms must be 0 to {RELEASE_DELAY_MS_MAX}, which is 30 days")));
        }
        if kind == VerdictKind::Renew && text.as_ref().is_some_and(|progress| progress.len() > NOTE_BYTES_MAX) {
            return Err(Error::invalid(format_args!("progress has at most {NOTE_BYTES_MAX} bytes")));
        }
        let keep = keep.map(|KeptJobs { count, age_ms }| Keep { count, age_ms }).unwrap_or_default();
        Ok((kind, AckNote { text, delay_ms, is_deferral: verdict == Verdict::Defer, keep }.bounded()))
    }
}

/// The lock that a verdict with this `outcome` would have begun, or its error.
pub(super) fn lock_of(call: &Call, outcome: Result<Duration, Rejection>) -> Result<Lock> {
    outcome.map(|duration| Lock::from_now(call, duration)).map_err(|rejection| {
        if rejection.code() == Some(ErrorCode::InvalidRecordState) {
            Error::new(StatusCode::CONFLICT, rejection)
        } else if rejection.is_retriable() {
            exchange::in_doubt(rejection)
        } else {
            ottla_admin::Error::from(rejection).into()
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input;

    fn read(fields: &str) -> Result<AckNote> {
        let entry: Entry = input::from_json(format!(r#"{{"receipt": "", {fields}}}"#).as_bytes())?;
        entry.into_note().map(|(_, note)| note)
    }

    #[test]
    fn an_entry_has_only_the_fields_of_its_verdict() {
        let note = read(r#""verdict": "release", "reason": "busy", "delay_ms": 2592000000, "result": null"#).unwrap();
        assert_eq!(
            note,
            AckNote { text: Some("busy".to_owned()), delay_ms: Some(RELEASE_DELAY_MS_MAX), ..AckNote::default() }
        );
        assert!(read(r#""verdict": "defer""#).unwrap().is_deferral);
        for wrong in [
            r#""verdict": "accept", "reason": "a""#,
            r#""verdict": "release", "result": "a""#,
            r#""verdict": "release", "delay_ms": 2592000001"#,
            r#""verdict": "release", "delay": 1"#,
            r#""verdict": "reject", "delay_ms": 1"#,
            r#""verdict": "renew", "reason": "a""#,
            r#""verdict": "defer", "progress": "a""#,
            r#""verdict": "release", "keep": {"count": 1}"#,
            r#""verdict": "ack""#,
        ] {
            assert_eq!(read(wrong).unwrap_err().status, 400, "{wrong}");
        }
    }
}
