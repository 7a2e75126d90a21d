//! The login form, the way to the identity provider and back, and the beginning and the end of a session.

use axum::response::{AppendHeaders, IntoResponse, Redirect, Response};
use hyper::StatusCode;
use hyper::header::{HOST, REFRESH, SET_COOKIE};
use maud::html;
use ottla_security::sasl::{Attempt, Callback};
use serde::Deserialize;

use crate::call::Call;
use crate::error::{Error, Result};
use crate::gate::{self, attempt_cookie, cookie};
use crate::html::links::encode;
use crate::html::{Tone, notice, sentence};

/// The longest page to return to, in bytes. It has to fit into a cookie.
const NEXT_BYTES_MAX: usize = 2000;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields {
    user: String,
    password: String,
    token: Option<String>,
    /// The page to go to afterwards.
    next: String,
}

pub(crate) async fn form(call: Call) -> Result<Response> {
    Ok(render(&call, &Fields { next: call.query::<Fields>()?.next, ..Fields::default() }, None))
}

pub(crate) async fn log_in(call: Call) -> Result<Response> {
    let fields: Fields = call.form()?;
    let Some(login) = &call.console.seams.login else { return Ok(render(&call, &fields, None)) };
    let ticket = match &fields.token {
        Some(token) => login.users.token(&call.peer.info, token).await,
        None => login.users.password(&call.peer.info, &fields.user, &fields.password).await,
    };
    Ok(match ticket.map_err(Error::from) {
        Ok(ticket) => {
            let next = destination(&call.console.options.path_prefix, &fields.next);
            let session = login.users.begin_session(&ticket);
            ([(SET_COOKIE, cookie(&call.console, Some(&session)))], Redirect::to(&next)).into_response()
        }
        Err(error) => (error.status, render(&call, &fields, Some(&error))).into_response(),
    })
}

/// Sends the browser to the identity provider.
pub(crate) async fn to_provider(call: Call) -> Result<Response> {
    let fields = Fields { next: call.query::<Fields>()?.next, ..Fields::default() };
    let Some(login) = call.console.seams.login.as_ref().filter(|login| login.users.has_provider()) else {
        return Ok(render(&call, &fields, None));
    };

    let next = Some(fields.next.clone()).filter(|next| next.len() <= NEXT_BYTES_MAX).unwrap_or_default();
    Ok(match login.users.begin_attempt(next, &redirect_url(&call)).await.map_err(Error::from) {
        Ok((attempt, url)) => {
            ([(SET_COOKIE, attempt_cookie(&call.console, Some(&attempt)))], Redirect::to(&url)).into_response()
        }
        Err(error) => (error.status, render(&call, &fields, Some(&error))).into_response(),
    })
}

/// Begins the session of a browser that returns from the identity provider.
pub(crate) async fn from_provider(call: Call) -> Result<Response> {
    let attempt = gate::attempt(&call.console, &call.head.headers);
    let fields = Fields { next: attempt.as_ref().map_or("", Attempt::next).to_owned(), ..Fields::default() };
    let Some(login) = call.console.seams.login.as_ref().filter(|login| login.users.has_provider()) else {
        return Ok(render(&call, &fields, None));
    };

    // Providers add parameters of their own, which are no misspellings.
    let callback: Callback = serde_urlencoded::from_str(call.query_string()).unwrap_or_default();
    let ended = login.users.end_attempt(&call.peer.info, attempt.as_ref(), &redirect_url(&call), &callback).await;
    let session = match ended.map_err(Error::from) {
        Ok(ticket) => login.users.begin_session(&ticket),
        Err(error) => return Ok((error.status, render(&call, &fields, Some(&error))).into_response()),
    };

    // A redirect would still count as coming from the provider's site, and so would lack the strict cookie.
    let next = destination(&call.console.options.path_prefix, &fields.next);
    let headers = AppendHeaders([
        (SET_COOKIE, cookie(&call.console, Some(&session))),
        (SET_COOKIE, attempt_cookie(&call.console, None)),
        (REFRESH, format!("0; url={next}")),
    ]);
    let content = html! { div.login { a.button.primary href=(next) { "Continue" } } };
    Ok((headers, call.layout("", "Logged in").render(content)).into_response())
}

