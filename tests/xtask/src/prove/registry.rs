//! The list of all proofs.

use super::method::Method;

/// One proof.
pub(crate) struct Proof {
    pub(crate) name: &'static str,
    /// The claim that holds in every case, in one sentence.
    pub(crate) shows: &'static str,
    pub(crate) method: Method,
    /// The count that the goal refers to: `cases`, or a name that the test prints as `proved: NAME NUMBER`.
    pub(crate) counted: &'static str,
    pub(crate) goal: u64,
    /// The number of cases in one round.
    pub(crate) round: u64,
}

impl Proof {
    /// True if a single round completes the proof. Such a proof measures figures, which are not summed over rounds.
    pub(crate) fn measures(&self) -> bool {
        self.goal <= self.round
    }
}

pub(crate) const PROOFS: &[Proof] = &[
    Proof {
        name: "crash-images",
        shows: "A crash at any disk operation leaves a log that opens with every record that was durable, and with nothing that had been \
                deleted.",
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
        shows: "A crash at any disk operation of a compaction leaves the newest record of each key, and brings back no deleted or aborted \
                one.",
        method: Method::Unit {
            package: "ottla-storage",
            test: "log::tests::compaction_crashes::every_crash_leaves_the_table_of_the_model",
        },
        counted: "images",
        goal: 100_000,
        round: 100,
    },
    Proof {
        name: "crash-images-controller",
        shows: "A crash at any disk operation leaves a metadata log that has its vote and every acknowledged entry, and none that was \
                cut off.",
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
        shows: "Up to five replicas of a partition, whose brokers lose power or files, and whose calls are lost, late or repeated, lose and \
                change no record that was committed; a case is one seed.",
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
        shows: "A simulated node under idempotent producers, with crashes, disk faults and a failing network, loses no record that a \
                client was promised or has read, and invents none; a case is one seed.",
        method: Method::World { name: "node_records" },
        counted: "cases",
        goal: 2_000,
        round: 100,
    },
    Proof {
        name: "world-groups",
        shows: "Consumer groups whose members stall, leave and die, on a simulated node that crashes, lose no committed offset and no \
                live member, and replace each dead member in time; a case is one seed.",
        method: Method::World { name: "node_groups" },
        counted: "cases",
        goal: 2_000,
        round: 100,
    },
    Proof {
        name: "world-cluster",
        shows: "Three simulated nodes whose leaders and controllers die, whose disks fail and whose network falls apart lose no record that a \
                client was promised or has read, and end with equal replicas, also if one of them never returns from a power cut; a case is \
                one seed.",
        method: Method::World { name: "cluster_records" },
        counted: "cases",
        goal: 1_000,
        round: 50,
    },
    Proof {
        name: "world-cluster-groups",
        shows: "Consumer groups on three simulated nodes, whose coordinators move as nodes die, lose no committed offset; a case is one seed.",
        method: Method::World { name: "cluster_groups" },
        counted: "cases",
        goal: 1_000,
        round: 50,
    },
    Proof {
        name: "world-moves",
        shows: "Four simulated nodes under the same faults, whose partitions move between nodes and disks at changing rates, lose no record, \
                and bring back none whose deletion was confirmed; a case is one seed.",
        method: Method::World { name: "cluster_moves" },
        counted: "cases",
        goal: 1_000,
        round: 50,
    },
    Proof {
        name: "world-transactions",
        shows: "Transactions on three simulated nodes under the same faults, with zombies and with requests that arrive late or twice, are \
                whole, seen once if committed and never if aborted, and end within their timeout. The only exception is KAFKA-17754 in the \
                older protocol, where the history shows the stray request; a case is one seed.",
        method: Method::World { name: "cluster_transactions" },
        counted: "cases",
        goal: 500,
        round: 50,
    },
    Proof {
        name: "power-cut",
        shows: "Three simulated nodes that lose power at once lose no acknowledged record and have a leader for every partition again, \
                also if one never returns. With `write.caching=true` they have leaders and equal replicas once all are back; a case is \
                one seed.",
        method: Method::World { name: "power_cut" },
        counted: "cases",
        goal: 300,
        round: 50,
    },
    Proof {
        name: "kill",
        shows: "After `kill -9`, under idempotent producers and committing groups of librdkafka and of Java, every acknowledged record \
                and committed offset is there, once and in order; the node serves again within a second, and groups go on within \
                their session timeout of 6 s.",
        method: Method::RealBinary { module: "kill" },
        counted: "kills with groups",
        goal: 200,
        round: 20,
    },
    Proof {
        name: "cluster-kill",
        shows: "Whichever leader `kill -9` ends in a cluster of three, under idempotent producers and committing groups of librdkafka and of \
                Java, every acknowledged record is there, once and in order, on every replica, and no committed offset goes back.",
        method: Method::RealBinary { module: "cluster::kill" },
        counted: "kills of a leader",
        goal: 100,
        round: 10,
    },
    Proof {
        name: "cluster-transactions",
        shows: "While coordinators and leaders of three nodes are killed and cut off, the transactions of librdkafka and of Java are whole \
                with their offsets, seen once if committed and never if aborted, and none hangs; a case is one kill and one cut.",
        method: Method::RealBinary { module: "cluster::transactions" },
        counted: "cases",
        goal: 20,
        round: 5,
    },
    Proof {
        name: "cluster-restart",
        shows: "While the nodes of a cluster restart one after the other under the same load, no delivery fails and no commit is lost; a case \
                is one round.",
        method: Method::RealBinary { module: "cluster::restart" },
        counted: "cases",
        goal: 10,
        round: 5,
    },
    Proof {
        name: "cluster-quorum",
        shows: "Under the same load, records and commits flow without a quorum of controllers, topics can be created within 3 s of its \
                return, and producers leave a leader that no controller reaches within 10 s. In one case of ten, the quorum is away for a \
                minute.",
        method: Method::RealBinary { module: "cluster::quorum" },
        counted: "cases",
        goal: 10,
        round: 5,
    },
    Proof {
        name: "cluster-faults",
        shows: "Under the same load, producers go on within 10 s when a leader falls silent, or when the network loses its packets in one \
                direction or in both, after all nodes were separated, and while a disk is full; groups take up to a session more. Leaders take records \
                within 3 s after a pause of all nodes, which lasts a minute in one case of ten; a case has each of these once.",
        method: Method::RealBinary { module: "cluster::faults" },
        counted: "cases",
        goal: 10,
        round: 5,
    },
    Proof {
        name: "cluster-membership",
        shows: "Under the same load, one controller becomes three, a node whose disk was replaced gets everything back, and a cluster goes on \
                from one of three nodes; a case is all of that.",
        method: Method::RealBinary { module: "cluster::membership" },
        counted: "cases",
        goal: 10,
        round: 1,
    },
    Proof {
        name: "slow-disks",
        shows: "With 250 ms a sync and default settings, a killed active controller is replaced and a record is acknowledged within 10 s.",
        method: Method::RealBinary { module: "cluster::slow_disks" },
        counted: "cases",
        goal: 3,
        round: 1,
    },
    Proof {
        name: "distance",
        shows: "With a round trip of 150 ms between the controllers and default settings, there is no election.",
        method: Method::RealBinary { module: "cluster::distance" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "wide-topic",
        shows: "A topic of 10,000 partitions with three replicas is in sync within 15 s of a node's restart, without an election, beside \
                two busy loops.",
        method: Method::RealBinary { module: "cluster::wide_topic" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "upgrade",
        shows: "A cluster of the last release is upgraded node by node under idempotent producers, groups and transactions, and no \
                delivery fails.",
        method: Method::RealBinary { module: "cluster::upgrade" },
        counted: "cases",
        goal: 3,
        round: 1,
    },
    Proof {
        name: "moving-partitions",
        shows: "While a broker with 300 partitions is drained and filled again, under idempotent producers and committing groups and \
                with nodes killed, no record is lost, doubled or moved. The throttles of a leader and of a follower are within 10 % of \
                their rate; a case is all of that.",
        method: Method::RealBinary { module: "moving::partitions" },
        counted: "cases",
        goal: 4,
        round: 1,
    },
    Proof {
        name: "moving-in",
        shows: "MirrorMaker 2, Kafka Connect with a file sink and a file source, and a word count on Kafka Streams run against three \
                nodes for five minutes without an error in their logs, and the count equals a recount.",
        method: Method::RealBinary { module: "moving::applications" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "exactly-once",
        shows: "Workers of librdkafka and of Java that abort by chance write one output for each of a million inputs, while they, their \
                coordinators and the leaders are killed. No last stable offset stands for longer than a transaction's timeout and a \
                change of coordinators.",
        method: Method::RealBinary { module: "exactly_once::pipeline" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "consumer-groups",
        shows: "Among 50 members of librdkafka and Java that join, leave and are killed, none of 200 partitions ever has two owners. The \
                group goes from the classic protocol to that of KIP-848 and back without a fenced member. With a heartbeat interval of \
                300 ms and no assignment interval, a rolling restart stops no partition for more than a second.",
        method: Method::RealBinary { module: "every_client::consumer_groups" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "slow-groups",
        shows: "On three nodes with default settings and 400 ms a sync, librdkafka's groups of both protocols consume, rebalance and commit.",
        method: Method::RealBinary { module: "slow_groups" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "streams",
        shows: "A word count on Kafka Streams with `exactly_once_v2` equals a recount, after two of three brokers were killed in turn.",
        method: Method::RealBinary { module: "exactly_once::streams" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "transaction-cost",
        shows: "In librdkafka's transactions of 100 records, a second of the node's CPU serves at least 3 times the records that it does \
                in Apache Kafka, with one producer and with 32.",
        method: Method::RealBinary { module: "exactly_once::cost" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "cluster-times",
        shows: "A lone record that all three replicas have on disk takes at most 3 times (p99: 5 times) what three syncs at once take. After \
                `kill -9` of a leader, a librdkafka producer with default settings has its next record acknowledged within 0.5 s (p99: 1.5 s), \
                within 1.5 s if it had no connection to another broker, and within 3 s if the active controller dies too.",
        method: Method::RealBinary { module: "cluster::times" },
        counted: "cases",
        goal: 100,
        round: 100,
    },
    Proof {
        name: "cluster-damage",
        shows: "A flipped bit on one of three nodes, in a segment, an index, a checkpoint or the metadata log, reaches no consumer and \
                loses nothing; a case is one seed.",
        method: Method::RealBinary { module: "cluster::damage" },
        counted: "cases",
        goal: 100,
        round: 50,
    },
    Proof {
        name: "cluster-size",
        shows: "Three nodes with 3,000 partitions of three replicas take less than 5 % of a core each at rest. The 1,000 leaders of a \
                killed node without the active controller are replaced within 1 s, and all leaders are back within 10 s of a restart of \
                all nodes.",
        method: Method::RealBinary { module: "cluster::size" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "cluster-cost",
        shows: "With three replicas and `acks=all`, from the page cache or on disk, three nodes take at most 1/3 of Apache Kafka's CPU \
                time for a lone record of 100 bytes, 1/2 for batches of 16 KB, and 2/3 for batches of 1 MB.",
        method: Method::RealBinary { module: "cluster::cost" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "start",
        shows: "A node acknowledges its first record within 30 ms of exec. With a thousand partitions it serves all of them within 2 s \
                after a clean stop, and 5 s after `kill -9`. At rest it takes less than 6 MB of anonymous memory and wakes up at most 5 times a second.",
        method: Method::RealBinary { module: "start" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "fetch-cost",
        shows: "A consumer that reads a log of one replica once, in slices of 4 MB, costs the node at most 0.6 of Apache Kafka's CPU time, \
                and its resident memory does not follow what is read.",
        method: Method::RealBinary { module: "fetch_cost" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "tls-cost",
        shows: "Over TLS, a GB that is produced in batches of 1 MB, or fetched in slices of 4 MB, costs the node at most 0.7 of Apache \
                Kafka's CPU time.",
        method: Method::RealBinary { module: "security::tls::cost" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "strangers",
        shows: "A connection that has not authenticated holds at most 64 KiB and ten seconds. 5,000 new connections a second, or 300 \
                with TLS, at most double the p99 of a producer with `acks=all`.",
        method: Method::RealBinary { module: "security::tls::strangers" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "rolling-security",
        shows: "Three nodes under load change from plaintext to TLS with SASL, between brokers and controllers too, without a failed \
                delivery; a case is the whole change.",
        method: Method::RealBinary { module: "security::tls::rolling" },
        counted: "cases",
        goal: 5,
        round: 1,
    },
    Proof {
        name: "compaction-cost",
        shows: "5 GB of records of 1 KiB over a million keys are compacted with less than 200 MB of memory and less CPU time than Apache \
                Kafka takes. Ten million commits of a thousand groups leave no more in `__consumer_offsets` than five million.",
        method: Method::RealBinary { module: "compaction_cost" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "cost",
        shows: "A million records of 100 bytes through librdkafka cost the node at most 100 ms of CPU to produce and 80 ms to consume, \
                and a lone consumer has its first record within 500 ms.",
        method: Method::RealBinary { module: "cost" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "quotas",
        shows: "A producer and a consumer of librdkafka that take all they can get stay within 5 % of their quotas of 2 MB/s, and the p99 of \
                a neighbour's writes with `acks=1` is at most 1.5 times what it is without them.",
        method: Method::RealBinary { module: "neighbours::quotas" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "hurting-load",
        shows: "10,000 idle connections take less than 20 KiB each, also after large requests. 1,000 clients that fetch and never read take no \
                more memory than ARCHITECTURE.md allows, and at most double the p99 of a neighbour's writes with `acks=1`.",
        method: Method::RealBinary { module: "neighbours::load" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "scale",
        shows: "A thousand groups of five members commit once a second, and a hundred thousand committed offsets are served within 2 s \
                of a start.",
        method: Method::RealBinary { module: "scale" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "suites",
        shows: "The tests that client libraries carry in their packages pass, except those that tests/suites/expected lists with a reason; \
                a case is one run of all suites.",
        method: Method::RealBinary { module: "suites" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "fuzz-batch-validation",
        shows: "Any bytes are either a valid record batch or refused, within a limit on memory; a case is one second of fuzzing.",
        method: Method::Fuzz { target: "batch_validation" },
        counted: "cases",
        goal: 600,
        round: 60,
    },
    Proof {
        name: "fuzz-frame",
        shows: "Any bytes from a client are either decoded as requests or refused; a case is one second of fuzzing.",
        method: Method::Fuzz { target: "frame" },
        counted: "cases",
        goal: 600,
        round: 60,
    },
    Proof {
        name: "fuzz-recovery",
        shows: "A log whose files are damaged in any way opens without a panic, and either keeps the records below the damage or reports \
                what is gone; a case is one second of fuzzing.",
        method: Method::Fuzz { target: "recovery" },
        counted: "cases",
        goal: 600,
        round: 60,
    },
];
