//! Single arguments as Redis reads them: keywords, integers and the bounds of ranges.

use bytes::Bytes;

use crate::error::shown;
use crate::{EntryId, Error};

pub(super) fn is(argument: &[u8], keyword: &str) -> bool {
    argument.eq_ignore_ascii_case(keyword.as_bytes())
}

pub(super) fn integer(argument: &[u8]) -> Result<i64, Error> {
    integer_or(argument, "ERR value is not an integer or out of range")
}

/// Parses an integer without a plus or leading zeros.
pub(super) fn integer_or(argument: &[u8], error: &'static str) -> Result<i64, Error> {
    let is_plain = matches!(argument, b"0" | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
    let text = str::from_utf8(argument).ok().filter(|_| is_plain);
    text.and_then(|text| text.parse().ok()).ok_or_else(|| Error::new(error))
}

/// Parses a count, which is 0 if it is negative.
pub(super) fn count(argument: &[u8]) -> Result<usize, Error> {
    Ok(usize::try_from(integer(argument)?).unwrap_or(0))
}

pub(super) fn ids(arguments: &[Bytes]) -> Result<Vec<EntryId>, Error> {
    arguments.iter().map(|argument| EntryId::parse(argument, 0)).collect()
}

/// Parses an ID, `-` or `+`.
pub(super) fn id_or_extreme(argument: &[u8], missing_seq: u64) -> Result<EntryId, Error> {
    match argument {
        b"-" => Ok(EntryId::MIN),
        b"+" => Ok(EntryId::MAX),
        _ => EntryId::parse(argument, missing_seq),
    }
}

/// The first ID of a range. `(` excludes the one that it stands before.
pub(super) fn first_id(argument: &[u8]) -> Result<EntryId, Error> {
    let Some(excluded) = argument.strip_prefix(b"(") else {
        return id_or_extreme(argument, 0);
    };
    EntryId::parse(excluded, 0)?.next().ok_or_else(|| Error::new("ERR invalid start ID for the interval"))
}

/// The last ID of a range.
pub(super) fn last_id(argument: &[u8]) -> Result<EntryId, Error> {
    let Some(excluded) = argument.strip_prefix(b"(") else {
        return id_or_extreme(argument, u64::MAX);
    };
    EntryId::parse(excluded, u64::MAX)?.previous().ok_or_else(|| Error::new("ERR invalid end ID for the interval"))
}

/// An error about the subcommand in `args`, which begins with `problem`.
pub(super) fn subcommand_error(problem: &str, args: &[Bytes]) -> Error {
    let (command, subcommand) = (shown(&args[0]).to_uppercase(), shown(&args[1][..args[1].len().min(128)]));
    Error::new(format!("ERR {problem} '{subcommand}'. Try {command} HELP."))
}

/// The error for wrong options of the subcommand in `args`.
pub(super) fn subcommand_syntax_error(args: &[Bytes]) -> Error {
    subcommand_error("unknown subcommand or wrong number of arguments for", args)
}
