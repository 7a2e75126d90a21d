//! `ottla schema delete`.

use ottla_admin::Admin;
use ottla_admin::text::list;
use ottla_protocol::registry::{Call, Deleted, Error, ErrorKind, Summary, VersionSelector};
use serde::Serialize;

use super::{version, with_registry};
use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::confirm;
use crate::cli::terminal::output::Output;

/// The arguments of `ottla schema delete`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A soft-deleted version is left out of lists and compatibility checks, but consumers still find its schema by id.

Examples:
    ottla schema delete users-value --version 3
    ottla schema delete test-value --permanent --yes"
)]
pub(super) struct Delete {
    /// The subject
    subject: String,

    /// Delete this version only
    #[arg(long, allow_negative_numbers = true, value_parser = version::parse)]
    version: Option<VersionSelector>,

    /// Remove the schemas too, so that records that use them can no longer be decoded
    #[arg(long)]
    permanent: bool,

    /// Succeed if the subject or version does not exist
    #[arg(long)]
    if_exists: bool,

    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `ottla schema delete`.
#[derive(Debug, Serialize)]
struct Deletion<'a> {
    subject: &'a str,
    versions: &'a [i32],
    permanent: bool,
}

pub(super) fn run(delete: &Delete) -> anyhow::Result<()> {
    let Delete { subject, permanent, .. } = delete;
    let versions = with_registry(&delete.connect, async |admin| {
        let targets = match delete.targets(admin).await {
            Err(Error { kind: ErrorKind::SubjectNotFound | ErrorKind::VersionNotFound, .. }) if delete.if_exists => {
                return Ok(Vec::new());
            }
            targets => targets?,
        };
        if !delete.yes {
            confirm(&delete.warning(&Vec::from_iter(targets.iter().map(|target| target.version))))?;
        }
        Ok(delete.execute(admin, &targets).await?)
    })?;
    let human = match (versions.is_empty(), permanent) {
        (true, _) => format!("there is nothing to delete in {subject}\n"),
        (false, true) => format!("permanently deleted {}\n", delete.describe(&versions)),
        (false, false) => format!("soft-deleted {}\n", delete.describe(&versions)),
    };
    delete.output.show(&Deletion { subject, versions: &versions, permanent: *permanent }, &human)
}

impl Delete {
    /// The versions to delete.
    async fn targets(&self, admin: &Admin) -> Result<Vec<Summary>, Error> {
        let deleted = if self.permanent { Deleted::Include } else { Deleted::Exclude };
        let mut versions = admin.schema_versions(&self.subject, deleted).await?;
        if let Some(version) = self.version {
            let selected = admin.schema_version(&self.subject, version, deleted).await?;
            versions.retain(|listed| listed.version == selected.version);
        }
        Ok(versions)
    }

    async fn execute(&self, admin: &Admin, targets: &[Summary]) -> Result<Vec<i32>, Error> {
        // The number, because `latest` may have become another version than the one that was confirmed.
        let number = self.version.map(|_| targets.first().map_or(0, |target| target.version));
        let call = |permanent| {
            let subject = self.subject.clone();
            match number.map(VersionSelector::Number) {
                Some(version) => Call::DeleteVersion { subject, version, permanent },
                None => Call::DeleteSubject { subject, permanent },
            }
        };
        if self.permanent && targets.iter().any(|target| !target.is_deleted) {
            admin.registry(call(false)).await?;
        }
        admin.registry_as(call(self.permanent)).await
    }

    fn warning(&self, versions: &[i32]) -> String {
        let versions = self.describe(versions);
        match self.permanent {
            true => format!("This deletes {versions} for good, which may leave records unreadable"),
            false => format!("This soft-deletes {versions}, which producers may still look up"),
        }
    }

    fn describe(&self, versions: &[i32]) -> String {
        format!("{} {} of {}", if versions.len() == 1 { "version" } else { "versions" }, list(versions), self.subject)
    }
}
