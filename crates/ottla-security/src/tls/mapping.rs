//! [`Mapping`]: `ssl.principal.mapping.rules`, which make a user's name of a certificate's subject. Source: KIP-371.

use regex_lite::{Captures, Regex};

use super::Error;

pub(super) const SETTING: &str = "ssl.principal.mapping.rules";

/// The rules, of which the first that fits counts.
pub(super) struct Mapping(Vec<Rule>);

enum Rule {
    /// The subject as it is.
    Default,
    Replace {
        pattern: Regex,
        replacement: String,
        change_case: fn(&str) -> String,
    },
}

impl Mapping {
    pub(super) fn parse(mut text: &str) -> Result<Mapping, Error> {
        let mut rules = Vec::new();
        loop {
            text = text.trim_start_matches(|character: char| character == ',' || character.is_whitespace());
            if text.is_empty() {
                return Ok(Mapping(rules));
            }
            let (rule, rest) = Rule::parse(text)?;
            rules.push(rule);
            text = rest;
        }
    }

    /// The user's name; `None` if no rule fits.
    pub(super) fn apply(&self, subject: &str) -> Option<String> {
        self.0.iter().find_map(|rule| match rule {
            Rule::Default => Some(subject.to_owned()),
            Rule::Replace { pattern, replacement, change_case } => {
                Some(change_case(&expand(replacement, &pattern.captures(subject)?)))
            }
        })
    }
}

impl Rule {
    /// Returns the rule with which `text` begins, and the rest.
    fn parse(text: &str) -> Result<(Rule, &str), Error> {
        if let Some(rest) = text.strip_prefix("DEFAULT") {
            return Ok((Rule::Default, rest));
        }
        let malformed = || {
            Error::of(
                SETTING,
                format_args!("write DEFAULT or RULE:pattern/replacement/ with an optional L or U, not {text}"),
            )
        };
        let (pattern, rest) = text.strip_prefix("RULE:").and_then(split_at_slash).ok_or_else(malformed)?;
        let (replacement, rest) = split_at_slash(rest).ok_or_else(malformed)?;
        let (flag, rest) = rest.split_once(',').unwrap_or((rest, ""));
        let change_case = match flag.trim() {
            "" => str::to_owned,
            "L" => str::to_lowercase,
            "U" => str::to_uppercase,
            _ => return Err(malformed()),
        };
        let whole = Regex::new(pattern).and_then(|_| Regex::new(&format!("^(?:{pattern})$")));
        let pattern = whole.map_err(|error| Error::of(SETTING, format_args!("{pattern}: {error}")))?;
        Ok((Rule::Replace { pattern, replacement: replacement.to_owned(), change_case }, rest))
    }
}

/// Splits at the first slash that no backslash escapes.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut characters = text.char_indices();
    loop {
        match characters.next()? {
            (at, '/') => return Some((&text[..at], &text[at + 1..])),
            (_, '\\') => _ = characters.next(),
            _ => {}
        }
    }
}

/// Fills in a replacement by Java's rules, in which `$1x` is the first group and an x.
fn expand(replacement: &str, groups: &Captures<'_>) -> String {
    let (mut name, mut characters) = (String::new(), replacement.chars());
    while let Some(character) = characters.next() {
        match (character, reference(characters.as_str(), groups)) {
            ('\\', _) => name.extend(characters.next()),
            ('$', Some((group, rest))) => {
                name.push_str(group);
                characters = rest.chars();
            }
            _ => name.push(character),
        }
    }
    name
}

/// The group that `text` begins to name, and the rest of `text`.
fn reference<'a, 'g>(text: &'a str, groups: &Captures<'g>) -> Option<(&'g str, &'a str)> {
    if let Some((name, rest)) = text.strip_prefix('{').and_then(|text| text.split_once('}')) {
        return Some((groups.name(name).map_or("", |group| group.as_str()), rest));
    }
    (1..=text.bytes().take_while(u8::is_ascii_digit).count()).rev().find_map(|digits| {
        let number = text[..digits].parse().ok().filter(|number| *number < groups.len())?;
        Some((groups.get(number).map_or("", |group| group.as_str()), &text[digits..]))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rule_that_fits_the_whole_subject_counts() {
        for (rules, expected) in [
            ("DEFAULT", Some("CN=Ann,OU=a/b")),
            ("RULE:CN=Ann/x/", None),
            ("RULE:^CN=(.*?),OU=c$/$1/ ,\n RULE:^CN=(.*?),.*$/$1/L, DEFAULT", Some("ann")),
            (r"RULE:CN=(\w{1,9}),OU=a\/(.)/$2\/$1x/U", Some("B/ANNX")),
            (r"RULE:CN=(?<user>[^,]*).*/${user}-$12-$4-\$1/", Some("Ann-Ann2-$4-$1")),
        ] {
            assert_eq!(Mapping::parse(rules).unwrap().apply("CN=Ann,OU=a/b").as_deref(), expected, "{rules}");
        }
    }

    #[test]
    fn a_malformed_rule_is_not_passed_over() {
        for rules in ["default", "DEFAULTS", "RULE:a/b", "RULE:a/b/X", "RULE:(/b/", "RULE:a)|(b/c/", "RULE:(?!a)b/c/"] {
            assert!(Mapping::parse(rules).is_err(), "{rules}");
        }
    }
}
