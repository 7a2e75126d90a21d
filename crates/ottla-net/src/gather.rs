//! Copies record data out of its files for one write.
//!
//! A stream that encrypts reads its bytes in this process, which a mapped page that the disk cannot read would kill. So the kernel makes
//! the copy, and reports such a page as an error. Other streams get copies of short slices, so that no page of a log is mapped into the
//! process. The copies go to one buffer for each thread, which stays in the core's cache.

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, IoSlice};
use std::os::unix::fs::FileExt;

use rustix::fs::{MemfdFlags, memfd_create};

use crate::transport::FilePosition;

/// The most slices in one write.
pub(crate) const SLICES_MAX: usize = 64;

/// The most bytes that [`gather_slices`] copies for one write. Those that the stream does not take are copied again for the next.
const COPIED_BYTES_MAX: usize = 128 * 1024;

#[derive(Default)]
struct Scratch {
    buffer: Vec<u8>,
    /// A file in memory, through which bytes pass that may be the map of a file that is closed by now.
    passage: Option<File>,
}

thread_local! {
    static SCRATCH: RefCell<Scratch> = RefCell::default();
}

/// Calls `write` with a copy of the first `len` bytes of `parts`, each of which says if it may be mapped. Errors: the disk cannot read one.
pub(crate) fn gather<'a, R>(
    parts: impl Iterator<Item = (&'a [u8], bool)>,
    len: usize,
    file_of: &dyn Fn(&[u8]) -> Option<FilePosition>,
    write: impl FnOnce(&[u8]) -> R,
) -> io::Result<R> {
    SCRATCH.with_borrow_mut(|Scratch { buffer, passage }| {
        buffer.resize(len.max(buffer.len()), 0);
        let mut filled = 0;
        for (bytes, may_be_mapped) in parts {
            let bytes = &bytes[..bytes.len().min(len - filled)];
            let copy = &mut buffer[filled..][..bytes.len()];
            if !may_be_mapped {
                copy.copy_from_slice(bytes);
            } else if let Some(FilePosition { file, position }) = file_of(bytes) {
                file.read_exact_at(copy, position)?;
            } else {
                pass(passage, bytes, copy)?;
            }
            filled += bytes.len();
            if filled == len {
                break;
            }
        }
        Ok(write(&buffer[..filled]))
    })
}

/// Calls `write` with slices for the beginning of `parts`, at most `len` bytes. Parts that lie in an open file are read from there, and the
/// others are passed as they are, so only the kernel may read the slices. Errors: the disk cannot read a part.
pub(crate) fn gather_slices<'a, R>(
    parts: impl Iterator<Item = (&'a [u8], bool)>,
    mut len: usize,
    file_of: &dyn Fn(&[u8]) -> Option<FilePosition>,
    write: impl FnOnce(&[IoSlice<'_>]) -> R,
) -> io::Result<R> {
    SCRATCH.with_borrow_mut(|Scratch { buffer, .. }| {
        if buffer.len() < COPIED_BYTES_MAX {
            *buffer = vec![0; COPIED_BYTES_MAX];
        }
        let mut free = &mut buffer[..COPIED_BYTES_MAX];
        let (mut slices, mut count) = ([IoSlice::new(&[]); SLICES_MAX], 0);
        for (slot, (part, may_be_mapped)) in slices.iter_mut().zip(parts) {
            let mut bytes = &part[..part.len().min(len)];
            if let Some(FilePosition { file, position }) = may_be_mapped.then(|| file_of(part)).flatten() {
                let (copy, rest) = free.split_at_mut(bytes.len().min(free.len()));
                file.read_exact_at(copy, position)?;
                (bytes, free) = (copy, rest);
            }
            *slot = IoSlice::new(bytes);
            count += usize::from(!bytes.is_empty());
            len -= bytes.len();
            if bytes.is_empty() || bytes.len() < part.len() {
                break;
            }
        }
        Ok(write(&slices[..count]))
    })
}

fn pass(passage: &mut Option<File>, bytes: &[u8], copy: &mut [u8]) -> io::Result<()> {
    let file = match passage {
        Some(file) => file,
        None => passage.insert(memfd_create("ottla-copy", MemfdFlags::CLOEXEC)?.into()),
    };
    file.write_all_at(bytes, 0)?;
    file.read_exact_at(copy, 0)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn mapped_bytes_come_from_their_file_whose_errors_are_returned() {
        let file = Arc::new(File::from(memfd_create("test", MemfdFlags::CLOEXEC).unwrap()));
        file.write_all_at(b"a file ", 0).unwrap();
        let file_of = |bytes: &[u8]| (bytes[0] == b'?').then(|| FilePosition { file: file.clone(), position: 2 });
        let parts: [(&[u8], bool); 4] = [(b"head ", false), (b"?????", true), (b"closed ", true), (b"tail", false)];
        let copy = |len| gather(parts.into_iter(), len, &file_of, <[u8]>::to_vec);
        assert_eq!(copy(19).unwrap(), b"head file closed ta");
        assert_eq!(copy(7).unwrap(), b"head fi");
        file.set_len(0).unwrap();
        assert!(copy(7).is_err());
    }

    #[test]
    fn slices_end_where_the_limit_or_the_buffer_does() {
        let file = Arc::new(File::from(memfd_create("test", MemfdFlags::CLOEXEC).unwrap()));
        file.write_all_at(&vec![b'f'; COPIED_BYTES_MAX], 0).unwrap();
        let file_of = |bytes: &[u8]| (bytes[0] == b'?').then(|| FilePosition { file: file.clone(), position: 0 });
        let map = vec![b'?'; COPIED_BYTES_MAX];
        let parts: [(&[u8], bool); 5] =
            [(b"head", false), (&map[..10], true), (b"closed", true), (&map, true), (b"tail", false)];
        let describe = |slices: &[IoSlice<'_>]| Vec::from_iter(slices.iter().map(|slice| (slice[0], slice.len())));
        let slices = |len| gather_slices(parts.into_iter(), len, &file_of, describe);
        assert_eq!(slices(usize::MAX).unwrap(), [(b'h', 4), (b'f', 10), (b'c', 6), (b'f', COPIED_BYTES_MAX - 10)]);
        assert_eq!(slices(14).unwrap(), [(b'h', 4), (b'f', 10)]);
        assert_eq!(slices(7).unwrap(), [(b'h', 4), (b'f', 3)]);
        file.set_len(0).unwrap();
        assert!(slices(7).is_err());
    }
}
