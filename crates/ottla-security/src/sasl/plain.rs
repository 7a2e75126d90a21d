//! The one message of PLAIN (RFC 4616).

use super::LoginFailure;

/// The longest name of a user, in bytes. A refusal keeps it for a while.
const USER_BYTES_MAX: usize = 2048;

/// The client's message.
pub(super) fn message(user: &str, password: &str) -> String {
    format!("\0{user}\0{password}")
}

/// The user and the password in a client's message.
pub(super) fn parse(message: &str) -> Result<(&str, &str), LoginFailure> {
    match message.splitn(4, '\0').collect::<Vec<_>>()[..] {
        [_, "", _] => Err(LoginFailure::Invalid("username not specified")),
        [_, _, ""] => Err(LoginFailure::Invalid("password not specified")),
        [_, user, _] if user.len() > USER_BYTES_MAX => Err(LoginFailure::MALFORMED),
        [acts_for, user, password] if acts_for.is_empty() || acts_for == user => Ok((user, password)),
        [_, _, _] => Err(LoginFailure::ACTS_FOR_OTHER),
        _ => Err(LoginFailure::MALFORMED),
    }
}
