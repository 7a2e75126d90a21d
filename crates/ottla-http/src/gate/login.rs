//! Finds the [`User`] of a request: by its client certificate, its `Authorization` header, or its session cookie.

use std::sync::atomic::Ordering;

use axum::response::{IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use hyper::header::{AUTHORIZATION, COOKIE, HeaderValue, WWW_AUTHENTICATE};
use hyper::{HeaderMap, StatusCode};
use ottla_base::Principal;
use ottla_net::Authenticated;
use ottla_security::sasl::{Attempt, HttpLogin, Ticket};

use crate::connection::Peer;
use crate::error::{Error, Result};
use crate::{Console, Seams};

/// The user of a request.
#[derive(Clone, Debug)]
pub(crate) struct User {
    pub(crate) principal: Principal,
    /// `None` if there is no login, or the user has shown a certificate.
    pub(crate) ticket: Option<Ticket>,
}

impl User {
    /// Errors: the session has expired, the user's password has changed, or its account is no longer admitted.
    pub(crate) fn check(&self, console: &Console) -> Result<()> {
        match self.ticket.as_ref().zip(console.seams.login.as_ref()) {
            Some((ticket, login)) if !login.users.is_valid(ticket) => {
                Err(unauthorized("the session has ended: log in again"))
            }
            _ => Ok(()),
        }
    }
}

/// Finds the user. `cookie_name` names the session cookie of a service that has one.
pub(crate) async fn authenticate(
    seams: &Seams,
    peer: &Peer,
    headers: &HeaderMap,
    cookie_name: Option<&str>,
) -> Result<User> {
    let user = identify(seams, peer, headers, cookie_name).await?;
    peer.has_user.store(true, Ordering::Relaxed);
    Ok(user)
}

async fn identify(seams: &Seams, peer: &Peer, headers: &HeaderMap, cookie_name: Option<&str>) -> Result<User> {
    let Some(login) = &seams.login else {
        return Ok(User { principal: Principal::anonymous().clone(), ticket: None });
    };
    if let Some(Authenticated { principal, .. }) = peer.info.session.get() {
        return Ok(User { principal: principal.clone(), ticket: None });
    }
    let ticket = match headers.get(AUTHORIZATION) {
        Some(credentials) => by_header(&login.users, peer, credentials).await?,
        None => cookie_name
            .and_then(|name| by_cookie(name, &login.users, headers))
            .ok_or_else(|| unauthorized("authentication is required"))?,
    };
    Ok(User { principal: ticket.principal().clone(), ticket: Some(ticket) })
}

async fn by_header(users: &HttpLogin, peer: &Peer, header: &HeaderValue) -> Result<Ticket> {
    let malformed = || unauthorized("the Authorization header must be Basic or Bearer");
    let (scheme, credentials) = header.to_str().ok().and_then(|text| text.split_once(' ')).ok_or_else(malformed)?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Ok(users.token(&peer.info, credentials).await?);
    }
    let decoded = BASE64_STANDARD.decode(credentials.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"));
    // Older clients send ISO 8859-1.
    let text = String::from_utf8(decoded.ok_or_else(malformed)?)
        .unwrap_or_else(|it| it.into_bytes().into_iter().map(char::from).collect());
    let (user, password) = text.split_once(':').ok_or_else(malformed)?;
    Ok(users.password(&peer.info, user, password).await?)
}

fn by_cookie(name: &str, users: &HttpLogin, headers: &HeaderMap) -> Option<Ticket> {
    cookies(name, headers).filter_map(Ticket::decode).find(|ticket| users.is_valid(ticket))
}

fn cookies<'a>(name: &'a str, headers: &'a HeaderMap) -> impl Iterator<Item = &'a str> {
    let all = headers.get_all(COOKIE).iter().flat_map(|header| header.as_bytes().split(|byte| *byte == b';'));
    all.filter_map(move |cookie| str::from_utf8(cookie).ok()?.trim().strip_prefix(name)?.strip_prefix('='))
}

/// The valid ticket in the browser's cookie.
pub(crate) fn session_ticket(console: &Console, headers: &HeaderMap) -> Option<Ticket> {
    by_cookie(&cookie_name(console), &console.seams.login.as_ref()?.users, headers)
}

/// The browser's last attempt to log in at the identity provider.
pub(crate) fn attempt(console: &Console, headers: &HeaderMap) -> Option<Attempt> {
    cookies(&attempt_cookie_name(console), headers).find_map(Attempt::decode)
}

/// The `Set-Cookie` header that keeps `attempt`, or drops the last one. It is lax, because the browser returns from another site.
pub(crate) fn attempt_cookie(console: &Console, attempt: Option<&Attempt>) -> String {
    let (value, seconds) = attempt.map(|it| (it.encode(), Attempt::LIFETIME.as_secs())).unwrap_or_default();
    let (name, prefix) = (attempt_cookie_name(console), &console.options.path_prefix);
    format!("{name}={value}; Max-Age={seconds}; Path={prefix}/login/callback; Secure; HttpOnly; SameSite=Lax")
}

fn attempt_cookie_name(console: &Console) -> String {
    cookie_name(console) + "-login"
}

/// The `Set-Cookie` header that begins a session with `ticket`, or ends it without one.
pub(crate) fn cookie(console: &Console, ticket: Option<&Ticket>) -> String {
    let value = ticket.map_or_else(|| "; Max-Age=0".to_owned(), Ticket::encode);
    format!(
        "{}={value}; Path={}/; Secure; HttpOnly; SameSite=Strict",
        cookie_name(console),
        console.options.path_prefix
    )
}

/// Browsers share cookies between the ports of a host, where other clusters may have their consoles.
pub(super) fn cookie_name(console: &Console) -> String {
    format!("__Secure-ottla-{}", console.options.cluster_id)
}

/// The response to a program that has not authenticated, with the schemes that it can use.
pub(crate) fn challenge(seams: &Seams, error: Error) -> Response {
    let mut response = error.into_response();
    let users = seams.login.iter().map(|login| &login.users);
    let schemes = users.flat_map(|users| {
        [
            (users.takes_passwords(), r#"Basic realm="Ottla", charset="UTF-8""#),
            (users.takes_tokens(), r#"Bearer realm="Ottla""#),
        ]
    });
    for (_, scheme) in schemes.filter(|(is_offered, _)| *is_offered) {
        response.headers_mut().append(WWW_AUTHENTICATE, HeaderValue::from_static(scheme));
    }
    response
}

fn unauthorized(message: &str) -> Error {
    Error::new(StatusCode::UNAUTHORIZED, message)
}
