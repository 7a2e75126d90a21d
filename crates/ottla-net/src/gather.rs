//! Copies record data for a stream that encrypts it.
//!
//! Such a stream reads its bytes in this process, which a mapped page that the disk cannot read would kill. So the kernel makes the copy,
//! and reports such a page as an error. The copy goes to one buffer for each thread, which stays in the core's cache.

use std::cell::RefCell;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use rustix::fs::{MemfdFlags, memfd_create};

use crate::transport::FilePosition;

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
}
