//! The cases of the suite, in the order in which they run.

use crate::case::{self as hot_path, BatchShape, LARGE, MEDIUM, ONE_RECORD};
use crate::report::Subject;

/// The records per second of the standard workload.
pub(super) const RATE: u32 = 5_000;
/// The partition counts of the standard workload.
pub(super) const PARTITIONS: [usize; 4] = [10, 100, 1_000, 10_000];
/// The offered loads of the latency curve, in records per second.
pub(super) const OFFERED: [u32; 5] = [1_000, RATE, 20_000, 50_000, 100_000];

/// One measurement that the subjects take turns at.
#[derive(Debug, Clone)]
pub(super) struct Case {
    /// The name on the command line and in the results.
    pub(super) name: String,
    /// The case in its table.
    pub(super) title: String,
    pub(super) table: Table,
    pub(super) site: Site,
    /// The partitions of its topic. Each has a replica on every node.
    pub(super) partitions: usize,
    pub(super) acks: Acks,
    pub(super) load: Load,
    pub(super) quick: Quick,
}

/// The table of the page that shows a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Table {
    Keyed,
    Sustained,
    LikeForLike,
    Offered,
    Flood,
    Neighbour,
    Scaling,
    PerfTest,
    Replay,
    Fetch,
    CatchUp,
    Distance,
    Transactions,
    Compaction,
    HotPath,
    Http,
}

/// The nodes of a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Site {
    OneNode,
    ThreeNodes,
    /// Two nodes, of which the second reaches the first through a delaying relay.
    Distant,
}

/// The meaning of an acknowledgement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Acks {
    /// Each broker's default: on disk for Ottla, in the page cache for Kafka.
    Defaults,
    /// In the page cache for both.
    Cached,
    /// On disk for both.
    Synced,
}

/// What the clients do.
#[derive(Debug, Clone, Copy)]
pub(super) enum Load {
    Keyed(Keyed),
    /// One Produce request with acks=all, repeated over a blocking socket.
    Replay(Replay),
    /// A blocking consumer that reads new data once.
    Fetch(Fetch),
    /// The standard workload, beside a consumer that reads a backlog again and again.
    CatchUp(Source),
    /// A new follower that copies one partition.
    Distance,
    /// `kafka-producer-perf-test` at so many records per second, or without a limit.
    PerfTest(Option<u32>),
    /// So many producers that commit transactions.
    Transactions(usize),
    Compaction,
    HotPath(&'static hot_path::Case),
    /// So many HTTP connections, each of which posts a record and waits for the response.
    Http(usize),
}

/// Keyed records from producers that behave like Kafka's Java producer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Keyed {
    /// The records per second of all producers together; `None` is as many as the brokers take.
    pub(super) rate: Option<u32>,
    pub(super) producers: usize,
    pub(super) consumers: Consumers,
    /// True if another program writes to the file system meanwhile.
    pub(super) has_neighbour: bool,
}

/// The consumers at the tail. Each reads every partition.
#[derive(Debug, Clone, Copy)]
pub(super) enum Consumers {
    None,
    One,
    /// So many, each of which commits its offsets in a group of its own. Only for a single node.
    Groups(usize),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Replay {
    pub(super) batch: BatchShape,
    pub(super) in_flight: usize,
    /// The requests for each second of the window's nominal length.
    pub(super) requests_per_second: u32,
    pub(super) is_tls: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Fetch {
    pub(super) batch: BatchShape,
    pub(super) batches_per_fetch: usize,
    pub(super) source: Source,
    pub(super) is_tls: bool,
}

/// The place of the data that a consumer reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Cache,
    Disk,
}

/// The part of a case in a quick run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quick {
    Never,
    /// One round without the baseline.
    Once,
    /// Three rounds of Ottla, and so many of the others.
    Thrice {
        baseline: usize,
        kafka: usize,
    },
}

