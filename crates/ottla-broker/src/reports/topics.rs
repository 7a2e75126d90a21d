//! The sizes and rates of the topics that have a replica on this broker.

use std::sync::Arc;

use ottla_metadata::AclOperation;
use ottla_protocol::report::{Selection, TopicReport};
use ottla_replica::{Partition, Traffic};
use ottla_security::acl::{Resource, Rights};

use super::Reports;

/// The selected topics that a client with `rights` may describe, sorted by name.
pub(super) fn report(reports: &Reports, rights: &Rights, selection: &Selection) -> Vec<TopicReport> {
    let replicas = reports.partitions.replicas().all();
    let now = reports.clock.now();
    let baseline = reports.history.lock().baseline();
    let report = |replicas: &[Arc<Partition>]| {
        let topic = &replicas[0].topic_partition().topic;
        if !selection.contains(topic.as_str())
            || !rights.allows(AclOperation::Describe, Resource::topic(topic.as_str()))
        {
            return None;
        }
        let rates = baseline.rates_of(topic, traffic(replicas), now);
        let is_compacted = replicas[0].config().rules.is_compacted;
        let mut report = TopicReport { topic: topic.to_string(), rates, is_compacted, ..TopicReport::default() };
        for led in replicas.iter().filter(|replica| replica.leader_epoch().is_ok()) {
            let bytes = led.log().size_in_bytes();
            report.bytes += bytes;
            report.records += (led.high_watermark().0 - led.log_start_offset().0).max(0);
            report
                .partitions
                .extend((*selection != Selection::All).then_some((led.topic_partition().partition.0, bytes)));
        }
        Some(report)
    };
    by_topic(&replicas).filter_map(report).collect()
}

/// Splits the sorted `replicas` into those of each topic.
pub(super) fn by_topic(replicas: &[Arc<Partition>]) -> impl Iterator<Item = &[Arc<Partition>]> {
    replicas.chunk_by(|one, other| one.topic_partition().topic == other.topic_partition().topic)
}

pub(super) fn traffic(replicas: &[Arc<Partition>]) -> Traffic {
    let mut traffic = Traffic::default();
    replicas.iter().for_each(|replica| traffic += replica.traffic());
    traffic
}
