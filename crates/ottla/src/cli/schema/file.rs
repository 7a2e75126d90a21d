//! Reads a user's file, which may be a pipe, as in `<(git show main:user.avsc)`.

use std::io::{self, Read};
use std::path::Path;

use anyhow::{Context as _, anyhow, ensure};
use ottla_admin::text::size;
use ottla_settings::{check_encoding, decode_text};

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
    let text = decode_text(&bytes).with_context(|| format!("{name} is not a text file in UTF-8"))?;
    if str::from_utf8(&bytes).is_err() {
        check_strings(&text).with_context(|| name.to_string())?;
    }
    Ok(text)
}

/// Checks that no string has lost a character. Ahead of a line's first quote, such a character is in a comment or is a syntax error.
fn check_strings(text: &str) -> anyhow::Result<()> {
    for (number, line) in (1..).zip(text.lines()) {
        let (_, quoted) = line.split_once(['"', '\'']).unwrap_or_default();
        check_encoding(quoted).map_err(|defect| anyhow!("line {number}: {defect}"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_encoding_is_harmless_in_a_comment_and_an_error_in_a_string() {
        let check = |bytes: &[u8]| check_strings(&decode_text(bytes).unwrap()).map_err(|error| error.to_string());

        assert_eq!(check(b"// gr\xfcn\nsyntax = \"proto3\";"), Ok(()));
        assert!(check(b"{\n\"const\": \"gr\xfcn\"}").unwrap_err().starts_with("line 2: "));
    }
}
