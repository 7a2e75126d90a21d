//! Decodes replies and records into the terms of the history. Each entry has one field, `value`, with its number.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use bytes::Bytes;
use history::streams::{Entry, EntryId, Record};
use ottla_records::batches;
use testkit::{Resp, StreamEntry, StreamId};

/// More than any batch of the stream decompresses to.
const DECODED_BYTES_MAX: usize = 1 << 20;

/// XADD.
pub(super) fn added(reply: Resp) -> Result<EntryId> {
    reply.id().map(entry_id)
}

/// XACK, XDEL and XTRIM.
pub(super) fn count(reply: Resp) -> Result<i64> {
    reply.integer()
}

/// XRANGE.
pub(super) fn range(reply: Resp) -> Result<Vec<Entry>> {
    reply.entries()?.iter().map(entry).collect()
}

/// XREAD and XREADGROUP, without the pending entries that were removed.
pub(super) fn read(reply: Resp) -> Result<Vec<Entry>> {
    reply.entries_read()?.iter().filter(|entry| !entry.fields.is_empty()).map(entry).collect()
}

/// XAUTOCLAIM.
pub(super) fn claimed(reply: Resp) -> Result<Vec<Entry>> {
    range(reply.items()?[1].clone())
}

/// XPENDING with a range.
pub(super) fn pending(reply: Resp) -> Result<BTreeSet<EntryId>> {
    reply.items()?.iter().map(|row| row.items()?[0].id().map(entry_id)).collect()
}

/// The records of a Fetch, with the IDs that `docs/using/redis-streams.md` gives them.
pub(super) fn fetched(bytes: Bytes) -> Result<Vec<Record>> {
    let mut records = Vec::new();
    for batch in batches(bytes) {
        for record in batch?.records(DECODED_BYTES_MAX) {
            let record = record?;
            let offset = record.offset.0.try_into()?;
            let id = match record.headers.iter().find(|header| header.key == "ottla-id") {
                Some(header) => entry_id(first_word(header.value.as_deref())?.parse()?),
                None => EntryId(record.timestamp.0.try_into()?, offset),
            };
            records.push(Record { offset, entry: Entry { id, number: first_word(record.value.as_deref())?.parse()? } });
        }
    }
    Ok(records)
}

fn first_word(bytes: Option<&[u8]>) -> Result<&str> {
    Ok(str::from_utf8(bytes.unwrap_or_default())?.split(' ').next().unwrap_or_default())
}

fn entry(entry: &StreamEntry) -> Result<Entry> {
    let number = entry.words().strip_prefix("value ").and_then(|number| number.parse().ok());
    Ok(Entry { id: entry_id(entry.id), number: number.with_context(|| format!("nobody has written {entry:?}"))? })
}

fn entry_id(StreamId(ms, sequence): StreamId) -> EntryId {
    EntryId(ms, sequence)
}
