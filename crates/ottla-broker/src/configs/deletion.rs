//! The reasons why a broker deletes less than its configuration says.

use ottla_base::BrokerId;
use ottla_metadata::{ConfigResource, DeletionDefaults, Image};
use ottla_settings::BrokerDefaults;

/// The health problem of a cluster with `deletion.paused=true`, and its remedy.
pub const DELETION_IS_PAUSED: &str = "deletion is paused, as after a quorum recovery or a restore, so retention and \
    compaction free no disk space: check the topics and their configs, then run `ottla cluster resume-deletion`";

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
