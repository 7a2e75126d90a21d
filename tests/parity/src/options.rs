//! [`Options`]: the indented lines that apply to a step. `README.md` describes each.

use std::net::Ipv4Addr;

use anyhow::{Context as _, Result, bail};

use crate::pattern::Pattern;

/// A line of a file, without its indentation.
#[derive(Debug)]
pub(crate) struct Line {
    /// The file and the number of the line.
    pub(crate) place: String,
    pub(crate) text: String,
}

#[derive(Debug, Default)]
pub(crate) struct Options {
    pub(crate) claim: Option<i16>,
    /// Structures whose variables are not expanded yet. The first that has a field counts.
    pub(crate) defaults: Vec<String>,
    pub(crate) differs: Vec<Declaration>,
    pub(crate) from: Option<Ipv4Addr>,
    pub(crate) ignore: Vec<String>,
    pub(crate) java_lines: Vec<Pattern>,
    pub(crate) java_only: bool,
    pub(crate) later: bool,
    pub(crate) masks: Vec<Pattern>,
    pub(crate) node: Option<u8>,
    pub(crate) retry: bool,
    pub(crate) unanswered: bool,
    pub(crate) unordered: Vec<String>,
    pub(crate) until: Option<Pattern>,
}

/// An option `differs "ROW" PATTERN`.
#[derive(Debug)]
pub(crate) struct Declaration {
    pub(crate) place: String,
    pub(crate) row: String,
    pub(crate) pattern: Pattern,
}

impl Options {
    /// Parses the options of a step, then those of its conversation, then those of its file. The first to set a value counts.
    pub(crate) fn parse<'l>(lines: impl Iterator<Item = &'l Line>) -> Result<Options> {
        let mut options = Options::default();
        for line in lines {
            options.add(line).with_context(|| line.place.clone())?;
        }
        Ok(options)
    }

    pub(crate) fn ignores(&self, field: &str) -> bool {
        self.ignore.iter().any(|name| name == field)
    }

    pub(crate) fn is_unordered(&self, field: &str) -> bool {
        self.unordered.iter().any(|name| name == field)
    }

    fn add(&mut self, line: &Line) -> Result<()> {
        let (name, value) = line.text.split_once(' ').unwrap_or((&line.text, ""));
        match name {
            "claim" => self.claim = self.claim.or(Some(value.parse()?)),
            "defaults" => self.defaults.push(value.to_owned()),
            "differs" => self.differs.push(Declaration::parse(&line.place, value)?),
            "from" => self.from = self.from.or(Some(value.parse()?)),
            "ignore" => self.ignore.extend(value.split(' ').map(str::to_owned)),
            "java-only" if value.is_empty() => self.java_only = true,
            "java-only" => self.java_lines.push(Pattern::new(value)?),
            "later" => self.later = true,
            "mask" => self.masks.push(Pattern::new(value)?),
            "node" => self.node = self.node.or(Some(value.parse()?)),
            "retry" => self.retry = true,
            "unanswered" => self.unanswered = true,
            "unordered" => self.unordered.extend(value.split(' ').map(str::to_owned)),
            "until" => self.until = self.until.take().or(Some(Pattern::across_lines(value)?)),
            _ => bail!("unknown option {name}"),
        }
        Ok(())
    }
}

impl Declaration {
    fn parse(place: &str, text: &str) -> Result<Declaration> {
        let parts = text.strip_prefix('"').and_then(|rest| rest.split_once('"'));
        let (row, pattern) = parts.context("expected differs \"ROW\" PATTERN")?;
        Ok(Declaration { place: place.to_owned(), row: row.to_owned(), pattern: Pattern::new(pattern.trim())? })
    }
}
