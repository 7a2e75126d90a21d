//! Metrics of groups: their number by state, and their lag.

use ottla_http::monitoring::{Exposition, Kind};
use ottla_protocol::report::{GroupReport, Lag};

use super::cap::Cap;
use crate::admin::NodeView;

/// Kafka's names of a group's states.
const STATES: [&str; 8] =
    ["Empty", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling", "NotReady", "Stable", "Dead"];

/// A family by group and topic: its name, its help text, and the function that reads its value, if there is one.
type LagFamily = (&'static str, &'static str, fn(&Lag) -> Option<String>);

const LAG: [LagFamily; 5] = [
    (
        "ottla_group_lag_records",
        "Consumer lag: offsets between a group's committed offsets and the high watermarks, summed by topic.",
        |lag| lag.known_records().map(|records| records.to_string()),
    ),
    ("ottla_group_lag_seconds", "Age of the oldest record that a group has not committed.", |lag| {
        lag.known_age_ms().map(seconds)
    }),
    (
        "ottla_group_processing_latency_seconds",
        "Time from a record's timestamp to the commit that covered it, in the slowest partition with a recent commit.",
        |lag| lag.processing_ms.map(seconds),
    ),
    (
        "ottla_group_retention_used_ratio",
        "Share of retention.ms or retention.bytes that a group's unread records take. From 1 on, retention may delete them.",
        |lag| lag.retention_used.map(|used| used.to_string()),
    ),
    ("ottla_group_lost_records", "Records that were deleted before a group read them.", |lag| {
        Some(lag.lost_records.to_string())
    }),
];

pub(super) fn write(text: &mut Exposition, cap: &mut Cap, node: &NodeView, groups: &[GroupReport]) {
    let states = node.server.coordinators.group_states();
    let mut family = text.family("ottla_groups", Kind::Gauge, "Groups that this node coordinates, by state.");
    for state in STATES {
        family.sample(&[("state", state)], states.iter().filter(|found| **found == state).count());
    }
    write_lags(text, cap, groups);
}

fn write_lags(text: &mut Exposition, cap: &mut Cap, groups: &[GroupReport]) {
    let all = groups.iter().flat_map(|group| group.topics.iter().map(move |topic| (group, topic)));
    // A lag of which no part is known is not 0.
    let mut lags = Vec::from_iter(all.filter(|(_, topic)| topic.lag != Lag::UNKNOWN));
    cap.keep_worst("group", &mut lags, |(_, topic)| signals(&topic.lag));

    for (name, help, value) in LAG {
        let mut family = text.family(name, Kind::Gauge, help);
        for (group, topic) in &lags {
            value(&topic.lag).map(|value| family.sample(&[("group", &group.group), ("topic", &topic.topic)], value));
        }
    }
}

fn signals(lag: &Lag) -> [f64; 5] {
    let [age_ms, processing_ms] = [lag.age_ms, lag.processing_ms].map(|ms| ms.unwrap_or(0) as f64);
    [lag.records as f64, age_ms, processing_ms, lag.retention_used.unwrap_or(0.0).into(), lag.lost_records as f64]
}

fn seconds(ms: i64) -> String {
    (ms as f64 / 1000.0).to_string()
}

#[cfg(test)]
mod tests {
    use ottla_protocol::report::TopicLag;

    use super::*;

    #[test]
    fn what_is_unknown_has_no_series() {
        let topic = |topic: &str, lag| TopicLag { topic: topic.to_owned(), lag, partitions: Vec::new() };
        let known = topic("a", Lag { records: 10, age_ms: Some(1500), ..Lag::default() });
        let topics = vec![known, topic("b", Lag::UNKNOWN)];
        let mut text = Exposition::default();
        write_lags(
            &mut text,
            &mut Cap::default(),
            &[GroupReport { group: "g".to_owned(), topics, ..GroupReport::default() }],
        );
        let expected = [
            r#"ottla_group_lag_records{group="g",topic="a"} 10"#,
            r#"ottla_group_lag_seconds{group="g",topic="a"} 1.5"#,
            r#"ottla_group_lost_records{group="g",topic="a"} 0"#,
        ];
        assert_eq!(Vec::from_iter(text.finish().lines().filter(|line| !line.starts_with('#'))), expected);
    }
}
