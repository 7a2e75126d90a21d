//! [`NodeCluster`]: the metadata and the settings of this node, as the coordinators of groups read them.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_base::{Clock, LeaderEpoch, Offset, Timestamp, TopicId};
use ottla_coordinator::{Assignor, Cluster, ConsumerConfig, PartitionId, ShareConfig, StreamsConfig, Topics};
use ottla_metadata::Image;
use ottla_settings::{LiveSettings, Pattern};

use crate::PublishedImage;

/// The most memory of a member's regular expression, and of each step that compiles it.
const EXPRESSION_BYTES_MAX: usize = 1 << 20;

/// The cluster, as this node knows it. The coordinators exist before there is any metadata, so that is added later.
#[derive(Debug)]
pub(crate) struct NodeCluster {
    sources: OnceLock<(PublishedImage, LiveSettings)>,
    clock: Arc<dyn Clock>,
}

struct ImageTopics {
    image: Arc<Image>,
    is_deletion_paused: bool,
}

impl NodeCluster {
    pub(super) fn new(clock: Arc<dyn Clock>) -> NodeCluster {
        NodeCluster { sources: OnceLock::new(), clock }
    }

    /// Follows the node's metadata and settings. Only the first call counts.
    pub(super) fn follow(&self, published: PublishedImage, settings: LiveSettings) {
        self.sources.get_or_init(|| (published, settings));
    }

    fn sources(&self) -> &(PublishedImage, LiveSettings) {
        self.sources.get().expect("the node follows its metadata before it leads a partition")
    }
}

impl Cluster for NodeCluster {
    fn topics(&self) -> Box<dyn Topics> {
        let (published, settings) = self.sources();
        let image = published.get();
        // A shard begins before the image that made it the leader is published. The settings are updated before that.
        let is_deletion_paused = image.is_deletion_paused() || settings.get().storage.deletion_paused;
        Box::new(ImageTopics { image, is_deletion_paused })
    }

    fn offsets_retention(&self) -> Duration {
        Duration::from_secs(60 * u64::from(self.sources().1.get().groups.offsets_retention_minutes))
    }

    fn deletion_resumed_at(&self) -> Option<Timestamp> {
        Some(Timestamp(self.sources().1.get().storage.deletion_resumed_at)).filter(|at| *at != Timestamp::NONE)
    }

    fn recovered_at(&self) -> Timestamp {
        Timestamp(self.sources().1.get().storage.recovered_at)
    }

    fn clock_lead(&self) -> Duration {
        self.clock.pending_jump().unwrap_or_default().lead
    }

    fn consumer_config(&self, group_id: &str) -> ConsumerConfig {
        let (published, settings) = self.sources();
        let image = published.get();
        let broker = settings.get();
        let all = &broker.consumer_groups;
        let own = all.times_of(image.group_configs.get(group_id).map(Arc::as_ref));
        let policy_is = |one_way| {
            ["bidirectional", one_way].iter().any(|it| all.group_consumer_migration_policy.eq_ignore_ascii_case(it))
        };
        // Assignors that are Java classes of somebody else's are passed over.
        let assignors: Vec<_> = all.group_consumer_assignors.iter().filter_map(|name| Assignor::named(name)).collect();
        ConsumerConfig {
            session_timeout: own.session_timeout,
            heartbeat_interval: own.heartbeat_interval,
            assignment_interval: own.assignment_interval,
            members_max: all.group_consumer_max_size,
            assignors: if assignors.is_empty() { vec![Assignor::Uniform] } else { assignors },
            may_upgrade: policy_is("upgrade"),
            may_downgrade: policy_is("downgrade"),
        }
    }

    fn share_config(&self, group_id: &str) -> ShareConfig {
        let (published, settings) = self.sources();
        let image = published.get();
        let broker = settings.get();
        let own = broker.share_groups.of_group(image.group_configs.get(group_id).map(Arc::as_ref));
        ShareConfig {
            session_timeout: own.session_timeout,
            heartbeat_interval: own.heartbeat_interval,
            assignment_interval: own.assignment_interval,
            members_max: broker.share_groups.group_share_max_size,
            has_priorities: !own.topic_priorities.is_empty(),
            assigns_all_partitions: own.assigns_all_partitions,
        }
    }

