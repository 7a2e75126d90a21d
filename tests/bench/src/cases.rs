//! The cases, in the order in which they run, and the choice of them that the page shows.

use anyhow::{Context, Result};
use ottla_records::Compression;

use crate::case::Acks::{Cached, Defaults, Synced};
use crate::case::Site::{Distant, OneNode, ThreeNodes, Xfs};
use crate::case::*;
use crate::metric::number;

/// The partition counts of the standard workload.
const PARTITIONS: [usize; 3] = [10, 100, 1_000];
/// The offered loads of the latency curve, in records per second.
const OFFERED: [u32; 3] = [1_000, 20_000, 100_000];

/// The window for peak throughput: long enough for the kernel to write back what Kafka leaves in the page cache.
const PEAK_SECONDS: f64 = 20.0;
/// Three cycles of the journal, each of 128 MiB or 40 s at the standard rate.
const SUSTAINED_SECONDS: f64 = 120.0;

const UNLIMITED: Keyed = Keyed { rate: None, consumers: Consumers::None, ..STANDARD };
const LONE: Replay = Replay { batch: ONE_RECORD, in_flight: 1, is_tls: false };
const BULK: Replay = Replay { batch: LARGE, in_flight: 5, is_tls: false };

/// The cases of `docs/benchmarks.md`.
const PAGE: [PageEntry; 12] = [
    PageEntry::headline("peak-1x10", 5, 10.0),
    PageEntry::headline("peak-1x1000", 5, 10.0),
    PageEntry::headline("peak-xfs", 5, 10.0),
    PageEntry::headline("bulk-1-defaults", 3, 10.0),
    PageEntry::like_for_like("bulk-1-cached"),
    PageEntry::like_for_like("bulk-1-synced"),
    PageEntry::headline("sustained-1x100", 3, 10.0),
    // Three JVMs on two cores do not stop compiling.
    PageEntry { is_headline: false, ..PageEntry::headline("sustained-3x10", 3, 30.0) },
    PageEntry::headline("lone-3-defaults", 5, 4.0),
    PageEntry::like_for_like("lone-3-cached"),
    PageEntry::like_for_like("lone-3-synced"),
    PageEntry::headline("long-life", 1, 600.0),
];

/// A case of the page, with the rounds that it has unless the command line says otherwise.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PageEntry {
    name: &'static str,
    pub(crate) rounds: usize,
    pub(crate) seconds: f64,
    /// True if the README shows it too. Only then does a run of the page compare it with the baseline.
    pub(crate) is_headline: bool,
}

impl PageEntry {
    const fn headline(name: &'static str, rounds: usize, seconds: f64) -> PageEntry {
        PageEntry { name, rounds, seconds, is_headline: true }
    }

    /// Both brokers treat the page cache alike, so a short window favours neither.
    const fn like_for_like(name: &'static str) -> PageEntry {
        PageEntry { name, rounds: 3, seconds: 4.0, is_headline: false }
    }

    pub(crate) fn of(case: &Case) -> Option<PageEntry> {
        PAGE.into_iter().find(|entry| entry.name == case.name)
    }
}

/// All cases. Those in which Kafka takes turns are together by site, so that one cluster serves them. At each site, the latencies
/// of the page come before its peaks, after which the disk would have to settle.
pub(crate) fn all() -> Vec<Case> {
    let distance = case("distance", "a new follower, 20 ms away", Table::Fetch, Load::Distance);
    let failover = Load::Registry(Registry::Failover);
    let failover = case("registry-failover", "3 nodes: `kill -9` of its leader", Table::Registry, failover);

    let groups = [
        long_life(),
        common(OneNode),
        compressed(),
        conditions(),
        features(),
        hot_path(),
        queues_and_streams(),
        jobs(),
        registry(),
        java_peaks(),
        small_replicated(),
        common(ThreeNodes),
        vec![Case { site: ThreeNodes, ..failover }, Case { site: Distant, ..distance }],
        mirror(),
        backup(),
    ];
    groups.concat()
}

/// The cases that the page shows, in its order.
pub(crate) fn on_page() -> Vec<Case> {
    PAGE.iter().map(|entry| named(entry.name).expect("the page names cases")).collect()
}

pub(crate) fn named(name: &str) -> Result<Case> {
    all().into_iter().find(|case| case.name == name).with_context(|| format!("there is no case {name}"))
}

