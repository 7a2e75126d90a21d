//! [`StreamPlan`]: the clients of a simulated world's Redis stream, as the seed chooses them.

use std::time::Duration;

use ottla_base::{Entropy, SeededEntropy};

use crate::client::stream::KEY;
use crate::options::{Options, Promise, TopicPlan, one_of};
use crate::queue_options::draw_state_settings;

/// The stream of a world, which is its only topic and has one group.
#[derive(Clone, Copy, Debug)]
pub struct StreamPlan {
    /// True if some XADDs choose their IDs, also ahead of the clock.
    pub has_explicit_ids: bool,
    /// True if entries are deleted with XDEL.
    pub has_xdel: bool,
    /// True if the stream is trimmed with MINID.
    pub has_minid: bool,
    /// The MAXLEN of XTRIM and of some XADDs, if they have one.
    pub maxlen: Option<usize>,
    /// True if some records are so large that the cleaner rewrites their segment once they are trimmed.
    pub has_large_records: bool,
    /// The maximum error of a wall clock, in milliseconds, if the topic's IDs do not rise with every clock.
    pub skew_ms_max: Option<u64>,
    /// Time limit for the replies to a pipeline, beyond the time for which it may block.
    pub response_timeout: Duration,
}

impl Options {
    /// Draws a world of streams with `nodes` nodes from `entropy`.
    pub fn draw_with_stream(entropy: &SeededEntropy, nodes: u8) -> Options {
        let mut options = Options::draw(entropy, nodes);
        options.node.settings.extend(draw_state_settings(entropy, nodes));
        // On slower workers, hardly a round would end between two faults.
        options.node.worker_delay_max = options.node.worker_delay_max.min(Duration::from_millis(20));
        let has_large_records = options.disk.seed % 7 < 3;
        if has_large_records {
            options.node.settings.push("log.cleaner.backoff.ms=500".to_owned());
        }
        let configs = [
            ("redis.stream", "true"),
            ("message.timestamp.type", "LogAppendTime"),
            ("retention.ms", "-1"),
            // Trims delete short segments, and have long ones rewritten.
            ("segment.ms", if has_large_records { "60000" } else { "2000" }),
        ];
        let topic = TopicPlan {
            name: KEY.to_owned(),
            partitions: 1,
            promise: Promise::Trimmed,
            is_replicated: nodes > 1,
            configs: configs.map(|(name, value)| (name, value.to_owned())).to_vec(),
        };
        let plan = StreamPlan {
            has_explicit_ids: entropy.one_in(2),
            has_xdel: entropy.one_in(2),
            has_minid: entropy.one_in(3),
            maxlen: entropy.one_in(2).then(|| one_of(entropy, &[0, 5, 40])),
            has_large_records,
            skew_ms_max: None,
            // The longer one outlasts a command's wait for an election.
            response_timeout: Duration::from_secs(one_of(entropy, &[2, 2, 12])),
        };
        Options {
            topics: vec![topic],
            producers: Vec::new(),
            consumers: 0,
            admins: 0,
            misbehaving_clients: 0,
            stream: Some(plan),
            fault_duration: Duration::from_secs(14),
            fault_pause_max: Duration::from_millis(one_of(entropy, &[1500, 2500, 4000])),
            ..options
        }
    }
}

impl StreamPlan {
    /// Lengthens the time limit for a world in which a sync and a round trip take `delay`.
    pub(crate) fn allow_for(&mut self, delay: Duration) {
        self.response_timeout = self.response_timeout.max(delay * 24);
    }
}
