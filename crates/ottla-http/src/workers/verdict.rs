//! The routes that acknowledge one job, and the forms in which workers state their verdicts.

use ottla_client::AcknowledgeType;
use ottla_protocol::job::{AckNote, RELEASE_DELAY_MS_MAX};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::hold::{self, Acknowledgement, Order};
use super::{Lock, Receipt};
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
}

/// An acknowledgement in a take. It has the fields that the route of its verdict has.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Acknowledgement")]
pub(super) struct Entry {
    receipt: String,
    verdict: Verdict,
    /// For an accept.
    result: Option<String>,
    /// For a release or a reject.
    reason: Option<String>,
    /// For a release.
    delay_ms: Option<u64>,
}

#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Verdict {
    Accept,
    Release,
    Reject,
    Renew,
}

/// The job whose acknowledgement is durable.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Acknowledged {
    partition: i32,
    offset: i64,
}

pub(crate) async fn accept(call: Call) -> Result<Acknowledged> {
    let Accept { result } = call.json()?;
    Ok(acknowledge(&call, AcknowledgeType::Accept, note(result, None)?).await?.0)
}

pub(crate) async fn release(call: Call) -> Result<Acknowledged> {
    let Release { reason, delay_ms } = call.json()?;
    Ok(acknowledge(&call, AcknowledgeType::Release, note(reason, delay_ms)?).await?.0)
}

pub(crate) async fn reject(call: Call) -> Result<Acknowledged> {
    let Reject { reason } = call.json()?;
    Ok(acknowledge(&call, AcknowledgeType::Reject, note(reason, None)?).await?.0)
}

pub(crate) async fn renew(call: Call) -> Result<Lock> {
    call.check_no_body()?;
    Ok(acknowledge(&call, AcknowledgeType::Renew, AckNote::default()).await?.1)
}

impl TryFrom<Entry> for Acknowledgement {
    type Error = Error;

    fn try_from(Entry { receipt, verdict, result, reason, delay_ms }: Entry) -> Result<Acknowledgement> {
        let (kind, text) = match (verdict, result, reason, delay_ms) {
            (Verdict::Accept, result, None, None) => (AcknowledgeType::Accept, result),
            (Verdict::Release, None, reason, _) => (AcknowledgeType::Release, reason),
            (Verdict::Reject, None, reason, None) => (AcknowledgeType::Reject, reason),
            (Verdict::Renew, None, None, None) => (AcknowledgeType::Renew, None),
            _ => {
                let message = "result is only for accept, reason for release and reject, and delay_ms for release";
                return Err(Error::invalid(message));
            }
        };
        Ok(Acknowledgement { receipt: receipt.parse()?, kind, note: note(text, delay_ms)? })
    }
}

/// Returns once the leader has confirmed the acknowledgement, with the lock that a renewal has begun.
async fn acknowledge(call: &Call, kind: AcknowledgeType, note: AckNote) -> Result<(Acknowledged, Lock)> {
    // A `dry_run`, or a delay in the wrong place, must not seem to have been obeyed.
    if !call.query_string().is_empty() {
        return Err(Error::invalid("an acknowledgement has no parameters in its URL"));
    }
    let receipt: Receipt = call.param("receipt").parse()?;
    let handle = hold::find(call, receipt)?;
    let (reply, outcome) = oneshot::channel();
    handle.send(Order::Acknowledge(vec![(Acknowledgement { receipt, kind, note }, reply)])).await;
    let lock = outcome.await.map_err(|_| hold::ended(&call.console))??;
    Ok((Acknowledged { partition: receipt.partition, offset: receipt.offset }, lock))
}

fn note(text: Option<String>, delay_ms: Option<u64>) -> Result<AckNote> {
    if delay_ms > Some(RELEASE_DELAY_MS_MAX) {
        return Err(Error::invalid(format_args!("delay_ms must be 0 to {RELEASE_DELAY_MS_MAX}, which is 30 days")));
    }
    Ok(AckNote { text, delay_ms }.bounded())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input;

    fn read(fields: &str) -> Result<AckNote> {
        let entry: Entry = input::from_json(format!(r#"{{"receipt": "1-a-0-7", {fields}}}"#).as_bytes())?;
        Acknowledgement::try_from(entry).map(|it| it.note)
    }

    #[test]
    fn an_entry_has_only_the_fields_of_its_verdict() {
        let note = read(r#""verdict": "release", "reason": "busy", "delay_ms": 2592000000, "result": null"#).unwrap();
        assert_eq!(note, AckNote { text: Some("busy".to_owned()), delay_ms: Some(RELEASE_DELAY_MS_MAX) });
        for wrong in [
            r#""verdict": "accept", "reason": "a""#,
            r#""verdict": "release", "result": "a""#,
            r#""verdict": "release", "delay_ms": 2592000001"#,
            r#""verdict": "release", "delay": 1"#,
            r#""verdict": "reject", "delay_ms": 1"#,
            r#""verdict": "renew", "reason": "a""#,
            r#""verdict": "ack""#,
        ] {
            assert_eq!(read(wrong).unwrap_err().status, 400, "{wrong}");
        }
    }
}
