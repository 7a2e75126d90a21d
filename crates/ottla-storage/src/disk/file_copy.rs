//! Copying a range of a file, one chunk at a time.

use std::io::IoSlice;
use std::ops::Range;
use std::path::Path;

use crate::disk::{self, Disk, File, Open};

/// The size of a chunk, in bytes.
const CHUNK: u64 = 1 << 20;

/// Copies `range` of `from` into a new file at `path`, and syncs its content. Its name is durable once the folder is synced.
pub(crate) fn copy_to_new_file(disk: &dyn Disk, from: &dyn File, range: Range<u64>, path: &Path) -> disk::Result<()> {
    let to = disk.open(path, Open::CreateIfMissing)?;
    to.set_len(0)?;
    let start = range.start;
    each_chunk(from, range, |bytes, position| to.write_all_at(&[IoSlice::new(bytes)], position - start))?;
    to.sync_data()
}

/// Like [`copy_to_new_file`], but appends to the file if there is one.
pub(crate) fn append_to_file(disk: &dyn Disk, from: &dyn File, range: Range<u64>, path: &Path) -> disk::Result<()> {
    let to = disk.open(path, Open::CreateIfMissing)?;
    let len = to.len()?;
    let start = range.start;
    let write = |bytes: &[u8], position| to.write_all_at(&[IoSlice::new(bytes)], len + position - start);
    // A partial copy would keep a full disk full.
    each_chunk(from, range, write)
        .inspect_err(|_| _ = if len == 0 { disk.remove_file(path) } else { to.set_len(len) })?;
    to.sync_data()
}

/// Rewrites the bytes of `range` with the same content. That marks them as dirty, so that the next sync writes them to the disk even if an
/// earlier sync failed.
pub(crate) fn rewrite(file: &dyn File, range: Range<u64>) -> disk::Result<()> {
    each_chunk(file, range, |bytes, position| file.write_all_at(&[IoSlice::new(bytes)], position))
}

/// True if the first `len` bytes of two files are the same.
pub(crate) fn begin_alike(first: &dyn File, second: &dyn File, len: u64) -> disk::Result<bool> {
    let mut are_alike = true;
    let mut others = Vec::new();
    each_chunk(first, 0..len, |bytes, position| {
        others.resize(bytes.len(), 0);
        second.read_exact_at(&mut others, position)?;
        are_alike &= others == bytes;
        Ok(())
    })?;
    Ok(are_alike)
}

fn each_chunk(
    file: &dyn File,
    range: Range<u64>,
    mut visit: impl FnMut(&[u8], u64) -> disk::Result<()>,
) -> disk::Result<()> {
    let len = range.end.saturating_sub(range.start);
    let mut buffer = vec![0; CHUNK.min(len) as usize];
    let mut position = range.start;
    while position < range.end {
        let chunk = &mut buffer[..CHUNK.min(range.end - position) as usize];
        disk::retry_read(|| file.read_exact_at(chunk, position))?;
        visit(chunk, position)?;
        position += chunk.len() as u64;
    }
    Ok(())
}