const ALONE: Quick = Quick::Thrice { baseline: 0, kafka: 0 };
const WITH_KAFKA_ONCE: Quick = Quick::Thrice { baseline: 0, kafka: 1 };
const AGAINST_KAFKA: Quick = Quick::Thrice { baseline: 0, kafka: 3 };
const AGAINST_BASELINE: Quick = Quick::Thrice { baseline: 3, kafka: 1 };
const AGAINST_BASELINE_ONLY: Quick = Quick::Thrice { baseline: 3, kafka: 0 };

/// The standard workload.
pub(super) const STANDARD: Keyed =
    Keyed { rate: Some(RATE), producers: 1, consumers: Consumers::One, has_neighbour: false };
const FLOOD: Keyed = Keyed { rate: None, consumers: Consumers::None, ..STANDARD };

const LONE: Replay = Replay { batch: ONE_RECORD, in_flight: 1, requests_per_second: 1_000, is_tls: false };
const SIXTEEN_KB: Replay = Replay { batch: MEDIUM, in_flight: 5, requests_per_second: 1_000, is_tls: false };
const BULK: Replay = Replay { batch: LARGE, in_flight: 5, requests_per_second: 128, is_tls: false };

pub(super) const FOUR_MB: Fetch = Fetch { batch: LARGE, batches_per_fetch: 4, source: Source::Cache, is_tls: false };

/// All cases. Those that a quick run can best do without come late, in case it runs out of time. Those with 10,000 partitions are the last
/// of their site, which saves Kafka deleting them.
pub(super) fn all() -> Vec<Case> {
    let title = "1 partition, 20 ms round trip";
    let distance = Case::new("distance", title, Table::Distance, Site::Distant, 1, Load::Distance);
    [three_nodes(), vec![distance.quick(AGAINST_BASELINE_ONLY)], one_node()].concat()
}

fn three_nodes() -> Vec<Case> {
    let site = Site::ThreeNodes;
    let mut cases = vec![
        replay("lone", "one 100 B record", site, Acks::Cached, LONE).quick(AGAINST_KAFKA),
        replay("lone", "one 100 B record", site, Acks::Synced, LONE).quick(AGAINST_KAFKA),
        replay("lone", "one 100 B record", site, Acks::Defaults, LONE),
    ];
    for acks in [Acks::Cached, Acks::Synced, Acks::Defaults] {
        cases.push(replay("batch", "16 KB batches", site, acks, SIXTEEN_KB));
        cases.push(replay("bulk", "1 MB batches", site, acks, BULK));
    }
    cases.extend(fetches(site));
    cases.extend([
        keyed(site, 10).quick(WITH_KAFKA_ONCE),
        sustained(site, 10),
        keyed(site, 100).quick(WITH_KAFKA_ONCE),
        sustained(site, 100),
        like_for_like(site, Acks::Cached),
        like_for_like(site, Acks::Synced),
        keyed(site, 1_000).quick(AGAINST_BASELINE),
        sustained(site, 1_000),
        neighbour(site).quick(AGAINST_BASELINE_ONLY),
        flood(site, 1_000).quick(AGAINST_BASELINE),
        perf_test(site, 1_000, Some(RATE)),
        perf_test(site, 1_000, None),
        keyed(site, 10_000),
        sustained(site, 10_000),
    ]);
    cases
}

