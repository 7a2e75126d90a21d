//! Metrics of the queues that this node leads.
//!
//! Each partition has its own series, because its counts begin again with each leader: a sum over partitions would drop in part, which
//! Prometheus takes for a restart from 0.

use std::time::Duration;

use ottla_base::{DurationCounts, Timestamp, TopicPartition};
use ottla_http::monitoring::{Exposition, Kind};
use ottla_protocol::queue::{QueueStatus, QueueTotals};

use super::cap::Cap;

/// The values of the label `attempt`.
const ATTEMPTS: [&str; 10] = ["1", "2", "3", "4", "5", "6", "7", "8", "9", "10+"];

/// The values of a family for one queue, each with the value of the family's own label.
type Samples = Vec<(&'static str, u64)>;

/// A family with one more label than the queue's: its name, kind, label, help text, and the function that reads its samples.
type SplitFamily = (&'static str, Kind, &'static str, &'static str, fn(&QueueStatus) -> Samples);

const SPLIT: [SplitFamily; 4] = [
    ("ottla_queue_jobs", Kind::Gauge, "state", "Unfinished jobs, by state.", |it| {
        vec![
            ("waiting", it.waiting),
            ("active", it.active),
            ("retrying", it.retrying),
            ("delayed", it.delayed),
            ("dying", it.dying),
        ]
    }),
    ("ottla_queue_attempts_total", Kind::Counter, "result", "Deliveries that have ended, by result.", |it| {
        let QueueTotals { accepted, released, rejected, expired, .. } = it.totals;
        vec![("accepted", accepted), ("released", released), ("rejected", rejected), ("expired", expired)]
    }),
    (
        "ottla_queue_accepted_jobs_total",
        Kind::Counter,
        "attempt",
        "Accepted jobs, by the attempt that succeeded.",
        |it| by_attempt(&it.totals.attempts),
    ),
    (
        "ottla_queue_failed_jobs_total",
        Kind::Counter,
        "fate",
        "Jobs that ended without being accepted: written to the dead-letter topic, archived without one, or deleted from the log.",
        |it| {
            let QueueTotals { dead_lettered, archived, lost, .. } = it.totals;
            vec![("dead_lettered", dead_lettered), ("archived", archived), ("lost", lost)]
        },
    ),
];

pub(super) fn write(
    text: &mut Exposition,
    cap: &mut Cap,
    mut queues: Vec<(String, TopicPartition, QueueStatus)>,
    now: Timestamp,
) {
    text.gauge(
        "ottla_queues",
        "Queues that this node leads and has loaded: one for each group and partition.",
        queues.len(),
    );
    queues.sort_unstable_by(|one, other| (&one.0, &one.1).cmp(&(&other.0, &other.1)));
    cap.keep_worst("queue", &mut queues, |(_, _, status)| signals(status, now));
    let partitions = Vec::from_iter(queues.iter().map(|(_, name, _)| name.partition.to_string()));
    let queues = Vec::from_iter(queues.iter().zip(&partitions).map(|((group, name, status), partition)| {
        ([("group", group.as_str()), ("topic", name.topic.as_str()), ("partition", partition.as_str())], status)
    }));

    for (name, kind, label, help, samples) in SPLIT {
        let mut family = text.family(name, kind, help);
        for (labels, status) in &queues {
            for (class, value) in samples(status) {
                family.sample(&[&labels[..], &[(label, class)]].concat(), value);
            }
        }
    }
    let mut family = text.family("ottla_queue_deliveries_total", Kind::Counter, "Deliveries of jobs.");
    for (labels, status) in &queues {
        family.sample(labels, status.totals.delivered);
    }
    let help = "Jobs that were skipped, because they repeat a unique id.";
    let mut family = text.family("ottla_queue_duplicate_jobs_total", Kind::Counter, help);
    for (labels, status) in &queues {
        family.sample(labels, status.totals.duplicates);
    }
    let help = "Age of the oldest waiting job, from its timestamp or its due time; 0 if none waits.";
    let mut family = text.family("ottla_queue_oldest_waiting_seconds", Kind::Gauge, help);
    for (labels, status) in &queues {
        family.sample(labels, status.waiting_ms(now) as f64 / 1000.0);
    }
    let help = "Time from the timestamp or the due time of a job that was accepted recently, until then.";
    let mut family = text.family("ottla_queue_processing_latency_seconds", Kind::Gauge, help);
    for (labels, status) in &queues {
        status.latency_ms(now).map(|ms| family.sample(labels, ms as f64 / 1000.0));
    }
    let help = "Schedules whose last tick got no job, or stood for several.";
    let mut family = text.family("ottla_queue_skipping_schedules", Kind::Gauge, help);
    for (labels, status) in &queues {
        family.sample(labels, status.skipping_schedules);
    }
    let help = "Time from a job's last delivery until it was accepted.";
    let mut family = text.family("ottla_queue_processing_duration_seconds", Kind::Histogram, help);
    for (labels, status) in &queues {
        family.durations(labels, &processing(&status.totals));
    }
}

pub(super) fn write_dead_jobs(text: &mut Exposition, cap: &mut Cap, groups: &[(String, u64)]) {
    let mut groups = Vec::from_iter(groups);
    cap.keep_worst("dead_jobs", &mut groups, |(_, count)| [*count as f64]);

    let help = "Dead jobs that were neither redriven nor removed.";
    let mut family = text.family("ottla_queue_dead_jobs", Kind::Gauge, help);
    for (group, count) in groups {
        family.sample(&[("group", group)], count);
    }
}

fn signals(status: &QueueStatus, now: Timestamp) -> [f64; 7] {
    let QueueTotals { released, expired, dead_lettered, archived, lost, .. } = status.totals;
    let [waiting_ms, latency_ms] = [status.waiting_ms(now), status.latency_ms(now).unwrap_or(0)].map(i64::unsigned_abs);
    [
        waiting_ms,
        latency_ms,
        released + expired,
        status.dying,
        dead_lettered + archived,
        lost,
        status.skipping_schedules,
    ]
    .map(|it| it as f64)
}

/// Always has the first attempt, so that a rate begins at 0.
fn by_attempt(attempts: &[u64]) -> Samples {
    let (single, later) = attempts.split_at(attempts.len().min(ATTEMPTS.len() - 1));
    let counts = single.iter().copied().chain((single.is_empty() || !later.is_empty()).then(|| later.iter().sum()));
    ATTEMPTS.into_iter().zip(counts).collect()
}

fn processing(totals: &QueueTotals) -> DurationCounts {
    DurationCounts {
        counts: std::array::from_fn(|bucket| totals.processing.get(bucket).copied().unwrap_or(0)),
        sum: Duration::from_micros(totals.processing_micros),
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::{PartitionIndex, TopicName};

    use super::super::cap::SERIES_MAX;
    use super::*;

    fn written(count: i32, status: &QueueStatus) -> String {
        let name =
            |partition| TopicPartition { topic: TopicName::new("t").unwrap(), partition: PartitionIndex(partition) };
        let queues = (0..count).rev().map(|partition| ("g".to_owned(), name(partition), status.clone()));
        let mut text = Exposition::default();
        write(&mut text, &mut Cap::default(), queues.collect(), Timestamp(10_000));
        text.finish()
    }

    #[test]
    fn a_queue_has_its_states_age_attempts_and_latency() {
        let totals = QueueTotals {
            lost: 4,
            attempts: (1..=11).collect(),
            processing: vec![0, 2],
            processing_micros: 150,
            ..QueueTotals::default()
        };
        let status =
            QueueStatus { delayed: 3, oldest_waiting: Some(Timestamp(8500)), totals, ..QueueStatus::default() };
        let text = written(1, &status).replace(r#"group="g",topic="t",partition="0""#, "…");
        for line in [
            r#"ottla_queue_jobs{…,state="delayed"} 3"#,
            r#"ottla_queue_oldest_waiting_seconds{…} 1.5"#,
            r#"ottla_queue_failed_jobs_total{…,fate="lost"} 4"#,
            r#"ottla_queue_accepted_jobs_total{…,attempt="9"} 9"#,
            r#"ottla_queue_accepted_jobs_total{…,attempt="10+"} 21"#,
            r#"ottla_queue_processing_duration_seconds_bucket{…,le="0.0001"} 2"#,
            r#"ottla_queue_processing_duration_seconds_sum{…} 0.00015"#,
        ] {
            assert!(text.lines().any(|written| written == line), "{line} in\n{text}");
        }
        assert_eq!([by_attempt(&[]), by_attempt(&[5, 1])], [vec![("1", 0)], vec![("1", 5), ("2", 1)]]);
    }

    #[test]
    fn of_idle_queues_only_the_first_have_series() {
        let text = written(SERIES_MAX as i32 + 1, &QueueStatus::default());
        assert!(text.contains("\nottla_queues 1001\n"));
        assert!(text.contains(r#"partition="999""#) && !text.contains(r#"partition="1000""#));
    }
}
