//! `ottla schema`: the subjects and schemas of the registry.

mod candidate;
mod check;
mod config;
mod delete;
mod export;
mod file;
mod get;
mod import;
mod imports;
mod list;
mod register;
mod source;
pub(super) mod version;

use anyhow::anyhow;
use ottla_protocol::registry::{Error, ErrorKind};

pub(super) use self::check::NotChecked;
use super::connect::{Connect, Session};

/// The arguments of `ottla schema`.
#[derive(Debug, clap::Args)]
pub(super) struct Schema {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List subjects, or the versions of one
    List(list::List),
    /// Print a schema
    Get(get::Get),
    /// Add a schema to a subject
    Register(register::Register),
    /// Check that a schema is compatible, without registering it
    Check(check::Check),
    /// Delete a subject, or one of its versions
    Delete(delete::Delete),
    /// Show or change the compatibility level and the mode
    Config(config::Config),
    /// Write the whole registry to a file
    Export(export::Export),
    /// Copy such a file, or another registry, with its ids
    Import(import::Import),
}

pub(super) fn run(schema: Schema) -> anyhow::Result<()> {
    match schema.action {
        Action::List(list) => list::run(&list),
        Action::Get(get) => get::run(&get),
        Action::Register(register) => register::run(&register),
        Action::Check(check) => check::run(&check),
        Action::Delete(delete) => delete::run(&delete),
        Action::Config(config) => config::run(&config),
        Action::Export(export) => export::run(&export),
        Action::Import(import) => import::run(&import),
    }
}

/// Like [`Connect::run`], with advice for the errors of the registry.
fn with_registry<T>(connect: &Connect, command: impl AsyncFnOnce(&Session) -> anyhow::Result<T>) -> anyhow::Result<T> {
    connect.run(async |session| {
        // The registry's errors are only text. This request gets the usual advice for a wrong address or login.
        session.ping().await?;
        command(session).await.map_err(advise)
    })
}

/// Adds the command that helps to an error of the registry. Other errors stay as they are.
pub(super) fn advise(error: anyhow::Error) -> anyhow::Error {
    let remedy = match error.downcast_ref::<Error>().map(|error| error.kind) {
        Some(ErrorKind::SubjectNotFound) => "see `ottla schema list --deleted`",
        Some(ErrorKind::VersionNotFound) => "see `ottla schema list SUBJECT --deleted`",
        Some(ErrorKind::Forbidden) => "see `ottla acl list`",
        Some(ErrorKind::Unavailable) => "see `ottla cluster describe`",
        _ => return error,
    };
    anyhow!("{}: {remedy}", format!("{error:#}").trim_end_matches('.'))
}
