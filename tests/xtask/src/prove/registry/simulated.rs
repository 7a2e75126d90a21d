//! The proofs that run on simulated disks and networks.

use super::{Method, Proof};

pub(super) const PROOFS: &[Proof] = &[
    Proof {
        name: "crash-images",
        shows: "After a crash at any disk operation, a log recovers every durable record and no deleted one.",
        method: Method::Unit {
            package: "ottla-storage",
            test: "log::tests::crashes::every_crash_leaves_a_log_that_keeps_its_promises",
        },
        counted: "images",
        goal: 200_000,
        round: 100,
    },
    Proof {
        name: "crash-images-compaction",
        shows: "After a crash at any disk operation during compaction, the latest record of each key is present, and no deleted or \
                aborted record reappears.",
        method: Method::Unit {
            package: "ottla-storage",
            test: "log::tests::compaction_crashes::every_crash_leaves_the_table_of_the_model",
        },
        counted: "images",
        goal: 100_000,
        round: 100,
    },
    Proof {
        name: "crash-images-journal",
        shows: "After a crash at any disk operation, the journal restores every acknowledged record, and none that was truncated, \
                compacted or deleted.",
        method: Method::Unit {
            package: "ottla-storage",
            test: "log::tests::journal::crashes::a_power_cut_loses_no_journaled_record_and_brings_back_none",
        },
        counted: "images",
        goal: 100_000,
        round: 50,
    },
    Proof {
        name: "crash-images-controller",
        shows: "After a crash at any disk operation, the metadata log has its vote and every acknowledged entry, and no truncated entry \
                reappears.",
        method: Method::Unit {
            package: "ottla-controller",
            test: "raft::tests::log_store::no_crash_loses_an_acknowledged_entry_or_takes_a_vote_back",
        },
        counted: "images",
        goal: 20_000,
        round: 20,
    },
    Proof {
        name: "replication",
        shows: "A partition with up to five replicas never loses or changes a committed record, despite power failures, lost files, and \
                lost, delayed or duplicated requests. A case is one seed.",
        method: Method::Unit {
            package: "ottla-replica",
            test: "tests::no_sequence_of_failures_loses_or_changes_a_committed_record",
        },
        counted: "cases",
        goal: 200_000,
        round: 5_000,
    },
    Proof {
        name: "world",
        shows: "A simulated node with idempotent producers neither loses an acknowledged or consumed record nor invents one, despite \
                crashes, disk faults and network faults. A case is one seed.",
        method: Method::World { name: "node_records" },
        counted: "cases",
        goal: 2_000,
        round: 100,
    },
    Proof {
        name: "world-groups",
        shows: "On a simulated node that crashes, consumer groups whose members stall, leave and die lose no committed offset, evict no \
                live member, and replace each dead member in time. A case is one seed.",
        method: Method::World { name: "node_groups" },
        counted: "cases",
        goal: 2_000,
        round: 100,
    },
    Proof {
        name: "world-cluster",
        shows: "Three simulated nodes lose no acknowledged or consumed record and end with identical replicas, despite leader and \
                controller crashes, disk failures, network partitions and the permanent loss of one node. A case is one seed.",
        method: Method::World { name: "cluster_records" },
        counted: "cases",
        goal: 300,
        round: 50,
    },
    Proof {
        name: "world-cluster-groups",
        shows: "Consumer groups on three simulated nodes lose no committed offset when coordinators fail over. A case is one seed.",
        method: Method::World { name: "cluster_groups" },
        counted: "cases",
        goal: 300,
        round: 50,
    },
    Proof {
        name: "world-moves",
        shows: "Four simulated nodes lose no record and resurrect no deleted record while partitions move between nodes and disks, \
                despite crashes, disk faults and network faults. A case is one seed.",
        method: Method::World { name: "cluster_moves" },
        counted: "cases",
        goal: 300,
        round: 50,
    },
    Proof {
        name: "world-transactions",
        shows: "On three simulated nodes with faults, zombie producers and delayed or duplicated requests, transactions are atomic, \
                visible exactly once if committed and never if aborted, and end within their timeout. The only exception is KAFKA-17754 \
                in protocol version 1, where the history shows the stray request. A case is one seed.",
        method: Method::World { name: "cluster_transactions" },
        counted: "cases",
        goal: 300,
        round: 50,
    },
    Proof {
        name: "world-storage-records",
        shows: "On three simulated brokers whose files are corrupted, shortened, removed and replaced by older copies, \
                damage to one broker heals. After damage to several, no automatic step destroys the last copy of an \
                acknowledged record: it is served, or its partition reports why not. After a loss without a trace, \
                the newest records may only be in a `.cut` file. A case is one seed.",
        method: Method::World { name: "storage_records" },
        counted: "cases",
        goal: 300,
        round: 50,
    },
    Proof {
        name: "world-storage-moves",
        shows: "The promises of `world-storage-records` hold on four brokers while partitions move between brokers \
                and disks, and records are deleted. A case is one seed.",
        method: Method::World { name: "storage_moves" },
        counted: "cases",
        goal: 300,
        round: 50,
    },
    Proof {
        name: "world-storage-transactions",
        shows: "The promises of `world-storage-records` hold for transactional records, and transactions stay atomic \
                after damage to one broker. A case is one seed.",
        method: Method::World { name: "storage_transactions" },
        counted: "cases",
        goal: 300,
        round: 50,
    },
    Proof {
        name: "world-accidents",
        shows: "On three simulated brokers whose operator restores older metadata or a backup, recovers the quorum, \
                removes files, forgets a setting and elects uncleanly, a record leaves its last disk only at a client's \
                request or under the policy that a client last set. No id is issued twice, no corrupt state is served, \
                and a loss is a health problem whose remedy works. Restarts, power cuts and replaced nodes need no \
                operator. A case is one seed.",
        method: Method::World { name: "cluster_accidents" },
        counted: "cases",
        goal: 300,
        round: 50,
    },
    Proof {
        name: "world-accidents-node",
        shows: "The promises of `world-accidents` hold on a single node. A case is one seed.",
        method: Method::World { name: "node_accidents" },
        counted: "cases",
        goal: 300,
        round: 50,
    },
    Proof {
        name: "world-queues",
        shows: "On three simulated nodes with faults and workers that stall and die, every job is accepted, is \
                cancelled or has a dead letter. None is delivered early, to two workers at once or after its confirmed end \
                or cancellation, and delivery counts only rise. In an ordered queue, the jobs of a key run one at a time and \
                in order. A schedule adds one job for each tick, or one for all that it has missed. A case is one seed.",
        method: Method::World { name: "cluster_queues" },
        counted: "cases",
        goal: 500,
        round: 50,
    },
    Proof {
        name: "world-streams",
        shows: "On three simulated nodes with faults, a stream that Redis and Kafka clients write keeps each entry and its ID until it is \
                trimmed or deleted. Readers skip nothing, a group gets each entry as new once, and pending entries, XACKs and trims \
                survive. A case is one seed.",
        method: Method::World { name: "cluster_streams" },
        counted: "cases",
        goal: 300,
        round: 50,
    },
    Proof {
        name: "world-registry",
        shows: "On three simulated nodes with faults, concurrent registrations, deletions and compaction, an id never \
                names two schemas, a schema has one version in a subject, and versions are compatible. No node denies \
                or loses an acknowledged schema, or rejects a record that has its id. A case is one seed.",
        method: Method::World { name: "cluster_registry" },
        counted: "cases",
        goal: 300,
        round: 50,
    },
    Proof {
        name: "world-mirror",
        shows: "Between two simulated clusters with faults on both sides, also during a promotion, a mirror copies every \
                batch at its offset and writes nothing to its source. A promotion loses and repeats nothing, a failover \
                keeps a prefix, and no group skips records. A truncated, recreated or overtaken partition fails with that \
                reason. New producers whose ids collide with the source's lose nothing. A case is one seed.",
        method: Method::World { name: "clusters_mirror" },
        counted: "cases",
        goal: 300,
        round: 50,
    },
    Proof {
        name: "power-cut",
        shows: "After a simultaneous power failure, three simulated nodes have lost no acknowledged record and elect a leader for every \
                partition, even if one node never returns. That takes an operator's election only if the in-sync survivors' logs are \
                torn in the middle, or if the partition is so new that no survivor has its log yet. \
                With `write.caching=true`, they have leaders and identical replicas once all are back. \
                A case is one seed.",
        method: Method::World { name: "power_cut" },
        counted: "cases",
        goal: 300,
        round: 50,
    },
];
