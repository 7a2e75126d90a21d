//! [`Versions`]: a range of versions of an API.

use std::ops::RangeInclusive;
use std::str::FromStr;

use anyhow::{Context as _, Error, Result};

/// A range in Kafka's notation: `3`, `3-7` or `3+`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Versions {
    pub(crate) first: i16,
    pub(crate) last: i16,
}

impl Versions {
    pub(crate) const ALL: Versions = Versions { first: 0, last: i16::MAX };
    pub(crate) const NONE: Versions = Versions { first: 0, last: -1 };

    pub(crate) fn contains(self, version: i16) -> bool {
        self.iter().contains(&version)
    }

    pub(crate) fn iter(self) -> RangeInclusive<i16> {
        self.first..=self.last
    }
}

impl FromStr for Versions {
    type Err = Error;

    fn from_str(text: &str) -> Result<Versions> {
        let number = |digits: &str| digits.parse().with_context(|| format!("`{text}` is no range of versions"));
        if let Some(first) = text.strip_suffix('+') {
            return Ok(Versions { first: number(first)?, last: i16::MAX });
        }
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        Ok(Versions { first: number(first)?, last: number(last)? })
    }
}