fn one_node() -> Vec<Case> {
    let site = Site::OneNode;
    let mut cases = vec![
        replay("bulk", "1 MB batches", site, Acks::Defaults, BULK).quick(AGAINST_BASELINE),
        replay("bulk", "1 MB batches", site, Acks::Cached, BULK).quick(AGAINST_KAFKA),
        replay("bulk", "1 MB batches", site, Acks::Synced, BULK),
    ];
    cases.extend(fetches(site));
    cases.extend([
        connections(50).quick(ALONE),
        connections(500).quick(ALONE),
        groups(1).quick(WITH_KAFKA_ONCE),
        groups(10).quick(WITH_KAFKA_ONCE),
        keyed(site, 10).quick(AGAINST_KAFKA),
        sustained(site, 10),
        flood(site, 10),
        keyed(site, 1_000).quick(AGAINST_KAFKA),
        sustained(site, 1_000),
        neighbour(site),
        flood(site, 1_000).quick(Quick::Once),
        keyed(site, 100).quick(AGAINST_KAFKA),
        sustained(site, 100),
    ]);
    cases.extend(OFFERED.into_iter().filter(|rate| *rate != RATE).map(offered));
    cases.extend([perf_test(site, 100, Some(RATE)).quick(Quick::Once), groups(50).quick(Quick::Once)]);
    for acks in [Acks::Cached, Acks::Synced] {
        cases.push(like_for_like(site, acks).quick(Quick::Once));
        cases.extend([offered(20_000), catch_up(Source::Disk), groups(10)].map(|case| case.with_acks(acks)));
    }
    let tls = |acks| replay("tls", "1 MB batches over TLS", site, acks, Replay { is_tls: true, ..BULK });
    cases.extend([
        catch_up(Source::Cache).quick(Quick::Once),
        catch_up(Source::Disk).quick(Quick::Once),
        fetch("tls", "4 MB fetches over TLS", site, Fetch { is_tls: true, ..FOUR_MB }).quick(Quick::Once),
        tls(Acks::Cached).quick(Quick::Once),
        tls(Acks::Synced),
        tls(Acks::Defaults),
    ]);
    cases.extend(hot_path::CASES.iter().map(hot));
    cases.extend([
        http(50, 10).quick(ALONE),
        http(1, 1).quick(Quick::Once),
        transactions(1),
        transactions(32),
        Case::new("compaction", "1 KiB records, five for each key", Table::Compaction, site, 1, Load::Compaction),
        keyed(site, 10_000),
        sustained(site, 10_000),
    ]);
    cases
}

/// The load that warms up a new Kafka: many small requests, since a JVM compiles by counting calls, and some large ones, so that it keeps
/// its compiled code when those come later. Of `chosen`, it has the cases that use code of their own.
pub(super) fn warm_up(site: Site, chosen: &[&Case]) -> Vec<Case> {
    let consumers = if site == Site::OneNode { Consumers::Groups(2) } else { Consumers::One };
    let many = Keyed { producers: 10, consumers, ..STANDARD };
    let mut cases = vec![
        on_topic("many", "", Table::Keyed, site, 30, Load::Keyed(many)),
        replay("lone", "", site, Acks::Cached, Replay { requests_per_second: 4_000, ..LONE }),
        replay("lone", "", site, Acks::Synced, Replay { requests_per_second: 400, ..LONE }),
        fetch("cache", "", site, FOUR_MB),
    ];
    let has_own_code = |case: &&&Case| case.is_tls() || matches!(case.load, Load::Transactions(_));
    cases.extend(chosen.iter().filter(has_own_code).map(|case| (*case).clone()));
    cases
}

/// The name of a case on a topic with many partitions, such as `keyed-3x1000`.
pub(super) fn name(prefix: &str, site: Site, partitions: usize) -> String {
    format!("{prefix}-{}x{partitions}", site.nodes())
}

/// The name of the case that offers `rate` records per second to one node with 100 partitions.
pub(super) fn offered_name(rate: u32) -> String {
    if rate == RATE { name("keyed", Site::OneNode, 100) } else { format!("offered-{rate}") }
}

fn on_topic(prefix: &str, remark: &str, table: Table, site: Site, partitions: usize, load: Load) -> Case {
    let title = format!("{}, {} partitions{remark}", site.title(), super::metric::number(partitions as f64));
    Case::new(&name(prefix, site, partitions), &title, table, site, partitions, load)
}

fn keyed(site: Site, partitions: usize) -> Case {
    on_topic("keyed", "", Table::Keyed, site, partitions, Load::Keyed(STANDARD))
}

fn sustained(site: Site, partitions: usize) -> Case {
    on_topic("sustained", "", Table::Sustained, site, partitions, Load::Keyed(STANDARD))
}

fn like_for_like(site: Site, acks: Acks) -> Case {
    let remark = format!(", {}", acks.title());
    Case { acks, ..on_topic(acks.name(), &remark, Table::LikeForLike, site, 100, Load::Keyed(STANDARD)) }
}

