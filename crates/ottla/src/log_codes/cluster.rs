//! The codes of the cluster and replication.

use super::Explanation;

pub(super) const CODES: &[Explanation] = &[
    Explanation {
        code: "broker-fenced",
        meaning: "A broker has exited, or has missed its heartbeats. Other replicas took over its leaderships. A \
                  running broker rejoins by itself; if that repeats, its network or CPU is probably overloaded.",
        remedy: "Start the broker if it is down.",
        page: None,
    },
    Explanation {
        code: "rejoin-failed",
        meaning: "A fenced broker could not rejoin the cluster, and retries.",
        remedy: "Check that it can reach the active controller, which `ottla quorum describe` shows.",
        page: None,
    },
    Explanation {
        code: "dns-lookup-failed",
        meaning: "This node cannot look up the name of a running broker. It uses the last known address for up to a \
                  day, but a restart forgets that.",
        remedy: "Repair this node's name servers, or the broker's `advertised.listeners`. Until then, restart no node.",
        page: Some("operating/cluster.md#dns"),
    },
    Explanation {
        code: "no-active-controller",
        meaning: "This controller cannot reach a majority of the voters. Existing leaders keep serving, but metadata \
                  cannot change and no leader can be elected.",
        remedy: "Start the voters that the message names, and check that they can reach each other.",
        page: Some("operating/recovery.md#5-the-quorum-is-lost"),
    },
    Explanation {
        code: "controller-unavailable",
        meaning: "The active controller is shutting down, or its metadata disk is full. The request is retried.",
        remedy: "If this persists, find that node with `ottla quorum describe`, and free disk space on it.",
        page: None,
    },
    Explanation {
        code: "quorum-failed",
        meaning: "This node could not write or read its metadata log, and exits.",
        remedy: "Fix the cause in `reason`, usually a full or failed disk, and restart the node.",
        page: None,
    },
    Explanation {
        code: "node-handshake-failed",
        meaning: "Another node rejected this one, or TLS or SASL between them failed. Typical causes are a different \
                  cluster id and a duplicate `node.id`.",
        remedy: "Fix the cause that the message names. The node keeps retrying.",
        page: None,
    },
    Explanation {
        code: "controller-listener-unavailable",
        meaning: "A single node could not open its controller listener. It serves clients, but no other node can join \
                  it.",
        remedy: "Give that listener a free port in `listeners`, and restart the node.",
        page: None,
    },
    Explanation {
        code: "full-stop-required",
        meaning: "The cluster is too old to be upgraded node by node. It has run a release before 0.6, or 0.6 without its \
                  `ottla cluster upgrade`. This node has changed no stored data, and waits for a majority of the voters.",
        remedy: "Stop all nodes, and start them all with this release. There is no way back from that. Or start this \
                 node with the release of the others, on empty log directories if it is new.",
        page: Some("operating/upgrades.md#older-data"),
    },
    Explanation {
        code: "upgrade-required",
        meaning: "Other nodes cannot join, because the cluster is still a single node.",
        remedy: "Run `ottla cluster upgrade`, which cannot be undone, and then `ottla quorum add ID` for each new \
                 controller.",
        page: Some("operating/cluster.md"),
    },
    Explanation {
        code: "controller-disk-replaced",
        meaning: "A controller came back with an empty metadata directory. It replicates the metadata and, if it was a \
                  voter, becomes one again.",
        remedy: "Unless you replaced the disk, check that its volume is mounted and persistent.",
        page: None,
    },
    Explanation {
        code: "metadata-unreadable",
        meaning: "This broker cannot decode the cluster's metadata, and exits. A newer release has usually written it.",
        remedy: "Run the same release as on the other nodes.",
        page: None,
    },
    Explanation {
        code: "metadata-rolled-back",
        meaning: "The controller's metadata is older than what another node has seen. The controller rejects that \
                  node, and pauses deletion.",
        remedy: "Start the controllers on their newest disks. If those are lost, recover the quorum.",
        page: Some("operating/recovery.md#5-the-quorum-is-lost"),
    },
    Explanation {
        code: "log-dirs-emptied",
        meaning: "A log directory was emptied, as by `rm -r data/*`. If all were, a single node begins a new cluster. \
                  A node of a larger cluster copies its replicas again. A node that was running has set its open \
                  segments aside.",
        remedy: "If you did not mean to empty a single node, stop it and restore its data.",
        page: Some("operating/recovery.md#1-a-node-does-not-start"),
    },
    Explanation {
        code: "metadata-checkpoint-corrupt",
        meaning: "A metadata checkpoint was corrupt, and is written again. At this one start, the directory cannot \
                  reveal that the metadata was rolled back.",
        remedy: "Check the disk.",
        page: None,
    },
    Explanation {
        code: "restored-from-backup",
        meaning: "Deletion is paused, because the node's disk was restored from a copy. Each start with `--restored` \
                  or `restored.from.backup=true` pauses it again.",
        remedy: "Finish the restore, and repeat the changes of configs, users and ACLs that the copy lacks. Only then \
                 resume deletion.",
        page: Some("operating/disk-backup.md#restore"),
    },
    Explanation {
        code: "metadata-log-corrupt",
        meaning: "This controller's metadata log is corrupt, so it replicates it again. It does not vote meanwhile, \
                  and keeps the old files as `*.damaged`.",
        remedy: "Keep the other voters running until it has caught up. Then check the disk, and delete those files.",
        page: None,
    },
    Explanation {
        code: "metadata-log-truncated",
        meaning: "A crash interrupted a write to the metadata log. That is harmless, unless the line has \
                  `suspect=true`: the disk may then have lost flushed writes.",
        remedy: "With `suspect=true`, check the disk and its write cache.",
        page: None,
    },
    Explanation {
        code: "metadata-repair-not-recorded",
        meaning: "The metadata log was repaired, but the node could not record that. After its next restart, it does \
                  not vote until it has caught up.",
        remedy: "Check the metadata disk.",
        page: None,
    },
    Explanation {
        code: "replica-fetch-failed",
        meaning: "A follower cannot fetch from its leader, or cannot append the records. It retries, and may leave the \
                  ISR. This is expected while the leader restarts.",
        remedy: "If it persists, check that this broker can reach the leader's advertised inter-broker listener.",
        page: None,
    },
    Explanation {
        code: "replica-left-isr",
        meaning: "Replicas left the ISR, because this broker cannot write or read them. They rejoin once the cause is \
                  gone.",
        remedy: "Follow the remedy of the preceding `disk-full` or `log-corrupt`.",
        page: None,
    },
    Explanation {
        code: "replica-repair",
        meaning: "A corrupt replica was repaired, or is being copied from the leader again. It rejoins the ISR by \
                  itself.",
        remedy: "Check the disk that caused the corruption.",
        page: None,
    },
    Explanation {
        code: "unclean-election",
        meaning: "A replica that may lack acknowledged records has become the leader. Any records from \
                  `log_end_offset` on are lost.",
        remedy: "Reset the groups that had read beyond that offset, with `ottla group reset-offsets`.",
        page: Some("operating/recovery.md#2-a-partition-is-offline"),
    },
    Explanation {
        code: "last-intact-replica",
        meaning: "A reassigned replica was kept, because no remaining one is intact. It is in `path`.",
        remedy: "Add this broker again with `ottla partition reassign`, which repairs corruption in the others.",
        page: Some("operating/recovery.md#4-records-are-set-aside"),
    },
    Explanation {
        code: "records-set-aside",
        meaning: "This broker moved records that the partition no longer has to `path`. That may be their only copy, \
                  for example after an unclean election.",
        remedy: "Serve the records with `ottla log stray adopt PATH --as NAME`.",
        page: Some("operating/recovery.md#4-records-are-set-aside"),
    },
    Explanation {
        code: "replication-factor-reduced",
        meaning: "A topic was created with fewer replicas, because brokers were missing.",
        remedy: "Start the other brokers. The controller then adds the missing replicas.",
        page: None,
    },
    Explanation {
        code: "auto-create-failed",
        meaning: "Topics could not be auto-created, usually for lack of a quorum. The client retries.",
        remedy: "Check with `ottla quorum describe` that a majority of the voters is running.",
        page: None,
    },
];
