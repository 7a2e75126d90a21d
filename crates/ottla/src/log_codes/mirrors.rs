//! The codes of mirrors.

use super::Explanation;

pub(super) const CODES: &[Explanation] = &[
    Explanation {
        code: "mirror-problem",
        meaning: "A mirror is held up, for example because its source is unreachable. It retries.",
        remedy: "Run `ottla mirror describe NAME`, which lists each problem with its remedy.",
        page: Some("operating/migration.md"),
    },
    Explanation {
        code: "mirror-partition-failed",
        meaning: "A mirror stopped copying a partition, so as not to skip or mix records. For example, the source's \
                  retention has overtaken the copy, or its topic was recreated. The copied records stay readable.",
        remedy: "Run `ottla mirror describe NAME`, which names the cause and its remedy.",
        page: Some("operating/migration.md"),
    },
    Explanation {
        code: "mirror-records-skipped",
        meaning: "The source deleted records before the mirror had copied them. The copy drops its older records too. \
                  That is normal for topics that their application purges.",
        remedy: "For other topics, raise the retention at the source.",
        page: None,
    },
    Explanation {
        code: "mirror-unavailable",
        meaning: "The mirrors' thread could not start, so this broker copies nothing. It retries.",
        remedy: "Raise the process's limits on threads and open files.",
        page: None,
    },
];
