//! ExpireDelegationToken (key 40): ends a token, now or after a time (KIP-48).
//!
//! Versions 1 and 2, which is flexible. Only the token's owner and its renewers may ask, whatever the ACLs say.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_protocol::messages::{ExpireDelegationTokenRequest as Request, ExpireDelegationTokenResponse as Response};
use ottla_security::audit::Change;

use super::delegation_tokens::set_expiry;
use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for Request {
    const ACCESS: Access<Self> = Access::Open;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: Request) -> Outcome<Response> {
    let audited = |token_id, owner| Change::TokenExpired { token_id, owner };
    let outcome = set_expiry(broker, &call, &request.hmac, request.expiry_time_period_ms, audited);
    Outcome::later(async move {
        let (code, expires_at) = outcome.await;
        Response::default().with_error_code(code.code()).with_expiry_timestamp_ms(expires_at.0)
    })
}
