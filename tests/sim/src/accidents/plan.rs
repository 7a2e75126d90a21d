//! [`Plan`]: the machines, settings and incidents of a world, as the seed chooses them.

use std::ops::Range;
use std::time::Duration;

use ottla_base::{Entropy, SeededEntropy};

use super::acls;
use super::incident::Incident;
use super::record::LOG_DIRECTORIES;
use crate::options::{Options, one_of};

/// The line of every broker's file that keeps the records, all of which are older than the default retention.
pub(super) const KEEP_FOREVER: &str = "log.retention.hours=-1";

/// Settings under which everything that deletes runs within a second.
const SETTINGS: [&str; 9] = [
    KEEP_FOREVER,
    "auto.create.topics.enable=false",
    "log.retention.check.interval.ms=500",
    "log.cleaner.backoff.ms=500",
    "log.index.size.max.bytes=1600",
    "log.segment.bytes=1048576",
    "log.dir.failure.timeout.ms=2000",
    "offsets.retention.check.interval.ms=500",
    "offsets.topic.num.partitions=1",
];

/// One of so many seeds has no accident. The next three end with a loss on all replicas, foreign segments and a lost manifest.
const ORDINARY_ONE_IN: u64 = 6;

/// One of so many runs of [`ORDINARY_ONE_IN`] seeds has an authorizer.
const ACLS_ONE_IN: u64 = 3;

/// The story of one seed.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    /// The number of brokers, which are the first nodes.
    pub(super) brokers: usize,
    /// The indexes of the controllers: the brokers themselves, or the nodes after them.
    pub(super) controllers: Range<usize>,
    pub(super) incidents: Vec<Incident>,
    /// Never true of a single node, whose rebuild would lock the anonymous operator out.
    pub(super) has_acls: bool,
    /// True in every other run of [`ORDINARY_ONE_IN`] seeds.
    pub(super) has_two_log_directories: bool,
}

impl Plan {
    pub(super) fn draw(seed: u64, entropy: &SeededEntropy, brokers: usize) -> Plan {
        let separate = if brokers == 1 { 0 } else { one_of(entropy, &[0, 0, 1, 1, 3]) };
        let controllers = if separate == 0 { 0..brokers } else { brokers..brokers + separate };
        let has_acls = brokers > 1 && (seed / ORDINARY_ONE_IN).is_multiple_of(ACLS_ONE_IN);
        let has_two_log_directories = !(seed / ORDINARY_ONE_IN).is_multiple_of(2);
        let mut plan = Plan { brokers, controllers, incidents: Vec::new(), has_acls, has_two_log_directories };

        let possible = Incident::ALL.into_iter().filter(|incident| incident.is_possible(&plan));
        let (ordinary, accidents): (Vec<_>, Vec<_>) = possible.partition(|incident| incident.is_ordinary());
        let choices = if seed.is_multiple_of(ORDINARY_ONE_IN) { &ordinary } else { &accidents };
        let count = if brokers == 1 { 3 } else { 2 };
        plan.incidents.extend((0..count).map(|_| one_of(entropy, choices)));
        if entropy.one_in(3) {
            plan.incidents.insert(entropy.below(count + 1) as usize, one_of(entropy, &ordinary));
        }
        match seed % ORDINARY_ONE_IN {
            1 => plan.incidents.push(Incident::LostEverywhere),
            2 => plan.incidents.push(Incident::ForeignSegments),
            3 => plan.incidents.push(Incident::LostManifest),
            _ => {}
        }
        plan
    }

    pub(super) fn has_separate_controllers(&self) -> bool {
        self.controllers.start > 0
    }

    /// The indexes of all nodes.
    pub(super) fn nodes(&self) -> Range<usize> {
        0..self.controllers.end
    }

    pub(super) fn draw_options(&self, entropy: &SeededEntropy) -> Options {
        let mut options = Options { nodes: self.nodes().len() as u8, ..Options::quiet() };
        options.network.latency_ms_min = 0;
        options.network.latency_ms_max = one_of(entropy, &[0, 2]);
        options.network.torn_one_in = 0;
        options.disk.has_syncfs = entropy.one_in(2);
        options.node.worker_delay_max = Duration::from_millis(one_of(entropy, &[0, 2]));

        options.node.settings.extend(SETTINGS.map(str::to_owned));
        options.node.settings.extend([
            format!("default.replication.factor={}", self.brokers.min(3)),
            format!("min.insync.replicas={}", self.brokers.min(2)),
            format!("log.journal.bytes={}", one_of(entropy, &[0, 64 << 10, 128 << 10])),
            format!("log.segment.delete.delay.ms={}", one_of(entropy, &[0, 60_000])),
            format!("replica.high.watermark.checkpoint.interval.ms={}", one_of(entropy, &[1000, 60_000])),
            format!("metadata.log.max.record.bytes.between.snapshots={}", one_of(entropy, &[2000, 20 << 20])),
        ]);
        if self.has_two_log_directories {
            options.node.settings.push(format!("log.dirs={}", LOG_DIRECTORIES.join(",")));
        }
        if self.has_acls {
            options.node.settings.extend(acls::SETTINGS.map(str::to_owned));
        }
        options
    }
}
