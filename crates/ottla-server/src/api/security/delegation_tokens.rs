//! The common part of the four APIs of delegation tokens (KIP-48). Source of the rules: Kafka `DelegationTokenControlManager`.

use std::future::Future;
use std::sync::Arc;

use ottla_base::{Principal, Timestamp};
use ottla_broker::audit::settle;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::SetTokenExpiry;
use ottla_net::Authenticated;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::StrBytes;
use ottla_security::audit::{Actor, Change, Refusal};
use ottla_security::credentials::{TokenKey, fingerprint};

use crate::api::handler::Call;

/// The key of tokens, for a client that may ask about them. Errors: DELEGATION_TOKEN_REQUEST_NOT_ALLOWED for a client that is anonymous or
/// has logged in with a token, which could otherwise prolong itself for ever; DELEGATION_TOKEN_AUTH_DISABLED if there is no key.
pub(crate) fn admit(broker: &Broker, call: &Call<'_>) -> Result<TokenKey, ErrorCode> {
    let client = call.connection.session.get::<Authenticated>();
    if client.is_none_or(|client| client.by_token || client.principal == *Principal::anonymous()) {
        let code = ErrorCode::DelegationTokenRequestNotAllowed;
        broker.authorization.audit().refused(&Actor::of(call.connection), Refusal::TokenRefused { error: code.name() });
        return Err(code);
    }
    TokenKey::of(broker.settings()).ok_or(ErrorCode::DelegationTokenAuthDisabled)
}

/// The period that a client gets: the one that it has asked for within the setting's, and the setting's if it has asked for none.
pub(crate) fn granted_ms(asked_ms: i64, setting_ms: i64) -> i64 {
    if asked_ms > 0 { asked_ms.min(setting_ms) } else { setting_ms }
}

/// The time `period_ms` after `now`.
pub(crate) fn after(now: Timestamp, period_ms: i64) -> Timestamp {
    Timestamp(now.0.saturating_add(period_ms))
}

/// Lets the token with `hmac` expire after `period_ms`, or removes it if that is negative. Returns the error code and the new expiry.
/// `audited` makes the event of the audit log from the token's id and owner.
pub(crate) fn set_expiry(
    broker: &Arc<Broker>,
    call: &Call<'_>,
    hmac: &[u8],
    period_ms: i64,
    audited: fn(String, String) -> Change,
) -> impl Future<Output = (ErrorCode, Timestamp)> + use<> {
    let actor = Actor::of(call.connection);
    let admitted = admit(broker, call).map(|_| {
        let (now, principal) = (broker.clock().wall(), call.connection.session.principal().clone());
        let (fingerprint, expires_at) = (fingerprint(hmac), (period_ms >= 0).then(|| after(now, period_ms)));
        let change = match broker.image().credentials.token_with(&fingerprint) {
            Some(token) => audited(token.token_id.clone(), token.owner.to_string()),
            // The controller may know a token that another broker has just created.
            None => audited("unknown".to_owned(), "unknown".to_owned()),
        };
        let attempt = broker.authorization.audit().attempt(&actor, change);
        (SetTokenExpiry { fingerprint, principal, now, expires_at }, attempt)
    });
    let broker = broker.clone();
    let decided = async move {
        let (request, attempt) = admitted?;
        let outcome = broker
            .controller
            .decide_with_default_timeout(request)
            .await
            .and_then(|decided| decided.map_err(Failure::from));
        if let Err(Failure { code: code @ ErrorCode::DelegationTokenOwnerMismatch, .. }) = &outcome {
            broker.authorization.audit().refused(&actor, Refusal::TokenRefused { error: code.name() });
        }
        settle(attempt, &outcome);
        broker.authorization.audit().written().await;
        outcome
    };
    async { decided.await.map_or_else(|failure| (failure.code, Timestamp::NONE), |expiry| (ErrorCode::None, expiry)) }
}

/// The type and the name of `principal` in a message.
pub(crate) fn parts(principal: &Principal) -> (StrBytes, StrBytes) {
    (wire::text(principal.kind()), wire::text(principal.name()))
}
