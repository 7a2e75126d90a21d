//! The errors of decoding ([`Malformed`]) and of encoding ([`Unencodable`]).

use crate::{ApiKey, UnknownApi};

/// An error in the bytes of a message. A request with such an error gets no response: the connection is closed, as in Kafka.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The header names an API that this crate cannot decode.
    #[error(transparent)]
    UnknownApi(#[from] UnknownApi),
    /// The codec has no such version of the message.
    #[error("{api} has no version {version}")]
    UnknownVersion {
        /// The message's API.
        api: ApiKey,
        /// The unknown version.
        version: i16,
    },
    /// The header ends too early, or its client id is not valid UTF-8.
    #[error("the header is truncated or has an invalid client id")]
    Header,
    /// The body does not follow its schema: too short, a negative length, a string that is not UTF-8.
    #[error("{api} version {version}: {reason}")]
    Body {
        /// The message's API.
        api: ApiKey,
        /// The message's version.
        version: i16,
        /// The codec's error message.
        reason: String,
    },
    /// A response is followed by further bytes. After a request, they are ignored.
    #[error("{api} version {version} is followed by {bytes} bytes that are not part of it")]
    Trailing {
        /// The message's API.
        api: ApiKey,
        /// The message's version.
        version: i16,
        /// The number of bytes after the response, at least 1.
        bytes: usize,
    },
}

/// An error in a message to be encoded: it sets a field that the version does not have, or a string or array is too long for its length
/// field. As the message is our own, this is a bug in the caller.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{api} version {version} cannot carry this message: {reason}")]
pub struct Unencodable {
    /// The message's API.
    pub api: ApiKey,
    /// The version to encode.
    pub version: i16,
    /// The codec's error message.
    pub reason: String,
}
