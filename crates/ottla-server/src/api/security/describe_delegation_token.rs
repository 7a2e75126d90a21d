//! DescribeDelegationToken (key 41): lists tokens, with their HMACs (KIP-48).
//!
//! Versions 1 to 3. Version 2 is flexible, and version 3 tells who has asked for each token (KIP-373). As in Kafka, the request's "owners"
//! also select the tokens that they have asked for or may renew.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_base::Principal;
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, DelegationToken};
use ottla_protocol::messages::describe_delegation_token_response::{
    DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
use ottla_protocol::messages::{
    DescribeDelegationTokenRequest as Request, DescribeDelegationTokenResponse as Response,
};
use ottla_security::acl::Resource;
use ottla_security::credentials::TokenKey;

use super::delegation_tokens::{admit, parts};
use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for Request {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: Request) -> Outcome<Response> {
    let key = match admit(broker, &call) {
        Ok(key) => key,
        Err(code) => return Outcome::Done(Response::default().with_error_code(code.code())),
    };
    let owners: Option<BTreeSet<_>> = request
        .owners
        .map(|owners| owners.iter().map(|it| Principal::new(&*it.principal_type, &*it.principal_name)).collect());
    let is_selected =
        |token: &DelegationToken| owners.as_ref().is_none_or(|owners| token.principals().any(|it| owners.contains(it)));
    let image = broker.image();
    let tokens =
        image.credentials.tokens().filter(|token| is_selected(token) && may_see(&call, token) && key.has_signed(token));
    Outcome::Done(Response::default().with_tokens(tokens.map(|token| describe(token, &key, call.version)).collect()))
}

fn may_see(call: &Call<'_>, token: &DelegationToken) -> bool {
    token.principals().any(|principal| principal == call.connection.session.principal())
        || call.rights.allows(AclOperation::Describe, Resource::token(&token.token_id))
        || call.rights.allows(AclOperation::DescribeTokens, Resource::user(&token.owner.to_string()))
}

fn describe(token: &DelegationToken, key: &TokenKey, version: i16) -> DescribedDelegationToken {
    let renewer =
        |(kind, name)| DescribedDelegationTokenRenewer::default().with_principal_type(kind).with_principal_name(name);
    let mut entry = DescribedDelegationToken::default()
        .with_issue_timestamp(token.issued_at.0)
        .with_expiry_timestamp(token.expires_at.0)
        .with_max_timestamp(token.expires_at_max.0)
        .with_token_id(wire::text(&token.token_id))
        .with_hmac(key.hmac(&token.token_id).into())
        .with_renewers(token.renewers.iter().map(parts).map(renewer).collect());
    (entry.principal_type, entry.principal_name) = parts(&token.owner);
    if version >= 3 {
        (entry.token_requester_principal_type, entry.token_requester_principal_name) = parts(&token.requester);
    }
    entry
}
