//! [`RegistryPlan`]: the schema registry of a simulated world, as the seed chooses it.

use std::time::Duration;

use ottla_base::{Entropy, SeededEntropy};
use ottla_protocol::registry::Level;

use crate::client::registry::TOPIC;
use crate::options::{Options, Promise, TopicPlan, one_of};

/// Settings under which `__schemas` is compacted within seconds. Tombstones outlast the faults, so that no replica
/// misses one.
const COMPACTION: [&str; 4] = [
    "log.roll.ms=1000",
    "log.cleaner.backoff.ms=500",
    "log.cleaner.min.cleanable.ratio=0.01",
    "log.cleaner.delete.retention.ms=20000",
];

/// The registry of a world. Its only topic validates the schemas of values.
#[derive(Clone, Copy, Debug)]
pub struct RegistryPlan {
    /// The transitive level of one subject. The others have the default, BACKWARD.
    pub level: Level,
    /// Time limit for a response.
    pub response_timeout: Duration,
}

impl Options {
    /// Draws a world of schemas with `nodes` nodes from `entropy`.
    pub fn draw_with_registry(entropy: &SeededEntropy, nodes: u8) -> Options {
        let mut options = Options::draw(entropy, nodes);
        options.node.settings.retain(|setting| !setting.starts_with("log.roll.ms="));
        options.node.settings.extend(COMPACTION.map(str::to_owned));
        // On slower workers, hardly a registration would end between two faults.
        options.node.worker_delay_max = options.node.worker_delay_max.min(Duration::from_millis(20));
        let topic = TopicPlan {
            name: TOPIC.to_owned(),
            partitions: 1,
            promise: Promise::Durable,
            is_replicated: nodes > 1,
            configs: vec![
                ("confluent.value.schema.validation", "true".to_owned()),
                ("schema.payload.validation", entropy.one_in(2).to_string()),
                ("segment.ms", "60000".to_owned()),
            ],
        };
        let plan = RegistryPlan {
            level: one_of(entropy, &[Level::BackwardTransitive, Level::ForwardTransitive, Level::FullTransitive]),
            // The longer one outlasts a call's wait for an election.
            response_timeout: Duration::from_secs(one_of(entropy, &[2, 2, 12])),
        };
        Options {
            topics: vec![topic],
            producers: Vec::new(),
            consumers: 0,
            admins: 0,
            misbehaving_clients: 0,
            registry: Some(plan),
            fault_duration: Duration::from_secs(14),
            fault_pause_max: Duration::from_millis(one_of(entropy, &[1500, 2500, 4000])),
            ..options
        }
    }
}

impl RegistryPlan {
    /// Lengthens the time limit for a world in which a sync and a round trip take `delay`.
    pub(crate) fn allow_for(&mut self, delay: Duration) {
        self.response_timeout = self.response_timeout.max(delay * 24);
    }
}