fn flood(site: Site, partitions: usize) -> Case {
    on_topic("flood", "", Table::Flood, site, partitions, Load::Keyed(FLOOD))
}

fn neighbour(site: Site) -> Case {
    on_topic("neighbour", "", Table::Neighbour, site, 1_000, Load::Keyed(Keyed { has_neighbour: true, ..STANDARD }))
}

fn perf_test(site: Site, partitions: usize, rate: Option<u32>) -> Case {
    let (prefix, remark) = if rate.is_some() { ("java", "") } else { ("java-flood", ", unthrottled") };
    on_topic(prefix, remark, Table::PerfTest, site, partitions, Load::PerfTest(rate))
}

fn offered(rate: u32) -> Case {
    let title = format!("{} records/s", super::metric::number(rate.into()));
    let load = Load::Keyed(Keyed { rate: Some(rate), ..STANDARD });
    Case::new(&offered_name(rate), &title, Table::Offered, Site::OneNode, 100, load).quick(Quick::Once)
}

/// From 50 producers on, each request has one record. So these cases differ in nothing but their connections.
fn connections(producers: usize) -> Case {
    let load = Load::Keyed(Keyed { producers, ..STANDARD });
    let (name, title) = (format!("connections-{producers}"), format!("{producers} producers"));
    Case::new(&name, &title, Table::Scaling, Site::OneNode, 10, load)
}

fn groups(count: usize) -> Case {
    let load = Load::Keyed(Keyed { consumers: Consumers::Groups(count), ..STANDARD });
    let title = format!("{count} group{}", if count == 1 { "" } else { "s" });
    Case::new(&format!("groups-{count}"), &title, Table::Scaling, Site::OneNode, 10, load)
}

fn catch_up(source: Source) -> Case {
    let (name, title) = match source {
        Source::Cache => ("catch-up-cache", "from the page cache"),
        Source::Disk => ("catch-up-disk", "from disk"),
    };
    Case::new(name, title, Table::CatchUp, Site::OneNode, 100, Load::CatchUp(source))
}

fn replay(prefix: &str, what: &str, site: Site, acks: Acks, replay: Replay) -> Case {
    let name = format!("{prefix}-{}-{}", site.nodes(), acks.name());
    let title = format!("{}, {what}, {}", site.title(), acks.title());
    Case { acks, ..Case::new(&name, &title, Table::Replay, site, 1, Load::Replay(replay)) }
}

fn fetches(site: Site) -> [Case; 4] {
    let small = |batches_per_fetch| Fetch { batch: MEDIUM, batches_per_fetch, ..FOUR_MB };
    [
        fetch("cache", "4 MB fetches", site, FOUR_MB).quick(AGAINST_KAFKA),
        fetch("disk", "4 MB fetches from disk", site, Fetch { source: Source::Disk, ..FOUR_MB }).quick(AGAINST_KAFKA),
        fetch("100k", "100 KB fetches", site, small(6)).quick(if site == Site::OneNode { ALONE } else { Quick::Never }),
        fetch("16k", "16 KB fetches", site, small(1)).quick(if site == Site::OneNode { ALONE } else { Quick::Never }),
    ]
}

fn fetch(suffix: &str, what: &str, site: Site, fetch: Fetch) -> Case {
    let (name, title) = (format!("fetch-{}-{suffix}", site.nodes()), format!("{}, {what}", site.title()));
    Case::new(&name, &title, Table::Fetch, site, 1, Load::Fetch(fetch))
}

fn transactions(producers: usize) -> Case {
    let title = format!("{producers} producer{}", if producers == 1 { "" } else { "s" });
    let load = Load::Transactions(producers);
    Case::new(&format!("transactions-{producers}"), &title, Table::Transactions, Site::OneNode, producers, load)
}

