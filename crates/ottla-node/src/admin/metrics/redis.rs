//! Metrics of the listeners for Redis clients, and of the groups of streams.

use std::sync::atomic::Ordering::Relaxed;

use ottla_http::monitoring::{Exposition, Kind};
use ottla_protocol::report::RedisGroupReport;
use ottla_resp::Counts;

use super::cap::Cap;

/// A family by group: its name, its help text, and the function that reads its value, if there is one.
type GroupFamily = (&'static str, &'static str, fn(&RedisGroupReport) -> Option<f64>);

const OF_GROUP: [GroupFamily; 6] = [
    ("ottla_redis_group_lag_entries", "Entries that a Redis group has not been delivered yet.", |it| {
        Some(it.lag? as f64)
    }),
    ("ottla_redis_group_pending_entries", "Entries that a Redis group has not acknowledged yet.", |it| {
        Some(it.pending? as f64)
    }),
    ("ottla_redis_group_lag_seconds", "Age of the oldest entry that is undelivered or pending.", |it| {
        Some(it.age_ms? as f64 / 1000.0)
    }),
    ("ottla_redis_group_processing_latency_seconds", "Time from XADD to a recent XACK.", |it| {
        Some(it.latency_ms? as f64 / 1000.0)
    }),
    ("ottla_redis_group_redelivered_entries", "Oldest pending entries that were delivered again.", |it| {
        Some(it.redelivered? as f64)
    }),
    ("ottla_redis_group_deliveries_max", "Highest delivery count of the oldest pending entries.", |it| {
        Some(it.deliveries_max? as f64)
    }),
];

pub(super) fn write(text: &mut Exposition, Counts { connections, blocked, held_bytes, commands, errors }: &Counts) {
    text.gauge("ottla_redis_connections", "Open connections of Redis clients.", connections.load(Relaxed));
    let help = "Redis clients that wait in XREAD or XREADGROUP with BLOCK.";
    text.gauge("ottla_redis_blocked_clients", help, blocked.load(Relaxed));
    let help = "Memory held by commands of Redis clients that are being received, queued or run.";
    text.gauge("ottla_redis_command_memory_held_bytes", help, held_bytes.load(Relaxed));
    text.counter("ottla_redis_commands_total", "Commands received from Redis clients.", commands.load(Relaxed));
    text.counter("ottla_redis_errors_total", "Error replies to Redis clients.", errors.load(Relaxed));
}

pub(super) fn write_groups(text: &mut Exposition, cap: &mut Cap, groups: &[RedisGroupReport]) {
    let mut groups = Vec::from_iter(groups);
    cap.keep_worst("redis_group", &mut groups, |group| OF_GROUP.map(|(.., value)| value(group).unwrap_or(0.0)));

    for (name, help, value) in OF_GROUP {
        let mut family = text.family(name, Kind::Gauge, help);
        for group in &groups {
            let Some(value) = value(group) else { continue };
            let partition = group.partition.to_string();
            family.sample(&[("group", &group.group), ("topic", &group.topic), ("partition", &partition)], value);
        }
    }
}
