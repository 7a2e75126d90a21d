//! The syntax of XGROUP, XPENDING, XCLAIM and XAUTOCLAIM.

use bytes::Bytes;

use super::arguments::{self, integer, integer_or, is, subcommand_syntax_error};
use super::op::{AutoClaim, Claim, DeliveryTime, GroupOp, GroupStart, Op, PendingRange};
use crate::error::shown;
use crate::limits::check_name;
use crate::{EntryId, Error};

pub(super) fn create(args: &[Bytes]) -> Result<Op, Error> {
    let (entries_read, creates_stream) = start_options(args, true)?;
    let start = || {
        if args.len() > 8 {
            return Err(subcommand_syntax_error(args));
        }
        let last_delivered_id = (args[4] != "$").then(|| EntryId::parse(&args[4], 0)).transpose()?;
        check_name("group", &args[3])?;
        Ok(GroupStart { last_delivered_id, entries_read })
    };
    match start() {
        // A command that fails creates no stream.
        Err(error) if creates_stream => Err(error),
        start => Ok(Op::CreateGroup { start, creates_stream }),
    }
}

pub(super) fn set_id(args: &[Bytes]) -> Result<GroupOp, Error> {
    let (entries_read, _) = start_options(args, false)?;
    if args.len() > 7 {
        return Ok(GroupOp::SetId(Err(subcommand_syntax_error(args))));
    }
    let id = (args[4] != "$").then(|| arguments::id_or_extreme(&args[4], 0)).transpose();
    Ok(GroupOp::SetId(id.map(|last_delivered_id| GroupStart { last_delivered_id, entries_read })))
}

/// Returns the value of ENTRIESREAD, and true if there is MKSTREAM.
fn start_options(args: &[Bytes], allows_mkstream: bool) -> Result<(Option<i64>, bool), Error> {
    let (mut entries_read, mut has_mkstream, mut rest) = (None, false, &args[5..]);
    loop {
        rest = match rest {
            [] => return Ok((entries_read, has_mkstream)),
            [name, rest @ ..] if allows_mkstream && is(name, "MKSTREAM") => {
                has_mkstream = true;
                rest
            }
            [name, value, rest @ ..] if is(name, "ENTRIESREAD") => {
                entries_read = match integer(value)? {
                    ..-1 => {
                        return Err(Error::new("ERR value for ENTRIESREAD must be positive or -1"));
                    }
                    -1 => None,
                    count => Some(count),
                };
                rest
            }
            _ => return Err(subcommand_syntax_error(args)),
        };
    }
}

pub(super) fn pending(args: &[Bytes]) -> Result<Option<PendingRange>, Error> {
    let (idle_ms_min, rest) = match args.len() {
        3 => return Ok(None),
        6..=9 if is(&args[3], "IDLE") => (integer(&args[4])?, &args[5..]),
        6..=9 => (0, &args[3..]),
        _ => return Err(Error::SYNTAX),
    };
    // Redis ignores arguments after the consumer.
    let [first, last, count, rest @ ..] = rest else {
        return Err(Error::SYNTAX);
    };
    let count = arguments::count(count)?;
    let (first, last) = (arguments::first_id(first)?, arguments::last_id(last)?);
    Ok(Some(PendingRange { first, last, count, idle_ms_min, consumer: rest.first().cloned() }))
}

pub(super) fn claim(args: &[Bytes]) -> Result<Claim, Error> {
    let idle_ms_min = integer_or(&args[4], "ERR Invalid min-idle-time argument for XCLAIM")?;
    let ids: Vec<EntryId> = args[5..].iter().map_while(|argument| EntryId::parse(argument, 0).ok()).collect();
    let mut options = args[5 + ids.len()..].iter();
    let mut claim = Claim { consumer: args[3].clone(), idle_ms_min, ids, ..Claim::default() };
    while let Some(name) = options.next() {
        let unrecognized = || Error::new(format!("ERR Unrecognized XCLAIM option '{}'", shown(name)));
        let mut value = || options.next().ok_or_else(unrecognized);
        if is(name, "FORCE") {
            claim.is_forced = true;
        } else if is(name, "JUSTID") {
            claim.is_just_id = true;
        } else if is(name, "IDLE") {
            let idle_ms = integer_or(value()?, "ERR Invalid IDLE option argument for XCLAIM")?;
            claim.delivery_time = Some(DeliveryTime::IdleMs(idle_ms));
        } else if is(name, "TIME") {
            let time = integer_or(value()?, "ERR Invalid TIME option argument for XCLAIM")?;
            claim.delivery_time = Some(DeliveryTime::At(time));
        } else if is(name, "RETRYCOUNT") {
            let count = integer_or(value()?, "ERR Invalid RETRYCOUNT option argument for XCLAIM")?;
            claim.delivery_count = Some(count).filter(|&count| count >= 0);
        } else if is(name, "LASTID") {
            claim.last_delivered_id = EntryId::parse(value()?, 0)?;
        } else {
            return Err(unrecognized());
        }
    }
    Ok(claim)
}

pub(super) fn auto_claim(args: &[Bytes]) -> Result<AutoClaim, Error> {
    const BAD_COUNT: &str = "ERR COUNT must be > 0";
    const COUNT_MAX: i64 = i64::MAX / 16;
    let idle_ms_min = integer_or(&args[4], "ERR Invalid min-idle-time argument for XAUTOCLAIM")?;
    let first = arguments::first_id(&args[5])?;
    let mut claim = AutoClaim { consumer: args[3].clone(), idle_ms_min, first, count: 100, is_just_id: false };
    let mut options = args[6..].iter();
    while let Some(name) = options.next() {
        if is(name, "JUSTID") {
            claim.is_just_id = true;
            continue;
        }
        let value = options.next().filter(|_| is(name, "COUNT")).ok_or(Error::SYNTAX)?;
        claim.count = match integer_or(value, BAD_COUNT)? {
            count @ 1..=COUNT_MAX => count as usize,
            _ => return Err(Error::new(BAD_COUNT)),
        };
    }
    Ok(claim)
}
