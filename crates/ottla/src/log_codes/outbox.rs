//! The codes of the outbox relay.

use super::Explanation;

pub(super) const CODES: &[Explanation] = &[
    Explanation {
        code: "outbox-interrupted",
        meaning: "The relay cannot use the database or the cluster, or was fenced. It retries. No row is lost, but \
                  some may be published twice.",
        remedy: "If this persists, fix the cause in `error`.",
        page: Some("using/outbox.md"),
    },
    Explanation {
        code: "outbox-replaced",
        meaning: "The relay lost its session, so another one may have taken over.",
        remedy: "If this repeats, raise `--session-timeout`.",
        page: None,
    },
    Explanation {
        code: "outbox-behind",
        meaning: "A row has been waiting for more than a minute.",
        remedy: "Look for the cause in the log of the active relay. If none is active, another database's relays use \
                 the same name: set `--name`.",
        page: None,
    },
    Explanation {
        code: "outbox-no-index",
        meaning: "The table has no index on its unpublished rows, so each poll reads it all.",
        remedy: "Run the statement in the field `remedy`. On a busy table, use `CREATE INDEX CONCURRENTLY`.",
        page: None,
    },
    Explanation {
        code: "outbox-plaintext",
        meaning: "The connection to the database is not encrypted. The default `sslmode=prefer` continues without TLS \
                  if that fails.",
        remedy: "Fix the cause in `reason`, and set `sslmode=verify-full`.",
        page: None,
    },
    Explanation {
        code: "outbox-row-security",
        meaning: "Row security may hide rows from the relay. Such rows are never published, and no metric counts them.",
        remedy: "If that is not intended, start the relay without `--visible-rows-only`, and follow its advice.",
        page: None,
    },
    Explanation {
        code: "outbox-set-aside",
        meaning: "The relay skipped rows that cannot be published. Each has its reason in the column of `--set-aside`.",
        remedy: "Remove the cause, and clear that column.",
        page: Some("using/outbox.md#a-row-that-cannot-be-published"),
    },
];
