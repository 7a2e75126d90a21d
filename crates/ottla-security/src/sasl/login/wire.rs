//! The two requests of a login, on a stream that carries nothing else meanwhile.

use std::io;
use std::time::Duration;

use ottla_net::transport::Stream;
use ottla_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use ottla_protocol::{ErrorCode, Request, RequestHeader, Response};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::sasl::{MESSAGE_BYTES_MAX, Mechanism};

/// The version of both requests. Kafka has it since 2.2, so a login need not ask for versions, which controllers would not answer.
const VERSION: i16 = 1;

/// The error of a login that would fail again.
pub(super) fn denied(reason: String) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, reason.replace(char::is_control, " "))
}

pub(super) async fn handshake(stream: &mut dyn Stream, mechanism: Mechanism) -> io::Result<()> {
    let response = call(stream, SaslHandshakeRequest::default().with_mechanism(mechanism.name().into())).await?;
    let offered: Vec<_> = response.mechanisms.iter().map(|name| name.as_str()).collect();
    match response.error_code {
        code if code == ErrorCode::None.code() => Ok(()),
        _ if offered.is_empty() => Err(denied("the listener has no SASL: check the port and security.protocol".into())),
        _ => Err(denied(format!("the listener does not offer {mechanism}, only {}", offered.join(", ")))),
    }
}

/// Sends a message of the mechanism. Returns the broker's, and the length of the session if that has begun and has an end.
pub(super) async fn exchange(stream: &mut dyn Stream, message: String) -> io::Result<(String, Option<Duration>)> {
    let response = call(stream, SaslAuthenticateRequest::default().with_auth_bytes(message.into())).await?;
    if response.error_code != ErrorCode::None.code() {
        return Err(denied(response.error_message.as_deref().unwrap_or("Authentication failed").to_owned()));
    }
    let lifetime = u64::try_from(response.session_lifetime_ms).ok().filter(|millis| *millis > 0);
    Ok((String::from_utf8_lossy(&response.auth_bytes).into_owned(), lifetime.map(Duration::from_millis)))
}

async fn call<R: Request>(stream: &mut dyn Stream, request: R) -> io::Result<R::Response> {
    let header = RequestHeader { api_key: R::KEY, api_version: VERSION, correlation_id: 0, client_id: None };
    let message = request.encode(&header).map_err(io::Error::other)?.into_bytes();
    stream.write_all(&[&(message.len() as u32).to_be_bytes(), &message[..]].concat()).await?;
    stream.flush().await?;
    let length = stream.read_u32().await? as usize;
    if length > MESSAGE_BYTES_MAX {
        return Err(denied("the response is not Kafka's: if the listener has TLS, use SASL_SSL".to_owned()));
    }
    let mut frame = vec![0; length];
    stream.read_exact(&mut frame).await?;
    Ok(R::Response::decode(VERSION, frame.into()).map_err(io::Error::other)?.1)
}
