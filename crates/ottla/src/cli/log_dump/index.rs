//! Prints index files. An offset index is also compared with its segment, if that is in the same directory.

use std::path::Path;

use anyhow::Context;
use ottla_admin::text::counted;
use ottla_base::Offset;
use ottla_records::{HEADER_LEN, Header};
use ottla_storage::disk::{self, Disk, File, Open, OsDisk, read_file};
use ottla_storage::inspect::{IndexListing, IndexedPosition, list_offset_index, list_time_index, list_txn_index};
use serde::Serialize;

use super::Corruption;
use crate::cli::terminal::output::Stdout;

/// Largest index that is read, in bytes. The default of `segment.index.bytes` is 10 MiB, and few set more.
const INDEX_BYTES_MAX: u64 = 1 << 30;

/// The size of an entry in an offset index, in bytes.
const OFFSET_ENTRY_LEN: usize = 8;

/// An entry of an offset index.
#[derive(Debug, Serialize)]
struct Position {
    offset: i64,
    position: u32,
}

/// An entry of a time index.
#[derive(Debug, Serialize)]
struct Time {
    timestamp: i64,
    offset: i64,
}

/// An entry of a transaction index.
#[derive(Debug, Serialize)]
struct Aborted {
    producer_id: i64,
    first_offset: i64,
    last_offset: i64,
    last_stable_offset: i64,
}

pub(super) fn dump_offsets(
    path: &Path,
    base_offset: Offset,
    json: bool,
    out: &mut Stdout,
) -> anyhow::Result<Option<Corruption>> {
    let mut listing = list_offset_index(&read(path)?, base_offset);
    let wrong = first_wrong(&listing.entries, &path.with_extension("log"))?;
    if let Some(wrong) = wrong {
        listing.entries.truncate(wrong);
    }
    for entry in &listing.entries {
        let shown = Position { offset: entry.offset.0, position: entry.position };
        match json {
            true => out.write_json_line(&shown)?,
            false => out.write(format!("offset {} position {}\n", shown.offset, shown.position).as_bytes())?,
        }
    }
    let reason = "the entry does not point to a batch that ends at its offset";
    let wrong =
        wrong.map(|wrong| Corruption { position: (wrong * OFFSET_ENTRY_LEN) as u64, reason: reason.to_owned() });
    // The wrong entry comes before the corruption that ended the list.
    Ok(wrong.or(finish(&listing, json, out)?))
}

/// The number of the first entry whose position is not that of a batch which ends at the entry's offset. `None` if there is no such entry,
/// or no log to compare with.
fn first_wrong(entries: &[IndexedPosition], log: &Path) -> anyhow::Result<Option<usize>> {
    let log = match OsDisk.open(log, Open::Read) {
        Err(error) if error.is_not_found() => return Ok(None),
        opened => opened?,
    };
    for (number, entry) in entries.iter().enumerate() {
        if !matches_its_batch(entry, &*log)? {
            return Ok(Some(number));
        }
    }
    Ok(None)
}

fn matches_its_batch(entry: &IndexedPosition, log: &dyn File) -> disk::Result<bool> {
    let mut header = [0; HEADER_LEN];
    let read = log.read_at(&mut header, entry.position.into())?;
    Ok(Header::read(&header[..read]).is_ok_and(|header| header.last_offset() == entry.offset))
}

pub(super) fn dump_times(
    path: &Path,
    base_offset: Offset,
    json: bool,
    out: &mut Stdout,
) -> anyhow::Result<Option<Corruption>> {
    let listing = list_time_index(&read(path)?, base_offset);
    for entry in &listing.entries {
        let shown = Time { timestamp: entry.timestamp.0, offset: entry.offset.0 };
        match json {
            true => out.write_json_line(&shown)?,
            false => out.write(format!("timestamp {} offset {}\n", shown.timestamp, shown.offset).as_bytes())?,
        }
    }
    finish(&listing, json, out)
}

pub(super) fn dump_aborted(path: &Path, json: bool, out: &mut Stdout) -> anyhow::Result<Option<Corruption>> {
    let listing = list_txn_index(&read(path)?);
    for entry in &listing.entries {
        let shown = Aborted {
            producer_id: entry.producer_id.0,
            first_offset: entry.first_offset.0,
            last_offset: entry.last_offset.0,
            last_stable_offset: entry.last_stable_offset.0,
        };
        if json {
            out.write_json_line(&shown)?;
            continue;
        }
        let Aborted { producer_id, first_offset, last_offset, last_stable_offset } = shown;
        let line = format!(
            "producer {producer_id} aborted offsets {first_offset} to {last_offset}, last stable offset {last_stable_offset}\n"
        );
        out.write(line.as_bytes())?;
    }
    finish(&listing, json, out)
}

pub(super) fn read(path: &Path) -> anyhow::Result<Vec<u8>> {
    read_file(&OsDisk, path, INDEX_BYTES_MAX)?.with_context(|| format!("{}: no such file", path.display()))
}

fn finish<E>(listing: &IndexListing<E>, json: bool, out: &mut Stdout) -> anyhow::Result<Option<Corruption>> {
    if !json {
        let (entries, unused) = (counted(listing.entries.len(), "entry", "entries"), listing.unused_bytes);
        let preallocated = if unused > 0 { format!(", and {unused} preallocated bytes") } else { String::new() };
        out.write(format!("{entries}{preallocated}\n").as_bytes())?;
    }
    let reason = || "the entry is out of order or truncated".to_owned();
    Ok(listing.damaged_at.map(|position| Corruption { position: position as u64, reason: reason() }))
}
