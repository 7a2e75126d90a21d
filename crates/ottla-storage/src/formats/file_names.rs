//! The names of a partition's files: a 20-digit offset and a suffix. Source: Kafka `LogFileUtils`.

use std::path::{Path, PathBuf};

use ottla_base::Offset;

pub(crate) const LOG: &str = ".log";
pub(crate) const OFFSET_INDEX: &str = ".index";
pub(crate) const TIME_INDEX: &str = ".timeindex";
pub(crate) const TXN_INDEX: &str = ".txnindex";
pub(crate) const SNAPSHOT: &str = ".snapshot";
/// A copy that is to replace a segment, while it is still incomplete.
pub(crate) const CLEANED: &str = ".log.cleaned";
/// An empty file that exists until the indexes of its segment have been rebuilt.
pub(crate) const REBUILDING: &str = ".rebuilding";
/// Bytes that were cut off the end of a log. The offset in the name is the one at which they began.
pub(crate) const CUT: &str = ".cut";
/// Appended to the full name of a file that waits for its removal.
pub(crate) const DELETED: &str = ".deleted";
/// Appended to the full names of the files of a compacted segment, until it takes the place of the old ones.
pub(crate) const STAGED: &str = ".staged";
/// The suffixes of a segment's files.
pub(crate) const OF_SEGMENT: [&str; 4] = [LOG, OFFSET_INDEX, TIME_INDEX, TXN_INDEX];

/// The file of leader epochs, see `epochs.rs`.
pub(crate) const EPOCHS: &str = "leader-epoch-checkpoint";
/// The file with the offset to which the log was truncated. It exists while the checkpointed recovery point may still be above that offset.
pub(crate) const TRUNCATION: &str = "truncation-checkpoint";

/// The path of the file with `offset` and `suffix` in `directory`.
pub(crate) fn path(directory: &Path, offset: Offset, suffix: &str) -> PathBuf {
    directory.join(format!("{offset:020}{suffix}"))
}

/// Returns the offset in a file's name; `None` if the name does not consist of 20 digits and `suffix`.
pub(crate) fn offset_of(name: &str, suffix: &str) -> Option<Offset> {
    let digits = name.strip_suffix(suffix)?;
    if digits.len() == 20 && digits.bytes().all(|b| b.is_ascii_digit()) {
        digits.parse().ok().map(Offset)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offset_of_reads_the_names_that_path_writes() {
        let path = path(Path::new("/d"), Offset(42), LOG);
        assert_eq!(path, Path::new("/d/00000000000000000042.log"));
        let check =
            |name, suffix, expected: Option<i64>| assert_eq!(offset_of(name, suffix), expected.map(Offset), "{name}");
        check("00000000000000000042.log", LOG, Some(42));
        check("00000000000000000042.log.deleted", LOG, None);
        check("00000000000000000042.timeindex", OFFSET_INDEX, None);
        check("42.log", LOG, None);
        check("99999999999999999999.log", LOG, None);
    }
}
