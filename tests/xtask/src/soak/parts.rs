//! The parts of `cargo xtask soak` and of `cargo xtask bench limits`. `docs/internals/proof.md` says what each promises.

use testkit::build::{outdated_binary, released_binary};

use self::Role::{Benchmark, Fresh, Named, Once};
use super::method::Method;

/// Tests that run under one name.
pub(super) struct Part {
    pub(super) name: &'static str,
    pub(super) role: Role,
    pub(super) method: Method,
    /// The number of cases at full size.
    pub(super) full: u64,
    /// The number of cases in one round.
    pub(super) round: u64,
}

/// The place of a part in a run without names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// It runs once, at its small size.
    Once,
    /// It runs only with `--full`.
    Named,
    /// It runs new seeds or inputs for a share of the time.
    Fresh,
    /// It always runs at full size, and its figures are reported.
    Benchmark,
}

/// The parts of a soak, in the order in which they run.
pub(super) const SOAK: &[Part] = &[
    // Too long for `.ci/run`.
    part("upgrade", Once, Method::WithRelease { prefix: "cluster::upgrade::", build: released_binary }).cases(3, 1),
    part("rollback", Once, Method::WithRelease { prefix: "cluster::rollback::", build: released_binary }),
    part("full-stop", Once, Method::WithRelease { prefix: "cluster::full_stop::", build: outdated_binary }),
    wide("stored-marker", Once, "mirror::marker::a_marker_of"),
    wide("migration", Once, "migration::"),
    wide("azurite", Once, "backup::manual::on_azurite"),
    wide("minio-versions", Once, "backup::manual::with_versioning"),
    wide("seaweedfs", Once, "backup::manual::on_seaweedfs"),
    wide("tiering-kafka", Once, "backup::tiering_kafka::"),
    wide("moving-in", Once, "moving::applications::"),
    wide("bullmq-guide", Once, "queues::node_package::bullmq_on_redis"),
    wide("streams", Once, "exactly_once::streams::").cases(8, 8),
    wide("rolling-security", Once, "security::tls::rolling::").cases(5, 1),
    wide("offsets-size", Once, "offsets_size::"),
    wide("helm", Once, "helm::"),
    wide("suites", Once, "suites::"),
    wide("testcontainers", Once, "compose::testcontainers::"),
    part("world-features", Once, Method::FirstSeeds),
    // `.ci/run` runs these too, but cannot assert how soon a cluster recovers.
    wide("kill", Once, "kill::").cases(200, 20),
    wide("cluster-quorum", Once, "cluster::quorum::").cases(10, 5),
    wide("cluster-faults", Once, "cluster::faults::").cases(10, 5),
    wide("slow-disks", Once, "cluster::slow_disks::").cases(3, 1),
    wide("distance", Once, "cluster::distance::"),
    wide("silent-node", Once, "silent_node::").cases(3, 3),
    // `.ci/run` runs these at their small size.
    wide("forced-shutdown", Named, "forced_shutdown::").cases(100, 20),
    wide("cluster-kill", Named, "cluster::kill::").cases(100, 10),
    wide("cluster-transactions", Named, "cluster::transactions::").cases(20, 5),
    wide("cluster-restart", Named, "cluster::restart::").cases(10, 5),
    wide("cluster-membership", Named, "cluster::membership::").cases(10, 1),
    wide("moving-partitions", Named, "moving::partitions::").cases(4, 1),
    wide("exactly-once", Named, "exactly_once::pipeline::"),
    wide("queue-faults", Named, "queues::faults::"),
    wide("example-workers", Named, "queues::bulk::"),
    wide("queue-held", Named, "queues::held::"),
    wide("redis-oracle", Named, "redis::oracle::").cases(20_000, 2_000),
    wide("redis-faults", Named, "redis::faults::"),
    wide("redis-memory", Named, "redis::memory::"),
    wide("small-container", Named, "compose::small_container::"),
    wide("tiering", Named, "backup::tiering::a_disk_takes"),
    wide("tiering-million", Named, "backup::tiering::a_million"),
    wide("outbox", Named, "outbox::proof::"),
    wide("slow-groups", Named, "slow_groups::"),
    wide("cluster-damage", Named, "cluster::damage::").cases(100, 50),
    wide("avro-compatibility", Named, "avro::").cases(10_000, 5_000),
    // These fill the remaining time.
    world("world", "node_records").cases(2_000, 10),
    world("world-groups", "node_groups").cases(2_000, 10),
    world("world-cluster", "cluster_records").cases(300, 4),
    world("world-cluster-groups", "cluster_groups").cases(300, 4),
    world("world-moves", "cluster_moves").cases(300, 4),
    world("world-balancing", "cluster_balancing").cases(300, 4),
    world("world-transactions", "cluster_transactions").cases(300, 4),
    world("world-transactions-node", "node_transactions").cases(300, 10),
    world("world-storage-records", "storage_records").cases(300, 4),
    world("world-storage-moves", "storage_moves").cases(300, 4),
    world("world-storage-transactions", "storage_transactions").cases(300, 4),
    world("world-accidents", "cluster_accidents").cases(300, 4),
    world("world-accidents-node", "node_accidents").cases(300, 10),
    world("world-queues", "cluster_queues").cases(500, 4),
    world("world-queues-node", "node_queues").cases(300, 4),
    world("world-streams", "cluster_streams").cases(300, 4),
    world("world-streams-node", "node_streams").cases(300, 4),
    world("world-registry", "cluster_registry").cases(300, 4),
    world("world-mirror", "clusters_mirror").cases(300, 4),
    world("world-backup", "clusters_backup").cases(300, 4),
    world("world-tiering", "clusters_tiering").cases(300, 4),
    world("world-tiering-node", "node_tiering").cases(300, 4),
    world("world-tiered-records", "tiered_records").cases(300, 4),
    world("world-tiered-moves", "tiered_moves").cases(300, 4),
    world("world-tiered-transactions", "tiered_transactions").cases(300, 4),
    world("world-tiered-streams", "tiered_streams").cases(300, 4),
    world("world-tiered-accidents", "cluster_tiered_accidents").cases(300, 4),
    world("world-tiered-accidents-node", "node_tiered_accidents").cases(300, 10),
    world("power-cut", "power_cut").cases(300, 4),
    unit("crash-images", "ottla-storage", "log::tests::crashes::every_crash").cases(600, 20),
    unit("crash-images-compaction", "ottla-storage", "log::tests::compaction_crashes::every_crash").cases(200, 16),
    unit("crash-images-journal", "ottla-storage", "log::tests::journal::crashes::a_power_cut_loses").cases(200, 12),
    unit("crash-images-controller", "ottla-controller", "raft::tests::log_store::no_crash_loses").cases(100, 20),
    unit("replication", "ottla-replica", "tests::no_sequence_of_failures").cases(200_000, 300),
    fuzzer("fuzz-batch-validation", "batch_validation"),
    fuzzer("fuzz-frame", "frame"),
    fuzzer("fuzz-resp", "resp"),
    fuzzer("fuzz-recovery", "recovery"),
    fuzzer("fuzz-avro", "avro"),
    fuzzer("fuzz-protobuf", "protobuf"),
    fuzzer("fuzz-json-schema", "json_schema"),
];

