//! The commands in pages of the manual.

use std::path::Path;

use crate::terminal::Terminal;

/// The blocks of shell commands in the section `heading` of `page`.
pub(crate) fn blocks(page: &'static str, heading: &str) -> Vec<&'static str> {
    let section = page.split("\n## ").find(|section| section.starts_with(heading));
    shell_blocks(section.unwrap_or_else(|| panic!("the page has no section {heading}")))
}

/// The blocks of shell commands in `text`.
pub(crate) fn shell_blocks(text: &str) -> Vec<&str> {
    text.split("```").filter_map(|block| block.strip_prefix("sh\n")).collect()
}

/// Like [`blocks`], for a section that has exactly `N` blocks.
pub(crate) fn commands<const N: usize>(page: &'static str, heading: &str) -> [&'static str; N] {
    blocks(page, heading).try_into().unwrap_or_else(|blocks| panic!("{heading} does not have {N} blocks: {blocks:?}"))
}

/// Runs `commands` in `directory` with the shell variables `variables`. Returns their output, as an error if any line fails.
pub(crate) fn run(directory: &Path, variables: &[(&str, &str)], commands: &str) -> Result<String, String> {
    let assignments: String = variables.iter().map(|(name, value)| format!("{name}='{value}'\n")).collect();
    let mut terminal = Terminal::run(directory, &format!("set -o pipefail\n{assignments}{commands}"));
    if terminal.end() == 0 { Ok(terminal.output()) } else { Err(terminal.output()) }
}
