//! SaslHandshake (key 17) and SaslAuthenticate (key 36) where no authentication is due.
//!
//! An authentication ends in `ottla_security::sasl`, in front of the dispatcher. A request gets here if the listener has no SASL, or the
//! client has authenticated already.

use ottla_broker::wire;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};

use crate::api::access::Access;
use crate::api::handler::{HandleFn, Handler, Outcome};

impl Handler for SaslHandshakeRequest {
    const ACCESS: Access<Self> = Access::Open;

    const HANDLE: HandleFn<Self> = |_, call, _| {
        let listener = &call.connection.listener;
        let reason = format_args!("the listener {listener} has no SASL: check the client's port and security.protocol");
        call.connection.refuse(("no SASL", ""), reason, call.client_id.as_deref());
        Outcome::Done(SaslHandshakeResponse::default().with_error_code(ErrorCode::IllegalSaslState.code()))
    };
}

impl Handler for SaslAuthenticateRequest {
    const ACCESS: Access<Self> = Access::Open;

    const HANDLE: HandleFn<Self> = |_, _, _| {
        let message = wire::text("SaslAuthenticate request received after successful authentication");
        let response = SaslAuthenticateResponse::default().with_error_code(ErrorCode::IllegalSaslState.code());
        Outcome::Done(response.with_error_message(Some(message)))
    };
}
