//! [`prefetch`]: brings a part of a file into the page cache by sending it to `/dev/null`.
//!
//! That copies nothing, unlike a read. Unlike `MADV_WILLNEED`, it uses the kernel's sequential readahead, which allocates large folios and
//! goes on while the records are sent. Single pages cost about twice the CPU time, when they are read and each time that they are sent.

use std::fs;
use std::ops::Range;
use std::os::unix::fs::FileTypeExt;

use rustix::fs::{Advice, fadvise, sendfile};

/// Waits until `bytes` of `file` are in the page cache. Returns false if the disk, the file system or the platform cannot do that.
pub(super) fn prefetch(file: &fs::File, mut bytes: Range<u64>) -> bool {
    let Some(null) = null_device() else { return false };
    // This doubles the readahead, and is only a hint.
    let _ = fadvise(file, 0, None, Advice::Sequential);
    while !bytes.is_empty() {
        let len = (bytes.end - bytes.start) as usize;
        if !matches!(sendfile(&null, file, Some(&mut bytes.start), len), Ok(1..)) {
            return false;
        }
    }
    true
}

fn null_device() -> Option<fs::File> {
    let null = fs::OpenOptions::new().write(true).open("/dev/null").ok()?;
    null.metadata().ok()?.file_type().is_char_device().then_some(null)
}
