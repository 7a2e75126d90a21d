//! AlterUserScramCredentials (key 51): sets and removes the credentials of SCRAM users (KIP-554).
//!
//! Version 0. Each user succeeds or fails by itself. Source of the checks and their messages: Kafka `ScramControlManager`. Unlike there,
//! names and salts have a largest length, because they must fit in the messages of a login.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_broker::audit::settle;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::{
    AclOperation, AlterUserScramCredentials, ScramCredential, ScramMechanism, UserScramCredentialRecord,
};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use ottla_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult as UserResult;
use ottla_protocol::messages::{
    AlterUserScramCredentialsRequest as Request, AlterUserScramCredentialsResponse as Response,
};
use ottla_security::audit::{Actor, Change};
use ottla_security::credentials::SaltedPassword;

use crate::api::access::Access;
use crate::api::common::by_topic::{TopicChange, outcomes, valid_changes};
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The length of the longest name, and of the longest salt.
const FIELD_BYTES_MAX: usize = 1024;

impl Handler for Request {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::Alter, refusal);
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: Request) -> Outcome<Response> {
    let changes = read_changes(&request);
    let decision = AlterUserScramCredentials { changes: valid_changes(&changes) };
    let actor = Actor::of(call.connection);
    let attempt = |record| broker.authorization.audit().attempt(&actor, audited(record));
    let attempts: Vec<_> = changes.iter().map(|it| it.change.as_ref().ok().map(attempt)).collect();
    let (broker, memory) = (broker.clone(), call.memory);
    Outcome::later(async move {
        let _memory = memory;
        let decided = if decision.changes.is_empty() {
            Ok(Vec::new())
        } else {
            broker.controller.decide_with_default_timeout(decision).await
        };
        let results = outcomes(changes, decided).zip(attempts).map(|((user, outcome), attempt)| {
            attempt.into_iter().for_each(|attempt| settle(attempt, &outcome));
            result(&user, outcome.err())
        });
        let response = Response::default().with_results(results.collect());
        broker.authorization.audit().written().await;
        response
    })
}

fn refusal(request: &Request, failure: Failure, _: i16) -> Response {
    let deleted = request.deletions.iter().map(|it| &it.name);
    let users = wire::distinct(deleted.chain(request.upsertions.iter().map(|it| &it.name)));
    Response::default().with_results(users.into_iter().map(|user| result(user, Some(failure.clone()))).collect())
}

fn audited(record: &UserScramCredentialRecord) -> Change {
    let (user, mechanism) = (record.name.clone(), record.mechanism.name());
    match record.credential {
        Some(_) => Change::UserAltered { user, mechanism },
        None => Change::UserDeleted { user, mechanism },
    }
}

/// Reads one change for each user. A user that occurs twice is refused, also with two mechanisms.
fn read_changes(request: &Request) -> Vec<TopicChange<String, UserScramCredentialRecord>> {
    let deletions = request.deletions.iter().map(|it| (&it.name, read_deletion(&it.name, it.mechanism)));
    let mut changes = BTreeMap::<_, Result<_, _>>::new();
    for (name, change) in deletions.chain(request.upsertions.iter().map(|it| (&it.name, read_upsertion(it)))) {
        let words = "A user credential cannot be altered twice in the same request";
        let repeated =
            changes.remove(name).map(|first| first.and(Err(Failure::new(ErrorCode::DuplicateResource, words))));
        changes.insert(name, repeated.unwrap_or(change));
    }
    changes.into_iter().map(|(name, change)| TopicChange { topic: name.to_string(), change }).collect()
}

fn read_deletion(name: &str, mechanism: i8) -> Result<UserScramCredentialRecord, Failure> {
    match ScramMechanism::from_code(mechanism) {
        _ if name.is_empty() => Err(Failure::new(ErrorCode::UnacceptableCredential, "Username must not be empty")),
        None => Err(Failure::new(ErrorCode::UnsupportedSaslMechanism, "Unknown SCRAM mechanism")),
        Some(mechanism) => Ok(UserScramCredentialRecord { name: name.to_owned(), mechanism, credential: None }),
    }
}

fn read_upsertion(upsertion: &ScramCredentialUpsertion) -> Result<UserScramCredentialRecord, Failure> {
    let ScramCredentialUpsertion { name, salt, salted_password, .. } = upsertion;
    let record = read_deletion(name, upsertion.mechanism)?;
    let iterations = u32::try_from(upsertion.iterations).unwrap_or(0);
    let faults = [
        (iterations < *ScramCredential::ITERATIONS.start(), "Too few iterations"),
        (iterations > *ScramCredential::ITERATIONS.end(), "Too many iterations"),
        (salt.is_empty() || salted_password.is_empty(), "Salt and password must not be empty"),
        (name.len().max(salt.len()) > FIELD_BYTES_MAX, "Username or salt is too long"),
    ];
    if let Some((_, words)) = faults.into_iter().find(|(has_it, _)| *has_it) {
        return Err(Failure::new(ErrorCode::UnacceptableCredential, words));
    }
    let salted = SaltedPassword {
        mechanism: record.mechanism,
        salt: salt.to_vec(),
        iterations,
        bytes: salted_password.to_vec(),
    };
    Ok(UserScramCredentialRecord { credential: Some(salted.credential()), ..record })
}

fn result(user: &str, failure: Option<Failure>) -> UserResult {
    let Failure { code, message, .. } = failure.unwrap_or_else(|| ErrorCode::None.into());
    UserResult::default()
        .with_user(wire::text(user))
        .with_error_code(code.code())
        .with_error_message(message.map(wire::text))
}
