//! Rules about a node's identity, connections and logs. Source, unless another is named: Kafka
//! `KafkaConfig.validateValues`.

use super::values::{Conflict, Values};
use crate::layers::Layers;

pub(super) fn conflicts(values: Values<'_>) -> Vec<Conflict> {
    let conflicts =
        [two_ids(values), request_budget(values), address_without_connections(values), compaction_lags(values)];
    conflicts.into_iter().flatten().collect()
}

/// A static value of a setting that only the metadata can hold would be ignored. Kafka has no such settings.
pub(super) fn dynamic_only(layers: &Layers) -> impl Iterator<Item = Conflict> {
    let configured = layers.statics.keys().filter_map(|name| layers.table.broker(name));
    configured.filter(|setting| setting.is_dynamic_only).map(|setting| {
        let fault = "is only a dynamic config: remove it here, and set it with `ottla config alter --cluster`";
        Values::of_broker(layers).conflict(setting.name, fault)
    })
}

fn two_ids(values: Values<'_>) -> Option<Conflict> {
    values.configured("node.id").and(values.configured("broker.id"))?;
    let is_conflict = values.number("node.id")? != values.number("broker.id")?;
    is_conflict.then(|| {
        let fault = "are one setting under two names: set one, or both alike";
        values.conflict("node.id", format!("and {} {fault}", values.mention("broker.id")))
    })
}

fn request_budget(values: Values<'_>) -> Option<Conflict> {
    let (budget, largest) = ("queued.max.request.bytes", "socket.request.max.bytes");
    // The default grows with the largest request, and 0 and -1 are no bound.
    values.configured(budget).filter(|_| values.number(budget) > Some(0))?;
    let conflict = values.exceeding(largest, budget)?;
    Some(conflict.with_hint(&format!("lower that too, or leave {budget} out")))
}

fn address_without_connections(values: Values<'_>) -> Option<Conflict> {
    let name = "max.connections.per.ip";
    let has_exceptions = !values.read::<String>("max.connections.per.ip.overrides")?.is_empty();
    let is_closed = values.number(name)? == 0 && !has_exceptions;
    is_closed.then(|| values.conflict(name, "lets no client connect: for no limit, leave it out"))
}

/// No topic could be created.
fn compaction_lags(values: Values<'_>) -> Option<Conflict> {
    values.exceeding("log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms")
}