/// Ends all sessions of the user, on all nodes.
pub(crate) async fn log_out(call: Call) -> Result<Response> {
    let seams = &call.console.seams;
    let without_cookie = [(SET_COOKIE, cookie(&call.console, None))];
    let session = seams.login.as_ref().zip(gate::session_ticket(&call.console, &call.head.headers));

    if let Some((login, ticket)) = session
        && !seams.cluster.note_logout(login.users.logout_of(&ticket)).await
    {
        let message =
            "this browser is logged out, but your other sessions may go on, because the controller is unavailable";
        let error = Error::new(StatusCode::SERVICE_UNAVAILABLE, message);
        return Ok((error.status, without_cookie, render(&call, &Fields::default(), Some(&error))).into_response());
    }
    Ok((without_cookie, Redirect::to(&call.links().to("/login"))).into_response())
}

/// The address of [`from_provider`]. The gate has checked the host.
fn redirect_url(call: &Call) -> String {
    let at_own_host =
        || format!("https://{}{}", call.header(HOST).unwrap_or_default(), call.links().to("/login/callback"));
    call.console.options.redirect_url.clone().unwrap_or_else(at_own_host)
}

/// `next` if it is a page of this console, and else the overview.
fn destination(prefix: &str, next: &str) -> String {
    let rest = next.strip_prefix(prefix).and_then(|rest| rest.strip_prefix('/'));
    let is_plain = |rest: &&str| {
        rest.starts_with(|c: char| c.is_ascii_lowercase()) && rest.bytes().all(|byte| byte.is_ascii_graphic())
    };
    format!("{prefix}/{}", rest.filter(is_plain).unwrap_or_default())
}

fn render(call: &Call, fields: &Fields, error: Option<&Error>) -> Response {
    let Some(login) = &call.console.seams.login else { return Redirect::to(&call.links().to("/")).into_response() };
    let (takes_passwords, takes_tokens) = (login.users.takes_passwords(), login.users.takes_tokens());
    let has_provider = login.users.has_provider();
    let next = html! { input type="hidden" name="next" value=(fields.next); };
    call.layout("", "Log in").render(html! {
        div.login {
            @if let Some(error) = error { (notice(Tone::Bad, sentence(&error.message))) }
            @if has_provider {
                a.button.primary href={ (call.links().to("/login/provider?next=")) (encode(&fields.next)) } { "Log in with single sign-on" }
            }
            @if takes_passwords {
                form.card.fields method="post" action=(call.links().to("/login")) {
                    label { "User" input name="user" value=(fields.user) autocomplete="username" autocapitalize="none" required autofocus; }
                    label { "Password" input type="password" name="password" autocomplete="current-password" required; }
                    (next)
                    button.primary[!has_provider] { "Log in" }
                    p.faint { "Use the name and the password that you use with Kafka clients." }
                }
            }
            @if takes_tokens {
                form.card.fields method="post" action=(call.links().to("/login")) {
                    label { "OAuth token" input type="password" name="token" autocomplete="off" required; }
                    (next)
                    button.primary[!takes_passwords && !has_provider] { "Log in with a token" }
                }
            }
            @if !takes_passwords && !takes_tokens && !has_provider {
                p { "This console needs a client certificate. Import yours into the browser." }
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_leads_only_to_this_console() {
        assert_eq!(
            [destination("", "/topics?q=a"), destination("/ops", "/ops/groups")],
            ["/topics?q=a", "/ops/groups"]
        );
        for foreign in
            ["//other.example", "/\\other.example", "https://other.example", "/\t/other.example", "/a\r\nb", ""]
        {
            assert_eq!(destination("", foreign), "/", "{foreign:?}");
        }
    }
}
