//! Metrics of mirrors, which exist only while the cluster has one. A partition counts on its leader.

use ottla_http::monitoring::{Exposition, Kind};
use ottla_mirror::{MirrorMetrics, TopicMetrics};

use super::cap::Cap;

pub(super) fn write(text: &mut Exposition, cap: &mut Cap, mirrors: &[MirrorMetrics]) {
    if mirrors.is_empty() {
        return;
    }
    let mut topics = Vec::new();
    for mirror in mirrors {
        topics.extend(mirror.topics.iter().map(|topic| (mirror.name.as_str(), topic)));
    }
    cap.keep_worst("mirrored_topic", &mut topics, |(_, it)| [it.is_in_trouble().into(), it.lag_ms.unwrap_or(0) as f64]);
    write_lags(text, &topics);
    let mut family =
        text.family("ottla_mirror_partitions", Kind::Gauge, "Mirrored partitions on this leader, by state.");
    for &(mirror, topic) in &topics {
        for (&state, count) in &topic.partitions {
            family.sample(&[("mirror", mirror), ("topic", &topic.name), ("state", state)], count);
        }
    }
    let mut family = text.family("ottla_mirror_problems", Kind::Gauge, "Problems of a mirror on this broker, by kind.");
    for mirror in mirrors {
        for (kind, count) in &mirror.problems {
            family.sample(&[("mirror", &mirror.name), ("kind", kind)], count);
        }
    }
}

fn write_lags(text: &mut Exposition, topics: &[(&str, &TopicMetrics)]) {
    let mut gauge = |name, help, value: fn(&TopicMetrics) -> Option<f64>| {
        let mut family = text.family(name, Kind::Gauge, help);
        for &(mirror, topic) in topics {
            if let Some(value) = value(topic) {
                family.sample(&[("mirror", mirror), ("topic", &topic.name)], value);
            }
        }
    };
    gauge("ottla_mirror_lag_records", "Offsets that the source has and the mirror lacks. Absent if unknown.", |it| {
        it.lag.map(|lag| lag as f64)
    });
    gauge("ottla_mirror_lag_seconds", "Age of the oldest record that may not be copied. Absent if unknown.", |it| {
        it.lag_ms.map(|ms| ms as f64 / 1000.0)
    });
}
