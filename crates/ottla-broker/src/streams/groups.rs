//! The groups of a stream, for reports. The numbers are those of XINFO GROUPS, which Redis clients see, and a few more.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::PartitionIndex;
use ottla_coordinator::PartitionId;
use ottla_protocol::report::RedisGroupReport;
use ottla_stream::{Command, Outcome, Protocol};

use super::Streams;
use super::leader::Work;
use super::route;

/// The stream whose state has this place in `__queue_state`; `None` if it is that of queues.
pub(crate) fn stream_of((topic_id, PartitionIndex(index)): PartitionId) -> Option<PartitionId> {
    (index < 0).then(|| (topic_id, PartitionIndex(-1 - index)))
}

/// The groups of a stream by name, with only their numbers; `None` if its leader is unavailable. The caller sets the deadline.
pub(crate) async fn describe(streams: Arc<Streams>, id: PartitionId) -> Option<BTreeMap<Bytes, RedisGroupReport>> {
    // The stream is found by its id, and not by the command's key.
    let work = Work { commands: vec![Command::report()], protocol: Protocol::Resp2, is_atomic: false };
    match route::run(&streams, id, work).await.ok()?.outcomes.pop()? {
        Outcome::Reply(reply) => parse(&reply),
        Outcome::Empty(_) => None,
    }
}

/// Parses the reply of XINFO GROUPS: an array that has an array of names and values for each group.
fn parse(mut reply: &[u8]) -> Option<BTreeMap<Bytes, RedisGroupReport>> {
    let mut groups = BTreeMap::new();
    for _ in 0..number(next(&mut reply)?)? {
        let fields = (0..number(next(&mut reply)?)? / 2).map(|_| next(&mut reply).zip(next(&mut reply)));
        let fields: BTreeMap<_, _> = fields.collect::<Option<_>>()?;
        let field = |name: &str| fields.get(name.as_bytes()).copied();
        let number = |name| field(name).and_then(number);
        let report = RedisGroupReport {
            consumers: number("consumers"),
            pending: number("pending"),
            lag: number("lag"),
            age_ms: number("age-ms"),
            latency_ms: number("latency-ms"),
            redelivered: number("redelivered"),
            deliveries_max: number("deliveries-max"),
            ..RedisGroupReport::default()
        };
        groups.insert(Bytes::copy_from_slice(field("name")?), report);
    }
    Some(groups)
}

/// Takes a string, or the digits of an integer or of an array's length. A null is empty.
fn next<'a>(reply: &mut &'a [u8]) -> Option<&'a [u8]> {
    let line_len = reply.iter().position(|byte| *byte == b'\n')? + 1;
    match reply.split_off(..line_len)?.trim_ascii_end() {
        b"$-1" => Some(&[]),
        [b'$', len @ ..] => reply.split_off(..usize::try_from(number(len)?).ok()? + 2)?.strip_suffix(b"\r\n"),
        [b'*' | b':', digits @ ..] => Some(digits),
        _ => None,
    }
}

fn number(digits: &[u8]) -> Option<i64> {
    str::from_utf8(digits).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_may_have_line_breaks_and_a_lag_may_be_null() {
        let reply = "*1 *6 $4 name $4 a b $7 pending :3 $3 lag $-1 ".replace(' ', "\r\n");
        let info = RedisGroupReport { pending: Some(3), ..RedisGroupReport::default() };
        assert_eq!(parse(reply.as_bytes()), Some(BTreeMap::from([(Bytes::from("a\r\nb"), info)])));
        assert!((0..reply.len()).all(|len| parse(&reply.as_bytes()[..len]).is_none()));
        assert_eq!(parse(b"-ERR no such key\r\n"), None);
    }
}
