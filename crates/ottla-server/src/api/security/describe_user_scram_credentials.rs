//! DescribeUserScramCredentials (key 50): the users that have SCRAM credentials (KIP-554).
//!
//! Version 0. A request that names no user asks for all. It tells mechanisms and iterations, and neither salts nor keys.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, ScramCredentials};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult as UserResult,
};
use ottla_protocol::messages::{
    DescribeUserScramCredentialsRequest as Request, DescribeUserScramCredentialsResponse as Response,
};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for Request {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::Describe, refusal);
    const HANDLE: HandleFn<Self> = handle;
}

/// Source of the messages: Kafka `ScramImage.describe`.
fn handle(broker: &Arc<Broker>, _: Call<'_>, request: Request) -> Outcome<Response> {
    let mut occurrences = BTreeMap::new();
    request.users.into_iter().flatten().for_each(|user| *occurrences.entry(user.name).or_insert(0) += 1);
    let image = broker.image();
    if occurrences.is_empty() {
        let results = image.credentials.users().map(|(user, credentials)| describe(user, credentials));
        return Outcome::Done(Response::default().with_results(results.collect()));
    }
    let results = occurrences.into_iter().map(|(user, count)| {
        let (code, words) = match (count, image.credentials.user(&user)) {
            (1, Some(credentials)) => return describe(&user, credentials),
            (1, None) => (ErrorCode::ResourceNotFound, "Attempt to describe a user credential that does not exist"),
            _ => (
                ErrorCode::DuplicateResource,
                "Cannot describe SCRAM credentials for the same user twice in a single request",
            ),
        };
        let message = wire::text(format_args!("{words}: {user}"));
        UserResult::default().with_user(user).with_error_code(code.code()).with_error_message(Some(message))
    });
    Outcome::Done(Response::default().with_results(results.collect()))
}

fn refusal(request: &Request, failure: Failure, _: i16) -> Response {
    let (code, message) = (failure.code.code(), failure.message.map(wire::text));
    let result = UserResult::default().with_error_code(code).with_error_message(message.clone());
    let results = vec![result; request.users.as_ref().map_or(0, Vec::len)];
    Response::default().with_error_code(code).with_error_message(message).with_results(results)
}

fn describe(user: &str, credentials: &ScramCredentials) -> UserResult {
    let infos = credentials.iter().map(|(mechanism, credential)| {
        CredentialInfo::default().with_mechanism(mechanism.code()).with_iterations(credential.iterations.cast_signed())
    });
    UserResult::default().with_user(wire::text(user)).with_credential_infos(infos.collect())
}
