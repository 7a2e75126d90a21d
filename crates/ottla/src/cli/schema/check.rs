//! `ottla schema check`.

use std::fmt::Write as _;

use anyhow::{Context as _, ensure};
use ottla_admin::text::counted;
use ottla_protocol::registry::{ErrorKind, VersionSelector};
use serde::Serialize;

use super::candidate::{CandidateArgs, warn};
use super::imports::MissingImport;
use super::{version, with_registry};
use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;

/// The arguments of `ottla schema check`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Applies the subject's compatibility level, as a registration would. A new subject accepts any valid schema.
An Avro change that the registry accepts, but that breaks readers, gets a warning. So does a logical type without effect.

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

    /// Count warnings as problems
    #[arg(long)]
    strict: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The context of an error that left the schema unchecked. It has an exit code of its own.
#[derive(Debug, derive_more::Display)]
#[display("the schema was not checked")]
pub(in crate::cli) struct NotChecked;

/// The output of `ottla schema check`.
#[derive(Debug, Serialize)]
struct Verdict<'a> {
    subject: &'a str,
    compatible: bool,
    problems: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

pub(super) fn run(check: &Check) -> anyhow::Result<()> {
    let verdict = judge(check).map_err(|error| error.context(NotChecked))?;
    let (Verdict { subject, problems, .. }, file) = (&verdict, check.candidate.file.display());
    let mut human = String::new();
    problems.iter().try_for_each(|problem| writeln!(human, "{problem}"))?;
    if problems.is_empty() {
        writeln!(human, "{file} is compatible with {subject}")?;
    }
    let shown = check.output.show(&verdict, &human);
    // The verdict comes first: a closed pipe counts as a success.
    ensure!(problems.is_empty(), "{subject} would reject {file}: {}", counted(problems.len(), "problem", "problems"));
    shown
}

fn judge(check: &Check) -> anyhow::Result<Verdict<'_>> {
    let (mut candidate, imports) = match check.candidate.read() {
        // Without a directory to look in, the schema is invalid as it stands.
        Err(error) if error.is::<MissingImport>() && !check.candidate.has_proto_path() => {
            let (subject, problems) = (&check.candidate.subject, vec![error.to_string()]);
            return Ok(Verdict { subject, compatible: false, problems, warnings: Vec::new() });
        }
        read => read?,
    };

    with_registry(&check.connect, async |admin| {
        let find_import = async |import| {
            Ok(admin
                .find_schema(import)
                .await?
                .context("it is new or has changed: check and register it first")?
                .version)
        };
        imports.resolve(&mut candidate, find_import).await?;

        let mut problems = match admin.check_schema(candidate.clone(), check.version).await {
            Err(error) if matches!(error.kind, ErrorKind::InvalidSchema | ErrorKind::TooLarge) => vec![error.message],
            outcome => outcome?,
        };
        let mut warnings = Vec::new();
        if check.strict {
            problems.extend(admin.schema_warnings(&candidate, check.version).await?);
        } else {
            warnings = warn(admin, &candidate, check.version).await;
        }
        Ok(Verdict { subject: &check.candidate.subject, compatible: problems.is_empty(), problems, warnings })
    })
}