/// The load that warms up a new Kafka: many small requests, since a JVM compiles by counting calls, and some large
/// ones, so that it keeps its compiled code when those come later. Of `chosen`, it has the cases that use code of their
/// own.
pub(crate) fn warm_up(site: Site, chosen: &[&Case]) -> Vec<Case> {
    let consumers = if site.nodes() == 1 { Consumers::Groups(2) } else { Consumers::One };
    let mut cases = vec![
        keyed("many", Table::Keyed, site, 30, Keyed { producers: 10, consumers, ..STANDARD }),
        replay("lone", "", site, Cached, LONE),
        fetch("cache", "", site, FOUR_MB),
    ];
    let has_own_code = |case: &Case| match case.table {
        Table::Transactions | Table::Queues => true,
        Table::Flood | Table::Compressed => case.partitions <= 10,
        _ => case.is_tls() || case.acks == Synced,
    };
    cases.extend(chosen.iter().copied().filter(|case| has_own_code(case)).cloned());

    // The benchmark's own producer sends the same requests as Java's.
    if chosen.iter().any(|case| case.table == Table::JavaPeak) {
        cases.push(keyed("flood", Table::Flood, site, 10, UNLIMITED));
    }
    cases
}

/// The name of a case on a topic with many partitions, such as `keyed-3x1000`.
fn name(prefix: &str, site: Site, partitions: usize) -> String {
    format!("{prefix}-{}x{partitions}", site.nodes())
}

/// The cases that run on one node and on three.
fn common(site: Site) -> Vec<Case> {
    let standard = |prefix, table, partitions| keyed(prefix, table, site, partitions, STANDARD);
    let sustained = |count| Case { seconds: SUSTAINED_SECONDS, ..standard("sustained", Table::Sustained, count) };
    let flood =
        |partitions| Case { seconds: PEAK_SECONDS, ..keyed("flood", Table::Flood, site, partitions, UNLIMITED) };

    let mut cases = Vec::from(PARTITIONS.map(|partitions| standard("keyed", Table::Keyed, partitions)));
    cases.extend(PARTITIONS.map(sustained));
    cases.push(Case { seconds: PEAK_SECONDS, ..replay("bulk", "1 MB batches", site, Defaults, BULK) });
    cases.push(fetch("disk", "4 MB fetches from disk", site, Fetch { source: Source::Disk, ..FOUR_MB }));
    cases.extend([10, 1_000].map(flood));
    cases.push(full_batches(site));
    cases
}

fn long_life() -> Vec<Case> {
    let life = case("long-life", "1 node, 1,000 partitions, a week's events", Table::LongLife, Load::LongLife);
    let rolls = case("rolls", "a roll with 2,000 segments", Table::Rolls, Load::Rolls);
    vec![Case { partitions: 1_000, ..life }, rolls]
}

/// They are together, so that one JVM serves them.
fn java_peaks() -> Vec<Case> {
    let peak = |name, title, site, partitions, fills_batches| Case {
        site,
        partitions,
        ..case(name, title, Table::JavaPeak, Load::JavaPeak { fills_batches })
    };
    vec![
        peak("peak-1x10", "1 node, 10 partitions", OneNode, 10, false),
        peak("peak-1x1000", "1 node, 1,000 partitions, full batches", OneNode, 1_000, true),
        peak("peak-xfs", "1 node on XFS, 10 partitions", Xfs, 10, false),
    ]
}

fn full_batches(site: Site) -> Case {
    let case = keyed("full", Table::Flood, site, 1_000, Keyed { fills_batches: true, ..UNLIMITED });
    Case { title: format!("{}, full batches", case.title), seconds: PEAK_SECONDS, ..case }
}

/// Peak throughput with compressed JSON.
fn compressed() -> Vec<Case> {
    let mut cases = Vec::new();
    for partitions in [10, 1_000] {
        for compression in [Compression::Lz4, Compression::Zstd] {
            let java = ("java", "Java's batches", Load::Keyed(Keyed { compression, ..UNLIMITED }));
            for (prefix, client, load) in [java, ("rdkafka", "librdkafka", Load::Librdkafka(compression))] {
                let name = name(&format!("{compression}-{prefix}"), OneNode, partitions);
                let title = format!("{client}, {compression}, {} partitions", number(partitions as f64));
                cases.push(Case { partitions, seconds: PEAK_SECONDS, ..case(&name, &title, Table::Compressed, load) });
            }
        }
    }
    cases
}

fn small_replicated() -> Vec<Case> {
    let lone = |acks| Case { table: Table::Lone, ..replay("lone", "a lone record", ThreeNodes, acks, LONE) };
    let mut cases = Vec::from([Defaults, Cached, Synced].map(lone));
    cases.push(replay("batch", "16 KB batches", ThreeNodes, Defaults, Replay { batch: MEDIUM, ..BULK }));
    cases
}

