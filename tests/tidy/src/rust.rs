//! A scanner for Rust source: enough to tell string literals from comments and code.

/// A string literal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Literal {
    /// The position of its first byte in the source.
    pub start: usize,
    /// The position behind its last byte.
    pub end: usize,
    /// Its content with continued lines joined. Other escapes stay as they are written.
    pub text: String,
}

/// The string literals of `code`, in order. Block comments are not recognised; the tree has none.
pub fn literals(code: &str) -> Vec<Literal> {
    let (mut literals, mut start) = (Vec::new(), 0);
    while let Some(first) = code[start..].chars().next() {
        let rest = &code[start..];
        let length = if let Some((length, text)) = raw_string(rest).or_else(|| string(rest)) {
            literals.push(Literal { start, end: start + length, text });
            length
        } else if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else {
            ["'\"'", "'\\\"'"].iter().find(|quote| rest.starts_with(*quote)).map_or(first.len_utf8(), |it| it.len())
        };
        start += length;
    }
    literals
}

/// The length and the content of the raw string with which `code` begins.
fn raw_string(code: &str) -> Option<(usize, String)> {
    let hashes = code.strip_prefix('r')?;
    let quoted = hashes.trim_start_matches('#');
    let closing = format!("\"{}", &hashes[..hashes.len() - quoted.len()]);
    let (text, rest) = quoted.strip_prefix('"')?.split_once(&closing)?;
    Some((code.len() - rest.len(), text.to_owned()))
}

/// The length and the content of the ordinary string with which `code` begins.
fn string(code: &str) -> Option<(usize, String)> {
    let (mut rest, mut text) = (code.strip_prefix('"')?.chars(), String::new());
    loop {
        match rest.next()? {
            '"' => return Some((code.len() - rest.as_str().len(), text)),
            '\\' => match rest.next()? {
                '\n' => rest = rest.as_str().trim_start().chars(),
                escaped => text.extend(['\\', escaped]),
            },
            other => text.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_are_told_from_comments_and_characters() {
        let code = "// \"no\"\nf('\"', \"a \\\"b\\\" \\\n    c\", r#\"d \"e\"\"#, \"http://f\")";
        let texts: Vec<String> = literals(code).into_iter().map(|literal| literal.text).collect();
        assert_eq!(texts, ["a \\\"b\\\" c", "d \"e\"", "http://f"]);
    }
}
