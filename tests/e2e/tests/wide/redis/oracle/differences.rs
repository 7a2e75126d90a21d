//! The allowed differences between Ottla's replies and Redis'. Each is one function, and
//! `docs/using/redis-streams.md` has those that users can notice.

use anyhow::{Result, ensure};
use testkit::{Resp, RespClient};

use super::command::Command;
use crate::queues::support::wall_ms;

pub(super) const HOUR_MS: u64 = 3_600_000;

/// Rules that make both replies to a command alike.
const NORMALISATIONS: [fn(&Command, &mut Resp); 4] =
    [times_count_in_hours, there_is_no_radix_tree, keys_have_no_order, errors_quote_whole_names];

/// With `~` Ottla trims a hundred entries at a time. So does Redis, unless they are large.
pub(super) fn configure(redis: &mut RespClient) -> Result<()> {
    redis.run("CONFIG SET stream-node-max-bytes 0").map(drop)
}

/// The command that Redis gets after Ottla has given `reply` to `command`, which was sent at `began_ms`.
pub(super) fn for_redis(command: &Command, reply: &Resp, began_ms: u64) -> Result<Command> {
    automatic_ids_are_ottlas(command, reply, began_ms).map(|command| deleted_entries_delay_no_trimming(command, reply))
}

pub(super) fn is_same(command: &Command, ours: &Resp, theirs: &Resp) -> bool {
    let normalised = |reply: &Resp| {
        let mut reply = reply.clone();
        NORMALISATIONS.iter().for_each(|rule| rule(command, &mut reply));
        reply
    };
    ours == theirs || normalised(ours) == normalised(theirs)
}

/// The sequence of an automatic ID is the record's offset. Redis is given that ID, and rejects it unless it is above the last one. From
/// then on all IDs are equal, and so are their neighbours and parts.
fn automatic_ids_are_ottlas(command: &Command, reply: &Resp, began_ms: u64) -> Result<Command> {
    let (mut mapped, mut at) = (command.clone(), 2);
    let Some(id) = reply.id().ok().filter(|_| command.name() == "XADD") else { return Ok(mapped) };
    loop {
        at += match (command.word(at).as_str(), command.word(at + 1).as_str()) {
            ("NOMKSTREAM", _) => 1,
            ("MAXLEN" | "MINID", "=" | "~") => 3,
            ("MAXLEN" | "MINID" | "LIMIT", _) => 2,
            ("*", _) => break,
            _ => return Ok(mapped),
        };
    }
    ensure!(id.0 >= began_ms, "{command} at {began_ms} has the ID {id}, which is behind the clock");
    mapped.arguments[at] = id.to_string().into_bytes();
    Ok(mapped)
}

/// With `MINID ~` Redis keeps a block of entries whose last one is deleted and not below that ID. Ottla removes it, as exact trimming does.
fn deleted_entries_delay_no_trimming(command: Command, reply: &Resp) -> Command {
    let has_trimmed = command.name() == "XTRIM" && reply.integer().is_ok_and(|count| count > 0);
    match &command.arguments[..] {
        [_, key, _, sign, id, ..] if has_trimmed && command.word(2) == "MINID" && sign == b"~" => {
            Command::of("XTRIM").with(key).with("MINID").with(id)
        }
        _ => command,
    }
}

/// The two servers run a command at different times. XCLAIM moves times by whole hours, which must agree. -1 stands for "never".
fn times_count_in_hours(command: &Command, reply: &mut Resp) {
    let to_hours = |time: &mut Resp, origin_ms: u64| {
        if let Resp::Integer(ms @ 0..) = time {
            *ms = ((ms.unsigned_abs().abs_diff(origin_ms) + HOUR_MS / 2) / HOUR_MS) as i64;
        }
    };
    let now_ms = wall_ms();
    match command.name().as_str() {
        "XPENDING" => items(reply).iter_mut().for_each(|row| {
            if let [Resp::Bulk(_), _, idle, _] = items(row) {
                to_hours(idle, 0);
            }
        }),
        "XINFO CONSUMERS" | "XINFO STREAM" => for_each_member(reply, &|name, value| match name {
            b"idle" | b"inactive" => to_hours(value, 0),
            b"seen-time" | b"active-time" => to_hours(value, now_ms),
            b"pending" => items(value).iter_mut().for_each(|row| {
                if let [.., delivered, _count] = items(row) {
                    to_hours(delivered, now_ms);
                }
            }),
            _ => {}
        }),
        _ => {}
    }
}

/// XINFO STREAM describes Redis' memory with two numbers.
fn there_is_no_radix_tree(_: &Command, reply: &mut Resp) {
    for_each_member(reply, &|name, value| {
        if let (b"radix-tree-keys" | b"radix-tree-nodes", Resp::Integer(count)) = (name, value) {
            *count = 0;
        }
    });
}

/// Redis lists keys in the order of its hash table.
fn keys_have_no_order(command: &Command, reply: &mut Resp) {
    let keys = match (command.name().as_str(), items(reply)) {
        ("KEYS", keys) => keys,
        ("SCAN", [_cursor, keys]) => items(keys),
        _ => return,
    };
    keys.sort_by_key(|key| format!("{key:?}"));
}

/// Redis quotes a name only up to its first NUL byte. In these sequences, that is its last byte.
fn errors_quote_whole_names(_: &Command, reply: &mut Resp) {
    if let Resp::Error(text) = reply {
        text.retain(|character| character != '\0');
    }
}

/// Visits the members of all maps in `reply`, which are arrays in RESP2.
fn for_each_member(reply: &mut Resp, visit: &dyn Fn(&[u8], &mut Resp)) {
    for pair in items(reply).as_chunks_mut::<2>().0 {
        if let [Resp::Bulk(name), value] = pair {
            visit(name, value);
        }
    }
    items(reply).iter_mut().for_each(|item| for_each_member(item, visit));
}

fn items(reply: &mut Resp) -> &mut [Resp] {
    match reply {
        Resp::Array(items) | Resp::Map(items) => items,
        _ => &mut [],
    }
}