    fn streams_config(&self, group_id: &str) -> StreamsConfig {
        let (published, settings) = self.sources();
        let image = published.get();
        let broker = settings.get();
        let own = broker.streams_groups.of_group(image.group_configs.get(group_id).map(Arc::as_ref));
        StreamsConfig {
            session_timeout: own.session_timeout,
            heartbeat_interval: own.heartbeat_interval,
            assignment_interval: own.assignment_interval,
            initial_rebalance_delay: own.initial_rebalance_delay,
            members_max: broker.streams_groups.group_streams_max_size,
            standby_replicas: own.standby_replicas,
        }
    }
}

impl Topics for ImageTopics {
    fn metadata_offset(&self) -> Offset {
        self.image.metadata_offset
    }

    fn is_deletion_paused(&self) -> bool {
        self.is_deletion_paused
    }

    fn find(&self, name: &str) -> Option<(TopicId, i32)> {
        let topic = self.image.topics.by_name(name)?;
        Some((topic.topic_id, i32::try_from(topic.partitions.len()).expect("a topic has fewer than 2^31 partitions")))
    }

    fn name_of(&self, topic_id: TopicId) -> Option<Arc<str>> {
        self.image.topics.by_id(topic_id).map(|topic| topic.name.as_str().into())
    }

    fn skipped_epoch(&self, (topic_id, index): PartitionId) -> Option<LeaderEpoch> {
        self.image.partition(topic_id, index)?.skipped_epoch()
    }

    fn racks(&self, (topic_id, index): PartitionId) -> BTreeSet<String> {
        let replicas = self.image.partition(topic_id, index).into_iter().flat_map(|partition| &partition.replicas);
        replicas.filter_map(|broker_id| self.image.brokers.get(*broker_id)?.rack.clone()).collect()
    }

    fn matching(&self, expression: &str) -> Vec<Arc<str>> {
        let Some(pattern) = compile_expression(expression) else { return Vec::new() };
        self.image
            .topics
            .iter()
            .map(|topic| topic.name.as_str())
            .filter(|name| pattern.matches(name))
            .map(Arc::from)
            .collect()
    }
}

/// Compiles a member's regular expression, which has RE2's syntax. `None` if it is malformed or too large.
pub fn compile_expression(expression: &str) -> Option<Pattern> {
    Pattern::within(&unquoted(expression), EXPRESSION_BYTES_MAX)
}

/// Spells out the text between `\Q` and `\E`. Java's `Pattern.quote` writes those, and the engine does not know them.
fn unquoted(expression: &str) -> String {
    let mut out = String::new();
    let mut rest = expression;
    while let Some((before, escaped)) = rest.split_once('\\') {
        out.push_str(before);
        if let Some(quote) = escaped.strip_prefix('Q') {
            let (quoted, after) = quote.split_once("\\E").unwrap_or((quote, ""));
            out.extend(quoted.bytes().map(|byte| format!("\\x{byte:02x}")));
            rest = after;
        } else {
            // A backslash that is escaped begins no quote.
            let (backslash, after) = escaped.split_at(usize::from(escaped.starts_with('\\')));
            out.extend(["\\", backslash]);
            rest = after;
        }
    }
    out + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_match_whole_names() {
        let matches = |expression, name| compile_expression(expression).expect(expression).matches(name);
        assert!(
            matches("orders-.*", "orders-eu") && matches("^(a|b)[[:digit:]]+$", "b12") && matches(r"(?i)A\.\w", "a.b")
        );
        assert!(!matches("orders", "orders-eu") && !matches("eu", "orders-eu") && matches("a|ab", "ab"));
        assert!(matches(r"\Qa.b\E.*", "a.b-1") && !matches(r"\Qa.b", "a-b") && !matches(r"\\Qa", "a"));
        let with_uuid = ".*-[0-9a-f-]{36}";
        assert!(
            matches(with_uuid, "replies-0e3c1f6a-52b7-4c1d-9a80-7f2e64d5b913") && !matches(with_uuid, "replies-0e")
        );
        let names: Vec<String> = (0..100).map(|number| format!("service-{number}.events.version-{number}")).collect();
        let list = compile_expression(&names.join("|")).expect("it fits");
        assert!(list.matches(&names[57]) && !list.matches(&format!("{}0", names[57])));
    }

    #[test]
    fn malformed_and_huge_expressions_are_rejected() {
        for expression in ["(", "a)(b", "[", "a\\", r"(a)\1", "(?=a)a", "(a{1000}){1000}", &"(".repeat(30_000)] {
            assert!(compile_expression(expression).is_none(), "{expression}");
        }
    }
}
