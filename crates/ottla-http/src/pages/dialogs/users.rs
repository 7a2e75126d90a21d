//! The dialogs that add and delete a SCRAM user, replace its password, and end the sessions of any user.
//!
//! A password is typed below the preview, so that no page has to carry it from one step to the next.

use axum::response::Response;
use hyper::StatusCode;
use maud::{Html, html};
use ottla_admin::configs::{Operation, Resource};
use ottla_admin::users::{self, CONSOLE_LOGOUTS, SaltedPassword, ScramCredential, ScramMechanism};
use ottla_security::credentials;
use ottla_security::sasl::Logout;
use serde::Deserialize;

use super::{CONFIRMATION, Dialog, Outcome, PASSWORD, field, input, of_security, tense, user_name};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::html::{Tone, notice, text};

const TAB: (&str, &str) = ("Users", "/users");

/// The longest name or password, in bytes.
const TEXT_BYTES_MAX: usize = 4096;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Named {
    name: String,
}

pub(crate) async fn add(call: Call) -> Result<Response> {
    let call = &call;
    let fields = Some(input(call, "Name", "name", "text", "", "In ACLs, the user is User:NAME."));

    let run = |dry_run| async move {
        let name = typed_name(call)?;
        users::check_name(&name).map_err(|why| Error::invalid(format_args!("the name is not allowed: {why}")))?;
        if exists(call, &name).await? {
            return Err(Error::new(StatusCode::CONFLICT, "this user exists already"));
        }

        let summary = html! { "User " (code(&name)) (tense(dry_run, " will be", " was")) " added." };
        Ok(outcome(call, summary, password_step(call, &name, dry_run).await?))
    };
    Dialog { fields, ..of_security(call, TAB, "Add user") }.respond(run).await
}

pub(crate) async fn set_password(call: Call) -> Result<Response> {
    let call = &call;
    let run = |dry_run| async move {
        let name = existing_user(call).await?;
        let summary = html! {
            "The password of " (code(&name)) (tense(dry_run, " will be", " was")) " replaced. Clients need the new one to connect."
        };
        Ok(outcome(call, summary, html! { (own_warning(call, &name)) (password_step(call, &name, dry_run).await?) }))
    };
    Dialog { is_destructive: true, ..of_security(call, TAB, "Replace password") }.respond(run).await
}

pub(crate) async fn delete(call: Call) -> Result<Response> {
    let call = &call;
    let run = |dry_run: bool| async move {
        let name = existing_user(call).await?;
        // No request lists the super users, so only another administrator's login shows that one will be left.
        if call.principal().name() == name && call.console.seams.login.is_some() {
            let message =
                "this is your own user, and may be the only administrator: log in as another one to delete it";
            return Err(Error::new(StatusCode::CONFLICT, message));
        }
        if !dry_run {
            call.changes().delete_users(std::slice::from_ref(&name)).await?;
        }

        let summary = html! {
            "User " (code(&name)) (tense(dry_run, " will be", " was")) " deleted with its delegation tokens. "
            "The schedules that it has set stop. Its ACLs remain."
        };
        Ok(outcome(call, summary, html! {}))
    };
    Dialog { is_destructive: true, ..of_security(call, TAB, "Delete user") }.respond(run).await
}

pub(crate) async fn log_out(call: Call) -> Result<Response> {
    let call = &call;
    let fields = Some(input(call, "Name", "name", "text", "", "Also a user of the identity provider."));

    let run = |dry_run| async move {
        let name = user_name(&typed_name(call)?).to_owned();
        let entry = Logout { user: name.clone(), at: call.console.now() }.entry();
        let change = [(CONSOLE_LOGOUTS.to_owned(), Operation::Append(entry))];
        call.changes().alter_configs(&Resource::Cluster, &change, dry_run).await?;

        let summary = html! {
            "The sessions of " (code(&name)) " in the console " (tense(dry_run, "will be", "were")) " ended. The user can log in again."
        };
        Ok(outcome(call, summary, own_warning(call, &name)))
    };
    Dialog { fields, ..of_security(call, TAB, "End sessions") }.respond(run).await
}

/// Asks for the password in a preview. Otherwise sets it, and shows it if it is a random one.
async fn password_step(call: &Call, name: &str, dry_run: bool) -> Result<Html> {
    if dry_run {
        return Ok(html! {
            div.card.fields { label {
                "Password"
                input type="password" name=(PASSWORD) form=(CONFIRMATION) placeholder="random" autocomplete="new-password";
                small { "Leave it empty for a random one, which is shown once." }
            } }
        });
    }

    let entropy = call.console.seams.entropy.clone();
    let typed = field(call, PASSWORD).filter(|password| !password.is_empty());
    let password = typed.clone().unwrap_or_else(|| credentials::random_password(&*entropy));
    if password.len() > TEXT_BYTES_MAX {
        return Err(Error::invalid(format_args!("a password has at most {TEXT_BYTES_MAX} bytes")));
    }

    let shown = html! { @if typed.is_none() { p { "Its password is shown only now:" } pre { code { (password) } } } };
    let salt = move |mechanism| {
        let iterations = ScramCredential::ITERATIONS_DEFAULT;
        let salted =
            credentials::SaltedPassword::new(mechanism, &password, credentials::random_salt(&*entropy), iterations);
        SaltedPassword { mechanism, iterations, salt: salted.salt, bytes: salted.bytes }
    };
    let salted = call.offload(move || ScramMechanism::ALL.map(salt)).await;
    call.changes().set_password(name, &salted).await?;
    Ok(shown)
}

fn typed_name(call: &Call) -> Result<String> {
    let name = call.form::<Named>()?.name;
    match name.len() {
        1..=TEXT_BYTES_MAX => Ok(name),
        _ => Err(Error::invalid(format_args!("a name has 1 to {TEXT_BYTES_MAX} bytes"))),
    }
}

/// The user in the query. A form would change the line breaks in a name.
async fn existing_user(call: &Call) -> Result<String> {
    let name = call.query::<Named>()?.name;
    if exists(call, &name).await? { Ok(name) } else { Err(Error::new(StatusCode::NOT_FOUND, "there is no such user")) }
}

async fn exists(call: &Call, name: &str) -> Result<bool> {
    Ok(call.changes().describe_users().await?.contains_key(name))
}

fn own_warning(call: &Call, name: &str) -> Html {
    html! { @if call.principal().name() == name { (notice(Tone::Warning, "This is your own user, so this ends your session.")) } }
}

fn code(name: &str) -> Html {
    html! { code { (text::name(name)) } }
}

fn outcome(call: &Call, summary: Html, details: Html) -> Outcome {
    Outcome { summary, details, pinned: Vec::new(), next: ("Show the users", call.links().to(TAB.1)) }
}
