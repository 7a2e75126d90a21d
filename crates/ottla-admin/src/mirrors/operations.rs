//! Carries a [`Call`] to any broker or to all, and has the operations that need little more.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use ottla_client::Retry;
use ottla_metadata::{MirrorError, MirrorSpec};
use ottla_net::timer;
use ottla_protocol::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use ottla_protocol::{ApiKey, tags};

use super::merge::describe;
use super::{Alteration, Call, CallError, CopyState, MirrorDescription, MirrorStatus, MirrorSummary, Plan, Reply};
use crate::admin::Gathered;
use crate::reports::Listing;
use crate::{Admin, Error, Result};

const VERSIONS: RangeInclusive<i16> = 1..=2;

/// The longest wait for a broker's status, which it has in memory.
const STATUS_TIME_MAX: Duration = Duration::from_secs(4);

/// The error for a reply that does not fit its call.
pub(super) const MISMATCH: Error = Error::InvalidResponse(ApiKey::ShareAcknowledge);

/// The statuses of some mirrors, from all brokers that responded.
pub(super) struct Statuses {
    /// The statuses of each mirror, by its name. No list is empty.
    pub(super) mirrors: BTreeMap<String, Vec<MirrorStatus>>,
    /// The number of brokers that responded.
    pub(super) responses: usize,
    pub(super) unresponsive: Vec<i32>,
}

impl Admin {
    /// Runs `call` at any broker, and repeats it while the cluster is unavailable, until the timeout.
    ///
    /// Errors: [`Error::Mirror`] with that of the call; [`Error::MirrorsUnsupported`].
    pub async fn call_mirror(&self, call: Call) -> Result<Reply> {
        let mut retry = Retry::within(self.timeout());
        loop {
            match self.retrying(|| self.attempt_mirror_call(&call)).await? {
                Err(CallError::Unavailable(_)) if retry.pause().await => {}
                result => return Ok(result?),
            }
        }
    }

    /// Says what [`Admin::create_mirror`] would copy, and what would not carry over. It changes nothing.
    pub async fn plan_mirror(&self, name: &str, spec: &MirrorSpec) -> Result<Plan> {
        match self.call_mirror(Call::Plan { name: name.to_owned(), spec: spec.clone() }).await? {
            Reply::Plan(plan) => Ok(*plan),
            _ => Err(MISMATCH),
        }
    }

    /// Creates a mirror and its first topics. It succeeds if the mirror exists with the same `spec`.
    pub async fn create_mirror(&self, name: &str, spec: &MirrorSpec) -> Result<()> {
        self.change_mirror(Call::Create { name: name.to_owned(), spec: spec.clone() }).await
    }

    /// Lists the mirrors, by name.
    pub async fn list_mirrors(&self) -> Result<Listing<MirrorSummary>> {
        let Statuses { mirrors, unresponsive, .. } = self.mirror_statuses(None).await?;
        let items = mirrors.values().filter_map(|statuses| Some(describe(statuses, &[])?.summary)).collect();
        Ok(Listing { items, unresponsive })
    }

    /// Describes a mirror. The lag of the partitions whose leaders do not respond is unknown.
    pub async fn describe_mirror(&self, name: &str) -> Result<MirrorDescription> {
        let statuses = self.mirror_statuses(Some(name)).await?;
        describe(statuses.of(name), &statuses.unresponsive).ok_or_else(|| unknown(name))
    }

    /// The topics that are read-only, each with the name of its mirror. It asks one broker, once.
    pub async fn mirrored_topics(&self) -> Result<BTreeMap<String, String>> {
        let result = timer::timeout(STATUS_TIME_MAX, self.attempt_mirror_call(&Call::Status { name: None })).await;
        let reply = result.map_err(|elapsed| CallError::Unavailable(elapsed.to_string()))??;
        let mut topics = BTreeMap::new();
        for status in statuses_in(reply)? {
            let states = status.topics.iter().map(|it| (&it.name, CopyState::of_topic(it.topic.state)));
            let read_only = states.filter(|(_, state)| *state != CopyState::Promoted);
            topics.extend(read_only.map(|(topic, _)| (topic.to_string(), status.mirror.name.clone())));
        }
        Ok(topics)
    }

    /// Stops copying until [`Admin::resume_mirror`].
    pub async fn pause_mirror(&self, name: &str) -> Result<()> {
        self.change_mirror(Call::Pause { name: name.to_owned() }).await
    }

    /// Changes the selection, the rate or the connections. Topics that stay selected are not copied again.
    pub async fn alter_mirror(&self, name: &str, alteration: Alteration) -> Result<()> {
        self.change_mirror(Call::Alter { name: name.to_owned(), alteration }).await
    }

