//! The codes of segments, their indexes and the journal.

use super::Explanation;

pub(super) const CODES: &[Explanation] = &[
    Explanation {
        code: "journal-corrupt",
        meaning: "After a crash, a log directory's journal was corrupt or missing. Other replicas restore its records; \
                  a partition with one replica reports a loss.",
        remedy: "Check the disk. Delete the files `journal-*.damaged` once the partitions are in sync.",
        page: Some("operating/recovery.md#3-records-are-lost"),
    },
    Explanation {
        code: "journal-records-set-aside",
        meaning: "After a crash, the journal had records whose partition lacks files. Other replicas restore them. \
                  With one replica, `path` may have their only copy, and the partition in its name may be a guess.",
        remedy: "Review the records with `ottla log stray export PATH`.",
        page: Some("operating/recovery.md#4-records-are-set-aside"),
    },
    Explanation {
        code: "journal-removed",
        meaning: "Another program deleted or replaced the journal. Nothing is lost, but small writes need more disk \
                  I/O.",
        remedy: "Stop that program, and restart the node.",
        page: None,
    },
    Explanation {
        code: "journal-replay-failed",
        meaning: "The journal could not be replayed, so partitions stay offline. Their records stay in the journal.",
        remedy: "Fix the cause in `error`, such as a full disk, and restart the node.",
        page: Some("operating/recovery.md#2-a-partition-is-offline"),
    },
    Explanation {
        code: "log-truncated",
        meaning: "A crash interrupted a write, which normally had not been acknowledged. The removed bytes are in a \
                  `.cut` file, which `kept_in` names.",
        remedy: "None is needed. If that file is a whole segment that you had copied in, take it back before it \
                 expires.",
        page: Some("operating/recovery.md#3-records-are-lost"),
    },
    Explanation {
        code: "log-truncated-mid-segment",
        meaning: "The disk lost some of its last writes in a crash. Other replicas restore the records. With one \
                  replica, acknowledged records may be lost; the removed bytes are in `kept_in`.",
        remedy: "Check that the disk's write cache honours flushes.",
        page: Some("operating/recovery.md#3-records-are-lost"),
    },
    Explanation {
        code: "log-corrupt",
        meaning: "A segment is corrupt at `offset`. The broker repairs it from another replica. Without one, consumers \
                  cannot read past that offset, and writes may be rejected.",
        remedy: "If no replica is intact, stop the node and run `ottla log salvage PARTITION server.properties`, which \
                 removes the corrupt batches.",
        page: Some("operating/recovery.md#3-records-are-lost"),
    },
    Explanation {
        code: "segment-removed",
        meaning: "Another program deleted, moved or replaced a segment that was in use. The node tries to save its \
                  records in `saved_in`, which may be their only copy.",
        remedy: "Stop that program. If the log directory has gone offline, restart the node.",
        page: Some("operating/storage.md#files-that-other-programs-change"),
    },
    Explanation {
        code: "segments-missing",
        meaning: "Segments were deleted from outside, as by a cleanup job for `*.log` files. Other replicas restore \
                  the records.",
        remedy: "Stop the program that deletes them. If no replica has the records, `ottla cluster describe` reports \
                 the loss with its remedy.",
        page: Some("operating/recovery.md#3-records-are-lost"),
    },
    Explanation {
        code: "segment-unverified",
        meaning: "A segment was copied in, and may belong to another log. Unless other replicas restore its records, \
                  they are reported as lost, and compaction and reassignments wait.",
        remedy: "Check the records with `ottla log dump FILE` before you acknowledge the loss.",
        page: Some("operating/recovery.md#3-records-are-lost"),
    },
    Explanation {
        code: "transaction-outcome-unknown",
        meaning: "Lost records may have included transaction markers. Nothing proves that the transactions between the \
                  offsets `from` and `to` were committed.",
        remedy: "Review their records before you acknowledge the loss.",
        page: Some("operating/recovery.md#3-records-are-lost"),
    },
    Explanation {
        code: "transaction-state-outdated",
        meaning: "`__transaction_state` has lost records, so a commit may be incomplete. The coordinator does not \
                  repeat it, because that could commit a later transaction.",
        remedy: "Restart the producer, and run `ottla transaction find-hanging`. Read a hanging transaction with \
                 `read_uncommitted` before you abort it: its records may belong to this commit.",
        page: None,
    },
    Explanation {
        code: "index-corrupt",
        meaning: "An index is missing or corrupt. No records are lost, because indexes are derived from the log.",
        remedy: "If this happens without a crash, check the disk.",
        page: None,
    },
    Explanation {
        code: "due-index-corrupt",
        meaning: "The index of delayed records is missing or corrupt, and is rebuilt. Nothing is lost, but the \
                  partition's queues may pause meanwhile.",
        remedy: "If this happens without a crash, check the disk.",
        page: None,
    },
    Explanation {
        code: "leader-epochs-corrupt",
        meaning: "A leader epoch checkpoint is corrupt, and is rebuilt from the log.",
        remedy: "If this repeats, check the disk.",
        page: None,
    },
    Explanation {
        code: "checkpoint-invalid",
        meaning: "A checkpoint file or a log directory's manifest is corrupt or missing. This startup may take longer, \
                  and deleted records may be visible again.",
        remedy: "If they are, repeat `ottla topic delete-records`.",
        page: None,
    },
    Explanation {
        code: "checkpoint-write-failed",
        meaning: "A checkpoint could not be written. No records are lost, but recovery after a crash takes longer.",
        remedy: "Fix the cause in `error`. The node retries.",
        page: None,
    },
    Explanation {
        code: "producer-snapshot-failed",
        meaning: "A producer snapshot could not be written. Recovery after a crash takes longer.",
        remedy: "Fix the cause in `error`, usually a full disk.",
        page: None,
    },
    Explanation {
        code: "retention-failed",
        meaning: "Retention could not delete segments, so the partition keeps growing.",
        remedy: "Fix the cause in `error`. The next retention check retries.",
        page: None,
    },
    Explanation {
        code: "compaction-failed",
        meaning: "Compaction failed, so the partition keeps growing. It needs disk space for a new segment, and stops \
                  at a corrupt batch.",
        remedy: "Fix the cause in `error`. The node retries every five minutes.",
        page: None,
    },
];
