//! The commands that list and delete streams.

use std::hash::{DefaultHasher, Hasher};

use bytes::Bytes;
use ottla_stream::Error;

use super::{OK, Reply, integer, is, syntax_error, word, write_strings};
use crate::client::Client;
use crate::glob::Glob;

/// The fewest keys that one SCAN looks at. COUNT is only a hint, and each call sorts all keys.
const SCANNED_MIN: usize = 1000;

pub(super) async fn delete(client: &mut Client<'_>, keys: &[Bytes]) -> Reply {
    let mut deleted = 0;
    for key in keys {
        deleted += i64::from(client.streams().delete(key).await?);
    }
    Ok(client.encode(|writer| writer.integer(deleted)))
}

pub(super) async fn flush(client: &mut Client<'_>, args: &[Bytes]) -> Reply {
    check_flush_mode(args)?;
    if !client.service.settings.flush_enable {
        return Err(Error::new("ERR FLUSHALL and FLUSHDB are disabled: set redis.flush.enable=true"));
    }
    client.streams().flush().await.map(|()| OK)
}

/// Checks the optional ASYNC or SYNC of a flush, which makes no difference here.
pub(super) fn check_flush_mode(args: &[Bytes]) -> Result<(), Error> {
    match args {
        [] => Ok(()),
        [mode] if is(mode, "async") || is(mode, "sync") => Ok(()),
        _ => Err(syntax_error()),
    }
}

pub(super) fn exists(client: &mut Client<'_>, keys: &[Bytes]) -> Reply {
    let found = keys.iter().map(|key| client.streams().exists(key).map(i64::from)).sum::<Result<i64, Error>>()?;
    Ok(client.encode(|writer| writer.integer(found)))
}

pub(super) fn type_of(client: &mut Client<'_>, args: &[Bytes]) -> Reply {
    let name = if client.streams().exists(&args[0])? { "stream" } else { "none" };
    Ok(client.encode(|writer| writer.simple(name)))
}

/// TTL and PTTL: -1 for a key that never expires, and -2 for a missing one.
pub(super) fn time_to_live(client: &mut Client<'_>, args: &[Bytes]) -> Reply {
    let code = if client.streams().exists(&args[0])? { -1 } else { -2 };
    Ok(client.encode(|writer| writer.integer(code)))
}

pub(super) fn count(client: &mut Client<'_>, _: &[Bytes]) -> Reply {
    let count = client.streams().keys().len() as i64;
    Ok(client.encode(|writer| writer.integer(count)))
}

pub(super) fn keys(client: &mut Client<'_>, args: &[Bytes]) -> Reply {
    let (glob, mut keys) = (Glob::new(&args[0])?, client.streams().keys());
    keys.retain(|key| glob.matches(key));
    Ok(client.encode(|writer| write_strings(writer, &keys)))
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`.
pub(super) fn scan(client: &mut Client<'_>, args: &[Bytes]) -> Reply {
    let cursor = str::from_utf8(&args[0]).ok().and_then(|text| text.parse().ok());
    let cursor = cursor.ok_or_else(|| Error::new("ERR invalid cursor"))?;
    let (mut glob, mut count, mut wants_streams) = (Glob::new(b"*")?, 0, true);
    for option in args[1..].chunks(2) {
        match (word(&option[0]).as_str(), option.get(1)) {
            ("match", Some(pattern)) => glob = Glob::new(pattern)?,
            ("count", Some(number)) if integer(number)? > 0 => count = integer(number)? as usize,
            ("type", Some(name)) => wants_streams = is(name, "stream"),
            _ => return Err(syntax_error()),
        }
    }
    let (next, mut keys) = page(client.streams().keys(), cursor, count.max(SCANNED_MIN));
    keys.retain(|key| wants_streams && glob.matches(key));
    Ok(client.encode(|writer| {
        writer.array(2);
        writer.bulk(next.to_string().as_bytes());
        write_strings(writer, &keys);
    }))
}

/// The next cursor, which is 0 at the end, and about `count` keys from `cursor` on. Keys are ordered by their hashes, and a cursor is a
/// hash, so a scan misses no key when others are added or deleted.
fn page(keys: Vec<Bytes>, cursor: u64, count: usize) -> (u64, Vec<Bytes>) {
    let mut left: Vec<_> = keys.into_iter().map(|key| (hash(&key), key)).filter(|(hash, _)| *hash >= cursor).collect();
    left.sort_unstable();
    let last = left.get(count - 1).map_or(u64::MAX, |(hash, _)| *hash);
    let next = left.iter().map(|(hash, _)| *hash).find(|hash| *hash > last).unwrap_or(0);
    (next, left.into_iter().take_while(|(hash, _)| *hash <= last).map(|(_, key)| key).collect())
}

/// A hash of 53 bits, which JavaScript's numbers can hold.
fn hash(key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(key);
    hasher.finish() >> 11
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_finds_each_key_once_while_the_found_ones_are_deleted() {
        let all: Vec<Bytes> = (100..200).map(|number| number.to_string().into()).collect();
        let (mut cursor, mut found) = (0, Vec::new());
        for pages_left in (0..15).rev() {
            let (next, keys) = page(all.iter().filter(|key| !found.contains(*key)).cloned().collect(), cursor, 7);
            assert_eq!(next == 0, pages_left == 0);
            cursor = next;
            found.extend(keys);
        }
        found.sort();
        assert_eq!(found, all);
    }
}
