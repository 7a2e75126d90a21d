//! Reads the files that settings name: keys, certificates and passwords.

use std::path::Path;
use std::{fs, io};

/// The largest file. A bundle of all public authorities has a twentieth of it.
const BYTES_MAX: u64 = 4 << 20;

/// The content of a small regular file. Waits for the disk.
#[expect(clippy::disallowed_methods, reason = "these files are configuration, of which a simulated node has none")]
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let metadata = fs::metadata(path)?;
    // Opening a pipe could wait for ever.
    if !metadata.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    if metadata.len() > BYTES_MAX {
        return Err(io::Error::other("it is larger than 4 MiB"));
    }
    fs::read(path)
}
