//! The codes of the backup and tiered storage.

use super::Explanation;

pub(super) const CODES: &[Explanation] = &[
    Explanation {
        code: "backup-failed",
        meaning: "The backup could not write a complete restore point, and retries. Clients are not affected. On new \
                  nodes, this is expected until `ottla cluster restore`.",
        remedy: "Fix the cause that `ottla backup status` shows.",
        page: Some("operating/backup.md"),
    },
    Explanation {
        code: "backup-has-lost-records",
        meaning: "The cluster has lost records that a restore point still has. That point is kept until you release \
                  it.",
        remedy: "Save the records with `ottla topic restore TOPIC --point N --as NAME`, and then run `ottla backup \
                 release N`.",
        page: Some("operating/backup.md"),
    },
    Explanation {
        code: "backup-sweep-failed",
        meaning: "Objects are missing from the bucket, or expired ones cannot be deleted.",
        remedy: "Correct the bucket's lifecycle rules and permissions, and then run `ottla backup verify`.",
        page: None,
    },
    Explanation {
        code: "bucket-not-taken-over",
        meaning: "A restored cluster has no backup. The bucket's owner has written a point since the restore began, or \
                  the store fails.",
        remedy: "Run `ottla backup detach` on a copy. If the former owner has stopped for good, run `ottla backup \
                 attach --take-over`.",
        page: Some("operating/backup.md#continue-the-backup"),
    },
    Explanation {
        code: "last-point-missing",
        meaning: "A stop or a topic's deletion had no complete last restore point. The bucket may lack the newest \
                  records. The store was failing or too slow, or a partition had no leader.",
        remedy: "After a stop, start the cluster again and run `ottla backup now` before you discard its disks.",
        page: Some("operating/backup.md"),
    },
    Explanation {
        code: "tiered-read-failed",
        meaning: "Records of a tiered topic cannot be read from the bucket. The store does not respond, or an object \
                  is missing or corrupt. Consumers of those records wait.",
        remedy: "Fix the cause in `error`. The broker retries.",
        page: Some("operating/tiered-storage.md#when-the-bucket-fails"),
    },
    Explanation {
        code: "restore-cancelled",
        meaning: "`ottla cluster restore` was cancelled, because the cluster was not empty. A producer had just \
                  written to `topic`.",
        remedy: "Stop the producer, and save its records if you need them. Then delete that topic, and run the command \
                 again.",
        page: None,
    },
    Explanation {
        code: "restore-failed",
        meaning: "A restore cannot download its restore point, and retries. The store does not respond, a disk is \
                  full, or an object is corrupt.",
        remedy: "Fix the cause in `error`, and the restore continues.",
        page: Some("operating/backup.md"),
    },
    Explanation {
        code: "restore-gave-way",
        meaning: "`ottla topic restore` was cancelled, because a disk was about to fill up.",
        remedy: "Free or add disk space, and run the command again.",
        page: None,
    },
    Explanation {
        code: "restore-warning",
        meaning: "A restore with `ottla start --restore` has a caveat, and continues.",
        remedy: "Read the field `warning` before clients use the cluster.",
        page: Some("operating/backup.md"),
    },
];
