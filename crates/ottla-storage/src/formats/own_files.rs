//! Tells the files that Ottla or Kafka writes from those of anybody else. Only the former are ever removed, so a new
//! kind of file needs its name here.

use super::file_names::{CUT, DELETED, EPOCHS, LOG, OF_SEGMENT, REBUILDING, SNAPSHOT, STAGED, TRUNCATION, offset_of};
use super::marker::Marker;
use super::partition_metadata;
use crate::disk::TEMPORARY_SUFFIX;

/// The largest length, in bytes, at which a small file is still read.
pub(crate) const SMALL_FILE_LEN_MAX: u64 = 64 << 10;

/// The file that a running node has locked, in a log directory or in the target of a partition's link.
pub(crate) const LOCK_FILE: &str = ".lock";

/// The file that names the log directory which uses the target of a link.
pub(crate) const OWNER_FILE: &str = "linked-from";

/// The small files that a node keeps beside the manifest.
pub(crate) const SMALL_FILES: [&str; 4] = ["clock_jumps", "cluster_position", "directory_inode", "restored"];

/// The beginning of the name of the position's spare, which is one of them too.
pub(crate) const SPARE_POSITION: &str = "cluster_position.";

/// The suffixes of a file that is being written, replaced or deleted.
const IN_TRANSIT: [&str; 5] = [TEMPORARY_SUFFIX, DELETED, STAGED, ".cleaned", ".swap"];

/// The names without a number, in a partition's directory or a stray one.
const FIXED_NAMES: [&str; 14] = [
    EPOCHS,
    LOCK_FILE,
    OWNER_FILE,
    TRUNCATION,
    partition_metadata::FILE_NAME,
    "adoption",
    "compaction-checkpoint",
    "copy-epoch",
    "copy-of",
    // Stored stray directories may have it. It means nothing.
    "expired",
    "reason",
    "retired",
    "stray-log-start",
    "unverified",
];

/// True if `name` is one of the small files beside the manifest.
pub(crate) fn is_small_file(name: &str) -> bool {
    SMALL_FILES.contains(&name) || name.starts_with(SPARE_POSITION)
}

/// True if a partition's directory or a stray one may have a file called `name`.
pub(crate) fn is_of_partition(name: &str) -> bool {
    let has_offset = |suffix: &&str| offset_of(name, suffix).is_some();
    // A person may have parked a segment under this name. Ours is replaced by the next attempt.
    if has_offset(&[LOG, TEMPORARY_SUFFIX].concat().as_str()) {
        return false;
    }

    FIXED_NAMES.contains(&name)
        || OF_SEGMENT.iter().chain(&[SNAPSHOT, REBUILDING, CUT]).any(has_offset)
        || is_of_offset_range(name)
        || Marker::parse(name).is_some()
        // NFS gives such a name to a removed file that is still open.
        || name.strip_prefix(".nfs").is_some_and(is_hex)
        || IN_TRANSIT.iter().filter_map(|suffix| name.strip_suffix(suffix)).any(is_of_partition)
}

/// True if `text` has only hexadecimal digits.
pub(crate) fn is_hex(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// True for the marker of a swap, and for a part of the due index.
fn is_of_offset_range(name: &str) -> bool {
    let Some((offsets, kind)) = name.split_once('.') else { return false };
    let is_offset = |text| offset_of(text, "").is_some();

    offsets.split_once('-').is_some_and(|(start, end)| is_offset(start) && is_offset(end))
        && (kind == "swap" || kind.strip_suffix(".due").is_some_and(is_hex))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_of_ottla_and_kafka_belong_to_a_partition() {
        let check = |names: &str, is_own| {
            for name in names.replace('N', "00000000000000000042").split(' ') {
                assert_eq!(is_of_partition(name), is_own, "{name}");
            }
        };

        check("N.log N.timeindex.deleted N.log.staged N.index.cleaned N.log.swap N.snapshot.tmp N.cut", true);
        check("N-N.swap N-N.00000000000000ff.due N-00000000000000ff.journal loss-N-N.gap log-start-N", true);
        check("partition-3 partition.metadata.tmp unconfirmed-start-N reason .lock closed-7-42 unfinished-42", true);
        check("evicted evicted-N-000000ff", true);
        check(
            "N.log.bak N.log.tmp N.log.gz N 42.log server.log notes.tmp old.deleted bills.due partition-map topic-notes .tmp",
            false,
        );
    }
}
