//! The codes of disks and log directories.

use super::Explanation;

pub(super) const CODES: &[Explanation] = &[
    Explanation {
        code: "disk-full",
        meaning: "A log directory has less free space than `log.dir.min.free.bytes`. Producers get \
                  KAFKA_STORAGE_ERROR, and consumers keep reading. The field `largest` names the largest topics.",
        remedy: "Free or add disk space; writes then resume. For example, `ottla topic delete-records TOPIC --before \
                 12h` deletes the records older than 12 hours.",
        page: Some("operating/storage.md#a-full-disk"),
    },
    Explanation {
        code: "ballast-released",
        meaning: "The disk is completely full, and the node has used its reserve.",
        remedy: "Free or add disk space now.",
        page: Some("operating/storage.md#a-full-disk"),
    },
    Explanation {
        code: "ballast-unavailable",
        meaning: "The node could not reserve disk space for emergencies. On a completely full disk, it can then \
                  neither start nor delete topics.",
        remedy: "Use a file system that can preallocate space, such as ext4 or XFS.",
        page: None,
    },
    Explanation {
        code: "slow-disk",
        meaning: "A disk did not respond in time during startup or shutdown.",
        remedy: "Check the disk with `iostat -x` and `dmesg`.",
        page: None,
    },
    Explanation {
        code: "disk-read-failed",
        meaning: "The disk returned an I/O error, or another program changed a segment.",
        remedy: "Check `dmesg`, and replace the disk if it is failing.",
        page: Some("operating/storage.md#multiple-disks"),
    },
    Explanation {
        code: "log-dir-offline",
        meaning: "A log directory went offline, because a flush failed or timed out. The node exits if that was its \
                  last directory, or has the metadata log.",
        remedy: "Repair or replace the disk, and restart the node.",
        page: Some("operating/storage.md#multiple-disks"),
    },
    Explanation {
        code: "log-dir-failure-not-reported",
        meaning: "The controller does not know that a log directory is offline. The directory's partitions therefore \
                  get no new leaders.",
        remedy: "Check with `ottla quorum describe` that there is an active controller. If it has rejected the report, \
                 stop this broker, so that other replicas take over.",
        page: None,
    },
    Explanation {
        code: "log-dir-missing",
        meaning: "A replica's log directory is empty or no longer in `log.dirs`. The broker copies the replica again.",
        remedy: "Unless you replaced the disk, check that its volume is mounted.",
        page: None,
    },
    Explanation {
        code: "log-dir-outdated",
        meaning: "A log directory is an old copy, or was absent while the node ran. Its replicas catch up before they \
                  lead. On an old copy, a partition with one replica reports a loss.",
        remedy: "Check that the right volume is mounted. Before you switch back to it, consume the records that were \
                 written to the copy.",
        page: Some("operating/recovery.md#3-records-are-lost"),
    },
    Explanation {
        code: "log-dir-assignment-failed",
        meaning: "The metadata names the wrong log directory for some replicas. They work, but a disk failure would be \
                  attributed to the wrong ones.",
        remedy: "Restart the broker once the quorum is healthy.",
        page: None,
    },
    Explanation {
        code: "replica-move-failed",
        meaning: "A move to another log directory failed, or was interrupted. The replica stays where it was. Delete a \
                  directory in the field `copy` or `original` only once the partition has all its records.",
        remedy: "Fix the cause, such as a full target disk, and repeat `ottla partition relocate`.",
        page: None,
    },
    Explanation {
        code: "partition-offline",
        meaning: "A replica is offline until the broker restarts. Its log directory has failed or is not in \
                  `log.dirs`, or the partition exists in two directories.",
        remedy: "Fix the cause in `error`, and restart the broker.",
        page: Some("operating/recovery.md#2-a-partition-is-offline"),
    },
    Explanation {
        code: "partition-open-failed",
        meaning: "The files of one partition could not be opened. A directory that has the files of another partition \
                  was usually renamed by hand, and needs its original name.",
        remedy: "Stop the broker, fix the cause in `error`, and start it again.",
        page: Some("operating/recovery.md#2-a-partition-is-offline"),
    },
    Explanation {
        code: "stray-partition",
        meaning: "The disk has a partition that the metadata does not assign to this broker. It is kept, but not \
                  served. After a recovery or a restore it may be the only copy.",
        remedy: "If you need the records, run `ottla log stray adopt TOPIC`.",
        page: Some("operating/recovery.md#4-records-are-set-aside"),
    },
    Explanation {
        code: "duplicate-partition",
        meaning: "A partition existed in two log directories. The broker uses the one that the metadata names, and \
                  keeps the other in `path`.",
        remedy: "Once `ottla cluster describe` reports no problem, run `ottla log stray delete PATH`.",
        page: Some("operating/recovery.md#4-records-are-set-aside"),
    },
    Explanation {
        code: "topic-id-missing",
        meaning: "A partition directory has no topic id, as after a partial copy. The broker assumes that it belongs \
                  to the current topic of that name.",
        remedy: "Check the records with `ottla log dump FILE`. If they are not that topic's, stop the broker and move \
                 the directory out of `log.dirs`.",
        page: None,
    },
    Explanation {
        code: "start-counter-write-failed",
        meaning: "The node could not write the counter that reveals an old copy of its disk. It retries every ten \
                  minutes.",
        remedy: "Fix the cause in `error`.",
        page: None,
    },
    Explanation {
        code: "delete-failed",
        meaning: "Files of deleted data could not be removed, and still use disk space.",
        remedy: "Fix the cause, usually permissions or an offline disk, and restart the node.",
        page: None,
    },
    Explanation {
        code: "foreign-files-kept",
        meaning: "A deleted directory had files that are not the log's, such as a backup. They are kept in `path` or, \
                  with `was_link=true`, in the target of that symbolic link.",
        remedy: "Move or delete them. The node never touches them again.",
        page: None,
    },
    Explanation {
        code: "unclean-shutdown",
        meaning: "A disk failed, was full or did not respond while the node shut down. The next startup recovers as \
                  after a crash.",
        remedy: "Check the disk before you start the node.",
        page: None,
    },
];
