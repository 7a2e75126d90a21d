//! `ottla schema import`.

use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ottla_admin::schemas::{Archive, ImportReport, Problem};
use ottla_admin::text::{counted, first_few};

use super::source::{Dropped, Source};
use super::{export, with_registry};
use crate::cli::connect::Connect;
use crate::cli::terminal::output::{Output, note};
use crate::cli::terminal::stop_signal::StopSignal;
use crate::cli::user::read_secret;

/// The arguments of `ottla schema import`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Copies all versions, including soft-deleted ones, with their ids and GUIDs, and the compatibility settings. The source is
only read. Run the command again to copy later changes, or to continue after a failure. A version whose number or id is taken by
another schema is reported and left out, and the exit code is then 1.

Each subject is in the mode IMPORT while it is written to, which needs ALTER on the cluster.

Examples:
    ottla schema import schemas.json
    ottla schema import http://old-registry:8081
    ottla schema import https://registry.example.com --user reader --password-stdin < password.txt"
)]
pub(super) struct Import {
    /// A file of `ottla schema export`, - for standard input, or the URL of a registry
    #[arg(value_name = "FILE|URL")]
    source: String,

    /// The user or API key for a Basic login at the URL
    #[arg(long, value_name = "NAME", requires = "password_stdin")]
    user: Option<String>,

    /// Read the user's password from standard input
    #[arg(long, requires = "user")]
    password_stdin: bool,

    /// Read a Bearer token for the URL from standard input
    #[arg(long, conflicts_with = "user")]
    token_stdin: bool,

    /// The certificate authorities for the URL, in PEM [default: those of the system]
    #[arg(long, value_name = "FILE")]
    ca_file: Option<String>,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(import: &Import) -> anyhow::Result<()> {
    let registry = import.source.contains("://").then(|| import.registry()).transpose()?;
    let (archive, dropped, report) = with_registry(&import.connect, async |admin| {
        let (archive, dropped) = match &registry {
            Some(registry) => registry.read().await?,
            None => (import.read_file()?, Dropped::new()),
        };
        let mut stop = StopSignal::listen()?;
        let mut report = admin.import_schemas(&archive, stop.received()).await;
        if report.stopped.is_none() {
            match admin.unusable_schemas(&archive).await {
                Ok(unusable) => report.unusable = unusable,
                Err(error) => report.stopped = Some(error.message),
            }
        }
        Ok((archive, dropped, report))
    })?;
    let shown = import.output.show(&report, &summary(&archive, &report));
    warn(&archive, &dropped, &report);
    if let Some(reason) = &report.stopped {
        bail!("the import has stopped, and the same command continues it: {reason}");
    }
    ensure!(
        report.problems.is_empty(),
        "the import is incomplete: {}",
        counted(report.problems.len(), "problem", "problems")
    );
    ensure!(report.left_in_import_mode.is_empty(), "not all modes were restored: run the command again");
    shown
}

impl Import {
    fn registry(&self) -> anyhow::Result<Source> {
        let authorization = match (&self.user, self.token_stdin) {
            (Some(user), _) => Some(format!("Basic {}", BASE64.encode(format!("{user}:{}", read_secret("password")?)))),
            (None, true) => Some(format!("Bearer {}", read_secret("token")?)),
            (None, false) => None,
        };
        Source::new(&self.source, self.ca_file.as_deref(), authorization)
    }

    fn read_file(&self) -> anyhow::Result<Archive> {
        let path = Path::new(&self.source);
        let is_for_url = self.user.is_some() || self.token_stdin || self.ca_file.is_some();
        ensure!(!is_for_url, "a login and --ca-file need a URL that begins with https:// or http://");
        // It is not quoted, because it may be an address with a password.
        let is_address = self.source.contains(':') && !path.exists();
        ensure!(!is_address, "there is no such file, and a URL begins with https:// or http://");
        export::read(path).context("nothing was imported")
    }
}

fn summary(archive: &Archive, report: &ImportReport) -> String {
    let mut text = String::from_iter(report.problems.iter().map(describe));
    let versions = counted(archive.version_count(), "version", "versions");
    let subjects = counted(archive.subjects.len(), "subject", "subjects");
    let ImportReport { imported, present, deleted, .. } = report;
    let _ = write!(text, "{versions} of {subjects}: {imported} imported, {present} already present");
    if *deleted > 0 {
        let _ = write!(text, " ({deleted} now soft-deleted)");
    }
    text + "\n"
}

fn describe(Problem { subject, version, message }: &Problem) -> String {
    let subject = subject.as_deref().unwrap_or("the registry's settings");
    let version = version.map(|version| format!(" version {version}")).unwrap_or_default();
    // The names come from another system.
    format!("{subject}{version}: {message}").replace(char::is_control, " ") + "\n"
}

fn warn(archive: &Archive, dropped: &Dropped, report: &ImportReport) {
    for problem in &report.unusable {
        note(format_args!("warning: served as text, but its producers may fail: {}", describe(problem).trim_end()));
    }
    for (setting, places) in dropped {
        let places = first_few(places).replace(char::is_control, " ");
        note(format_args!("warning: Ottla has no setting {setting}, so it is not copied from: {places}"));
    }
    if let Some(kept) = &report.kept_config {
        let [kept, other] = [kept, &archive.config].map(|config| {
            format!("{}, normalize={}", config.level.unwrap_or_default(), config.normalize.unwrap_or(false))
        });
        note(format_args!(
            "warning: the registry keeps its settings ({kept}), because other subjects inherit them; the source has {other}: \
             see `ottla schema config`"
        ));
    }
    if !report.left_in_import_mode.is_empty() {
        let subjects = first_few(&report.left_in_import_mode);
        note(format_args!("warning: still in the mode IMPORT until the command is run again: {subjects}"));
    }
}