fn hot(case: &'static hot_path::Case) -> Case {
    let (partitions, is_bulk) = match case.load {
        hot_path::Load::Produce { partitions, batch, .. } => (partitions as usize, batch.records > 1),
        hot_path::Load::Fetch { batches, .. } => (1, batches > 1),
    };
    let name = format!("hot-{}", case.name);
    Case {
        acks: if case.has_floor() { Acks::Cached } else { Acks::Synced },
        quick: if is_bulk { Quick::Never } else { Quick::Once },
        ..Case::new(&name, case.title, Table::HotPath, Site::OneNode, partitions, Load::HotPath(case))
    }
}

fn http(connections: usize, partitions: usize) -> Case {
    let plural = |count| if count == 1 { "" } else { "s" };
    let title =
        format!("{connections} connection{}, {partitions} partition{}", plural(connections), plural(partitions));
    let (name, load) = (format!("http-{connections}"), Load::Http(connections));
    Case { acks: Acks::Cached, ..Case::new(&name, &title, Table::Http, Site::OneNode, partitions, load) }
}

impl Case {
    fn new(name: &str, title: &str, table: Table, site: Site, partitions: usize, load: Load) -> Case {
        let (name, title) = (name.to_owned(), title.to_owned());
        Case { name, title, table, site, partitions, acks: Acks::Defaults, load, quick: Quick::Never }
    }

    fn quick(self, quick: Quick) -> Case {
        Case { quick, ..self }
    }

    /// The same case, like for like.
    fn with_acks(self, acks: Acks) -> Case {
        let (name, title) = (format!("{}-{}", self.name, acks.name()), format!("{}, {}", self.title, acks.title()));
        Case { name, title, acks, quick: Quick::Never, ..self }
    }

    pub(super) fn applies_to(&self, subject: Subject) -> bool {
        match subject {
            Subject::Ottla => true,
            Subject::Baseline => !self.is_http(),
            Subject::Kafka => self.site != Site::Distant && !self.is_http(),
            Subject::Floor => matches!(self.load, Load::HotPath(case) if case.has_floor()),
        }
    }

    pub(super) fn is_sustained(&self) -> bool {
        self.table == Table::Sustained
    }

    pub(super) fn is_http(&self) -> bool {
        matches!(self.load, Load::Http(_))
    }

    pub(super) fn is_tls(&self) -> bool {
        matches!(self.load, Load::Replay(Replay { is_tls: true, .. }) | Load::Fetch(Fetch { is_tls: true, .. }))
    }

    /// True if `next` uses the topic of this case, since creating it again would take long.
    pub(super) fn shares_topic_with(&self, next: &Case) -> bool {
        self.partitions >= 100 && (self.site, self.partitions, self.acks) == (next.site, next.partitions, next.acks)
    }
}

impl Replay {
    /// The number of requests in a window of nominally `seconds`.
    pub(super) fn requests(self, seconds: f64) -> u64 {
        (seconds * f64::from(self.requests_per_second)).ceil() as u64
    }
}

impl Site {
    pub(super) fn nodes(self) -> usize {
        match self {
            Site::OneNode => 1,
            Site::Distant => 2,
            Site::ThreeNodes => 3,
        }
    }

    pub(super) fn title(self) -> &'static str {
        match self {
            Site::OneNode => "1 node",
            Site::Distant => "2 nodes",
            Site::ThreeNodes => "3 nodes",
        }
    }
}

impl Acks {
    fn name(self) -> &'static str {
        match self {
            Acks::Defaults => "defaults",
            Acks::Cached => "cached",
            Acks::Synced => "synced",
        }
    }

    fn title(self) -> &'static str {
        match self {
            Acks::Defaults => "defaults",
            Acks::Cached => "both cached",
            Acks::Synced => "both synced",
        }
    }
}

impl Quick {
    pub(super) fn rounds(self, subject: Subject) -> usize {
        match (self, subject) {
            (Quick::Never, _) | (Quick::Once, Subject::Baseline) => 0,
            (Quick::Once, _) | (Quick::Thrice { .. }, Subject::Floor) => 1,
            (Quick::Thrice { .. }, Subject::Ottla) => super::ROUNDS,
            (Quick::Thrice { baseline, .. }, Subject::Baseline) => baseline,
            (Quick::Thrice { kafka, .. }, Subject::Kafka) => kafka,
        }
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
}
