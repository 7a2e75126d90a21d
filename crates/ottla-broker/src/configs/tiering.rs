//! The checks of settings by which a tiered topic would lose the records that are only in the bucket.

use std::collections::BTreeMap;

use ottla_metadata::{TIERING_ENABLE, Topic};
use ottla_protocol::ErrorCode;
use ottla_settings::{Alteration, BrokerSettings, TopicSettings};

use crate::BrokerConfig;
use crate::error::Failure;

/// Source: Kafka `LogConfig.validateTurningOffRemoteStorageWithDelete`.
const DISABLED_WITHOUT_DELETION: &str = "It is invalid to disable remote storage without deleting remote data. If you want to keep the \
    remote data and turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable \
    remote storage and delete all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.";

/// Rejects an `alteration` of the cluster that enables tiering although it cannot work.
pub(super) fn check_cluster(settings: &BrokerSettings, alteration: &Alteration) -> Result<(), Failure> {
    let value = alteration.changes.get(TIERING_ENABLE).and_then(Option::as_ref);
    if !value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true")) {
        return Ok(());
    }
    if settings.bucket.url.is_empty() || !settings.tiering.is_allowed {
        return Err(rejected(
            "tiered storage needs bucket.url and remote.log.storage.system.enable=true on all brokers",
        ));
    }
    Ok(())
}

/// Rejects an `alteration` after which a tiered topic would need all its records on the brokers' disks.
pub(super) fn check_topic(config: &BrokerConfig, topic: &Topic, alteration: &Alteration) -> Result<(), Failure> {
    if !topic.is_tiered() && !config.live().get().tiering.is_enabled {
        return Ok(());
    }
    let mut configs = BTreeMap::clone(&topic.configs);
    configs.retain(|name, _| !alteration.changes.contains_key(name));
    configs.extend(alteration.changes.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))));
    let [before, after] =
        [&*topic.configs, &configs].map(|configs| TopicSettings::of_existing(&config.layers(), configs).0);

    if before.remote_storage_enable && !after.remote_storage_enable && !after.remote_log_delete_on_disable {
        return Err(rejected(DISABLED_WITHOUT_DELETION));
    }
    match after
        .obstacle_to_tiering()
        .filter(|obstacle| topic.is_tiered() && before.obstacle_to_tiering() != Some(obstacle))
    {
        Some(obstacle) => Err(rejected(format!(
            "{obstacle} needs all records on the brokers' disks, but {} is tiered: copy it to another topic, or first delete its \
             older records with remote.storage.enable=false and remote.log.delete.on.disable=true",
            topic.name
        ))),
        None => Ok(()),
    }
}

fn rejected(message: impl ToString) -> Failure {
    Failure::new(ErrorCode::InvalidConfig, message)
}
