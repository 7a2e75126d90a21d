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
    let check_size = |bytes: u64| {
        ensure!(bytes <= bytes_max, "{name} is larger than {}", size(bytes_max));
        Ok(())
    };
    let reader: Box<dyn Read> = match path.to_str() {
        Some("-") => Box::new(io::stdin()),
        _ => {
            let file = std::fs::File::open(path).with_context(|| format!("open {name}"))?;
            check_size(file.metadata().map_or(0, |metadata| metadata.len()))?;
            Box::new(file)
        }
    };

    // A pipe has no size.
    let mut bytes = Vec::new();
    reader.take(bytes_max + 1).read_to_end(&mut bytes).with_context(|| format!("read {name}"))?;
    check_size(bytes.len() as u64)?;
    decode_text(&bytes).with_context(|| format!("{name} is not a text file"))
}
