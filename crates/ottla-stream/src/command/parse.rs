//! [`parse`], and the syntax of the commands without a group. Of several errors in a command, the reply is the one that Redis finds first.

use bytes::Bytes;

use super::arguments::{self, integer, is, subcommand_error, subcommand_syntax_error};
use super::op::{Add, GroupOp, NewId, Op, Range, SetId, Threshold, Trim, UNLIMITED};
use super::table::{XGROUP_HELP, XINFO_HELP};
use super::{COMMANDS, Command, CommandInfo, Parsed, parse_group, parse_read};
use crate::{EntryId, Error};

/// Parses a command, whose name is the first of `args`. Returns `None` if it is no stream command.
pub fn parse(args: &[Bytes]) -> Option<Result<Parsed, Error>> {
    let name = args.first()?;
    let info = COMMANDS.iter().find(|info| is(name, info.name))?;
    Some(resolve(info, args).and_then(|info| parse_known(info, args)))
}

/// Finds the subcommand if there are any, and checks the arity. After that, the arguments that it demands can be indexed.
fn resolve(info: &'static CommandInfo, args: &[Bytes]) -> Result<&'static CommandInfo, Error> {
    let info = match args.get(1).filter(|_| !info.subcommands.is_empty()) {
        Some(name) => (info.subcommands.iter())
            .find(|subcommand| is(name, &subcommand.name[info.name.len() + 1..]))
            .ok_or_else(|| subcommand_error("unknown subcommand", args).with_arity(true))?,
        None => info,
    };
    let given = args.len() as i64;
    let is_right = if info.arity < 0 { given >= -info.arity } else { given == info.arity };
    if is_right { Ok(info) } else { Err(Error::arity(info.name)) }
}

fn parse_known(info: &CommandInfo, args: &[Bytes]) -> Result<Parsed, Error> {
    let op = match info.name {
        "xadd" => Op::Add(add(args)?),
        "xack" => Op::Group(GroupOp::Ack(arguments::ids(&args[3..]))),
        "xread" | "xreadgroup" => return parse_read::read(info.name, args),
        "xautoclaim" => Op::Group(GroupOp::AutoClaim(parse_group::auto_claim(args)?)),
        "xclaim" => Op::Group(GroupOp::Claim(parse_group::claim(args).map(Box::new))),
        "xdel" => Op::Delete(arguments::ids(&args[2..])),
        "xgroup|create" => parse_group::create(args)?,
        "xgroup|createconsumer" => Op::Group(GroupOp::CreateConsumer(args[4].clone())),
        "xgroup|delconsumer" => Op::Group(GroupOp::DeleteConsumer(args[4].clone())),
        "xgroup|destroy" => Op::DestroyGroup,
        "xgroup|help" => return Ok(Parsed::Help(XGROUP_HELP)),
        "xgroup|setid" => Op::Group(parse_group::set_id(args)?),
        "xinfo|consumers" => Op::Group(GroupOp::InfoConsumers),
        "xinfo|groups" => Op::InfoGroups,
        "xinfo|help" => return Ok(Parsed::Help(XINFO_HELP)),
        "xinfo|stream" => Op::InfoStream(info_stream(args)),
        "xlen" => Op::Len,
        "xpending" => Op::Group(GroupOp::Pending(parse_group::pending(args)?)),
        "xrange" => Op::Range(range(&args[2], &args[3], &args[4..])?),
        "xrevrange" => Op::Range(Range { is_reverse: true, ..range(&args[3], &args[2], &args[4..])? }),
        "xsetid" => Op::SetId(set_id(args)?),
        "xtrim" => Op::Trim(trim(args)?),
        name => unreachable!("{name} is in the table of commands, and has no syntax"),
    };
    let key_index = info.first_key as usize;
    let has_group = matches!(op, Op::CreateGroup { .. } | Op::DestroyGroup | Op::Group(_));
    Ok(Parsed::Command(Command { args: args.into(), key_index, group_index: has_group.then_some(key_index + 1), op }))
}

fn add(args: &[Bytes]) -> Result<Add, Error> {
    let (mut options, mut creates_stream, mut rest) = (TrimOptions::default(), true, &args[2..]);
    let id = loop {
        rest = options.take(rest)?;
        let Some((first, after)) = rest.split_first() else {
            break NewId::Auto;
        };
        rest = after;
        if !is(first, "NOMKSTREAM") {
            break new_id(first)?;
        }
        creates_stream = false;
    };
    let trim = options.finish()?;
    if rest.is_empty() || !rest.len().is_multiple_of(2) {
        return Err(Error::arity("xadd").with_arity(false));
    }
    if id == NewId::Exact(EntryId::MIN) {
        return Err(Error::new("ERR The ID specified in XADD must be greater than 0-0"));
    }
    Ok(Add { id, trim, creates_stream, fields_index: args.len() - rest.len() })
}

fn new_id(argument: &[u8]) -> Result<NewId, Error> {
    if argument == b"*" {
        return Ok(NewId::Auto);
    }
    match argument.strip_suffix(b"-*") {
        Some(ms) if ms.contains(&b'-') => Err(EntryId::invalid()),
        Some(ms) => Ok(NewId::Within(EntryId::parse(ms, 0)?.ms)),
        None => EntryId::parse(argument, 0).map(NewId::Exact),
    }
}

fn trim(args: &[Bytes]) -> Result<Trim, Error> {
    let mut options = TrimOptions::default();
    if !options.take(&args[2..])?.is_empty() {
        return Err(Error::SYNTAX);
    }
    let without_threshold = || Error::new("ERR syntax error, XTRIM must be called with a trimming strategy");
    if options.threshold.is_none() && options.limit == Some(0) {
        return Err(without_threshold());
    }
    options.finish()?.ok_or_else(without_threshold)
}

/// The options that XADD and XTRIM share.
#[derive(Default)]
struct TrimOptions {
    threshold: Option<Threshold>,
    is_approximate: bool,
    limit: Option<i64>,
}

impl TrimOptions {
    /// Takes the options that `rest` begins with, and returns the arguments after them.
    fn take<'a>(&mut self, mut rest: &'a [Bytes]) -> Result<&'a [Bytes], Error> {
        while let [name, value, after @ ..] = rest {
            if is(name, "LIMIT") {
                self.limit = Some(not_negative(value, "ERR The LIMIT argument must be >= 0.")?);
                rest = after;
            } else if is(name, "MAXLEN") || is(name, "MINID") {
                rest = self.take_threshold(name, value, after)?;
            } else {
                break;
            }
        }
        Ok(rest)
    }

    fn take_threshold<'a>(&mut self, name: &[u8], next: &'a Bytes, rest: &'a [Bytes]) -> Result<&'a [Bytes], Error> {
        if self.threshold.is_some() {
            return Err(Error::new("ERR syntax error, MAXLEN and MINID options at the same time are not compatible"));
        }
        let (value, rest) = rest.split_first().filter(|_| next == "~" || next == "=").unwrap_or((next, rest));
        self.is_approximate = next == "~";
        self.threshold = Some(if is(name, "MAXLEN") {
            Threshold::MaxLen(not_negative(value, "ERR The MAXLEN argument must be >= 0.")?)
        } else {
            Threshold::MinId(EntryId::parse(value, 0)?)
        });
        Ok(rest)
    }

    fn finish(self) -> Result<Option<Trim>, Error> {
        let limit = self.limit.filter(|&limit| limit > 0);
        if limit.is_some() && self.threshold.is_none() {
            return Err(Error::new("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"));
        }
        if self.limit.is_some() && !self.is_approximate {
            return Err(Error::new("ERR syntax error, LIMIT cannot be used without the special ~ option"));
        }
        Ok(self.threshold.map(|threshold| Trim { threshold, is_approximate: self.is_approximate, limit }))
    }
}

