//! The syntax of XREAD and XREADGROUP, which are split into one command for each stream.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::arguments::{self, integer_or, is};
use super::op::{GroupOp, GroupRead, Op, UNLIMITED};
use super::{Command, Parsed};
use crate::{EntryId, Error};

/// Redis rejects a timeout whose end overflows its clock. This bound leaves out 2^41 ms, which is about the time since 1970.
const BLOCK_MS_MAX: i64 = i64::MAX - (1 << 41);

/// The arguments before STREAMS.
#[derive(Default)]
struct Options<'a> {
    block: Option<Duration>,
    /// 0 for no limit.
    count: usize,
    /// The names of the group and the consumer.
    group: Option<(&'a Bytes, &'a Bytes)>,
    is_noack: bool,
}

/// Parses the command `name`, which is `xread` or `xreadgroup`.
pub(super) fn read(name: &str, args: &[Bytes]) -> Result<Parsed, Error> {
    let (options, streams) = Options::parse(name, args)?;
    let (keys, ids) = streams.split_at(streams.len() / 2);
    let mut reads: Vec<Command> = Vec::with_capacity(keys.len());
    for (key, id) in keys.iter().zip(ids) {
        let read = options.command(key, id)?;
        if matches!(read.op, Op::Group(GroupOp::Read(Err(_)))) {
            // The command fails and delivers nothing, but a missing group up to here is the earlier error.
            let reads = reads.iter().filter_map(Command::probe).chain([read]).collect();
            return Ok(Parsed::Read { reads, block: None });
        }
        reads.push(read);
    }
    Ok(Parsed::Read { reads, block: options.block })
}

impl<'a> Options<'a> {
    /// Also returns the arguments after STREAMS.
    fn parse(command: &str, args: &'a [Bytes]) -> Result<(Options<'a>, &'a [Bytes]), Error> {
        let has_group = command == "xreadgroup";
        let check_has_group = |option: &str| match has_group {
            true => Ok(()),
            false => Err(Error::new(format!(
                "ERR The {option} option is only supported by XREADGROUP. You called XREAD instead."
            ))),
        };
        let (mut options, mut rest) = (Options::default(), &args[1..]);
        let streams = loop {
            rest = match rest {
                [name, streams @ ..] if is(name, "STREAMS") && !streams.is_empty() => {
                    break streams;
                }
                [name, value, rest @ ..] if is(name, "BLOCK") => {
                    options.block = Some(timeout(value)?);
                    rest
                }
                [name, value, rest @ ..] if is(name, "COUNT") => {
                    options.count = arguments::count(value)?;
                    rest
                }
                [name, group, consumer, rest @ ..] if is(name, "GROUP") => {
                    check_has_group("GROUP")?;
                    options.group = Some((group, consumer));
                    rest
                }
                [name, rest @ ..] if is(name, "NOACK") => {
                    check_has_group("NOACK")?;
                    options.is_noack = true;
                    rest
                }
                _ => return Err(Error::SYNTAX),
            };
        };
        if !streams.len().is_multiple_of(2) {
            let symbol = if has_group { '>' } else { '$' };
            return Err(Error::new(format!(
                "ERR Unbalanced '{command}' list of streams: for each stream key an ID or '{symbol}' must be specified."
            )));
        }
        if has_group && options.group.is_none() {
            return Err(Error::new("ERR Missing GROUP option for XREADGROUP"));
        }
        Ok((options, streams))
    }

    /// The command for one stream. Its last two arguments are `key` and `id`.
    fn command(&self, key: &Bytes, id: &Bytes) -> Result<Command, Error> {
        let count = if self.count == 0 { UNLIMITED } else { self.count };
        let word = |word: &'static str| Bytes::from_static(word.as_bytes());
        let mut args = Vec::with_capacity(10);
        let op = match self.group {
            None => {
                args.push(word("XREAD"));
                // Without BLOCK, nothing is ever after `$`.
                let after = read_after(id)?.or(self.block.is_none().then_some(EntryId::MAX));
                if after.is_none() {
                    args.extend([word("BLOCK"), word("0")]);
                }
                Op::Read { after, count }
            }
            Some((group, consumer)) => {
                args.extend([word("XREADGROUP"), word("GROUP"), group.clone(), consumer.clone()]);
                let (consumer, is_noack) = (consumer.clone(), self.is_noack);
                let read =
                    history_after(id).map(|history_after| GroupRead { consumer, history_after, count, is_noack });
                Op::Group(GroupOp::Read(read))
            }
        };
        if self.count > 0 {
            args.extend([word("COUNT"), self.count.to_string().into()]);
        }
        args.extend(self.is_noack.then(|| word("NOACK")));
        args.extend([word("STREAMS"), key.clone(), id.clone()]);
        Ok(Command { key_index: args.len() - 2, group_index: self.group.map(|_| 2), args: Arc::from(args), op })
    }
}

fn timeout(argument: &[u8]) -> Result<Duration, Error> {
    match integer_or(argument, "ERR timeout is not an integer or out of range")? {
        ..0 => Err(Error::new("ERR timeout is negative")),
        ms @ 0..=BLOCK_MS_MAX => Ok(Duration::from_millis(ms.unsigned_abs())),
        _ => Err(Error::new("ERR timeout is out of range")),
    }
}

fn read_after(id: &[u8]) -> Result<Option<EntryId>, Error> {
    match id {
        b"$" => Ok(None),
        b">" => Err(Error::new(
            "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
        )),
        _ => EntryId::parse(id, 0).map(Some),
    }
}

fn history_after(id: &[u8]) -> Result<Option<EntryId>, Error> {
    match id {
        b">" => Ok(None),
        b"$" => Err(Error::new(
            "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by \
             specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.",
        )),
        // For Redis the greatest ID is another spelling of `>`.
        _ => Ok(Some(EntryId::parse(id, 0)?).filter(|&id| id != EntryId::MAX)),
    }
}
