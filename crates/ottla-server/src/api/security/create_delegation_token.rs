//! CreateDelegationToken (key 38): creates a token with which a client acts as its owner (KIP-48).
//!
//! Versions 1 to 3. Version 2 is flexible, and version 3 can name another owner than the client (KIP-373).

use std::sync::Arc;

use ottla_base::{Lane, Principal, Timestamp, Uuid};
use ottla_broker::audit::settle;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, CreateDelegationToken, DelegationToken, ScramCredentials};
use ottla_net::offload;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{CreateDelegationTokenRequest as Request, CreateDelegationTokenResponse as Response};
use ottla_security::acl::Resource;
use ottla_security::audit::{Actor, Change};
use ottla_security::credentials::{fingerprint, token_credentials};

use super::delegation_tokens::{admit, after, granted_ms, parts};
use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The largest number of renewers of a token.
const RENEWERS_MAX: usize = 32;

/// The largest length of all principals of a token together.
const PRINCIPALS_BYTES_MAX: usize = 2048;

impl Handler for Request {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: Request) -> Outcome<Response> {
    let requester = call.connection.session.principal();
    let owner = match request.owner_principal_name.as_deref() {
        None | Some("") => requester.clone(),
        Some(name) => Principal::new(request.owner_principal_type.as_deref().unwrap_or_default(), name),
    };
    let mut response = Response::default();
    (response.principal_type, response.principal_name) = parts(&owner);
    if call.version >= 3 {
        (response.token_requester_principal_type, response.token_requester_principal_name) = parts(requester);
    }
    let (token, hmac) = match draft(broker, &call, owner, &request) {
        Ok(draft) => draft,
        Err(code) => return Outcome::Done(refusal(response, code)),
    };
    let change = Change::TokenCreated { token_id: token.token_id.clone(), owner: token.owner.to_string() };
    let (attempt, broker) = (broker.authorization.audit().attempt(&Actor::of(call.connection), change), broker.clone());
    // A connection has one password salted at a time.
    Outcome::LaterAlone(Box::pin(async move {
        let outcome = store(&broker, token.clone(), hmac.clone()).await;
        settle(attempt, &outcome);
        broker.authorization.audit().written().await;
        match outcome {
            Ok(()) => response
                .with_issue_timestamp_ms(token.issued_at.0)
                .with_expiry_timestamp_ms(token.expires_at.0)
                .with_max_timestamp_ms(token.expires_at_max.0)
                .with_token_id(wire::text(token.token_id))
                .with_hmac(hmac.into()),
            Err(failure) => refusal(response, failure.code),
        }
    }))
}

/// Checks the request. Returns the token, which has no credentials yet, and its HMAC.
fn draft(
    broker: &Broker,
    call: &Call<'_>,
    owner: Principal,
    request: &Request,
) -> Result<(DelegationToken, Vec<u8>), ErrorCode> {
    let (key, requester) = (admit(broker, call)?, call.connection.session.principal().clone());
    if owner != requester {
        call.rights.check(AclOperation::CreateTokens, Resource::user(&owner.to_string()))?;
    }
    let renewers = request.renewers.iter().map(|it| Principal::new(&*it.principal_type, &*it.principal_name));
    let renewers: Vec<_> = renewers.take(RENEWERS_MAX + 1).collect();
    let principals = || renewers.iter().chain([&owner, &requester]);
    if principals().any(|principal| principal.kind() != Principal::USER) {
        return Err(ErrorCode::InvalidPrincipalType);
    }
    if renewers.len() > RENEWERS_MAX || principals().map(|it| it.name().len()).sum::<usize>() > PRINCIPALS_BYTES_MAX {
        return Err(ErrorCode::PolicyViolation);
    }
    let (settings, now) = (&broker.settings().credentials, broker.clock().wall());
    let lifetime_ms = granted_ms(request.max_lifetime_ms, settings.token_max_lifetime_ms);
    let token_id = Uuid::random(&**broker.coordinators.entropy()).to_string();
    let hmac = key.hmac(&token_id);
    let token = DelegationToken {
        token_id,
        owner,
        requester,
        renewers,
        issued_at: now,
        expires_at: after(now, lifetime_ms.min(settings.token_expiry_time_ms)),
        expires_at_max: after(now, lifetime_ms),
        fingerprint: fingerprint(&hmac),
        credentials: ScramCredentials::new(),
    };
    Ok((token, hmac))
}

/// Gives the token its credentials, and has the controller store it.
async fn store(broker: &Broker, mut token: DelegationToken, hmac: Vec<u8>) -> Result<(), Failure> {
    let entropy = broker.coordinators.entropy().clone();
    let derive = move || token_credentials(&hmac, &*entropy);
    token.credentials = offload(&**broker.workers(), Lane::Authentication, derive).await;
    Ok(broker.controller.decide_with_default_timeout(CreateDelegationToken { token: Box::new(token) }).await??)
}

fn refusal(response: Response, code: ErrorCode) -> Response {
    let Timestamp(none) = Timestamp::NONE;
    response
        .with_error_code(code.code())
        .with_issue_timestamp_ms(none)
        .with_expiry_timestamp_ms(none)
        .with_max_timestamp_ms(none)
}
