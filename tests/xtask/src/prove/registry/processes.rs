//! The proofs that run real processes.

use super::{Method, Proof};

pub(super) const PROOFS: &[Proof] = &[
    Proof {
        name: "kill",
        shows: "After `kill -9` under librdkafka and Java load, every acknowledged record is present exactly once and in order, and no \
                committed offset is lost. The node serves again within a second, and groups resume within their 6 s session timeout.",
        method: Method::RealBinary { module: "kill" },
        counted: "kills with groups",
        goal: 200,
        round: 20,
    },
    Proof {
        name: "forced-shutdown",
        shows: "When ext4 and XFS are shut down without a flush, under producers, transactions, compaction and moves between log \
                directories, no acknowledged record is lost and transactions stay atomic. A case shuts down one of each under one \
                node. The loop devices keep all writes that have reached them.",
        method: Method::RealBinary { module: "forced_shutdown" },
        counted: "cases",
        goal: 100,
        round: 20,
    },
    Proof {
        name: "cluster-kill",
        shows: "After `kill -9` of any leader in a three-node cluster under librdkafka and Java load, every acknowledged record is on \
                every replica exactly once and in order, and no committed offset regresses.",
        method: Method::RealBinary { module: "cluster::kill" },
        counted: "kills of a leader",
        goal: 100,
        round: 10,
    },
    Proof {
        name: "cluster-transactions",
        shows: "While coordinators and leaders are killed and partitioned from the network, librdkafka and Java transactions and their \
                offsets are atomic, visible exactly once if committed and never if aborted, and never hang. A case is one kill and one \
                network partition.",
        method: Method::RealBinary { module: "cluster::transactions" },
        counted: "cases",
        goal: 20,
        round: 5,
    },
    Proof {
        name: "cluster-restart",
        shows: "During a rolling restart under load, no delivery fails and no offset commit is lost. A case is one rolling restart.",
        method: Method::RealBinary { module: "cluster::restart" },
        counted: "cases",
        goal: 10,
        round: 5,
    },
    Proof {
        name: "cluster-quorum",
        shows: "Producers and offset commits continue without a controller quorum, and topics can be created within 3 s of its return. \
                Producers leave a leader that no controller can reach within 10 s. In one case of ten, the quorum is down for a minute.",
        method: Method::RealBinary { module: "cluster::quorum" },
        counted: "cases",
        goal: 10,
        round: 5,
    },
    Proof {
        name: "cluster-faults",
        shows: "Producers resume within 10 s after a leader hangs, after packet loss in one or both directions, after all nodes were \
                isolated, and while a disk is full; groups take up to one session timeout longer. Leaders accept records within 3 s after \
                a pause of all nodes, which lasts a minute in one case of ten. A case has each fault once.",
        method: Method::RealBinary { module: "cluster::faults" },
        counted: "cases",
        goal: 10,
        round: 5,
    },
    Proof {
        name: "cluster-membership",
        shows: "Under load, the quorum grows from one controller to three, a node with a replaced disk recovers all its data, and a \
                cluster is recovered from one of its three nodes. A case covers all three.",
        method: Method::RealBinary { module: "cluster::membership" },
        counted: "cases",
        goal: 10,
        round: 1,
    },
    Proof {
        name: "slow-disks",
        shows: "With 250 ms syncs and default settings, a record is acknowledged within 10 s after the active controller is killed.",
        method: Method::RealBinary { module: "cluster::slow_disks" },
        counted: "cases",
        goal: 3,
        round: 1,
    },
    Proof {
        name: "distance",
        shows: "With 150 ms round trips between the controllers and default settings, there are no spurious elections.",
        method: Method::RealBinary { module: "cluster::distance" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "wide-topic",
        shows: "A topic with 10,000 partitions and three replicas is back in sync within 15 s of a node's restart, without a controller \
                election, while two busy loops compete for the CPU.",
        method: Method::Speed { module: "cluster::wide_topic" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "journal",
        shows: "After `kill -9` with a full journal and 10,000 partitions, a node acknowledges records within 10 s. A release without \
                the journal rejects a directory that has one, and starts on it after a clean shutdown.",
        method: Method::Speed { module: "journal" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "upgrade",
        shows: "During a rolling upgrade from the previous release, under idempotent producers, groups, \
                transactions, queues and Redis streams, no delivery fails, and no job, dead letter, entry or pending \
                entry is lost. Deletion is never paused, and no loss is reported.",
        method: Method::RealBinary { module: "cluster::upgrade" },
        counted: "cases",
        goal: 3,
        round: 1,
    },
    Proof {
        name: "moving-partitions",
        shows: "While a broker with 300 partitions is drained and refilled under load, with nodes being killed, no record is lost, \
                duplicated or reordered. Leader and follower throttles stay within 10 % of their rate. A case covers all of this.",
        method: Method::RealBinary { module: "moving::partitions" },
        counted: "cases",
        goal: 4,
        round: 1,
    },
    Proof {
        name: "moving-in",
        shows: "MirrorMaker 2, Kafka Connect's file sink and source, and a Kafka Streams word count run against three nodes for five \
                minutes without logging an error, and the counts are correct.",
        method: Method::RealBinary { module: "moving::applications" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "migration",
        shows: "The manual's steps mirror Apache Kafka to three nodes, with all codecs, compaction, aborted transactions and deleted \
                records. Every record is equal at its offset, Java and librdkafka groups resume exactly, and new producers with colliding \
                ids lose nothing. MirrorMaker 2 moves records and offsets back.",
        method: Method::RealBinary { module: "migration" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "helm",
        shows: "A real API server accepts the Helm chart under the `restricted` profile, with no values and with all options. Nodes that \
                run as its pods fail no delivery in a rolling restart, the replacement of a volume, or scaling.",
        method: Method::RealBinary { module: "helm" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "exactly-once",
        shows: "librdkafka and Java workers that abort at random write exactly one output for each of a million inputs, while workers, \
                coordinators and leaders are killed. No last stable offset stalls for longer than the transaction timeout plus a \
                coordinator failover.",
        method: Method::RealBinary { module: "exactly_once::pipeline" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "queue-faults",
        shows: "Java, librdkafka and franz-go share consumers work on a million jobs on three nodes, while leaders, coordinators and \
                workers are killed. Each job ends accepted or as a dead letter, and none comes early, to two holders, or after its end.",
        method: Method::RealBinary { module: "queues::faults" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "queue-delayed",
        shows: "Ten million delayed jobs take at most 100 MB of anonymous memory, and are served within 5 s of a restart after `kill -9`. \
                At 1,000 due jobs a second, scattered over LZ4 batches of 100, none is early and p99 is at most 100 ms late.",
        method: Method::Speed { module: "queues::delayed" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "example-workers",
        shows: "The example workers in Python, Java and Node.js each finish a bulk add of 1,000 slow jobs, and run each job once. If the \
                broker is restarted midway, they finish all jobs and repeat only those that they held.",
        method: Method::RealBinary { module: "queues::bulk" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "queue-held",
        shows: "While one job is held, other workers finish the next million.",
        method: Method::RealBinary { module: "queues::held" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "redis-oracle",
        shows: "Random sequences of stream, group and key commands get the replies of Redis 7.2, but for the documented differences. The \
                node is killed in the middle of each sequence. A tenth of them also run on three nodes.",
        method: Method::RealBinary { module: "redis::oracle" },
        counted: "cases",
        goal: 20_000,
        round: 2_000,
    },
    Proof {
        name: "redis-faults",
        shows: "Three streams on three nodes are written and read through Redis' and Kafka's protocols at once, through 100 kills of one \
                or all nodes. No acknowledged entry and no pending entry is lost, IDs rise and are the same on every leader, and no \
                entry is pending or delivered after its XACK.",
        method: Method::RealBinary { module: "redis::faults" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "redis-memory",
        shows: "A stream of 10 GB is written, paged through after a restart, and read by a group, with less than 100 MB of anonymous memory.",
        method: Method::RealBinary { module: "redis::memory" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "outbox",
        shows: "Writers commit a million rows out of order while relays, brokers and PostgreSQL are killed in turn. Every committed row \
                arrives, its first copy in its key's order, and no rolled-back row does. A relay publishes at least 10,000 rows a second.",
        method: Method::RealBinary { module: "outbox::proof" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "silent-node",
        shows: "Each of three nodes hangs in turn under commands, workers, the console, the HTTP API, Redis clients and the relay. \
                Records of partitions without a replica there wait at most 2 s, all else resumes within 15 s, and no job runs twice \
                at the same time.",
        method: Method::RealBinary { module: "silent_node" },
        counted: "cases",
        goal: 3,
        round: 3,
    },
    Proof {
        name: "consumer-groups",
        shows: "With 50 librdkafka and Java members that join, leave and are killed, none of 200 partitions ever has two owners. The \
                group migrates from the classic protocol to KIP-848 and back without fencing a member. With a 300 ms heartbeat interval, \
                no assignment interval and a 20 ms poll timeout in Java, a rolling restart pauses no partition for more than a second.",
        method: Method::Speed { module: "every_client::consumer_groups" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "slow-groups",
        shows: "With 400 ms syncs and default settings on three nodes, librdkafka groups of both protocols consume, rebalance and commit.",
        method: Method::RealBinary { module: "slow_groups" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "streams",
        shows: "A Kafka Streams word count with `exactly_once_v2` is correct after two of three brokers are killed in turn.",
        method: Method::RealBinary { module: "exactly_once::streams" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "cluster-times",
        shows: "Acknowledging one record on three disks takes at most 3 times as long as three concurrent syncs (p99: 5 times). After \
                `kill -9` of a leader, a default librdkafka producer gets its next acknowledgement within 0.5 s (p99: 1.5 s); within 1.5 \
                s if it had no other broker connection, and within 3 s if the active controller died too.",
        method: Method::Speed { module: "cluster::times" },
        counted: "cases",
        goal: 100,
        round: 100,
    },
    Proof {
        name: "cluster-damage",
        shows: "A flipped bit in a segment, an index, a checkpoint or the metadata log on one of three nodes reaches no consumer and \
                loses no data. A case is one seed.",
        method: Method::RealBinary { module: "cluster::damage" },
        counted: "cases",
        goal: 100,
        round: 50,
    },
    Proof {
        name: "cluster-size",
        shows: "Three idle nodes with 3,000 partitions of three replicas use less than 5 % of a core each. When a node other than the \
                active controller is killed, its 1,000 partitions have new leaders within 1 s. After a restart of all nodes, every \
                partition has a leader within 10 s.",
        method: Method::Speed { module: "cluster::size" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "start",
        shows: "A node acknowledges its first record within 30 ms of process start. It serves 1,000 partitions within 2 s after a clean \
                shutdown, and within 5 s after `kill -9`. When idle, it uses less than 6 MB of anonymous memory and wakes up at most 5 \
                times a second.",
        method: Method::Speed { module: "start" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "strangers",
        shows: "An unauthenticated connection holds at most 64 KiB, for at most ten seconds. 5,000 new connections per second at most \
                triple the p99 latency of a producer with `acks=all`, and 300 with TLS at most double it.",
        method: Method::Speed { module: "security::tls::strangers" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "rolling-security",
        shows: "Three nodes under load migrate all listeners from plaintext to TLS with SASL without a failed delivery. A case is one \
                whole migration.",
        method: Method::RealBinary { module: "security::tls::rolling" },
        counted: "cases",
        goal: 5,
        round: 1,
    },
    Proof {
        name: "offsets-size",
        shows: "With 1,000 groups, `__consumer_offsets` is no larger after ten million commits than after five million.",
        method: Method::RealBinary { module: "offsets_size" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "cost",
        shows: "A million 100-byte records from librdkafka cost the node at most 100 ms of CPU time to produce and 80 ms to consume. A \
                single consumer in a new group gets its first record within 500 ms.",
        method: Method::Speed { module: "cost" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "quotas",
        shows: "A librdkafka producer and consumer running at full speed stay within 5 % of their 2 MB/s quotas, and raise the p99 \
                latency of another client's `acks=1` writes by at most 50 %.",
        method: Method::Speed { module: "neighbours::quotas" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "hurting-load",
        shows: "10,000 idle connections use less than 20 KiB each, even after large requests. 1,000 clients that fetch but never read \
                stay within the documented memory limits, and at most double the p99 latency of another client's `acks=1` writes.",
        method: Method::Speed { module: "neighbours::load" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "scale",
        shows: "A node sustains 1,000 groups of five members that commit once a second, and serves 100,000 committed offsets within 2 s \
                of startup.",
        method: Method::Speed { module: "scale" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "console",
        shows: "With 10,000 topics and 10,000 groups, each page of the console and each list of the HTTP API responds within a second. \
                Viewing or downloading a 100 MB record, or searching 10 GB, raises a node's resident memory by at most 50 MB. The search \
                at most doubles the p99 latency of a producer with `acks=all`.",
        method: Method::Speed { module: "console_scale" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
    Proof {
        name: "avro-compatibility",
        shows: "The schema registry and Apache Avro's Java library agree on whether one version of a schema reads another. Both encode \
                a random record to the same bytes, and a schema as Java prints it is the same schema. A case is one generated pair.",
        method: Method::RealBinary { module: "avro" },
        counted: "cases",
        goal: 10_000,
        round: 5_000,
    },
    Proof {
        name: "suites",
        shows: "The client libraries' own test suites pass, except for the tests that `tests/suites/expected` lists with a reason. A case \
                is one run of all suites.",
        method: Method::RealBinary { module: "suites" },
        counted: "cases",
        goal: 1,
        round: 1,
    },
];
