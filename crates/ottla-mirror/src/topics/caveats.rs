//! The things that a mirror does not carry over, and the risks of its first copy.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_admin::mirrors::{Caveat, CaveatKind, PlannedTopic};
use ottla_metadata::{MirrorSpec, Selection};
use ottla_settings::TopicSettings;

/// A cautious guess of the bytes per second of a first copy.
const ASSUMED_RATE: u64 = 20_000_000;

/// A retention up to this is short however fast the copy is: one outage can use it up.
const SHORT_RETENTION: Duration = Duration::from_secs(3600);

/// The findings of a dry run.
pub(super) struct Facts<'a> {
    pub(super) spec: &'a MirrorSpec,
    /// True if the source runs Ottla.
    pub(super) is_ottla: bool,
    /// True if the state of queues and streams is copied.
    pub(super) copies_state: bool,
    /// The number of replicas of new topics here, if it is known.
    pub(super) replication_factor: Option<usize>,
    pub(super) topics: &'a [TopicFacts],
}

/// The findings about one topic of the source.
pub(super) struct TopicFacts {
    pub(super) planned: PlannedTopic,
    pub(super) replication_factor: usize,
    pub(super) settings: TopicSettings,
    pub(super) has_old_format: bool,
    /// True if a log start is above 0. Retention is then at work, and the oldest segment is always about to go.
    pub(super) has_deleted: bool,
    /// A sentence for each setting that is skipped or changed.
    pub(super) deviations: Vec<String>,
}

/// All caveats but those about groups.
pub(super) fn find(facts: &Facts<'_>) -> Vec<Caveat> {
    [facts.of_settings(), facts.of_records(), facts.of_state(), facts.of_unselected_queues(), facts.of_cluster()]
        .concat()
}

impl Facts<'_> {
    fn of_settings(&self) -> Vec<Caveat> {
        let mut by_deviation = BTreeMap::<&str, Vec<String>>::new();
        for topic in self.topics {
            for deviation in &topic.deviations {
                by_deviation.entry(deviation).or_default().push(topic.planned.name.clone());
            }
        }
        let settings =
            by_deviation.into_iter().map(|(it, topics)| Caveat { topics, ..Caveat::new(CaveatKind::Setting, it) });
        let replication = self.replication_factor.and_then(|factor| {
            let message = format!("the replication factor is {factor} here, which is lower than in the source");
            self.about(CaveatKind::Replication, &message, |topic| topic.replication_factor > factor)
        });
        settings.chain(replication).collect()
    }

    fn of_records(&self) -> Vec<Caveat> {
        let bytes = self.topics.iter().filter_map(|topic| topic.planned.bytes).fold(0, u64::saturating_add);
        let rate = self.spec.rate_max.unwrap_or(ASSUMED_RATE).clamp(1, ASSUMED_RATE);
        let short = SHORT_RETENTION.max(Duration::from_secs(bytes / rate));
        let retention = "the source's retention may delete records before they are copied: \
                         raise retention.ms and retention.bytes there until the copy has caught up";
        let compaction = "the source may remove tombstones before they are copied, which fails the partition: raise \
                          delete.retention.ms there until the copy has caught up";
        let format = "the source stores message format 0 or 1, at which the copy of a partition fails";
        let caveats = [
            self.about(CaveatKind::Retention, retention, |topic| topic.may_be_overtaken(short)),
            self.about(CaveatKind::Compaction, compaction, |topic| {
                topic.settings.cleanup_policy.compact && topic.settings.delete_retention <= short
            }),
            self.about(CaveatKind::OldFormat, format, |topic| topic.has_old_format),
        ];
        caveats.into_iter().flatten().collect()
    }

    /// The state that Ottla keeps in `__queue_state`.
    fn of_state(&self) -> Vec<Caveat> {
        if self.copies_state {
            return Vec::new();
        }

        let streams = "Redis consumer groups and their pending entries are not copied, and entries that XDEL has \
                       deleted come back";
        let queues = "the attempts of jobs start at 0, and jobs that were finished or cancelled after the oldest \
                      unfinished one run again";
        let schedules = "the schedules of queues are not copied: set them again after the promotion";
        let is_queue = |topic: &TopicFacts| topic.settings.queue_headers || topic.settings.retention_until_finished;
        let caveats = [
            self.about(CaveatKind::Streams, streams, |topic| topic.settings.redis_stream),
            self.about(CaveatKind::Queues, queues, is_queue),
            self.about(CaveatKind::Schedules, schedules, is_queue),
        ];
        caveats.into_iter().flatten().collect()
    }

    fn of_unselected_queues(&self) -> Vec<Caveat> {
        let message = "retention here will not wait for the jobs of groups that are not selected: select them too, or \
                       create their queues here before other workers start";
        let selects_groups = self.spec.groups != Selection::default();
        Vec::from_iter(
            self.about(CaveatKind::Queues, message, |it| selects_groups && it.settings.retention_until_finished),
        )
    }

    fn of_cluster(&self) -> Vec<Caveat> {
        let transactions = "transactional ids are not copied: producers must restart here, and a failover aborts the \
                            transactions that are open";
        let acls = match self.spec.copies_acls {
            true => {
                "ACLs on the cluster, users and delegation tokens are not copied, nor are those that allow access to \
                     a single topic outside of the mirror"
            }
            false => "ACLs are not copied unless they are requested",
        };
        let schemas = match (self.is_ottla, self.spec.copies_schemas) {
            (true, true) => "the schema registry here accepts no new schemas from clients until the whole mirror ends",
            (true, false) => "schemas are not copied unless they are requested",
            (false, _) => "a schema registry is not copied: `ottla schema import` copies it with its ids",
        };
        let mut caveats = vec![
            Caveat::new(CaveatKind::Transactions, transactions),
            Caveat::new(CaveatKind::Users, "users, passwords and delegation tokens are not copied"),
            Caveat::new(CaveatKind::Quotas, "client quotas are not copied"),
            Caveat::new(CaveatKind::Acls, acls),
            Caveat::new(CaveatKind::Schemas, schemas),
        ];
        let empty = "no topic would be copied now; the source hides those that the mirror's user may not describe";
        caveats.extend(self.topics.is_empty().then(|| Caveat::new(CaveatKind::Other, empty)));
        caveats
    }

    /// A caveat about the topics for which `applies` is true, if there are any.
    fn about(&self, kind: CaveatKind, message: &str, applies: impl Fn(&TopicFacts) -> bool) -> Option<Caveat> {
        let topics = Vec::from_iter(self.topics.iter().filter(|it| applies(it)).map(|it| it.planned.name.clone()));
        (!topics.is_empty()).then(|| Caveat { topics, ..Caveat::new(kind, message) })
    }
}

