//! The pages of the console, one file for each. They work without the script, which adds the live tail, the refresh, and a search that
//! continues by itself.

pub(crate) mod backlog;
pub(crate) mod backup;
pub(crate) mod clients;
pub(crate) mod dialogs;
pub(crate) mod group;
pub(crate) mod groups;
pub(crate) mod job;
pub(crate) mod jobs;
pub(crate) mod login;
pub(crate) mod mirrors;
pub(crate) mod overview;
pub(crate) mod queue;
pub(crate) mod queues;
mod readers;
pub(crate) mod reassignments;
pub(crate) mod record;
pub(crate) mod records;
pub(crate) mod schedules;
pub(crate) mod schemas;
pub(crate) mod security;
mod signals;
pub(crate) mod topic;
pub(crate) mod topics;
pub(crate) mod transactions;

use axum::response::{IntoResponse, Redirect, Response};
use hyper::{StatusCode, Uri};
use maud::html;
use serde::Deserialize;

use crate::Console;
use crate::call::Call;
use crate::error::{Error, Result};
use crate::gate::User;
use crate::html::layout::Layout;
use crate::html::links::{Links, encode};
use crate::html::{Tone, notice, sentence};

/// The page for a request of `uri` that has failed, or the way to the login.
pub(crate) fn failure(console: &Console, user: Option<&User>, uri: &Uri, error: &Error) -> Response {
    let links = Links(&console.options.path_prefix);
    let title = match error.status {
        StatusCode::UNAUTHORIZED => {
            let next = uri.path_and_query().map_or("/", |target| target.as_str());
            return Redirect::to(&links.to(&format!("/login?next={}", encode(next)))).into_response();
        }
        StatusCode::FORBIDDEN => "Not allowed",
        StatusCode::NOT_FOUND => "Not found",
        StatusCode::SERVICE_UNAVAILABLE => "Unavailable",
        _ => "Request failed",
    };
    let content =
        html! { (notice(Tone::Bad, sentence(&error.message))) p { a href=(links.to("/")) { "Go to the overview" } } };
    (error.status, Layout::new(console, user, "", title).render(content)).into_response()
}

/// The id of the group, the job or the transaction that a page is about.
fn id(call: &Call) -> Result<String> {
    #[derive(Deserialize)]
    struct Id {
        #[serde(default)]
        id: String,
    }
    Ok(call.query::<Id>()?.id)
}
