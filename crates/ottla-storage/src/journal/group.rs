//! The journal's format. A *group* is what one flush writes. It begins at a page boundary and is padded with zeros to the next one, so a
//! torn write never damages an earlier group. Numbers are big-endian.
//!
//! ```text
//! group   journal id: 8 | CRC-32C of all that follows: 4 | length of the entries: 4 | sequence: 8 | first needed sequence: 8 | entries
//! entry   log id: 8 | base offset of the segment: 8 | position in the segment: 4 | length: 4 | bytes
//! ```
//!
//! Sequence numbers count the groups of a journal. The groups below the *first needed* one are synced in their segments.
//!
//! The first page of each file is its *label*: a group without entries that is never needed, and never overwritten. It
//! tells a file that was zeroed or emptied from an unused one.

use bytes::{Buf, BufMut};
use ottla_base::Offset;

use super::Tail;
use crate::directory::journal_files::JournalId;
use crate::disk::{self, File, retry_read};
use crate::formats::journal_marker::LogId;

/// The unit in which groups are aligned, in bytes.
pub(super) const PAGE: u64 = 4096;

/// The largest length of a group, in bytes.
pub(super) const LEN_MAX: u64 = 16 << 20;

const HEADER_LEN: usize = 32;
const CRC: std::ops::Range<usize> = 8..12;
const ENTRY_HEADER_LEN: usize = 24;

/// A group's place in the order of its journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Header {
    pub(super) sequence: u64,
    pub(super) first_needed: u64,
}

/// The header of a file's label.
pub(super) const LABEL: Header = Header { sequence: 0, first_needed: 1 };

/// Bytes for a segment.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Entry<'a> {
    pub(super) log_id: LogId,
    pub(super) base_offset: Offset,
    pub(super) position: u64,
    pub(super) bytes: &'a [u8],
}

/// The length of a group of `tails`, with its padding.
pub(super) fn len_of(tails: &[&Tail]) -> u64 {
    let entries: u64 = tails.iter().map(|tail| ENTRY_HEADER_LEN as u64 + tail.len()).sum();
    (HEADER_LEN as u64 + entries).next_multiple_of(PAGE)
}

/// Writes a group of `tails` to the start of `buffer`, which has at least their [`len_of`], and zeros behind it.
/// Errors: a tail cannot be read.
pub(super) fn encode(id: JournalId, header: Header, tails: &[&Tail], buffer: &mut [u8]) -> disk::Result<()> {
    let mut end = HEADER_LEN;
    for tail in tails {
        let mut entry = &mut buffer[end..][..ENTRY_HEADER_LEN + tail.len() as usize];
        end += entry.len();
        entry.put_u64(tail.log_id.0);
        entry.put_i64(tail.segment.base_offset().0);
        entry.put_u32(tail.bytes.start as u32);
        entry.put_u32(tail.len() as u32);
        tail.read(entry)?;
    }
    buffer[end..].fill(0);
    let mut fields = &mut buffer[..HEADER_LEN];
    fields.put_u64(id.0);
    fields.put_u32(0);
    fields.put_u32((end - HEADER_LEN) as u32);
    fields.put_u64(header.sequence);
    fields.put_u64(header.first_needed);
    let crc = crc32c::crc32c(&buffer[CRC.end..end]);
    buffer[CRC].copy_from_slice(&crc.to_be_bytes());
    Ok(())
}

/// Reads the group at `position` into `buffer`, without its padding. Returns `None` if no intact group of journal `id` begins there.
pub(super) fn read(
    file: &dyn File,
    position: u64,
    id: JournalId,
    buffer: &mut Vec<u8>,
) -> disk::Result<Option<Header>> {
    buffer.resize(HEADER_LEN, 0);
    if retry_read(|| file.read_at(buffer, position))? < HEADER_LEN {
        return Ok(None);
    }
    let mut fields = &buffer[..];
    let (found_id, crc, entries_len) = (fields.get_u64(), fields.get_u32(), fields.get_u32() as usize);
    let header = Header { sequence: fields.get_u64(), first_needed: fields.get_u64() };
    if found_id != id.0 || entries_len as u64 > LEN_MAX {
        return Ok(None);
    }
    buffer.resize(HEADER_LEN + entries_len, 0);
    let is_complete =
        retry_read(|| file.read_at(&mut buffer[HEADER_LEN..], position + HEADER_LEN as u64))? == entries_len;
    Ok((is_complete && crc32c::crc32c(&buffer[CRC.end..]) == crc).then_some(header))
}

/// The entries of a group that [`read`] has returned.
pub(super) fn entries(group: &[u8]) -> impl Iterator<Item = Entry<'_>> {
    let mut rest = &group[HEADER_LEN..];
    std::iter::from_fn(move || {
        let (mut fields, after) = rest.split_at_checked(ENTRY_HEADER_LEN)?;
        let (log_id, base_offset) = (LogId(fields.get_u64()), Offset(fields.get_i64()));
        let position = u64::from(fields.get_u32());
        let (bytes, after) = after.split_at_checked(fields.get_u32() as usize)?;
        rest = after;
        Some(Entry { log_id, base_offset, position, bytes })
    })
}
