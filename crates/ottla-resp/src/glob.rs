//! [`Glob`]: Redis' patterns, with `*`, `?`, `[a-z]`, `[^a]` and `\`.

use ottla_stream::Error;

/// The longest pattern, in bytes. A match takes time in proportion to the lengths of pattern and text, multiplied.
const BYTES_MAX: usize = 1024;

/// A pattern.
pub(crate) struct Glob<'a>(&'a [u8]);

impl Glob<'_> {
    pub(crate) fn new(pattern: &[u8]) -> Result<Glob<'_>, Error> {
        match pattern.len() {
            ..=BYTES_MAX => Ok(Glob(pattern)),
            _ => Err(Error::new(format!("ERR a pattern may have at most {BYTES_MAX} bytes"))),
        }
    }

    pub(crate) fn matches(&self, mut text: &[u8]) -> bool {
        let mut pattern = self.0;
        // Only the last star is ever retried with more text: it can take whatever an earlier one could have.
        let mut retry = None;
        while let [byte, rest @ ..] = text {
            if let [b'*', after @ ..] = pattern {
                (pattern, retry) = (after, Some((after, text)));
            } else if let Some(after) = match_one(pattern, *byte) {
                (pattern, text) = (after, rest);
            } else if let Some((after, [_, later @ ..])) = retry {
                (pattern, text, retry) = (after, later, Some((after, later)));
            } else {
                return false;
            }
        }
        pattern.iter().all(|byte| *byte == b'*')
    }
}

/// The rest of `pattern` if its first element matches `byte`.
fn match_one(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    let (is_match, rest) = match pattern {
        [] => return None,
        [b'?', rest @ ..] => (true, rest),
        [b'[', b'^', class @ ..] => {
            let (is_member, rest) = match_class(class, byte);
            (!is_member, rest)
        }
        [b'[', class @ ..] => match_class(class, byte),
        [b'\\', literal, rest @ ..] | [literal, rest @ ..] => (*literal == byte, rest),
    };
    is_match.then_some(rest)
}

/// Returns true if `byte` is in the class at the beginning of `pattern`, and the rest behind its bracket. The end closes a class too.
fn match_class(mut pattern: &[u8], byte: u8) -> (bool, &[u8]) {
    let mut is_member = false;
    loop {
        let (from, to, rest) = match pattern {
            [] => return (is_member, pattern),
            [b']', rest @ ..] => return (is_member, rest),
            [b'\\', literal, rest @ ..] => (literal, literal, rest),
            [from, b'-', to, rest @ ..] => (from.min(to), from.max(to), rest),
            [literal, rest @ ..] => (literal, literal, rest),
        };
        is_member |= (*from..=*to).contains(&byte);
        pattern = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &str, text: &str) -> bool {
        Glob::new(pattern.as_bytes()).unwrap().matches(text.as_bytes())
    }

    #[test]
    fn patterns_match_as_in_redis() {
        for (pattern, matching, others) in [
            ("*", "a abc", ""),
            ("a*b*c", "abc axbxc abcbc", "ab acb abcx"),
            ("h?llo*", "hello hallo!", "hllo"),
            ("[ac-e]", "a d", "b - ad"),
            ("[e-c]", "d", "b"),
            ("[^a]x", "bx", "ax x"),
            (r"\*[\]]\", r"*]\", r"a]\"),
            ("[ab", "a b", "[ab"),
        ] {
            assert!(matching.split_whitespace().all(|text| matches(pattern, text)), "{pattern}");
            assert!(!others.split_whitespace().any(|text| matches(pattern, text)), "{pattern}");
        }
    }

    #[test]
    fn many_stars_do_not_take_exponential_time() {
        assert!(!matches(&format!("{}b", "a*".repeat(100)), &"a".repeat(249)));
        assert!(Glob::new(&[b'*'; BYTES_MAX + 1]).is_err());
    }
}
