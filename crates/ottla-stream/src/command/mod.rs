//! [`Command`]: a parsed command for one stream. `parse.rs` makes commands, `op.rs` has their content, and `table.rs` lists them.

mod arguments;
pub(crate) mod op;
mod parse;
mod parse_group;
mod parse_read;
mod table;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use self::op::{GroupOp, NewId, Op};
pub use self::parse::parse;
pub use self::table::{COMMANDS, CommandInfo};
use crate::error::shown;
use crate::{EntryId, Error, Protocol, Writer};

/// The result of [`parse`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Parsed {
    /// A command that does not block.
    Command(Command),
    /// XREAD or XREADGROUP. If some reads fail, the reply is the first error.
    Read {
        /// One command for each stream.
        reads: Vec<Command>,
        /// The longest wait for entries; zero is for ever.
        block: Option<Duration>,
    },
    /// XGROUP HELP or XINFO HELP: all lines of the reply, which is an array of simple strings.
    Help(&'static [&'static str]),
}

/// A command for one stream. Cloning shares its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    args: Arc<[Bytes]>,
    key_index: usize,
    group_index: Option<usize>,
    pub(crate) op: Op,
}

/// The class of a command, which decides on the permissions that it needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// XADD without MAXLEN and MINID.
    Add,
    /// XADD with MAXLEN or MINID.
    AddAndTrim,
    /// XSETID.
    SetId,
    /// XDEL and XTRIM.
    Delete,
    /// XRANGE, XREVRANGE, XREAD and XINFO STREAM.
    Read,
    /// XLEN, XPENDING, XINFO GROUPS and XINFO CONSUMERS.
    Describe,
    /// XREADGROUP, XACK, XCLAIM, XAUTOCLAIM, and XGROUP except DESTROY.
    Consume,
    /// XGROUP DESTROY.
    DestroyGroup,
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The encoded reply; an error begins with `-`. For XREAD and XREADGROUP it is only the array of this stream's entries.
    Reply(Bytes),
    /// A read that could block has found nothing. The ID is the one that `$` stands for.
    Empty(EntryId),
}

impl From<Error> for Outcome {
    fn from(error: Error) -> Outcome {
        Outcome::Reply(error.reply())
    }
}

impl Command {
    /// The name of the command that [`Command::probe`] makes. Only nodes send it.
    const PROBE: &'static [u8] = b"XPROBE";

    /// The name of the command that [`Command::report`] makes. Only nodes send it.
    const REPORT: &'static [u8] = b"XREPORT";

    /// XINFO GROUPS with further numbers for monitoring.
    pub fn report() -> Command {
        Command { args: [Bytes::from_static(Command::REPORT)].into(), key_index: 0, group_index: None, op: Op::Report }
    }

    /// The command whose [`Command::args`] are `args`.
    pub fn from_args(args: &[Bytes]) -> Result<Command, Error> {
        if let [name, key, group] = args
            && name == Command::PROBE
        {
            return Ok(Command::probe_of(key, group));
        }
        if args == [Command::REPORT] {
            return Ok(Command::report());
        }
        match parse(args).transpose()? {
            Some(Parsed::Command(command)) => Ok(command),
            Some(Parsed::Read { mut reads, .. }) if reads.len() == 1 => Ok(reads.remove(0)),
            Some(Parsed::Read { .. } | Parsed::Help(_)) | None => Err(Error::new("ERR not a command for one stream")),
        }
    }

    /// The name and the arguments, in which the command travels to another node.
    pub fn args(&self) -> &[Bytes] {
        &self.args
    }

    /// The key of the stream.
    pub fn key(&self) -> &Bytes {
        &self.args[self.key_index]
    }

    /// The name of the group, if the command is about one.
    pub fn group(&self) -> Option<&Bytes> {
        self.group_index.map(|index| &self.args[index])
    }

    /// The class of the command.
    pub fn kind(&self) -> Kind {
        match &self.op {
            Op::Add(add) if add.trim.is_some() => Kind::AddAndTrim,
            Op::Add(_) => Kind::Add,
            Op::SetId(_) => Kind::SetId,
            Op::Delete(_) | Op::Trim(_) => Kind::Delete,
            Op::Range(_) | Op::Read { .. } | Op::InfoStream(_) => Kind::Read,
            Op::Len | Op::InfoGroups | Op::Report | Op::Group(GroupOp::Pending(_) | GroupOp::InfoConsumers) => {
                Kind::Describe
            }
            Op::CreateGroup { .. }
            | Op::Group(
                GroupOp::Read(_)
                | GroupOp::Probe
                | GroupOp::Ack(_)
                | GroupOp::Claim(_)
                | GroupOp::AutoClaim(_)
                | GroupOp::SetId(_)
                | GroupOp::CreateConsumer(_)
                | GroupOp::DeleteConsumer(_),
            ) => Kind::Consume,
            Op::DestroyGroup => Kind::DestroyGroup,
        }
    }

