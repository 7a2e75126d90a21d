//! Metrics of the listeners for Redis clients, and of the groups of streams.

use std::sync::atomic::Ordering::Relaxed;

use ottla_http::monitoring::{Exposition, Kind};
use ottla_protocol::report::RedisGroupReport;
use ottla_resp::Counts;

use super::SERIES_MAX;

pub(super) fn write(text: &mut Exposition, Counts { connections, blocked, held_bytes, commands, errors }: &Counts) {
    text.gauge("ottla_redis_connections", "Open connections of Redis clients.", connections.load(Relaxed));
    let help = "Redis clients that wait in XREAD or XREADGROUP with BLOCK.";
    text.gauge("ottla_redis_blocked_clients", help, blocked.load(Relaxed));
    let help = "Memory held by commands of Redis clients that are being received, queued or run.";
    text.gauge("ottla_redis_command_memory_held_bytes", help, held_bytes.load(Relaxed));
    text.counter("ottla_redis_commands_total", "Commands received from Redis clients.", commands.load(Relaxed));
    text.counter("ottla_redis_errors_total", "Error replies to Redis clients.", errors.load(Relaxed));
}

pub(super) fn write_groups(text: &mut Exposition, groups: &[RedisGroupReport]) {
    let mut write = |name, help: &str, value: fn(&RedisGroupReport) -> Option<i64>| {
        let mut family = text.family(name, Kind::Gauge, &format!("{help} For the first {SERIES_MAX} groups by name."));
        for group in groups.iter().take(SERIES_MAX) {
            let Some(value) = value(group) else { continue };
            let partition = group.partition.to_string();
            family.sample(&[("group", &group.group), ("topic", &group.topic), ("partition", &partition)], value);
        }
    };
    write("ottla_redis_group_lag_entries", "Entries that a Redis group has not been delivered yet.", |it| it.lag);
    write("ottla_redis_group_pending_entries", "Entries that a Redis group has not acknowledged yet.", |it| it.pending);
}
