//! Metrics of connections, the memory of requests, and the time that requests take.

use ottla_http::monitoring::{Exposition, Kind};
use ottla_net::AcceptorCounts;

use crate::admin::NodeView;

pub(super) fn write(text: &mut Exposition, node: &NodeView) {
    let counts = node.listeners.acceptor.counts();
    write_connections(text, &counts);
    let (limit, available) = (node.listeners.memory.total(), node.listeners.memory.available());
    text.gauge(
        "ottla_request_memory_held_bytes",
        "Memory held by requests that are being received or processed.",
        limit.saturating_sub(available),
    );
    text.gauge("ottla_request_memory_limit_bytes", "Limit on request memory: queued.max.request.bytes.", limit);
    text.gauge(
        "ottla_response_memory_held_bytes",
        "Memory held by unsent responses, excluding records in the page cache.",
        counts.held_reply_bytes,
    );
    text.gauge("ottla_response_memory_limit_bytes", "Limit on response memory.", counts.held_reply_bytes_max);
    let member_memory = node.server.coordinators.member_memory();
    text.gauge(
        "ottla_member_memory_held_bytes",
        "Memory held by group member metadata: names, subscriptions and assignments.",
        member_memory.held_bytes(),
    );
    text.gauge("ottla_member_memory_limit_bytes", "Limit on group member metadata.", member_memory.bytes_max());
    let help = "Time from the start of a request's processing to its response, including waits for acks, min.bytes of a Fetch or a \
         rebalance.";
    let mut family = text.family("ottla_request_duration_seconds", Kind::Histogram, help);
    for (api, durations) in node.server.request_metrics.times.by_api() {
        family.durations(&[("api", &api)], &durations);
    }
    let help = "Errors in responses to producers and consumers, by API and Kafka error name: one for each failed partition, topic or \
         group.";
    let mut family = text.family("ottla_request_errors_total", Kind::Counter, help);
    for (api, error, count) in node.server.request_metrics.errors.by_api() {
        family.sample(&[("api", api), ("error", error)], count);
    }
}

fn write_connections(text: &mut Exposition, counts: &AcceptorCounts) {
    text.counter("ottla_network_received_bytes_total", "Bytes received from clients.", counts.received_bytes);
    text.counter("ottla_network_sent_bytes_total", "Bytes sent to clients.", counts.sent_bytes);
    text.gauge("ottla_connections", "Open client connections.", counts.open);
    text.counter("ottla_connections_accepted_total", "Accepted connections.", counts.accepted);
    text.counter(
        "ottla_connections_refused_total",
        "Connections rejected because of max.connections or max.connections.per.ip.",
        counts.refused,
    );
    let help = "Closed connections, by cause: closed by the client; a rejected request; node shutdown; idle for \
         connections.max.idle.ms; a large request that timed out; unread responses under memory pressure; an invalid or oversized \
         frame; a network error.";
    let mut family = text.family("ottla_connections_ended_total", Kind::Counter, help);
    for (cause, ended) in counts.ended {
        family.sample(&[("cause", cause)], ended);
    }
    text.counter(
        "ottla_accept_pauses_total",
        "Times that a listener paused accepting connections, usually for lack of file descriptors.",
        counts.pauses,
    );
}