/// Variations of the standard workload on one node.
fn conditions() -> Vec<Case> {
    let with = |name, title, partitions, load| Case { partitions, ..case(name, title, Table::Conditions, load) };
    let neighbour = Load::Keyed(Keyed { has_neighbour: true, ..STANDARD });
    let groups = Load::Keyed(Keyed { consumers: Consumers::Groups(10), ..STANDARD });
    let mut cases = vec![
        Case { partitions: 10, seconds: 30.0, ..case("java-1x10", "1 node, 10 partitions", Table::Java, Load::Java) },
        Case { acks: Cached, ..with("cached-1x100", "both cached", 100, Load::Keyed(STANDARD)) },
        Case { acks: Synced, ..with("synced-1x100", "both synced", 100, Load::Keyed(STANDARD)) },
        with("catch-up-cache", "a consumer catches up from memory", 100, Load::CatchUp(Source::Cache)),
        with("catch-up-disk", "a consumer catches up from disk", 100, Load::CatchUp(Source::Disk)),
        with("neighbour-1x1000", "another program writes 100 MB/s, 1,000 partitions", 1_000, neighbour),
        with("connections-500", "500 producers, 10 partitions", 10, Load::Keyed(Keyed { producers: 500, ..STANDARD })),
        with("groups-10", "10 groups, 10 partitions", 10, groups),
    ];
    for rate in OFFERED {
        let title = format!("{} records/s", number(rate.into()));
        let load = Load::Keyed(Keyed { rate: Some(rate), ..STANDARD });
        cases.push(Case { partitions: 100, ..case(&format!("offered-{rate}"), &title, Table::Offered, load) });
    }
    cases
}

fn features() -> Vec<Case> {
    let transactions = |name, title, producers| Case {
        partitions: producers,
        ..case(name, title, Table::Transactions, Load::Transactions(producers))
    };
    vec![
        replay("bulk", "1 MB batches", OneNode, Synced, BULK),
        replay("bulk", "1 MB batches", OneNode, Cached, BULK),
        replay("tls", "1 MB batches over TLS", OneNode, Cached, Replay { is_tls: true, ..BULK }),
        fetch("cache", "4 MB fetches", OneNode, FOUR_MB),
        fetch("tls", "4 MB fetches over TLS", OneNode, Fetch { is_tls: true, ..FOUR_MB }),
        transactions("transactions-1", "1 transactional producer", 1),
        transactions("transactions-32", "32 transactional producers", 32),
        case("compaction", "compacting 1 KiB records, five for each key", Table::Compaction, Load::Compaction),
    ]
}

fn hot_path() -> Vec<Case> {
    let cached = |name, title, load| Case { acks: Cached, ..case(name, title, Table::HotPath, load) };
    let hot = |name, title, load| cached(name, title, Load::HotPath(load));
    let produce =
        HotPath { batch: ONE_RECORD, is_fetch: false, connections: 50, in_flight: 1, requests_per_second: 12_500 };
    let fetch = HotPath { batch: MEDIUM, is_fetch: true, connections: 1, in_flight: 1, requests_per_second: 6_250 };
    vec![
        Case { partitions: 10, ..hot("hot-small-50", "produce a record, 50 connections", produce) },
        Case { partitions: 10, ..cached("http-50", "POST a record over HTTP, 50 connections", Load::Http(50)) },
        hot("hot-fetch-16k", "fetch 16 KB", fetch),
    ]
}

fn queues_and_streams() -> Vec<Case> {
    let queue = |name, title, load| case(name, title, Table::Queues, Load::Queue(load));
    let jobs = |workers, at_a_time| Queue::Throughput { workers, at_a_time };
    let stream = |name, title, load| case(name, title, Table::Streams, Load::Stream(load));
    vec![
        queue("queue-1x1", "1 worker, 1 job at a time", jobs(1, 1)),
        queue("queue-100x1", "100 workers, 1 job at a time", jobs(100, 1)),
        queue("queue-10x10", "10 workers, 10 jobs at a time", jobs(10, 10)),
        queue("queue-latency", "from adding a job to an idle worker", Queue::Latency),
        stream("stream-add-1", "XADD", Stream::Add { pipelined: 1 }),
        stream("stream-add-16", "XADD, 16 in a pipeline", Stream::Add { pipelined: 16 }),
        stream("stream-work-1", "XREADGROUP of 1, then XACK", Stream::Work { count: 1 }),
        stream("stream-work-10", "XREADGROUP of 10, then XACK", Stream::Work { count: 10 }),
    ]
}

