//! Parses the number of a version, alone or after its subject.

use anyhow::{Context as _, ensure};
use ottla_protocol::registry::VersionSelector;

/// A version of a subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::cli) struct SubjectVersion {
    pub(in crate::cli) subject: String,
    pub(in crate::cli) version: VersionSelector,
}

/// Parses a number from 1, or `latest`.
pub(super) fn parse(text: &str) -> anyhow::Result<VersionSelector> {
    if text == "latest" {
        return Ok(VersionSelector::Latest);
    }
    let number = text.parse().ok().filter(|number| *number > 0);
    number.map(VersionSelector::Number).context("expected a number from 1, or latest")
}

/// Parses `SUBJECT[:VERSION]`. A subject may contain colons itself.
pub(in crate::cli) fn parse_with_subject(text: &str) -> anyhow::Result<SubjectVersion> {
    let split = text.rsplit_once(':').and_then(|(subject, version)| Some((subject, parse(version).ok()?)));
    let (subject, version) = split.unwrap_or((text, VersionSelector::Latest));
    ensure!(!subject.is_empty(), "expected SUBJECT or SUBJECT:VERSION");
    Ok(SubjectVersion { subject: subject.to_owned(), version })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_version_is_split_from_its_subject() {
        for (text, subject, version) in [
            ("a/b.proto", "a/b.proto", VersionSelector::Latest),
            ("a:3", "a", VersionSelector::Number(3)),
            ("urn:a", "urn:a", VersionSelector::Latest),
            ("urn:7:latest", "urn:7", VersionSelector::Latest),
        ] {
            assert_eq!(parse_with_subject(text).unwrap(), SubjectVersion { subject: subject.to_owned(), version });
        }
        assert!(parse_with_subject(":1").is_err() && parse("0").is_err());
    }
}
