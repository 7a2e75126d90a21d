//! The codes of groups, queues and transactions.

use super::Explanation;

pub(super) const CODES: &[Explanation] = &[
    Explanation {
        code: "internal-topic-creation-failed",
        meaning: "An internal topic could not be created. The groups, transactions, queues or schemas that need it do \
                  not work yet.",
        remedy: "Fix the cause in `error`. The next client triggers a retry.",
        page: None,
    },
    Explanation {
        code: "internal-topic-deleted",
        meaning: "A client deleted an internal topic, and the state in it is lost. The topic is created again when it \
                  is needed.",
        remedy: "Recreate what it held, such as the groups' offsets. No restart is needed.",
        page: Some("operating/cluster.md#internal-topics"),
    },
    Explanation {
        code: "coordinator-load-failed",
        meaning: "A partition of an internal topic is corrupt or unreadable. Its groups, transactions, queues or \
                  schemas are unavailable while the broker repairs it from another replica.",
        remedy: "If no replica is intact, stop the node and run `ottla log salvage PARTITION server.properties`.",
        page: Some("operating/recovery.md#3-records-are-lost"),
    },
    Explanation {
        code: "coordinator-records-skipped",
        meaning: "An internal topic has records that this release cannot parse. Their offsets or state are not \
                  applied. If the topic is `__schemas`, the registry only serves existing schemas by id.",
        remedy: "Run the same release on all brokers.",
        page: None,
    },
    Explanation {
        code: "coordinator-write-failed",
        meaning: "An offset commit, or a change of a group or a transaction, was not written. The client got an error.",
        remedy: "Fix the cause in `error`.",
        page: None,
    },
    Explanation {
        code: "offsets-delete-failed",
        meaning: "The committed offsets of a deleted topic stay until they expire. The coordinator could not write \
                  their deletion.",
        remedy: "Check the ISR with `ottla topic describe __consumer_offsets`.",
        page: None,
    },
    Explanation {
        code: "queue-state-unavailable",
        meaning: "Share groups get no records from a partition, and cannot acknowledge any. Usually `__queue_state` \
                  lacks a leader, in-sync replicas or disk space.",
        remedy: "Fix the problem that `ottla cluster describe` reports.",
        page: None,
    },
    Explanation {
        code: "stream-state-unavailable",
        meaning: "A Redis stream is unavailable, so its commands get TRYAGAIN. Usually its partition or \
                  `__queue_state` lacks a leader, in-sync replicas or disk space.",
        remedy: "Fix the problem that `ottla cluster describe` reports.",
        page: None,
    },
    Explanation {
        code: "queue-records-lost",
        meaning: "Records were deleted before a share group had finished them.",
        remedy: "Make retention wait with `ottla topic alter TOPIC --set retention.until.finished=true`.",
        page: Some("using/queues.md"),
    },
    Explanation {
        code: "dead-letters-failed",
        meaning: "A group cannot write its dead letters, and retries. Nothing is lost. The dead-letter topic must \
                  exist, have `errors.deadletterqueue.group.enable=true`, and not be compacted.",
        remedy: "Fix what `error` and `cause` name.",
        page: Some("using/queues.md"),
    },
    Explanation {
        code: "scheduled-jobs-delayed",
        meaning: "Schedules cannot add their jobs, usually because the queue is full. Afterwards, each schedule adds \
                  one job for all the ticks that it has missed.",
        remedy: "Fix what `error` and `cause` name.",
        page: None,
    },
    Explanation {
        code: "schedule-tick-skipped",
        meaning: "A schedule skipped a tick, because the topic no longer accepts its job. A topic config has changed, \
                  or the schedule's owner has lost the right to write.",
        remedy: "Undo that change, or set the schedule again with `ottla queue schedule`.",
        page: None,
    },
    Explanation {
        code: "producer-id-allocation-failed",
        meaning: "New idempotent producers cannot start without the controller. They retry.",
        remedy: "Check with `ottla quorum describe` that a majority of the voters is running.",
        page: None,
    },
    Explanation {
        code: "transaction-marker-failed",
        meaning: "A transaction cannot end, because one of its partitions is unavailable. The coordinator retries, and \
                  `read_committed` consumers wait.",
        remedy: "Start the brokers that are missing from the partition's ISR.",
        page: Some("operating/troubleshooting.md#partitions-are-under-replicated-or-offline"),
    },
    Explanation {
        code: "transaction-marker-fenced",
        meaning: "A partition rejected a transaction marker with an outdated epoch. That can happen briefly during a \
                  failover.",
        remedy: "If it repeats, run `ottla transaction find-hanging`.",
        page: None,
    },
];
