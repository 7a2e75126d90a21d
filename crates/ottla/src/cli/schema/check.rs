//! `ottla schema check`.

use std::fmt::{self, Write as _};

use anyhow::ensure;
use ottla_admin::text::counted;
use ottla_protocol::registry::{ErrorKind, VersionSelector};
use serde::Serialize;

use super::candidate::CandidateArgs;
use super::{version, with_registry};
use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;

/// The arguments of `ottla schema check`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Applies the subject's compatibility level, as a registration would. A new subject accepts any valid schema.

Exit codes:
    0  the schema is compatible
    1  it is incompatible or invalid; each problem is printed
    2  it could not be checked

Example:
    ottla schema check users-value user.avsc"
)]
pub(super) struct Check {
    #[command(flatten)]
    candidate: CandidateArgs,

    /// Check against this version only
    #[arg(long, allow_negative_numbers = true, value_parser = version::parse)]
    version: Option<VersionSelector>,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The context of an error that left the schema unchecked. It has an exit code of its own.
#[derive(Debug)]
pub(in crate::cli) struct NotChecked;

/// The output of `ottla schema check`.
#[derive(Debug, Serialize)]
struct Verdict<'a> {
    subject: &'a str,
    compatible: bool,
    problems: &'a [String],
}

impl fmt::Display for NotChecked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the schema was not checked")
    }
}

pub(super) fn run(check: &Check) -> anyhow::Result<()> {
    let problems = find_problems(check).map_err(|error| error.context(NotChecked))?;
    let (subject, file) = (&check.candidate.subject, check.candidate.file.display());
    let mut human = String::new();
    problems.iter().try_for_each(|problem| writeln!(human, "{problem}"))?;
    if problems.is_empty() {
        writeln!(human, "{file} is compatible with {subject}")?;
    }
    let shown = check.output.show(&Verdict { subject, compatible: problems.is_empty(), problems: &problems }, &human);
    // The verdict comes first: a closed pipe counts as a success.
    ensure!(problems.is_empty(), "{subject} would reject {file}: {}", counted(problems.len(), "problem", "problems"));
    shown
}

fn find_problems(check: &Check) -> anyhow::Result<Vec<String>> {
    let candidate = check.candidate.read()?;
    with_registry(&check.connect, async |admin| match admin.check_schema(candidate, check.version).await {
        Err(error) if matches!(error.kind, ErrorKind::InvalidSchema | ErrorKind::TooLarge) => Ok(vec![error.message]),
        outcome => Ok(outcome?),
    })
}
