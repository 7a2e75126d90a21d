//! A node's metrics in Prometheus' text format, with one file for each subject.
//!
//! The names are an interface: dashboards and alerts use them. Each begins with `ottla_`, or with `process_` if Prometheus' own clients
//! have the same metric. Nothing is counted here; each value is read from the part of the node that counts it.
//! A scrape takes no lock that a disk can hold up.

mod audit;
mod backup;
mod cap;
mod clients;
mod compaction;
mod deletion;
mod groups;
mod mirrors;
mod network;
mod partitions;
mod process;
mod queues;
mod quotas;
mod redis;
mod registry;
mod replication;
mod sasl;
mod tls;
mod transactions;

use std::time::Duration;

use hyper::header::HeaderValue;
use ottla_http::monitoring::{Exposition, Kind};

use self::cap::Cap;
use super::NodeView;

/// The content type of the text from [`render`].
pub(super) const CONTENT_TYPE: HeaderValue = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");

/// The time that a scrape waits for the lag of groups, which needs disks and other brokers. After it, the last measurement is used.
const LAG_TIME_MAX: Duration = Duration::from_secs(1);

/// The text of `/metrics`.
pub(super) async fn render(node: &NodeView) -> String {
    let (lags, redis_groups) = tokio::join!(
        ottla_broker::lags_within(&node.server.reports, LAG_TIME_MAX),
        ottla_broker::redis_groups_within(&node.server.reports, LAG_TIME_MAX)
    );
    let mut text = Exposition::default();
    let mut cap = Cap::default();
    let (node_id, version) = (node.context.node_id.to_string(), env!("CARGO_PKG_VERSION"));
    let info = [("version", version), ("node_id", &node_id), ("cluster_id", &node.cluster_id)];
    text.family("ottla_info", Kind::Gauge, "Version, node id and cluster id of the node. Always 1.").sample(&info, 1);
    network::write(&mut text, node);
    sasl::write(&mut text, &node.security.sasl);
    tls::write(&mut text, &node.security);
    partitions::write(&mut text, &mut cap, node);
    compaction::write(&mut text, &node.cleaner);
    deletion::write(&mut text, &node.context.live_settings, &node.server.image());
    replication::write(&mut text, node);
    groups::write(&mut text, &mut cap, node, &lags.groups);
    queues::write(&mut text, &mut cap, node.server.queues.statuses(), node.context.environment.clock.wall());
    queues::write_dead_jobs(&mut text, &mut cap, &lags.dead_jobs);
    redis::write(&mut text, &node.redis.counts);
    redis::write_groups(&mut text, &mut cap, &redis_groups.items);
    transactions::write(&mut text, node.server.transactions.metrics());
    registry::write(&mut text, node.server.registry.usage());
    if let Some(metrics) = node.backup.as_ref().and_then(|backup| backup.metrics()) {
        backup::write(&mut text, &metrics);
    }
    mirrors::write(&mut text, &mut cap, &node.mirrors.as_ref().map(|mirrors| mirrors.metrics()).unwrap_or_default());
    quotas::write(&mut text, &mut cap, node);
    audit::write(&mut text, node);
    clients::write(&mut text, node);
    process::write(&mut text, node.context.environment.open_files_max);
    cap.write(&mut text);
    text.finish()
}
