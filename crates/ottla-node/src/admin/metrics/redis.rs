//! Metrics of the listeners for Redis clients.

use std::sync::atomic::Ordering::Relaxed;

use ottla_resp::Counts;

use super::exposition::Exposition;

pub(super) fn write(text: &mut Exposition, Counts { connections, blocked, held_bytes, commands, errors }: &Counts) {
    text.gauge("ottla_redis_connections", "Open connections of Redis clients.", connections.load(Relaxed));
    let help = "Redis clients that wait in XREAD or XREADGROUP with BLOCK.";
    text.gauge("ottla_redis_blocked_clients", help, blocked.load(Relaxed));
    let help = "Memory held by commands of Redis clients that are being received, queued or run.";
    text.gauge("ottla_redis_command_memory_held_bytes", help, held_bytes.load(Relaxed));
    text.counter("ottla_redis_commands_total", "Commands received from Redis clients.", commands.load(Relaxed));
    text.counter("ottla_redis_errors_total", "Error replies to Redis clients.", errors.load(Relaxed));
}
