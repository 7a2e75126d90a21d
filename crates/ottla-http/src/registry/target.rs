//! [`Target`]: the path and the query of a request, read as leniently as the clients need it.

use std::borrow::Cow;

use hyper::Uri;
use ottla_protocol::registry::{Deleted, ErrorKind, Page, SchemaId, VersionSelector};
use percent_encoding::percent_decode_str;

use super::error::{Error, Result};

/// The name of the only context.
pub(super) const DEFAULT_CONTEXT: &str = ".";

/// The decoded parts of a request's URI. Unknown parameters are ignored, and an empty one counts as absent.
pub(super) struct Target<'a> {
    segments: Vec<Cow<'a, str>>,
    query: Vec<(Cow<'a, str>, Cow<'a, str>)>,
}

impl<'a> Target<'a> {
    /// Splits the path before it decodes it, because a subject may contain `%2F`.
    pub(super) fn parse(uri: &'a Uri) -> Result<Target<'a>> {
        let segments = uri.path().trim_matches('/').split('/').map(|it| percent_decode_str(it).decode_utf8());
        let segments = segments.collect::<Result<_, _>>().map_err(|_| Error::invalid("the path is not UTF-8"))?;
        let query = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        Ok(Target { segments, query: query.collect() })
    }

    /// The segments of the path. `/` has one, which is empty.
    pub(super) fn segments(&self) -> Vec<&str> {
        self.segments.iter().map(AsRef::as_ref).collect()
    }

    /// All values of the parameter `name`.
    pub(super) fn texts(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.query.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_ref())
    }

    pub(super) fn text(&self, name: &'static str) -> Option<&str> {
        self.texts(name).find(|value| !value.is_empty())
    }

    /// Python writes `True`.
    pub(super) fn flag(&self, name: &'static str) -> bool {
        self.text(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Python writes `deleted_only`.
    pub(super) fn deleted(&self) -> Deleted {
        match (self.flag("deletedOnly") || self.flag("deleted_only"), self.flag("deleted")) {
            (true, _) => Deleted::Only,
            (false, true) => Deleted::Include,
            (false, false) => Deleted::Exclude,
        }
    }

    /// `offset` and `limit`. A negative limit is none.
    pub(super) fn page(&self) -> Result<Page> {
        let number = |name| {
            let parsed = self.text(name).map(str::parse::<i64>).transpose();
            let parsed = parsed.map_err(|_| Error::invalid(format_args!("invalid parameter: {name} is not a number")));
            parsed.map(|number| number.and_then(|number| usize::try_from(number).ok()))
        };
        Ok(Page { offset: number("offset")?.unwrap_or(0), limit: number("limit")? })
    }

    /// `subjectPrefix`, which may begin with the wildcard for all contexts.
    pub(super) fn prefix(&self) -> Result<String> {
        let prefix = self.text("subjectPrefix").unwrap_or_default();
        subject(prefix.strip_prefix(":*:").unwrap_or(prefix))
    }
}

/// The name of a subject without the default context. Errors: it names another context.
pub(super) fn subject(text: &str) -> Result<String> {
    let Some(qualified) = text.strip_prefix(':').filter(|rest| rest.starts_with('.')) else {
        return Ok(text.to_owned());
    };
    let (context, name) = qualified.split_once(':').unwrap_or((qualified, ""));
    check_context(context).map(|()| name.to_owned())
}

/// Another context would have ids of its own, so it must not be served from this one.
pub(super) fn check_context(context: &str) -> Result<()> {
    if context.trim_matches(':') == DEFAULT_CONTEXT {
        return Ok(());
    }
    Err(Error::of(
        ErrorKind::InvalidSubject,
        format!("Invalid subject: contexts such as '{context}' are not supported"),
    ))
}

pub(super) fn version(text: &str) -> Result<VersionSelector> {
    match text.parse() {
        Ok(-1) => Ok(VersionSelector::Latest),
        Ok(number @ 1..) => Ok(VersionSelector::Number(number)),
        _ if text.eq_ignore_ascii_case("latest") => Ok(VersionSelector::Latest),
        _ => Err(Error::of(
            ErrorKind::InvalidVersion,
            format!("Invalid version '{text}': use a number from 1 to {}, or latest", i32::MAX),
        )),
    }
}

pub(super) fn schema_id(text: &str) -> Result<SchemaId> {
    let not_found = |_| Error::of(ErrorKind::SchemaNotFound, format!("Schema not found: '{text}' is no id"));
    text.parse().map(SchemaId).map_err(not_found)
}
