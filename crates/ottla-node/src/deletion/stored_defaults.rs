//! The file `retention_defaults`: the defaults for deletion that the broker's configuration has ever stated. **This
//! shapes bytes on disk.**
//!
//! It stands in for the broker's registration until `ottla cluster upgrade` lets the metadata hold them, and stays current
//! afterwards. Every log directory has one, in JSON. It needs no checksum, because its values can only make the broker delete less.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_metadata::DeletionDefaults;
use ottla_storage::LogDirectory;
use ottla_storage::disk::read_file;
use serde::{Deserialize, Serialize};

const FILE_NAME: &str = "retention_defaults";
const FILE_BYTES_MAX: u64 = 1 << 20;

pub(crate) type Defaults = BTreeMap<String, String>;

/// The content of the file.
#[derive(Debug, Default, Serialize, Deserialize)]
struct StoredDefaults {
    /// The start that has written it. A directory may have missed later ones.
    start_counter: u64,
    /// The last value of each entry that `Layers::deletion_defaults` has had.
    defaults: Defaults,
}

/// The stored defaults that are not among the `configured` ones. Blocks.
pub(crate) fn read_dropped(directories: &[Arc<LogDirectory>], configured: &Defaults) -> Defaults {
    let stored = directories.iter().filter_map(|directory| read(directory));
    let newest = stored.max_by_key(|stored| stored.start_counter).unwrap_or_default();
    DeletionDefaults::dropped_from(newest.defaults, configured)
}

/// True if an earlier start has stored its defaults. Blocks.
pub(crate) fn exist(directories: &[Arc<LogDirectory>]) -> bool {
    directories.iter().any(|directory| read(directory).is_some())
}

/// Stores `defaults` in each directory that has none, or others. Blocks.
pub(crate) fn write(directories: &[Arc<LogDirectory>], defaults: &Defaults) {
    for directory in directories.iter().filter(|directory| read(directory).is_none_or(|it| it.defaults != *defaults)) {
        let stored = StoredDefaults { start_counter: directory.start_counter(), defaults: defaults.clone() };
        let json = serde_json::to_vec(&stored).expect("all keys are strings");
        if let Err(error) = directory.replace_file(FILE_NAME, &json) {
            tracing::warn!(code = "defaults-not-stored", %error, "failed to store the retention defaults");
        }
    }
}

fn read(directory: &LogDirectory) -> Option<StoredDefaults> {
    let path = directory.path().join(FILE_NAME);
    let stored = || -> anyhow::Result<Option<StoredDefaults>> {
        let Some(json) = read_file(&**directory.disk(), &path, FILE_BYTES_MAX)? else { return Ok(None) };
        Ok(Some(serde_json::from_slice(&json)?))
    };

    stored().unwrap_or_else(|error| {
        let file = path.display();
        tracing::warn!(code = "defaults-not-stored", %file, %error, "ignored unreadable retention defaults");
        None
    })
}

#[cfg(test)]
mod tests {
    use ottla_base::{BrokerId, SeededEntropy};
    use ottla_storage::LogDirectoryOptions;
    use ottla_storage::disk::sim::{SimDisk, SimOptions};

    use super::*;

    fn open(disk: &Arc<SimDisk>, paths: &[&str]) -> Vec<Arc<LogDirectory>> {
        let open = |path: &&str| {
            let options = LogDirectoryOptions { path: path.into(), node_id: BrokerId(1), ballast_bytes: 0 };
            Arc::new(LogDirectory::open(disk.clone(), options, Some("cluster"), &SeededEntropy::new(1)).unwrap())
        };
        paths.iter().map(open).collect()
    }

    fn retention(value: &str) -> Defaults {
        [("log.retention.ms".to_owned(), value.to_owned())].into()
    }

    #[test]
    fn the_newest_stored_value_is_dropped_unless_another_is_configured() {
        let disk = SimDisk::new(SimOptions::default());
        write(&open(&disk, &["/a", "/b"]), &retention("5"));
        write(&open(&disk, &["/a"]), &retention("-1"));

        let directories = open(&disk.crash(1), &["/a", "/b"]);

        assert_eq!(read_dropped(&directories, &Defaults::new()), retention("-1"));
        assert_eq!(read_dropped(&directories, &retention("7")), Defaults::new());
    }
}
