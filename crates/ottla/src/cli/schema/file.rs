//! Reads a user's file, which may be a pipe, as in `<(git show main:user.avsc)`.

use std::io::{self, Read};
use std::path::Path;

use anyhow::{Context as _, ensure};
use ottla_admin::text::size;
use ottla_settings::decode_text;

/// The text of the file at `path`, or of standard input for `-`. It may have a byte order mark, and be UTF-16.
#[expect(clippy::disallowed_methods, reason = "the disk of a node reads no pipes")]
pub(super) fn read(path: &Path, bytes_max: u64) -> anyhow::Result<String> {
    let name = path.display();
    let reader: Box<dyn Read> = match path.to_str() {
        Some("-") => Box::new(io::stdin()),
        _ => Box::new(std::fs::File::open(path).with_context(|| format!("open {name}"))?),
    };
    let mut bytes = Vec::new();
    reader.take(bytes_max + 1).read_to_end(&mut bytes).with_context(|| format!("read {name}"))?;
    ensure!(bytes.len() as u64 <= bytes_max, "{name} is larger than {}", size(bytes_max));
    decode_text(&bytes).with_context(|| format!("{name} is not a text file"))
}
