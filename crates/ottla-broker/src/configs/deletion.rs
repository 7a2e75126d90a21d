//! The reasons why a broker deletes less than its configuration says.

use std::collections::BTreeMap;

use ottla_base::{BrokerId, Timestamp};
use ottla_metadata::{ConfigResource, DELETION_PAUSED, DELETION_PAUSED_AT, DeletionDefaults, Image, Topic};
use ottla_settings::{Alteration, BrokerDefaults, Layers, TopicSettings};

use super::request::Operations;

/// The health problem of a cluster with `deletion.paused=true`, and its remedy.
pub const DELETION_IS_PAUSED: &str = "deletion is paused, as after a quorum recovery, a restore, a loss in \
    __queue_state or an upgrade of data from before 0.5, so retention and compaction free no disk space: check the topics, their \
    configs and their queues, then run `ottla cluster resume-deletion`";

/// The same for topics with `deletion.paused.at`.
const TOPICS_ARE_PAUSED: &str = "deletion is paused in topics that were restored, or whose settings a mirror's failover could \
    not confirm, so they free no disk space: check their configs, then run `ottla cluster resume-deletion`";

/// The time after which a topic's pause is a health problem. The script of a failover may check the health before it moves clients.
const FAILOVER_GRACE_MS: i64 = 3_600_000;

/// The health problem of a cluster whose deletion is paused, wholly or in some topics.
pub fn paused_deletion_problem(image: &Image, now: Timestamp) -> Option<String> {
    if image.is_deletion_paused() {
        return Some(DELETION_IS_PAUSED.to_owned());
    }
    let is_overdue = |(_, paused_at): (_, Timestamp)| now.0.saturating_sub(paused_at.0) >= FAILOVER_GRACE_MS;
    image.topics_with_paused_deletion().any(is_overdue).then(|| TOPICS_ARE_PAUSED.to_owned())
}

/// The note on a pause that is no health problem yet.
pub fn paused_deletion_note(image: &Image, now: Timestamp) -> Option<&'static str> {
    let has_paused_topics = image.topics_with_paused_deletion().next().is_some();
    (has_paused_topics && paused_deletion_problem(image, now).is_none()).then_some(TOPICS_ARE_PAUSED)
}

/// Ends a topic's pause if `operations` state every setting by which it is going to delete. That of a queue is also for the settings of
/// its groups, and stays.
pub(super) fn resume_with_policy(layers: &Layers, topic: &Topic, operations: &Operations, alteration: &mut Alteration) {
    if topic.deletion_paused_at().is_none() || topic.keeps_unfinished_jobs() {
        return;
    }

    let mut configs = BTreeMap::clone(&topic.configs);
    configs.retain(|name, _| !alteration.changes.contains_key(name));
    configs.extend(alteration.changes.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))));
    let deleting = TopicSettings::of_existing(layers, &configs).0.deleting_settings();
    if deleting.into_iter().all(|name| operations.contains_key(name)) {
        alteration.changes.entry(DELETION_PAUSED_AT.to_owned()).or_insert(None);
    }
}

/// Adds the time to a change of the cluster's settings that ends a pause, so that every later coordinator knows it.
pub(super) fn record_resumption(image: &Image, alteration: &mut Alteration, now: Timestamp) {
    let Some(value) = alteration.changes.get(DELETION_PAUSED) else { return };
    let stays_paused = value.as_ref().is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
    if image.is_deletion_paused() && !stays_paused {
        alteration.changes.insert("deletion.resumed.at".to_owned(), Some(now.0.to_string()));
    }
}

/// The defaults that the node `own_id` has to reconcile. Fenced brokers count, because they still have their replicas.
pub(super) fn registered_defaults(image: &Image, own_id: BrokerId) -> Vec<BrokerDefaults> {
    // Without this node's defaults among them, the result could delete more than its own configuration does.
    if image.brokers.get(own_id).is_none_or(|own| own.deletion_defaults.is_none()) {
        return Vec::new();
    }
    let defaults = image.brokers.iter().filter_map(|broker| {
        let DeletionDefaults { configured, dropped } = broker.deletion_defaults.clone()?;
        let dynamic = image.configs(&ConfigResource::Broker(broker.broker_id));
        Some(BrokerDefaults { broker_id: broker.broker_id.0, dynamic, configured, dropped })
    });
    defaults.collect()
}