impl TopicFacts {
    /// True if its records expire within `short`, or if its partitions may be near their size limit.
    fn may_be_overtaken(&self, short: Duration) -> bool {
        let TopicSettings { cleanup_policy, retention, retention_bytes, .. } = &self.settings;
        let bytes = self.planned.bytes.and_then(|bytes| bytes.checked_div(self.planned.partitions as u64));
        let is_nearly_full = retention_bytes.is_some_and(|limit| bytes.is_none_or(|bytes| bytes >= limit / 2));
        let expires_soon = retention.is_some_and(|retention| self.has_deleted || retention <= short);
        cleanup_policy.delete && (is_nearly_full || expires_soon)
    }
}

#[cfg(test)]
mod tests {
    use ottla_settings::Layers;

    use super::*;

    fn topic(name: &str, configs: &str, bytes: u64) -> TopicFacts {
        let pairs = configs.split_whitespace().map(|pair| pair.split_once('=').unwrap());
        let configs = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        TopicFacts {
            planned: PlannedTopic { name: name.to_owned(), partitions: 1, offsets: None, bytes: Some(bytes) },
            replication_factor: 1,
            settings: TopicSettings::resolve(&Layers::default(), &configs).unwrap(),
            has_old_format: false,
            has_deleted: false,
            deviations: Vec::new(),
        }
    }

    /// The caveats that name topics.
    fn named(spec: &MirrorSpec, topics: &[TopicFacts]) -> Vec<String> {
        let caveats = find(&Facts { spec, is_ottla: true, copies_state: false, replication_factor: Some(1), topics });
        let named = caveats.into_iter().filter(|caveat| !caveat.topics.is_empty());
        named.map(|caveat| format!("{:?}: {}", caveat.kind, caveat.topics.join(" "))).collect()
    }

    #[test]
    fn each_caveat_names_the_topics_that_it_concerns() {
        let skipped = || vec!["flush.ms is not copied".to_owned()];
        let topics = [
            topic("plain", "retention.bytes=1000", 1),
            topic("full", "retention.bytes=1000", 900),
            topic("brief", "retention.ms=60000", 1),
            topic("table", "cleanup.policy=compact retention.ms=1 delete.retention.ms=100", 1),
            topic("stream", "redis.stream=true message.timestamp.type=LogAppendTime", 1),
            topic("jobs", "queue.headers=true", 1),
            TopicFacts { has_old_format: true, deviations: skipped(), ..topic("old", "", 1) },
            TopicFacts { replication_factor: 3, deviations: skipped(), ..topic("safe", "", 1) },
        ];
        let expected = [
            "Setting: old safe",
            "Replication: safe",
            "Retention: full brief",
            "Compaction: table",
            "OldFormat: old",
            "Streams: stream",
            "Queues: jobs",
            "Schedules: jobs",
        ];
        assert_eq!(named(&MirrorSpec::of("s"), &topics), expected);
    }

    #[test]
    fn a_selection_of_groups_names_the_topics_that_keep_jobs_for_all() {
        let topics = [topic("jobs", "retention.until.finished=true", 1), topic("plain", "", 1)];
        let groups = Selection { names: vec!["jobs".to_owned()], ..Selection::default() };
        let [all, some] = [Selection::default(), groups].map(|groups| MirrorSpec { groups, ..MirrorSpec::of("s") });

        assert_eq!(named(&some, &topics), [named(&all, &topics), vec!["Queues: jobs".to_owned()]].concat());
    }

    #[test]
    fn a_slow_copy_makes_the_default_retention_of_tombstones_short() {
        let topics = [topic("table", "cleanup.policy=compact", 100_000_000_000)];
        assert!(named(&MirrorSpec::of("s"), &topics).is_empty());
        let slow = MirrorSpec { rate_max: Some(1_000_000), ..MirrorSpec::of("s") };
        assert_eq!(named(&slow, &topics), ["Compaction: table"]);
    }
}
