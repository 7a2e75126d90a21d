//! The rights that stream commands need, and the part of a client's commands that may run.

use ottla_base::queue_headers::LETTER_TOPIC;
use ottla_metadata::AclOperation;
use ottla_security::acl::{Resource, Rights};
use ottla_stream::{Command, Error, Kind, Outcome};

/// Returns the number of commands before the first that `check` rejects. If that leaves none, or splits a MULTI,
/// returns the replies.
pub(super) fn admit(
    commands: &[Command],
    is_atomic: bool,
    check: impl Fn(&Command) -> Result<(), Error>,
) -> Result<usize, Vec<Outcome>> {
    match commands.iter().enumerate().find_map(|(index, command)| Some((index, check(command).err()?))) {
        None => Ok(commands.len()),
        Some((index @ 1.., _)) if !is_atomic => Ok(index),
        Some((_, error)) => Err(rejection(commands, is_atomic, &error)),
    }
}

/// The replies if `error` stops the first of `commands`, or all of a MULTI.
pub(super) fn rejection(commands: &[Command], is_atomic: bool, error: &Error) -> Vec<Outcome> {
    vec![Outcome::Reply(error.reply()); if is_atomic { commands.len() } else { 1 }]
}

/// Checks that `rights` allow `command` on `topic`.
pub(super) fn check(rights: &Rights, topic: &str, command: &Command) -> Result<(), Error> {
    use AclOperation::{Delete, Describe, Read, Write};
    let (on_topic, on_group): (&[_], _) = match command.kind() {
        Kind::Add | Kind::SetId => (&[Write], Read),
        Kind::AddAndTrim => (&[Write, Delete], Read),
        Kind::Delete => (&[Delete], Read),
        Kind::Read | Kind::Consume => (&[Read], Read),
        Kind::Describe => (&[Describe], Describe),
        Kind::DestroyGroup => (&[Read], Delete),
    };
    on_topic.iter().try_for_each(|operation| check_topic(rights, *operation, topic))?;
    // A field can become a header: see `queues/forged_letters.rs`.
    if !rights.is_unlimited() && matches!(command.kind(), Kind::Add | Kind::AddAndTrim) {
        let mut letters = command.args().windows(2).filter(|pair| pair[0].ends_with(LETTER_TOPIC.as_bytes()));
        letters.try_for_each(|pair| check_topic(rights, Write, &String::from_utf8_lossy(&pair[1])))?;
    }

    let Some(group) = command.group().map(|group| String::from_utf8_lossy(group)) else { return Ok(()) };
    rights.check(on_group, Resource::group(&group)).map_err(|_| denial(on_group, "group", &group))
}

pub(super) fn check_topic(rights: &Rights, operation: AclOperation, topic: &str) -> Result<(), Error> {
    rights.check(operation, Resource::topic(topic)).map_err(|_| denial(operation, "topic", topic))
}

/// Checks the right to create or delete `topic`, for which the same right on the cluster will do too.
pub(super) fn check_topic_or_cluster(rights: &Rights, operation: AclOperation, topic: &str) -> Result<(), Error> {
    rights.check_topic_or_cluster(operation, topic).map_err(|_| denial(operation, "topic", topic))
}

/// Returns true if `command` does not run on a compacted or mirrored topic.
pub(super) fn changes_entries(command: &Command) -> bool {
    match command.kind() {
        Kind::Add | Kind::AddAndTrim | Kind::SetId | Kind::Delete => true,
        Kind::Read | Kind::Describe | Kind::Consume | Kind::DestroyGroup => false,
    }
}

fn denial(operation: AclOperation, kind: &str, name: &str) -> Error {
    Error::new(format!("NOPERM this user has no {operation:?} permission on the {kind} '{name}'"))
}
