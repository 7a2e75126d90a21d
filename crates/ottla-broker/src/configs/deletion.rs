//! The reasons why a broker deletes less than its configuration says.

use ottla_base::{BrokerId, Timestamp};
use ottla_metadata::{ConfigResource, DELETION_PAUSED, DeletionDefaults, Image};
use ottla_settings::{Alteration, BrokerDefaults};

/// The health problem of a cluster with `deletion.paused=true`, and its remedy.
pub const DELETION_IS_PAUSED: &str = "deletion is paused, as after a quorum recovery, a restore or a loss in \
    __queue_state, so retention and compaction free no disk space: check the topics, their configs and their queues, then run \
    `ottla cluster resume-deletion`";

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