/// The benchmarks with limits, which only the release binary on an idle machine can meet.
pub(super) const LIMITS: &[Part] = &[
    wide("wide-topic", Benchmark, "cluster::wide_topic::"),
    wide("journal", Benchmark, "journal::a_start_with_a_full_journal"),
    wide("queue-delayed", Benchmark, "queues::delayed::"),
    wide("consumer-groups", Benchmark, "every_client::consumer_groups::"),
    wide("cluster-times", Benchmark, "cluster::times::").cases(100, 100),
    wide("cluster-size", Benchmark, "cluster::size::"),
    wide("start", Benchmark, "start::"),
    wide("strangers", Benchmark, "security::tls::strangers::"),
    wide("quotas", Benchmark, "neighbours::quotas::"),
    wide("hurting-load", Benchmark, "neighbours::load::"),
    wide("scale", Benchmark, "scale::"),
    wide("console", Benchmark, "console_scale::"),
];

impl Part {
    /// True if `pattern` is the part's name, or its beginning and `*`.
    pub(super) fn matches(&self, pattern: &str) -> bool {
        pattern == self.name || pattern.strip_suffix('*').is_some_and(|prefix| self.name.starts_with(prefix))
    }

    const fn cases(self, full: u64, round: u64) -> Part {
        Part { full, round, ..self }
    }
}

const fn part(name: &'static str, role: Role, method: Method) -> Part {
    Part { name, role, method, full: 1, round: 1 }
}

const fn wide(name: &'static str, role: Role, prefix: &'static str) -> Part {
    part(name, role, Method::Wide { prefix })
}

const fn world(name: &'static str, prefix: &'static str) -> Part {
    part(name, Fresh, Method::World { prefix })
}

const fn unit(name: &'static str, package: &'static str, prefix: &'static str) -> Part {
    part(name, Fresh, Method::Unit { package, prefix })
}

const fn fuzzer(name: &'static str, target: &'static str) -> Part {
    part(name, Fresh, Method::Fuzz { target }).cases(600, 600)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::workspace;

    fn read(path: &str) -> String {
        workspace::read(&workspace::root().join(path)).unwrap().unwrap()
    }

    #[test]
    fn the_parts_that_fill_the_time_come_last() {
        assert!(SOAK.is_sorted_by_key(|part| part.role == Fresh));
    }

    #[test]
    fn every_part_has_its_own_name_and_a_documented_promise() {
        let page = read("docs/internals/proof.md");
        let mut names = BTreeSet::new();
        for part in SOAK.iter().chain(LIMITS) {
            assert!(names.insert(part.name), "{} stands twice", part.name);
            assert!(page.split('`').any(|text| part.matches(text)), "docs/internals/proof.md lacks {}", part.name);
        }
    }

    #[test]
    fn every_world_is_soaked() {
        let source = read("tests/sim/tests/sim/worlds.rs");
        let rows = Vec::from_iter(source.lines().map(str::trim).filter(|line| line.contains(", found_bugs [")));
        assert!(!rows.is_empty());

        for row in rows {
            let runs_it = |part: &Part| matches!(part.method, Method::World { prefix } if row.starts_with(prefix));
            assert!(SOAK.iter().any(runs_it), "{row}");
        }
    }

    #[test]
    fn every_fuzzer_is_soaked() {
        for entry in workspace::root().join("tests/fuzz/fuzz_targets").read_dir().unwrap() {
            let path = entry.unwrap().path().with_extension("");
            let runs_it = |part: &Part| matches!(part.method, Method::Fuzz { target } if path.ends_with(target));
            assert!(SOAK.iter().any(runs_it), "{}", path.display());
        }
    }
}
