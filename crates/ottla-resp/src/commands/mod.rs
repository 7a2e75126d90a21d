//! The table of the commands that are not about one stream. To add one, add its row, and its function to the file of its subject.
//!
//! - `connection.rs`: HELLO, AUTH, CLIENT and the like. `keys.rs`: DEL, SCAN and the like.
//! - `server.rs`: INFO, CONFIG and the like. `command.rs`: COMMAND, which describes this table and that of `ottla-stream`.

mod command;
mod connection;
mod keys;
mod server;

use bytes::Bytes;
use ottla_stream::{CommandInfo, Error, Writer};

use crate::client::Client;
use crate::parser;
use crate::step::quoted;

/// The version of Redis whose streams are served. Clients choose features by it.
const REDIS_VERSION: &str = "7.2.0";

pub(crate) const OK: Bytes = Bytes::from_static(b"+OK\r\n");

/// The reply to a command.
type Reply = Result<Bytes, Error>;

/// A command that this crate serves.
pub(crate) struct Local {
    info: CommandInfo,
    pub(crate) action: Action,
}

/// The way in which a command runs. Each function gets the arguments behind the name, as many as the arity allows.
#[derive(Clone, Copy)]
pub(crate) enum Action {
    /// It depends on no earlier command and changes nothing, so the stream commands around it stay one batch.
    Independent(fn(&Client<'_>, &[Bytes]) -> Reply),
    /// It needs no wait.
    Immediate(fn(&mut Client<'_>, &[Bytes]) -> Reply),
    Auth,
    Hello,
    Delete,
    Flush,
    /// The connection runs it, also within a MULTI.
    Control(Control),
}

#[derive(Clone, Copy)]
pub(crate) enum Control {
    Multi,
    Exec,
    Discard,
    Reset,
    Quit,
}

const TABLE: &[Local] = &[
    local("ping", -1, &["fast"], Action::Independent(connection::ping)),
    local("multi", 1, &["fast"], Action::Control(Control::Multi)),
    local("exec", 1, &[], Action::Control(Control::Exec)),
    local("discard", 1, &["fast"], Action::Control(Control::Discard)),
    local("auth", -2, &["fast", "no_auth"], Action::Auth),
    local("hello", -1, &["fast", "no_auth"], Action::Hello),
    local("quit", -1, &["fast", "no_auth"], Action::Control(Control::Quit)),
    local("reset", 1, &["fast", "no_auth"], Action::Control(Control::Reset)),
    local("echo", 2, &["fast"], Action::Independent(connection::echo)),
    local("select", 2, &["fast"], Action::Independent(connection::select)),
    local("client", -2, &[], Action::Immediate(connection::client)),
    local("del", -2, &["write"], Action::Delete).with_keys(),
    local("unlink", -2, &["write", "fast"], Action::Delete).with_keys(),
    local("exists", -2, &["readonly", "fast"], Action::Immediate(keys::exists)).with_keys(),
    local("type", 2, &["readonly", "fast"], Action::Immediate(keys::type_of)).with_keys(),
    local("ttl", 2, &["readonly", "fast"], Action::Immediate(keys::time_to_live)).with_keys(),
    local("pttl", 2, &["readonly", "fast"], Action::Immediate(keys::time_to_live)).with_keys(),
    local("keys", 2, &["readonly"], Action::Immediate(keys::keys)),
    local("scan", -2, &["readonly"], Action::Immediate(keys::scan)),
    local("dbsize", 1, &["readonly", "fast"], Action::Immediate(keys::count)),
    local("flushall", -1, &["write"], Action::Flush),
    local("flushdb", -1, &["write"], Action::Flush),
    local("info", -1, &[], Action::Immediate(server::info)),
    local("time", 1, &["fast"], Action::Independent(server::time)),
    local("config", -2, &[], Action::Immediate(server::config)),
    local("function", -2, &[], Action::Immediate(server::function)),
    local("command", -1, &[], Action::Immediate(command::command)),
];

/// The command with this name, in any case.
pub(crate) fn find(name: &[u8]) -> Option<&'static Local> {
    TABLE.iter().find(|local| is(name, local.info.name))
}

/// Runs a command whose arity is checked.
pub(crate) async fn run(client: &mut Client<'_>, local: &Local, args: &[Bytes]) -> Reply {
    let args = &args[1..];
    match local.action {
        Action::Independent(run) => run(client, args),
        Action::Immediate(run) => run(client, args),
        Action::Auth => connection::auth(client, args).await,
        Action::Hello => connection::hello(client, args).await,
        Action::Delete => keys::delete(client, args).await,
        Action::Flush => keys::flush(client, args).await,
        Action::Control(_) => unreachable!("the connection runs {} itself", local.info.name),
    }
}

/// The reply to a HELP subcommand.
pub(crate) fn help(client: &Client<'_>, lines: &[&str]) -> Bytes {
    client.encode(|writer| {
        writer.array(lines.len());
        lines.iter().for_each(|line| writer.simple(line));
    })
}

const fn local(name: &'static str, arity: i64, flags: &'static [&'static str], action: Action) -> Local {
    Local { info: CommandInfo { name, arity, flags, first_key: 0, last_key: 0, key_step: 0, subcommands: &[] }, action }
}

impl Local {
    /// The same command, all of whose arguments are keys.
    const fn with_keys(self) -> Local {
        let last_key = if self.info.arity < 0 { -1 } else { self.info.arity - 1 };
        Local { info: CommandInfo { first_key: 1, last_key, key_step: 1, ..self.info }, ..self }
    }

    pub(crate) fn check_arity(&self, args: &[Bytes]) -> Result<(), Error> {
        let (given, arity) = (args.len() as i64, self.info.arity);
        if given == arity || (arity < 0 && given >= -arity) { Ok(()) } else { Err(Error::arity(self.info.name)) }
    }

    pub(crate) fn needs_login(&self) -> bool {
        !self.info.flags.contains(&"no_auth")
    }

    pub(crate) fn is_independent(&self) -> bool {
        matches!(self.action, Action::Independent(_))
    }

    pub(crate) fn keys<'a>(&self, args: &'a [Bytes]) -> &'a [Bytes] {
        if self.info.first_key > 0 { &args[1..] } else { &[] }
    }
}

fn is(argument: &[u8], word: &str) -> bool {
    argument.eq_ignore_ascii_case(word.as_bytes())
}

/// A subcommand or an option in lower case, to be matched.
fn word(argument: &[u8]) -> String {
    quoted(argument).to_ascii_lowercase()
}

fn integer(argument: &[u8]) -> Result<i64, Error> {
    parser::integer(argument).ok_or_else(|| Error::new("ERR value is not an integer or out of range"))
}

fn syntax_error() -> Error {
    Error::new("ERR syntax error")
}

/// The reply to a subcommand of `command` that has not matched: HELP, an unknown one, or one of `usages` with wrong arguments.
fn other_subcommand(client: &Client<'_>, command: &str, subcommand: &[u8], usages: &[&str]) -> Reply {
    if is(subcommand, "help") {
        return Ok(help(client, usages));
    }
    if usages.iter().filter_map(|usage| usage.split(' ').nth(1)).any(|known| is(subcommand, known)) {
        return Err(Error::arity(&format!("{command}|{}", word(subcommand))));
    }
    Err(Error::new(format!("ERR unknown subcommand '{}'. Try {} HELP.", quoted(subcommand), command.to_uppercase())))
}

/// Writes an array of bulk strings.
fn write_strings(writer: &mut Writer, strings: &[impl AsRef<[u8]>]) {
    writer.array(strings.len());
    strings.iter().for_each(|string| writer.bulk(string.as_ref()));
}
