//! [`Command`]: the arguments of a command.

use std::fmt;

#[derive(Clone)]
pub(super) struct Command {
    pub(super) arguments: Vec<Vec<u8>>,
}

impl Command {
    pub(super) fn of(words: &str) -> Command {
        Command { arguments: Vec::new() }.words(words)
    }

    pub(super) fn with(mut self, argument: impl AsRef<[u8]>) -> Command {
        self.arguments.push(argument.as_ref().to_vec());
        self
    }

    pub(super) fn words(self, words: &str) -> Command {
        words.split(' ').fold(self, Command::with)
    }

    /// The name in upper case, with that of the subcommand if there is one.
    pub(super) fn name(&self) -> String {
        match self.word(0).as_str() {
            name @ ("XGROUP" | "XINFO") => format!("{name} {}", self.word(1)),
            name => name.to_owned(),
        }
    }

    /// An argument in upper case; empty if there is none.
    pub(super) fn word(&self, index: usize) -> String {
        self.arguments.get(index).map(|it| String::from_utf8_lossy(it).to_ascii_uppercase()).unwrap_or_default()
    }
}

/// As one types it into `redis-cli`.
impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = |argument: &Vec<u8>| match argument.escape_ascii().to_string() {
            plain if !plain.is_empty() && !plain.contains(['\\', ' ']) => plain,
            escaped => format!("\"{escaped}\""),
        };
        f.write_str(&self.arguments.iter().map(word).collect::<Vec<_>>().join(" "))
    }
}
