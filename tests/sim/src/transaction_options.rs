//! [`TransactionsPlan`]: the transactional producers of a simulated world, as the seed chooses them.

use std::time::Duration;

use ottla_base::{Entropy, SeededEntropy};

use crate::client::transaction::{Protocol, TOPIC};
use crate::options::{Options, Promise, TopicPlan};

/// The number of producers, and of partitions: each producer commits offsets for one.
const PRODUCERS: i32 = 3;

/// The transactions of a world.
#[derive(Clone, Debug)]
pub struct TransactionsPlan {
    /// The applications that write, each with one transactional id at a time.
    pub applications: Vec<ApplicationPlan>,
    /// `transaction.timeout.ms` of all producers.
    pub timeout: Duration,
}

/// An application with a transactional producer.
#[derive(Clone, Copy, Debug)]
pub struct ApplicationPlan {
    /// The protocol that its producers speak.
    pub protocol: Protocol,
    /// One in so many of its requests also arrives late, on another connection.
    pub late_one_in: u64,
    /// The maximum delay of such a request.
    pub delay_max: Duration,
    /// The maximum pause between two transactions.
    pub rest_max: Duration,
    /// The maximum time after which a new producer replaces one that still works.
    pub lifetime_max: Duration,
    /// True if it commits offset 0 with its number as the metadata. A restore rewinds offsets that lie beyond the log.
    pub commits_metadata: bool,
}

impl Options {
    /// Draws a world of transactions with `nodes` nodes from `entropy`. It has both generations of the protocol, and is short.
    pub fn draw_with_transactions(entropy: &SeededEntropy, nodes: u8) -> Options {
        let mut options = Options::draw(entropy, nodes);
        let one_of = |choices: &[u64]| choices[entropy.below(choices.len() as u64) as usize];
        let replicas = nodes.min(3);
        options.node.settings.extend([
            format!("transaction.state.log.num.partitions={}", one_of(&[1, 2])),
            format!("transaction.state.log.replication.factor={replicas}"),
            format!("transaction.state.log.min.isr={}", replicas.min(2)),
            format!("transaction.state.log.load.buffer.size={}", one_of(&[1, 1000, 5_242_880])),
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=500".to_owned(),
            "offsets.topic.num.partitions=1".to_owned(),
            format!("offsets.topic.replication.factor={replicas}"),
        ]);
        if entropy.one_in(2) {
            // Coordinators then load logs that are compacted, or being compacted.
            let cleaner = ["backoff.ms=3000", "max.compaction.lag.ms=4000", "delete.retention.ms=20000"];
            options.node.settings.extend(cleaner.map(|setting| format!("log.cleaner.{setting}")));
        }
        // On slower workers, hardly a transaction would fit between two faults.
        options.node.worker_delay_max = options.node.worker_delay_max.min(Duration::from_millis(10));
        let application = |number| ApplicationPlan {
            protocol: match number {
                0 => Protocol::draw(entropy, false),
                1 => Protocol::draw(entropy, true),
                _ => Protocol::draw(entropy, entropy.one_in(2)),
            },
            late_one_in: one_of(&[2, 6, 30]),
            delay_max: Duration::from_millis(one_of(&[30, 300, 2000])),
            rest_max: Duration::from_millis(one_of(&[100, 400, 1000])),
            lifetime_max: Duration::from_secs(one_of(&[4, 12, 60])),
            commits_metadata: false,
        };
        let applications = (0..PRODUCERS).map(application).collect();
        let topic = TopicPlan {
            name: TOPIC.to_owned(),
            partitions: PRODUCERS,
            promise: Promise::Durable,
            is_replicated: nodes > 1,
            configs: Vec::new(),
        };
        Options {
            topics: vec![topic],
            producers: Vec::new(),
            consumers: 0,
            admins: 0,
            misbehaving_clients: 0,
            transactions: Some(TransactionsPlan { applications, timeout: Duration::from_secs(one_of(&[2, 4])) }),
            fault_duration: Duration::from_secs(16),
            fault_pause_max: Duration::from_millis(one_of(&[2000, 4000, 6000])),
            ..options
        }
    }
}
