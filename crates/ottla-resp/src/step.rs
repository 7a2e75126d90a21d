//! [`Step`]: the way in which a request is served.

use std::fmt::Write as _;
use std::time::Duration;

use bytes::Bytes;
use ottla_stream::{Command, Error, Parsed};

use crate::client::Client;
use crate::commands::{self, Local};
use crate::parser::Request;

/// The most bytes of a name, and of arguments, that an error repeats.
const QUOTED_BYTES_MAX: usize = 128;

/// The highest [cost](Request::cost) of an XREAD or XREADGROUP, whose memory is not charged while it blocks. That is thousands of streams.
const READ_COST_MAX: usize = 1024 * 1024;

/// A request that has passed the checks which Redis makes before it runs or queues a command.
pub(crate) enum Step {
    /// The reply is known.
    Reply(Bytes),
    /// A command on one stream.
    Stream(Command),
    /// XREAD or XREADGROUP, with a command for each stream.
    Read { reads: Vec<Command>, block: Option<Duration> },
    /// Any other command.
    Local(&'static Local, Vec<Bytes>),
}

impl Step {
    /// Checks a request. Errors: those that also abort an open MULTI.
    pub(crate) fn of(client: &Client<'_>, Request { args, cost }: Request) -> Result<Step, Error> {
        let parsed = match ottla_stream::parse(&args) {
            None => return Step::of_local(client, args),
            Some(Err(error)) if error.is_arity() => return Err(error),
            Some(_) if !client.is_logged_in() => return Err(no_login()),
            Some(parsed) => parsed,
        };
        Ok(match parsed {
            Ok(Parsed::Command(command)) => Step::Stream(command),
            Ok(Parsed::Read { .. }) if cost > READ_COST_MAX => {
                Step::Reply(Error::new("ERR XREAD and XREADGROUP may have at most 1 MiB of arguments").reply())
            }
            Ok(Parsed::Read { reads, block }) => Step::Read { reads, block },
            Ok(Parsed::Help(lines)) => Step::Reply(commands::help(client, lines)),
            Err(error) => Step::Reply(error.reply()),
        })
    }

    /// The streams that the step names.
    pub(crate) fn keys(&self) -> Vec<&Bytes> {
        match self {
            Step::Reply(_) => Vec::new(),
            Step::Stream(command) => vec![command.key()],
            Step::Read { reads, .. } => reads.iter().map(Command::key).collect(),
            Step::Local(local, args) => local.keys(args).iter().collect(),
        }
    }

    fn of_local(client: &Client<'_>, args: Vec<Bytes>) -> Result<Step, Error> {
        let local = commands::find(&args[0]).ok_or_else(|| unknown_command(&args))?;
        local.check_arity(&args)?;
        if local.needs_login() && !client.is_logged_in() {
            return Err(no_login());
        }
        Ok(Step::Local(local, args))
    }
}

/// The beginning of a client's bytes, for an error.
pub(crate) fn quoted(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(QUOTED_BYTES_MAX)]).into_owned()
}

fn no_login() -> Error {
    Error::new("NOAUTH Authentication required.")
}

/// Redis' error, which clients look for, and then the reason.
fn unknown_command(args: &[Bytes]) -> Error {
    let mut beginning = String::new();
    for arg in &args[1..] {
        let Some(left @ 1..) = QUOTED_BYTES_MAX.checked_sub(beginning.len()) else { break };
        write!(beginning, "'{}' ", quoted(&arg[..arg.len().min(left)])).expect("a string takes all");
    }
    let name = quoted(&args[0]);
    Error::new(format!(
        "ERR unknown command '{name}', with args beginning with: {beginning}(Ottla serves streams only)"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_command_gets_a_short_error_on_one_line() {
        let reply = |args: &[&str]| {
            unknown_command(&args.iter().map(|arg| Bytes::copy_from_slice(arg.as_bytes())).collect::<Vec<_>>()).reply()
        };
        let expected =
            "-ERR unknown command 'SET', with args beginning with: 'a' 'b  c' (Ottla serves streams only)\r\n";
        assert_eq!(reply(&["SET", "a", "b\r\nc"]), expected);
        assert!(reply(&[&*"é".repeat(999); 99]).len() < 400);
    }
}
