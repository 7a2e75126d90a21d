//! Rules about the logs of topics: about a topic's own configs, and about the broker settings that give their defaults.
//!
//! Source, unless another is named: Kafka `LogConfig`.

use std::collections::BTreeMap;

use super::values::{Conflict, Values};
use crate::layers::Layers;
use crate::resp::stream_conflict;

/// How long, and how much of, a log is kept: everywhere, and on the broker's own disk if older segments are kept remotely.
const RETENTIONS: [(&str, &str); 2] =
    [("retention.bytes", "local.retention.bytes"), ("retention.ms", "local.retention.ms")];

/// The value of a local retention that stands for the retention everywhere.
const SAME: i64 = -2;

pub(super) fn broker_conflicts(layers: &Layers) -> Vec<Conflict> {
    let configs = BTreeMap::new();
    let values = Values::of_topic(layers, &configs);
    let mut conflicts: Vec<Conflict> = no_retention(values).into_iter().collect();
    if is_remote_storage_enabled(layers) {
        let exceeded = RETENTIONS.iter().filter(|(total, local)| is_exceeded(values, total, local));
        conflicts.extend(exceeded.map(|(total, local)| {
            values.conflict(local, format!("keeps more than {}: for the same, set -2", values.mention(total)))
        }));
    }
    conflicts
}

/// Kafka refuses 0 for a broker, and accepts it for a topic. Source: Kafka `KafkaConfig.validateValues`.
fn no_retention(values: Values<'_>) -> Option<Conflict> {
    let name = "retention.ms";
    let is_none = values.number(name)? == 0;
    is_none.then(|| values.conflict(name, "would delete every record; for no limit, set -1"))
}

fn is_remote_storage_enabled(layers: &Layers) -> bool {
    Values::of_broker(layers).read("remote.log.storage.system.enable") == Some(true)
}

/// True if more is to be kept locally than everywhere.
fn is_exceeded(values: Values<'_>, total: &str, local: &str) -> bool {
    match (values.number(total), values.number(local)) {
        (Some(total), Some(local)) => total >= 0 && local != SAME && (local < 0 || local > total),
        _ => false,
    }
}

/// The contradictions between the settings of a topic with these configs, in Kafka's words.
pub(crate) fn topic_conflicts(layers: &Layers, configs: &BTreeMap<String, String>) -> Vec<String> {
    let values = Values::of_topic(layers, configs);
    let mut conflicts: Vec<String> =
        compaction_lags(values).into_iter().chain(stream_conflict(values, configs)).collect();
    conflicts.extend(compacted_queue(values));
    conflicts.extend(payload_without_schema(values));
    if values.read("remote.storage.enable") == Some(true) {
        conflicts.extend(remote_storage(values, is_remote_storage_enabled(layers)));
        conflicts.extend(RETENTIONS.iter().filter_map(|(total, local)| local_retention(values, total, local)));
        // Any lag was accepted while no cluster could enable tiering.
        if Values::of_broker(layers).read("tiering.enable") == Some(true) {
            conflicts.extend(RETENTIONS.iter().find_map(|(total, local)| copy_lag(values, total, local)));
        }
    }
    conflicts
}

/// Every replica compacts by itself, and only the leader knows which jobs are finished, so compaction cannot wait.
fn compacted_queue(values: Values<'_>) -> Vec<String> {
    let policy: Vec<String> = values.read("cleanup.policy").unwrap_or_default();
    let is_compacted = policy.iter().any(|name| name == "compact");
    let losses = [
        ("retention.until.finished", "unfinished jobs"),
        ("queue.headers", "delayed and unique jobs"),
        ("errors.deadletterqueue.group.enable", "dead letters"),
    ];
    let conflict =
        |(name, lost)| format!("{name}=true cannot be combined with cleanup.policy=compact, which would remove {lost}");
    losses.into_iter().filter(|(name, _)| is_compacted && values.read(name) == Some(true)).map(conflict).collect()
}

/// The setting would check nothing, and its user would believe otherwise.
fn payload_without_schema(values: Values<'_>) -> Option<String> {
    let parts = ["confluent.key.schema.validation", "confluent.value.schema.validation"];
    let is_idle = parts.iter().all(|name| values.read(name) == Some(false));
    (is_idle && values.read("schema.payload.validation")?)
        .then(|| format!("schema.payload.validation=true needs {}=true or {}=true", parts[0], parts[1]))
}

fn compaction_lags(values: Values<'_>) -> Option<String> {
    let (least, most) = (values.number("min.compaction.lag.ms")?, values.number("max.compaction.lag.ms")?);
    (least > most).then(|| {
        format!("conflict topic config setting min.compaction.lag.ms ({least}) > max.compaction.lag.ms ({most})")
    })
}

fn remote_storage(values: Values<'_>, is_enabled: bool) -> Option<String> {
    if !is_enabled {
        return Some(
            "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage."
                .to_owned(),
        );
    }
    let policy: Vec<String> = values.read("cleanup.policy")?;
    policy.iter().any(|name| name == "compact").then(|| {
        "Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list."
            .to_owned()
    })
}

fn local_retention(values: Values<'_>, total_name: &str, local_name: &str) -> Option<String> {
    let (total, local) = (values.number(total_name)?, values.number(local_name)?);
    if is_exceeded(values, total_name, local_name) {
        let allowed = match local {
            -1 => format!("Value must not be -1 as {total_name} value is set as {total}."),
            _ => format!("Value must not be more than {total_name} property value: {total}"),
        };
        return Some(format!("Invalid value {local} for configuration {local_name}: {allowed}"));
    }
    let is_copied = values.read("remote.log.copy.disable") == Some(false);
    (!is_copied && local != SAME && local != total).then(|| {
        format!(
            "When `remote.log.copy.disable` is set to true, the `{local_name}` and `{total_name}` must be set to the identical value because \
             there will be no more logs copied to the remote storage."
        )
    })
}

fn copy_lag(values: Values<'_>, total_name: &str, local_name: &str) -> Option<String> {
    let name = total_name.replace("retention", "remote.copy.lag");
    let local = values.number(local_name).filter(|local| *local != SAME).or_else(|| values.number(total_name))?;
    let lag = values.number(&name).filter(|lag| local >= 0 && *lag > local)?;
    Some(format!(
        "Invalid value {lag} for configuration {name}: Value must not exceed {local_name} (effective value: {local})"
    ))
}