    /// Returns true for XADD without NOMKSTREAM, and for XGROUP CREATE with MKSTREAM.
    pub fn creates_stream(&self) -> bool {
        matches!(self.op, Op::Add(op::Add { creates_stream: true, .. }) | Op::CreateGroup { creates_stream: true, .. })
    }

    /// Returns true if the command never reads the log: it is XACK, or `XADD *` without trimming.
    pub fn reads_no_entries(&self) -> bool {
        match &self.op {
            Op::Add(add) => add.id == NewId::Auto && add.trim.is_none(),
            op => matches!(op, Op::Group(GroupOp::Ack(_))),
        }
    }

    /// Returns true if the command may run again when its outcome is unknown: it changes nothing, or it reads a consumer's pending entries.
    /// A second read of new entries would hide from the client that the first has delivered some.
    pub fn may_repeat(&self) -> bool {
        match &self.op {
            Op::Group(GroupOp::Read(read)) => !read.as_ref().is_ok_and(|read| read.history_after.is_none()),
            Op::Group(GroupOp::Probe) => true,
            _ => matches!(self.kind(), Kind::Read | Kind::Describe),
        }
    }

    /// The outcome if the key does not exist and the command does not create it.
    pub fn without_stream(&self, protocol: Protocol) -> Outcome {
        let mut out = Writer::new(protocol);
        match &self.op {
            Op::Read { .. } => return Outcome::Empty(EntryId::MIN),
            Op::Add(_) => out.null(),
            Op::Len | Op::Delete(_) | Op::Trim(_) => out.integer(0),
            Op::Range(_) => out.array(0),
            Op::SetId(_) | Op::InfoStream(_) | Op::InfoGroups | Op::Report | Op::Group(GroupOp::InfoConsumers) => {
                out.error(&Error::NO_SUCH_KEY);
            }
            Op::CreateGroup { .. }
            | Op::DestroyGroup
            | Op::Group(GroupOp::SetId(_) | GroupOp::CreateConsumer(_) | GroupOp::DeleteConsumer(_)) => {
                out.error(&Error::new(
                    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM \
                     option to create an empty stream automatically.",
                ));
            }
            Op::Group(op) => return self.without_group(op),
        }
        Outcome::Reply(out.finish())
    }

    /// Returns true for XREAD with BLOCK and `$`.
    pub fn awaits_new_entries(&self) -> bool {
        matches!(self.op, Op::Read { after: None, .. })
    }

    /// A blocking XREAD of `$` as one of the entries after `id`. Any other command is cloned.
    pub fn after(&self, id: EntryId) -> Command {
        let Op::Read { after: None, count } = self.op else {
            return self.clone();
        };
        let [name, _block, _timeout, rest @ .., _dollar] = &self.args[..] else {
            unreachable!("the parser adds BLOCK")
        };
        let args = [name].into_iter().chain(rest).cloned().chain([Bytes::from(id.to_string())]).collect();
        Command { args, key_index: rest.len(), group_index: None, op: Op::Read { after: Some(id), count } }
    }

    /// For XREADGROUP, a command that changes nothing: it fails in the same way if key or group is missing, and is otherwise
    /// [`Outcome::Empty`].
    pub fn probe(&self) -> Option<Command> {
        let group = self.group().filter(|_| matches!(self.op, Op::Group(GroupOp::Read(_) | GroupOp::Probe)))?;
        Some(Command::probe_of(self.key(), group))
    }

    /// The name of the group; empty if the command is about none.
    pub(crate) fn group_name(&self) -> &[u8] {
        self.group().map_or(&[], |name| name)
    }

    /// The outcome of this command, which is `op`, if its group does not exist.
    pub(crate) fn without_group(&self, op: &GroupOp) -> Outcome {
        let (key, group) = (shown(self.key()), shown(self.group_name()));
        let text = match op {
            GroupOp::Ack(_) => return Outcome::Reply(Bytes::from_static(b":0\r\n")),
            GroupOp::Read(_) | GroupOp::Probe => {
                format!("NOGROUP No such key '{key}' or consumer group '{group}' in XREADGROUP with GROUP option")
            }
            GroupOp::Pending(_) | GroupOp::Claim(_) | GroupOp::AutoClaim(_) => {
                format!("NOGROUP No such key '{key}' or consumer group '{group}'")
            }
            GroupOp::SetId(_) | GroupOp::CreateConsumer(_) | GroupOp::DeleteConsumer(_) | GroupOp::InfoConsumers => {
                format!("NOGROUP No such consumer group '{group}' for key name '{key}'")
            }
        };
        Error::new(text).into()
    }

    fn probe_of(key: &Bytes, group: &Bytes) -> Command {
        let args = Arc::from([Bytes::from_static(Command::PROBE), key.clone(), group.clone()]);
        Command { args, key_index: 1, group_index: Some(2), op: Op::Group(GroupOp::Probe) }
    }
}