fn not_negative(argument: &[u8], error: &'static str) -> Result<i64, Error> {
    Some(integer(argument)?).filter(|&value| value >= 0).ok_or_else(|| Error::new(error))
}

fn range(first: &[u8], last: &[u8], options: &[Bytes]) -> Result<Range, Error> {
    let (first, last, mut count) = (arguments::first_id(first)?, arguments::last_id(last)?, UNLIMITED);
    for option in options.chunks(2) {
        match option {
            [name, value] if is(name, "COUNT") => count = arguments::count(value)?,
            _ => return Err(Error::SYNTAX),
        }
    }
    Ok(Range { first, last, count, is_reverse: false })
}

fn set_id(args: &[Bytes]) -> Result<SetId, Error> {
    let mut set = SetId { last_id: EntryId::parse(&args[2], 0)?, entries_added: None, max_deleted_id: None };
    for option in args[3..].chunks(2) {
        match option {
            [name, value] if is(name, "ENTRIESADDED") => {
                set.entries_added = Some(not_negative(value, "ERR entries_added must be positive")?);
            }
            [name, value] if is(name, "MAXDELETEDID") => {
                let id = EntryId::parse(value, 0)?;
                if set.last_id < id {
                    return Err(Error::new(
                        "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id",
                    ));
                }
                set.max_deleted_id = Some(id).filter(|&id| id != EntryId::MIN);
            }
            _ => return Err(Error::SYNTAX),
        }
    }
    Ok(set)
}

fn info_stream(args: &[Bytes]) -> Result<Option<usize>, Error> {
    const DEFAULT_COUNT: usize = 10;
    match &args[3..] {
        [] => Ok(None),
        [full] if is(full, "FULL") => Ok(Some(DEFAULT_COUNT)),
        [full, name, count] if is(full, "FULL") && is(name, "COUNT") => Ok(Some(match integer(count)? {
            0 => UNLIMITED,
            count => usize::try_from(count).unwrap_or(DEFAULT_COUNT),
        })),
        _ => Err(subcommand_syntax_error(args)),
    }
}
