//! Carries a [`Call`] to any broker, with retries.

use std::ops::RangeInclusive;
use std::time::Duration;

use ottla_client::{Retry, Topics};
use ottla_net::timer;
use ottla_protocol::messages::ShareAcknowledgeRequest;
use ottla_protocol::registry::{Call, Deleted, Error, ErrorKind, Reply, Version, VersionSelector, reply_of};

use super::connections::Class;
use super::{FromReply, Result};
use crate::Admin;
use crate::text::with_causes;

const VERSIONS: RangeInclusive<i16> = 1..=2;

/// The longest wait for the addresses of other brokers, after one has failed.
const METADATA_WAIT: Duration = Duration::from_secs(2);

/// The end of one attempt.
enum Attempt {
    Final(Result<Reply>),
    /// The call may be repeated, and may have taken effect.
    Transient(Error),
}

/// The end of all attempts.
struct Outcome {
    result: Result<Reply>,
    /// True if an earlier attempt may have taken effect.
    is_repeated: bool,
}

impl Admin {
    /// Runs `call` at any broker; an in-process client uses its own. Concurrent calls do not wait for each other.
    ///
    /// Errors: those of the call; [`ErrorKind::Unavailable`] if neither it nor a retry succeeds within the timeout;
    /// [`ErrorKind::NotPermitted`] from a broker without a registry.
    pub async fn registry(&self, call: Call) -> Result<Reply> {
        self.registry_within(self.timeout(), call).await
    }

    /// Like [`Admin::registry`], with `time` in place of the timeout.
    pub async fn registry_within(&self, time: Duration, call: Call) -> Result<Reply> {
        let mut retry = Retry::within(time);
        match call {
            Call::IsInUse => match self.repeat(&mut retry, call).await.result {
                Err(error) if error.kind == ErrorKind::NotPermitted => Ok(Reply::IsInUse(false)),
                result => result,
            },
            Call::DeleteSubject { .. }
            | Call::DeleteVersion { .. }
            | Call::DeleteConfig { .. }
            | Call::DeleteMode { .. } => Box::pin(self.delete_once(&mut retry, call)).await,
            _ => self.repeat(&mut retry, call).await.result,
        }
    }

    /// Looks up the target of a deletion first. So a retry deletes no other version than the first attempt, and succeeds
    /// if that attempt has deleted it.
    async fn delete_once(&self, retry: &mut Retry, mut call: Call) -> Result<Reply> {
        let found = self.repeat(retry, look_up_of(&call)).await.result;
        if let Call::DeleteVersion { version: version @ VersionSelector::Latest, .. } = &mut call {
            *version = VersionSelector::Number(Version::from_reply(found.clone()?)?.version);
        }
        let expected = match found {
            Ok(Reply::Version(found)) => Some(Reply::Deleted(vec![found.version])),
            Ok(Reply::Summaries(found)) => Some(Reply::Deleted(found.iter().map(|it| it.version).collect())),
            Ok(setting) => Some(setting),
            Err(error) if error.kind == ErrorKind::Unavailable => return Err(error),
            // The deletion has the more exact error.
            Err(_) => None,
        };
        match self.repeat(retry, call).await {
            Outcome { result: Err(error), is_repeated: true } if is_gone(error.kind) => expected.ok_or(error),
            outcome => outcome.result,
        }
    }

    async fn repeat(&self, retry: &mut Retry, call: Call) -> Outcome {
        let class = Class::of(&call);
        let request = call.into_request();
        // Half of the time is left for another broker, if this one hangs.
        let attempt_max = if self.options.is_in_process { retry.remaining() } else { retry.remaining() / 2 };
        let mut is_repeated = false;
        loop {
            let error = match self.attempt(retry, attempt_max, class, &request).await {
                Attempt::Final(result) => return Outcome { result, is_repeated },
                Attempt::Transient(error) => error,
            };
            if !self.options.is_in_process {
                let metadata = Box::pin(self.cluster.metadata(Topics::None));
                // The next attempt reports the error.
                let _ = timer::timeout(retry.remaining().min(METADATA_WAIT), metadata).await;
            }
            if !retry.pause().await {
                return Outcome { result: Err(error), is_repeated };
            }
            is_repeated = true;
        }
    }

    async fn attempt(
        &self,
        retry: &Retry,
        attempt_max: Duration,
        class: Class,
        request: &ShareAcknowledgeRequest,
    ) -> Attempt {
        let connections = &self.registry_connections;
        let lease = match timer::timeout(retry.remaining(), connections.lease(&self.cluster, class)).await {
            Ok(Ok(lease)) => lease,
            Ok(Err(error)) => return self.on_failed(error.into()),
            Err(_) => return Attempt::Transient(unavailable("timed out waiting for a connection to a broker")),
        };
        let response = match lease.broker.call_within(retry.remaining().min(attempt_max), VERSIONS, request).await {
            Ok(response) => response,
            Err(error) => {
                connections.avoid(lease);
                return self.on_failed(error.into());
            }
        };
        let attempt = match reply_of(&response) {
            Some(Err(error)) if error.kind == ErrorKind::Unavailable => Attempt::Transient(error),
            Some(result) => Attempt::Final(result),
            // Such a broker takes the request for one that lacks a group.
            None => Attempt::Final(Err(no_registry())),
        };
        self.note_success();
        match attempt {
            // The broker may be isolated from the registry's leader.
            Attempt::Transient(_) if !self.options.is_in_process => connections.avoid(lease),
            _ => connections.release(lease),
        }
        attempt
    }

    fn on_failed(&self, cause: crate::Error) -> Attempt {
        if cause.is_unsupported() {
            return Attempt::Final(Err(no_registry()));
        }
        let error = unavailable(&with_causes(&cause));
        if self.is_transient(&cause) { Attempt::Transient(error) } else { Attempt::Final(Err(error)) }
    }
}

/// The call that returns what the deletion `call` would delete.
fn look_up_of(call: &Call) -> Call {
    let deleted = |permanent| if permanent { Deleted::Include } else { Deleted::Exclude };
    match call.clone() {
        Call::DeleteSubject { subject, permanent } => Call::ListVersions { subject, deleted: deleted(permanent) },
        Call::DeleteVersion { subject, version, permanent } => {
            Call::GetVersion { subject, version, deleted: deleted(permanent) }
        }
        Call::DeleteConfig { subject } => Call::GetConfig { subject, inherit: false },
        Call::DeleteMode { subject } => Call::GetMode { subject, inherit: false },
        other => other,
    }
}

/// Returns true if a deletion fails with `kind` when it is repeated.
fn is_gone(kind: ErrorKind) -> bool {
    use ErrorKind::*;
    matches!(
        kind,
        SubjectNotFound | VersionNotFound | SubjectSoftDeleted | VersionSoftDeleted | ConfigNotFound | ModeNotFound
    )
}

pub(super) fn unavailable(cause: &str) -> Error {
    Error::new(ErrorKind::Unavailable, format!("The schema registry is unavailable: {cause}"))
}

fn no_registry() -> Error {
    let message = "The broker has no schema registry: it runs Apache Kafka";
    Error::new(ErrorKind::NotPermitted, message)
}