    /// Copies again. If it `skips_gaps`, each partition that has failed at records that cannot be copied drops its
    /// records here, and begins again at the source's log start.
    pub async fn resume_mirror(&self, name: &str, skips_gaps: bool) -> Result<()> {
        self.change_mirror(Call::Resume { name: name.to_owned(), skips_gaps }).await
    }

    /// Removes a mirror. Its promoted topics stay. It must have no others, unless it `deletes_topics`.
    pub async fn delete_mirror(&self, name: &str, deletes_topics: bool) -> Result<()> {
        // With this check first, a mirror that is unknown later was deleted by an attempt whose response was lost.
        if self.status_at_any(Some(name)).await?.is_empty() {
            return Err(unknown(name));
        }
        match self.change_mirror(Call::Delete { name: name.to_owned(), deletes_topics }).await {
            Err(Error::Mirror(CallError::UnknownMirror(_) | CallError::Rejected(MirrorError::Unknown))) => Ok(()),
            result => result,
        }
    }

    pub(super) async fn change_mirror(&self, call: Call) -> Result<()> {
        match self.call_mirror(call).await? {
            Reply::Done => Ok(()),
            _ => Err(MISMATCH),
        }
    }

    /// Asks all brokers about the mirror `name`, or about all mirrors. At least one has responded.
    pub(super) async fn mirror_statuses(&self, name: Option<&str>) -> Result<Statuses> {
        let request = request_of(&Call::Status { name: name.map(str::to_owned) });
        let read = |response: ShareAcknowledgeResponse| match result_in(&response) {
            // The broker has no mirrors, or cannot tell now.
            Err(_) | Ok(Err(CallError::Unavailable(_))) => Ok(None),
            Ok(result) => statuses_in(result).map(Some),
        };
        let gathered = self.gather_within(self.timeout().min(STATUS_TIME_MAX), VERSIONS, &request, read).await;
        let Gathered { results, unresponsive } = gathered.map_err(explain_unsupported)?;
        let mut responses = Vec::from_iter(results.into_iter().map(|(_, statuses)| statuses));
        if responses.is_empty() {
            // This call has retries, and an error that says why no broker responds.
            responses.push(self.status_at_any(name).await?);
        }
        let mut statuses = Statuses { mirrors: BTreeMap::new(), responses: responses.len(), unresponsive };
        for status in responses.into_iter().flatten() {
            statuses.mirrors.entry(status.mirror.name.clone()).or_default().push(status);
        }
        Ok(statuses)
    }

    async fn status_at_any(&self, name: Option<&str>) -> Result<Vec<MirrorStatus>> {
        match self.call_mirror(Call::Status { name: name.map(str::to_owned) }).await {
            Err(Error::Mirror(error)) => statuses_in(Err(error)),
            reply => statuses_in(Ok(reply?)),
        }
    }

    async fn attempt_mirror_call(&self, call: &Call) -> Result<Result<Reply, CallError>> {
        let broker = self.cluster.any().await?;
        let response =
            broker.call_within(self.timeout().saturating_add(call.extra_time()), VERSIONS, &request_of(call)).await;
        let response = response.map_err(|error| explain_unsupported(error.into()))?;
        let result = result_in(&response)?;
        if matches!(result, Err(CallError::Unavailable(_))) {
            // It may be isolated from the controller.
            broker.demote();
        }
        Ok(result)
    }
}

impl Statuses {
    /// The statuses of one mirror; none if no broker knows it.
    pub(super) fn of(&self, name: &str) -> &[MirrorStatus] {
        self.mirrors.get(name).map_or(&[], Vec::as_slice)
    }
}

pub(super) fn unknown(name: &str) -> Error {
    CallError::UnknownMirror(name.to_owned()).into()
}

fn request_of(call: &Call) -> ShareAcknowledgeRequest {
    let json = serde_json::to_vec(call).expect("texts and numbers are JSON");
    ShareAcknowledgeRequest::default().with_unknown_tagged_field(tags::MIRROR_CALL, json.into())
}

fn result_in(response: &ShareAcknowledgeResponse) -> Result<Result<Reply, CallError>> {
    // A broker without mirrors takes the request for one that lacks a group.
    let json = response.unknown_tagged_fields.get(&tags::MIRROR_CALL).ok_or(Error::MirrorsUnsupported)?;
    serde_json::from_slice(json).map_err(|_| MISMATCH)
}

/// The statuses in the result of [`Call::Status`]; none for an unknown mirror, since the broker may only be behind.
fn statuses_in(result: Result<Reply, CallError>) -> Result<Vec<MirrorStatus>> {
    match result {
        Ok(Reply::Status(statuses)) => Ok(statuses),
        Ok(_) => Err(MISMATCH),
        Err(CallError::UnknownMirror(_)) => Ok(Vec::new()),
        Err(error) => Err(error.into()),
    }
}

fn explain_unsupported(error: Error) -> Error {
    if error.is_unsupported() { Error::MirrorsUnsupported } else { error }
}
