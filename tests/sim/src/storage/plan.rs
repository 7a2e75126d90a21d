//! [`StoragePlan`]: the reach of a world's storage faults, and the light workload that runs beside them.

use std::time::Duration;

use ottla_base::{Entropy, SeededEntropy};

use super::pick;
use crate::options::{Options, Promise, TopicPlan};

/// The storage faults of a world.
#[derive(Clone, Copy, Debug)]
pub struct StoragePlan {
    /// The nodes that are damaged at one time.
    pub reach: Reach,
    /// True if the last node is the only controller, and no broker. A single broker can then return before all others.
    pub has_own_controller: bool,
}

/// The nodes that are damaged at one time. Every world begins with one node, while the others run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// It goes on in that way. Everything must heal, and all checkers hold.
    OneNode,
    /// All nodes go down, and one suffers damage that it can detect. Everything must heal, and all checkers hold.
    OneInOutage,
    /// All nodes go down, and several suffer damage that they can detect. The best replica's records must be served.
    SeveralDetectably,
    /// All nodes go down, and several suffer any damage. No last copy may be destroyed, or be withheld silently.
    Several,
}

impl Options {
    /// Turns a cluster's world into one of storage faults. Consecutive seeds take turns in their [`Reach`].
    pub(crate) fn add_storage_faults(&mut self, seed: u64, entropy: &SeededEntropy) {
        assert!(self.nodes >= 3, "a world of storage faults has three replicas");
        let reach = [Reach::OneNode, Reach::OneInOutage, Reach::SeveralDetectably, Reach::Several][(seed % 4) as usize];
        let has_own_controller = if reach == Reach::OneNode { entropy.one_in(4) } else { !entropy.one_in(4) };
        self.storage = Some(StoragePlan { reach, has_own_controller });
        self.nodes += u8::from(has_own_controller);
        self.faults.clear();
        self.node.settings.extend([
            format!("log.journal.bytes={}", pick(entropy, &[0, 64 << 10, 256 << 10, 256 << 10])),
            format!("log.roll.ms={}", pick(entropy, &[1500, 4000, 604_800_000])),
            "log.index.size.max.bytes=1600".to_owned(),
            "log.cleaner.backoff.ms=1500".to_owned(),
        ]);
        self.topics.retain(|topic| topic.promise != Promise::Cached && topic.name != "durable-1");
        self.topics.retain(|topic| topic.name != "trimmed");
        if self.transactions.is_none() {
            self.add_topic("trimmed", Promise::Trimmed, &[("retention.bytes", "1500"), ("segment.ms", "1500")]);
        }
        let compacted = [("cleanup.policy", "compact"), ("segment.ms", "1500"), ("min.cleanable.dirty.ratio", "0.1")];
        self.add_topic("compacted", Promise::Compacted, &compacted);
        self.lighten();
    }

    fn add_topic(&mut self, name: &str, promise: Promise, configs: &[(&'static str, &str)]) {
        let configs = configs.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        self.topics.push(TopicPlan { name: name.to_owned(), partitions: 1, promise, is_replicated: true, configs });
    }

    /// Leaves out what costs CPU time and has no bearing on files.
    fn lighten(&mut self) {
        self.disk.has_allocate = true;
        self.network.torn_one_in = 0;
        self.node.worker_delay_max = self.node.worker_delay_max.min(Duration::from_millis(5));
        self.consumers = self.consumers.min(1);
        self.admins = 0;
        self.misbehaving_clients = 0;
        self.producers.truncate(1);
        for producer in &mut self.producers {
            producer.batch_records_max = 3;
            producer.record_bytes_max = 200;
            producer.rest_max = Duration::from_secs(1);
            producer.response_timeout = Duration::from_millis(1500);
        }
        if let Some(plan) = &mut self.transactions {
            plan.applications.truncate(2);
            plan.applications.iter_mut().for_each(|application| application.rest_max = Duration::from_secs(2));
        }
    }
}
