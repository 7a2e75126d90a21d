//! `ottla mirror`: copies topics from another cluster with their offsets, and ends the copy.

mod alter;
mod create;
mod delete;
mod describe;
mod list;
mod obstacles;
mod outcome;
mod pause;
mod plan;
mod promote;
mod selection;
mod verify;

use anyhow::anyhow;
use ottla_admin::mirrors::{CallError, MirrorProblem, ProblemKind};
use ottla_admin::text::span;
use ottla_admin::{Admin, Error};
use ottla_metadata::MirrorError;

use super::connect::Connect;
use super::terminal::output::Output;

/// The arguments of `ottla mirror`.
#[derive(Debug, clap::Args)]
pub(super) struct Mirror {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Begin to copy topics and group offsets from another cluster
    Create(create::Create),
    /// List mirrors with their state and lag
    List(list::List),
    /// Show a mirror's progress, lag and problems
    Describe(describe::Describe),
    /// Change the rate, or the selection of topics and groups
    Alter(alter::Alter),
    /// Stop copying for now
    Pause(pause::Pause),
    /// Continue to copy
    Resume(pause::Resume),
    /// Compare the records here with those of the source
    Verify(verify::Verify),
    /// Make the topics writable once nothing would be lost or repeated
    Promote(promote::Promote),
    /// Make the topics writable now, without the source
    Failover(promote::Failover),
    /// Delete a mirror
    Delete(delete::Delete),
}

/// The arguments of all commands about one mirror.
#[derive(Debug, clap::Args)]
struct Target {
    /// The mirror's name
    name: String,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(mirror: Mirror) -> anyhow::Result<()> {
    match mirror.action {
        Action::Create(create) => create::run(&create),
        Action::List(list) => list::run(&list),
        Action::Describe(describe) => describe::run(&describe),
        Action::Alter(alter) => alter::run(&alter),
        Action::Pause(pause) => pause::pause(&pause),
        Action::Resume(resume) => pause::resume(&resume),
        Action::Verify(verify) => verify::run(&verify),
        Action::Promote(promote) => promote::promote(&promote),
        Action::Failover(failover) => promote::fail_over(&failover),
        Action::Delete(delete) => delete::run(&delete),
    }
}

impl Target {
    /// Like [`Connect::run`], with advice for the errors of a mirror that exists.
    fn run(&self, command: impl AsyncFnOnce(&Admin) -> anyhow::Result<()>) -> anyhow::Result<()> {
        self.connect.run(async |admin| {
            let Err(error) = command(admin).await else { return Ok(()) };
            let is_of_source = matches!(error.downcast_ref(), Some(Error::Mirror(CallError::Source(_))));
            let source = if is_of_source { self.source(admin).await } else { String::new() };
            Err(advise(error, &self.name, &source))
        })
    }

    /// The name of the mirror's source, for a remedy that names its settings.
    async fn source(&self, admin: &Admin) -> String {
        admin.describe_mirror(&self.name).await.map_or_else(|_| "NAME".to_owned(), |mirror| mirror.summary.source)
    }
}

/// Adds the command or setting that helps to an error about the mirror `name`. Other errors stay as they are.
fn advise(error: anyhow::Error, name: &str, source: &str) -> anyhow::Error {
    let remedy = match error.downcast_ref() {
        Some(Error::MirrorsUnsupported) => {
            "a mirror runs in the cluster that receives the copy, so name that one with --bootstrap-server".to_owned()
        }
        Some(Error::PromotionUnconfirmed(_) | Error::Mirror(CallError::Rejected(MirrorError::ForeignTopic(_)))) => {
            format!("see `ottla mirror describe {name}`")
        }
        Some(Error::Mirror(cause)) => match cause {
            CallError::Unauthorized => {
                "mirrors need DESCRIBE on the cluster to be shown, and ALTER for all else".into()
            }
            CallError::UnknownMirror(_) => "see `ottla mirror list`".to_owned(),
            CallError::Rejected(MirrorError::NotPromoted(_)) => {
                format!("keep the topics with `ottla mirror promote {name}` or `failover`, or add --delete-topics")
            }
            CallError::Rejected(MirrorError::Exists(_)) => "use `ottla mirror alter`, or another name".into(),
            CallError::Source(problem) if problem.kind != ProblemKind::Other => problem.with_remedy(source).remedy,
            CallError::Unavailable(_) => "see `ottla cluster describe`, and run the command again".to_owned(),
            CallError::Source(_) | CallError::Rejected(_) => return anyhow!(printable(&error.to_string())),
        },
        _ => return error,
    };
    anyhow!(printable(&format!("{}: {remedy}", format!("{error:#}").trim_end_matches('.'))))
}

/// A problem on one line, and its remedy on the next.
fn problem_lines(label: &str, MirrorProblem { message, remedy, .. }: &MirrorProblem) -> String {
    format!("{label}: {}\n  remedy: {}\n", printable(message), printable(remedy))
}

/// Replaces control characters, with which the source could command the terminal.
fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

/// A number of milliseconds with its unit.
fn millis(millis: u64) -> String {
    span(millis as f64 / 1000.0)
}

#[cfg(test)]
mod tests {
    use ottla_admin::mirrors::Problem;

    use super::*;

    #[test]
    fn error_of_the_source_names_its_settings_and_stays_text() {
        let problem = Problem::new(ProblemKind::AuthenticationFailed, "denied\x1b[2J");
        let advice = advise(Error::from(CallError::Source(problem)).into(), "move", "old").to_string();
        assert!(advice.starts_with("denied [2J: "), "{advice}");
        assert!(advice.contains("mirror.source.old"), "{advice}");
    }
}
