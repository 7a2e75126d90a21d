//! The login form, and the beginning and the end of a session.

use axum::response::{IntoResponse, Redirect, Response};
use hyper::header::SET_COOKIE;
use maud::html;
use serde::Deserialize;

use crate::call::Call;
use crate::error::{Error, Result};
use crate::gate::cookie;
use crate::html::{Tone, notice, sentence};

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
            ([(SET_COOKIE, cookie(&call.console, Some(&ticket)))], Redirect::to(&next)).into_response()
        }
        Err(error) => (error.status, render(&call, &fields, Some(&error))).into_response(),
    })
}

pub(crate) async fn log_out(call: Call) -> Result<Response> {
    Ok(([(SET_COOKIE, cookie(&call.console, None))], Redirect::to(&call.links().to("/login"))).into_response())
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
    let next = html! { input type="hidden" name="next" value=(fields.next); };
    call.layout("", "Log in").render(html! {
        div.login {
            @if let Some(error) = error { (notice(Tone::Bad, sentence(&error.message))) }
            @if takes_passwords {
                form.card.fields method="post" action=(call.links().to("/login")) {
                    label { "User" input name="user" value=(fields.user) autocomplete="username" autocapitalize="none" required autofocus; }
                    label { "Password" input type="password" name="password" autocomplete="current-password" required; }
                    (next)
                    button.primary { "Log in" }
                    p.faint { "Use the name and the password that you use with Kafka clients." }
                }
            }
            @if takes_tokens {
                form.card.fields method="post" action=(call.links().to("/login")) {
                    label { "OAuth token" input type="password" name="token" autocomplete="off" required; }
                    (next)
                    button.primary[!takes_passwords] { "Log in with a token" }
                }
            }
            @if !takes_passwords && !takes_tokens { p { "This console needs a client certificate. Import yours into the browser." } }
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
