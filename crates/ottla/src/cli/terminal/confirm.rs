//! [`confirm`]: asks before something that cannot be undone.

use std::io::{self, IsTerminal as _, Write as _};

use anyhow::{Context as _, ensure};
use ottla_admin::topics::Hazard;

use super::output::note;

/// The `--yes` of a command that gives something up without asking. A script cannot know which commands ask.
#[derive(Debug, clap::Args)]
pub(in crate::cli) struct Unprompted {
    /// Has no effect, because this command never asks for confirmation
    #[arg(id = "yes", short = 'y', long = "yes")]
    _yes: bool,
}

/// Shows `warning` and asks if the command shall go on. Errors: the answer is not yes, or there is nobody to ask.
pub(in crate::cli) fn confirm(warning: &str) -> anyhow::Result<()> {
    ensure!(can_ask(), "{warning}. If that is what you want, add --yes");
    ensure!(ask(&format!("{warning}.\nContinue?"))?, "nothing was changed");
    Ok(())
}

/// Warns of `hazard` if `topic` is internal.
pub(in crate::cli) fn confirm_hazard(topic: &str, hazard: Hazard, yes: bool) -> anyhow::Result<()> {
    hazard.consequence(topic).map_or(Ok(()), |consequence| warn_and_ask(&consequence, yes))
}

/// Shows `warning`, and asks on a terminal unless `yes`. A script only gets the warning.
pub(in crate::cli) fn warn_and_ask(warning: &str, yes: bool) -> anyhow::Result<()> {
    note(format_args!("warning: {warning}"));
    ensure!(yes || !can_ask() || ask("Continue?")?, "nothing was changed");
    Ok(())
}

/// True if a person is there to answer.
pub(in crate::cli) fn can_ask() -> bool {
    io::stdin().is_terminal()
}

/// Returns true if the answer to `question` is yes.
pub(in crate::cli) fn ask(question: &str) -> anyhow::Result<bool> {
    let mut errors = io::stderr();
    write!(errors, "{question} [y/N] ").and_then(|()| errors.flush()).context("ask on standard error")?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).context("read the answer")?;
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}
