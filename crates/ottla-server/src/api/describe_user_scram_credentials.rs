//! DescribeUserScramCredentials (key 50): the users that have SCRAM credentials (KIP-554), of which there are none without authentication.
//!
//! Version 0. It is served because `kafka-configs.sh` cannot describe the quotas of users without it.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_user_scram_credentials_response::DescribeUserScramCredentialsResult as UserResult;
use ottla_protocol::messages::{
    DescribeUserScramCredentialsRequest as Request, DescribeUserScramCredentialsResponse as Response,
};

use super::access::Access;
use super::handler::{Call, HandleFn, Handler, Outcome};
use crate::error::Failure;
use crate::{Broker, wire};

pub(super) struct DescribeUserScramCredentials;

impl Handler for DescribeUserScramCredentials {
    type Request = Request;

    const ACCESS: Access<Request> = Access::Cluster(AclOperation::Describe, refusal);
    const HANDLE: HandleFn<Request> = handle;
}

/// Source of the messages: Kafka `ScramImage.describe`.
fn handle(_: &Arc<Broker>, _: Call<'_>, request: Request) -> Outcome<Response> {
    let mut occurrences = BTreeMap::new();
    request.users.into_iter().flatten().for_each(|user| *occurrences.entry(user.name).or_insert(0) += 1);
    let results = occurrences.into_iter().map(|(user, count)| {
        let (code, words) = match count {
            1 => (ErrorCode::ResourceNotFound, "Attempt to describe a user credential that does not exist"),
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
