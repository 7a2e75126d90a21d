//! Turns the errors of `object_store` into [`StoreError`]s: passing or lasting, in an operator's words, and without secrets.
//!
//! The library keeps the types of its errors private, so their texts are parsed. The tests of `objects.rs` check those against it.

use std::error::Error as StdError;
use std::{io, iter};

use super::StoreError;

/// The most characters of a store's own words that are shown.
const MESSAGE_CHARS_MAX: usize = 300;

/// A word of this length without punctuation may be a signature or a token.
const TOKEN_CHARS_MIN: usize = 40;

/// The codes that ask for a retry, whatever their status.
const PASSING_CODES: [&str; 7] = [
    "BadDigest",
    "IncompleteBody",
    "InternalError",
    "OperationAborted",
    "RequestTimeout",
    "ServiceUnavailable",
    "SlowDown",
];

/// A store's rejection of a request, or of one key in a bulk delete.
#[derive(Debug, Default)]
pub(super) struct Rejection<'a> {
    /// Such as `403 Forbidden`. Empty if the response as a whole was a success.
    status: &'a str,
    code: &'a str,
    message: &'a str,
}

/// The innermost cause of `error`. The others have the URL, which may have a signature.
pub(super) fn cause<'a>(error: &'a (dyn StdError + 'static)) -> &'a (dyn StdError + 'static) {
    iter::successors(Some(error), |error| (*error).source()).last().unwrap_or(error)
}

pub(super) fn explain(error: &(dyn StdError + 'static), secrets: &[String]) -> StoreError {
    let cause = cause(error);
    let text = cause.to_string();
    if let Some(rejection) = Rejection::parse(&text) {
        return rejection.explain(secrets);
    }

    let shown = shown(&text, secrets);
    match cause.downcast_ref::<io::Error>().map(io::Error::kind) {
        Some(io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) => StoreError::Full(shown),
        // The library calls it a rename.
        Some(io::ErrorKind::PermissionDenied | io::ErrorKind::Unsupported) if is_of_link(error) => {
            StoreError::Denied(format!("the file system must support hard links: {shown}"))
        }
        Some(
            io::ErrorKind::PermissionDenied
            | io::ErrorKind::ReadOnlyFilesystem
            | io::ErrorKind::NotADirectory
            | io::ErrorKind::FileTooLarge,
        ) => StoreError::Denied(shown),
        _ => StoreError::Failed(shown),
    }
}

fn is_of_link(error: &dyn StdError) -> bool {
    error.to_string().contains("Unable to rename file")
}

impl<'a> Rejection<'a> {
    /// `None` unless `cause` is a response.
    pub(super) fn parse(cause: &'a str) -> Option<Rejection<'a>> {
        let code = element(cause, "<Code>");
        let message = element(cause, "<Message>");
        if let Some((_, response)) = cause.split_once("status code: ") {
            return Some(Rejection { status: response.split(':').next()?, code, message });
        }
        if cause.starts_with("Server returned error response") {
            return Some(Rejection { status: "", code, message });
        }
        if cause.starts_with("Received redirect without LOCATION") {
            return Some(Rejection { status: "301 Moved Permanently", ..Rejection::default() });
        }

        // For one key of a bulk delete, S3 has a code, and Azure a status.
        let (words, code) = cause.strip_suffix(')')?.rsplit_once(" (code: ")?;
        let message = words.split_once(": ")?.1;
        match code.parse::<u16>() {
            Ok(_) => Some(Rejection { status: code, code: "", message }),
            Err(_) => Some(Rejection { status: "", code, message }),
        }
    }

    pub(super) fn status(&self) -> Option<u16> {
        self.status.split(' ').next()?.parse().ok()
    }

    pub(super) fn lacks_bucket(&self) -> bool {
        matches!(self.code, "NoSuchBucket" | "ContainerNotFound")
    }

    /// True if the request has met another one. Azure has the same status for a key that is taken.
    pub(super) fn is_collision(&self) -> bool {
        let is_taken = self.code.contains("Exists") || self.code.contains("Immutable");
        // One key of Azure's bulk delete has no code, and that status if it is locked.
        let is_locked = self.status == "409";
        self.status() == Some(409) && !is_taken && !is_locked
    }

    /// True if the store does not know the checksum's header. A checksum that differs has a code of its own.
    pub(super) fn lacks_checksums(&self) -> bool {
        let is_mismatch = self.code == "BadDigest" || self.code.contains("Mismatch");
        let message = self.message.to_lowercase();
        matches!(self.status(), Some(400 | 501))
            && !is_mismatch
            && (message.contains("checksum") || message.contains("crc64"))
    }

    fn is_full(&self) -> bool {
        self.status() == Some(507) || self.code.contains("QuotaExceeded") || self.code.contains("StorageFull")
    }

    fn is_passing(&self) -> bool {
        let is_busy = matches!(self.status(), Some(408 | 429 | 499 | 500 | 502..));
        is_busy || self.is_collision() || PASSING_CODES.contains(&self.code)
    }

    fn explain(&self, secrets: &[String]) -> StoreError {
        let detail = self.detail(secrets);
        if self.is_full() {
            return StoreError::Full(detail);
        }
        if self.is_passing() {
            return StoreError::Failed(format!("the response is {detail}"));
        }

        let meaning = match (self.status(), self.code) {
            _ if self.lacks_bucket() => "the bucket does not exist",
            (_, "RequestTimeTooSkewed") => "the clock of this broker is wrong",
            (_, "AuthorizationHeaderMalformed") | (Some(301 | 307), _) => "check bucket.region",
            (_, "AccessDenied" | "ExpiredToken") | (Some(401 | 403), _) => {
                "access is denied: check the credentials and their permissions"
            }
            (Some(404), _) => "check bucket.url, bucket.endpoint and the source of the credentials",
            (_, "EntityTooLarge") | (Some(413), _) => "the object is too large: lower backup.object.bytes",
            (Some(501), _) => "the store lacks a feature that the backup needs, such as conditional writes",
            _ => "the store rejects the request",
        };
        StoreError::Denied(format!("{meaning} ({detail})"))
    }

    /// Leaves out the rest of the response, because stores quote the request there.
    fn detail(&self, secrets: &[String]) -> String {
        let names = Vec::from_iter([self.status, self.code].into_iter().filter(|name| !name.is_empty()));
        let names = shown(&names.join(", "), secrets);

        let message = self.message.replace("&quot;", "\"").replace("&#39;", "'").replace("&apos;", "'");
        let message = shown(&message.replace("&amp;", "&"), secrets);
        let message = Vec::from_iter(message.split(' ').map(unless_token)).join(" ");
        if message.is_empty() { names } else { format!("{names}: {message}") }
    }
}

/// The text after `tag`; empty if there is none.
fn element<'a>(xml: &'a str, tag: &str) -> &'a str {
    let rest = xml.split_once(tag).unwrap_or_default().1;
    rest.split('<').next().unwrap_or_default().trim()
}

/// The beginning of the first line. Azure's further lines differ for each request.
fn shown(text: &str, secrets: &[String]) -> String {
    let text = hide(secrets, text.to_owned());
    text.chars().take_while(|c| !c.is_control()).take(MESSAGE_CHARS_MAX).collect()
}

/// Temporary credentials and signatures are not among the known secrets.
fn unless_token(word: &str) -> &str {
    let mut runs = word.split(|c: char| !c.is_ascii_alphanumeric() && !"+/%=_".contains(c));
    if runs.any(|run| run.len() >= TOKEN_CHARS_MIN) { "[hidden]" } else { word }
}

/// `message` without the `secrets`.
pub(super) fn hide(secrets: &[String], message: String) -> String {
    secrets.iter().fold(message, |message, secret| message.replace(secret, "[hidden]"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_text(cause: &str) -> StoreError {
        explain(&io::Error::other(cause), &["hunter2".to_owned()])
    }

    fn kind(error: &StoreError) -> &'static str {
        match error {
            StoreError::Failed(_) => "passing",
            StoreError::Denied(_) => "denied",
            StoreError::Full(_) => "full",
            StoreError::NotFound | StoreError::Exists => "no failure",
        }
    }

    #[test]
    fn a_response_is_passing_or_lasting() {
        for (cause, expected) in [
            ("status code: 503 Service Unavailable: <Code>SlowDown</Code>", "passing"),
            ("status code: 429 Too Many Requests: ", "passing"),
            ("status code: 409 Conflict: <Code>ConditionalRequestConflict</Code>", "passing"),
            ("status code: 400 Bad Request: <Code>RequestTimeout</Code>", "passing"),
            ("status code: 400 Bad Request: <Code>InvalidRequest</Code>", "denied"),
            ("status code: 501 Not Implemented: ", "denied"),
            ("status code: 507 Insufficient Storage: ", "full"),
            ("status code: 403 Forbidden: <Code>QuotaExceeded</Code>", "full"),
            ("status code: 400 Bad Request: <Code>XMinioAdminBucketQuotaExceeded</Code>", "full"),
            ("Server returned error response: <Error><Code>InternalError</Code>", "passing"),
            ("DeleteObjects request failed for key a: Try again (code: InternalError)", "passing"),
            ("DeleteObjects request failed for key a: Object is WORM protected (code: InvalidRequest)", "denied"),
            ("Bulk delete request failed for key a: This request is not authorized (code: 403)", "denied"),
            ("Bulk delete request failed for key a: The blob is immutable (code: 409)", "denied"),
            ("Bulk delete request failed for key a: The server is busy (code: 503)", "passing"),
        ] {
            assert_eq!(kind(&of_text(cause)), expected, "{cause}");
        }
    }

    #[test]
    fn an_error_of_the_system_is_passing_or_lasting() {
        for (cause, expected) in [
            (io::ErrorKind::StorageFull, "full"),
            (io::ErrorKind::QuotaExceeded, "full"),
            (io::ErrorKind::PermissionDenied, "denied"),
            (io::ErrorKind::ReadOnlyFilesystem, "denied"),
            (io::ErrorKind::ConnectionReset, "passing"),
            (io::ErrorKind::StaleNetworkFileHandle, "passing"),
        ] {
            assert_eq!(kind(&explain(&io::Error::from(cause), &[])), expected, "{cause}");
        }
    }

    #[test]
    fn errors_show_the_message_but_neither_keys_nor_signatures() {
        let signature = "5e".repeat(32);
        let response = format!(
            "status code: 403 Forbidden: <Code>Bad</Code><Message>hunter2 isn&apos;t {signature}\nRequestId:7</Message>\
             <SignatureProvided>5eC2e7"
        );

        assert!(of_text(&response).to_string().ends_with("permissions (403 Forbidden, Bad: [hidden] isn't [hidden])"));
        assert_eq!(of_text("bad key hunter2").to_string(), "bad key [hidden]");
    }
}