fn jobs() -> Vec<Case> {
    let queue = |name, title, load| case(name, title, Table::Jobs, Load::Queue(load));
    let bullmq = |concurrency, failing_percent| Queue::NodeWorker(NodeWorker { concurrency, failing_percent });
    vec![
        queue("jobs-unordered", "100 workers, 10,000 keys", Queue::Keys { is_ordered: false }),
        queue("jobs-ordered", "the same, in order by key", Queue::Keys { is_ordered: true }),
        queue("jobs-bullmq-10", "BullMQ, a concurrency of 10", bullmq(10, 0)),
        queue("jobs-bullmq-100", "BullMQ, a concurrency of 100", bullmq(100, 0)),
        queue("jobs-bullmq-failures", "the same, with 2 % slow failures", bullmq(100, 2)),
        queue("jobs-celery", "Celery, a producer and a worker", Queue::Celery(CeleryPart::Whole)),
        queue("jobs-celery-add", "Celery, adding one by one", Queue::Celery(CeleryPart::Adding)),
        queue("jobs-celery-work", "Celery, a worker with 4 processes", Queue::Celery(CeleryPart::Working)),
        queue("jobs-crowd", "10,000 running jobs and 5,000 idle workers", Queue::Crowd),
        case("jobs-schedules", "10,000 schedules between ticks", Table::Jobs, Load::Schedules),
    ]
}

fn registry() -> Vec<Case> {
    let registry =
        |name, title, load| Case { acks: Cached, ..case(name, title, Table::Registry, Load::Registry(load)) };
    let load = HotPath { batch: MEDIUM, is_fetch: false, connections: 1, in_flight: 5, requests_per_second: 7_500 };
    vec![
        registry("registry-look-up", "look up a schema by id, 50 connections", Registry::LookUp),
        registry("registry-validated", "produce 150 records, with ids checked", Registry::Produce(load)),
    ]
}

fn mirror() -> Vec<Case> {
    let backlog = |name, title, load| Case { partitions: 12, ..case(name, title, Table::Mirror, Load::Mirror(load)) };
    let at_rest = |name, title, load| Case {
        partitions: 5_000,
        seconds: 15.0,
        ..case(name, title, Table::MirrorPartitions, load)
    };
    vec![
        Case { seconds: 8.0, ..backlog("mirror", "on the same machine", Mirror::Near) },
        backlog("mirror-distant", "100 ms of round trip, 12 connections", Mirror::Distant),
        at_rest("mirror-partitions", "5,000 mirrored partitions", Load::Mirror(Mirror::CaughtUp)),
        at_rest("mirror-none", "the same in an ordinary topic", Load::Unmirrored),
    ]
}

/// A window is one interval, and so has one point.
fn backup() -> Vec<Case> {
    let mut cases = Vec::new();
    for (site, partitions) in [(OneNode, 100), (OneNode, 1_000), (ThreeNodes, 100)] {
        let standard = |prefix| Case { seconds: 60.0, ..keyed(prefix, Table::Backup, site, partitions, STANDARD) };
        cases.push(standard("backup-off"));
        cases.push(Case { title: "the same with a bucket".into(), load: Load::Backup, ..standard("backup-on") });
    }
    cases.push(Case { seconds: 16.0, ..case("restore", "2 GB in 4 partitions", Table::Restore, Load::Restore) });
    let replay = case("tiered-replay", "1.3 GB, 50 ms away", Table::Tiering, Load::TieredReplay);
    cases.push(Case { partitions: 100, seconds: 10.0, ..replay });
    cases
}

fn keyed(prefix: &str, table: Table, site: Site, partitions: usize, keyed: Keyed) -> Case {
    let title = format!("{}, {} partitions", site.title(), number(partitions as f64));
    Case { site, partitions, ..case(&name(prefix, site, partitions), &title, table, Load::Keyed(keyed)) }
}

fn replay(prefix: &str, what: &str, site: Site, acks: Acks, replay: Replay) -> Case {
    let suffix = format!("{acks:?}").to_lowercase();
    let remark = if acks == Defaults { String::new() } else { format!(", both {suffix}") };
    let name = format!("{prefix}-{}-{suffix}", site.nodes());
    let title = format!("{}, {what}{remark}", site.title());
    Case { site, acks, ..case(&name, &title, Table::Replay, Load::Replay(replay)) }
}

fn fetch(suffix: &str, what: &str, site: Site, fetch: Fetch) -> Case {
    let name = format!("fetch-{}-{suffix}", site.nodes());
    Case { site, ..case(&name, &format!("{}, {what}", site.title()), Table::Fetch, Load::Fetch(fetch)) }
}

/// A short case on one partition of one node, with default settings.
fn case(name: &str, title: &str, table: Table, load: Load) -> Case {
    Case {
        name: name.into(),
        title: title.into(),
        table,
        site: OneNode,
        partitions: 1,
        acks: Defaults,
        load,
        seconds: 5.0,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_two_cases_have_the_same_name() {
        assert_eq!(all().into_iter().map(|case| case.name).collect::<BTreeSet<_>>().len(), all().len());
    }

    #[test]
    fn page_names_only_cases_with_kafka() {
        assert!(on_page().iter().all(|case| case.subjects().contains(&crate::subject::Subject::Kafka)));
    }
}
