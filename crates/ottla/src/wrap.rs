//! Breaks a paragraph into lines.

/// Breaks `text` at spaces into lines of at most `width` characters. A span in backticks stays on one line even if it is longer, so that a
/// command can be copied.
pub(crate) fn wrap(text: &str, width: usize) -> String {
    let mut in_backticks = false;
    let words = text.split(move |c: char| {
        in_backticks ^= c == '`';
        c == ' ' && !in_backticks
    });

    let mut lines: Vec<String> = Vec::new();
    for word in words {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < width => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_filled_up_to_the_width() {
        assert_eq!(wrap("one two three four", 7), "one two\nthree\nfour");
        assert_eq!(wrap("", 7), "");
    }

    #[test]
    fn a_command_stays_on_one_line() {
        assert_eq!(wrap("Run `ottla topic list`, and wait.", 10), "Run\n`ottla topic list`,\nand wait.");
    }
}
