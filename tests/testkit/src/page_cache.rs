//! Brings the page cache into the same state before each measurement.
//!
//! The cost of writing a byte depends more on the memory that the kernel finds for it than on the program: up to five times as much on
//! fragmented memory full of dirty pages, and up to ten times as much on memory that the host of a virtual machine has yet to back.
#![expect(clippy::disallowed_methods, reason = "the machine's own files, beside the broker's")]

use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};

use crate::wait;

/// Memory that is warmed for sockets and small allocations.
const WARM_MIN_BYTES: u64 = 256 * 1024 * 1024;

/// Memory that is warmed in addition, as a multiple of the bytes that a measurement writes. The kernel takes some pages from elsewhere.
const WARM_TIMES: u64 = 3;

/// Time for which warm memory is held before it is released for the measurement. A guest with free page reporting tells its host about
/// newly free pages some two seconds later. Dropping the page cache has just freed nearly everything. If the warm pages were released
/// before the host has heard of that, it would take them back with the rest in the middle of the measurement, which doubles the cost of a
/// record.
const HELD_FOR: Duration = Duration::from_millis(2_500);

/// Writes back all dirty pages, drops the page cache and compacts free memory. Returns false if the last two are not permitted, since they
/// need root; throughput and CPU figures of such a run are not comparable.
pub fn reset() -> bool {
    rustix::fs::sync();
    std::fs::write("/proc/sys/vm/drop_caches", "3").is_ok()
        && std::fs::write("/proc/sys/vm/compact_memory", "1").is_ok()
}

/// Makes the host back the memory that the page cache will use next, enough for a measurement that writes `bytes`. It reads a sparse file
/// in `directory`, which takes a few seconds. The effect lasts for two seconds; after that, a host with free page reporting has taken the
/// free memory back.
pub fn warm(directory: &Path, bytes: u64) -> Result<()> {
    let bytes = WARM_MIN_BYTES + WARM_TIMES * bytes;
    let path = directory.join("sparse");
    let mut file =
        File::options().read(true).write(true).create_new(true).open(&path).context("create a sparse file")?;
    file.set_len(bytes.min(available_bytes()? / 4 * 3)).context("extend a sparse file")?;
    let mut block = vec![0; 1024 * 1024];
    while file.read(&mut block).context("read a sparse file")? > 0 {}
    wait::observe(HELD_FOR, || None::<()>);
    drop(file);
    std::fs::remove_file(&path).context("remove a sparse file")
}

/// Bytes that programs could still allocate without swapping, including the page cache that can be freed.
fn available_bytes() -> Result<u64> {
    let meminfo = std::fs::read_to_string("/proc/meminfo").context("read /proc/meminfo")?;
    let field = meminfo.lines().find_map(|line| line.strip_prefix("MemAvailable:")?.trim().strip_suffix(" kB"));
    let kib: u64 = field.and_then(|kib| kib.parse().ok()).context("find MemAvailable in /proc/meminfo")?;
    Ok(kib * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warming_removes_its_file() {
        let directory = tempfile::tempdir().unwrap();
        warm(directory.path(), 1 << 20).unwrap();
        assert_eq!(directory.path().read_dir().unwrap().count(), 0);
        assert!(available_bytes().unwrap() > 0);
    }
}
