//! [`Error`]: an error reply, and the texts that several commands share.

use std::borrow::Cow;

use bytes::Bytes;

use crate::limits::NAME_BYTES_MAX;
use crate::{Protocol, Writer};

/// An error reply. Its text begins with a code in capitals, such as `ERR` or `NOGROUP`, by which clients choose an exception.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Error {
    text: Cow<'static, str>,
    class: Class,
}

/// The errors that are not simply sent to the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    Arity,
    NotYet,
    Other,
}

impl Error {
    pub(crate) const SYNTAX: Error = Error::fixed("ERR syntax error");
    pub(crate) const NO_SUCH_KEY: Error = Error::fixed("ERR no such key");

    /// An error with `text`, in which line breaks become spaces: they would end the reply.
    pub fn new(text: impl Into<Cow<'static, str>>) -> Error {
        let text = text.into();
        let text = if text.contains(['\r', '\n']) { text.replace(['\r', '\n'], " ").into() } else { text };
        Error { text, class: Class::Other }
    }

    /// The error for a wrong number of arguments. `command` is in lower case, and a subcommand is written `xgroup|create`.
    pub fn arity(command: &str) -> Error {
        Error::new(format!("ERR wrong number of arguments for '{command}' command")).with_arity(true)
    }

    /// Returns true if Redis finds this error before it queues a command, so that it aborts a MULTI.
    pub fn is_arity(&self) -> bool {
        self.class == Class::Arity
    }

    /// The error for [`crate::Read::NotYet`].
    pub(crate) fn not_yet(reason: &str) -> Error {
        Error { class: Class::NotYet, ..Error::new(format!("TRYAGAIN The stream is tiered, and {reason}")) }
    }

    /// Returns true if the command needs records from the bucket. It has had no effect that its repetition would notice.
    pub(crate) fn is_not_yet(&self) -> bool {
        self.class == Class::NotYet
    }

    /// The text, with its code.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The reply, which is the same in both protocols.
    pub fn reply(&self) -> Bytes {
        let mut out = Writer::new(Protocol::Resp2);
        out.error(self);
        out.finish()
    }

    const fn fixed(text: &'static str) -> Error {
        Error { text: Cow::Borrowed(text), class: Class::Other }
    }

    pub(crate) fn with_arity(self, is_arity: bool) -> Error {
        Error { class: if is_arity { Class::Arity } else { Class::Other }, ..self }
    }
}

/// An argument as an error quotes it.
pub(crate) fn shown(argument: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(&argument[..argument.len().min(NAME_BYTES_MAX)])
}
