//! Describes each problem of a cluster, with its remedy.

use super::{counted, first_few, list, size, with_causes};
use crate::TopicPartition;
use crate::cluster::{Broker, ClockSkew, DiskUsage, Problem, TopicSize};

/// One line: the problem, a colon, and the remedy.
pub fn describe(problem: Problem) -> String {
    match problem {
        Problem::NoActiveController(error) => format!(
            "there is no active controller, so metadata cannot change: a majority of the voters must be running and able to reach each \
             other ({})",
            with_causes(&error)
        ),
        Problem::UnreachableVoter(id) => format!(
            "controller {id} is unreachable: start it or, if it is permanently lost, remove it from the voters with `ottla quorum remove \
             {id}`"
        ),
        Problem::FencedBroker(Broker { id, host, port, .. }) => {
            format!(
                "broker {id} ({host}:{port}) is fenced: start it or, if it is permanently lost, run `ottla broker unregister {id}`"
            )
        }
        Problem::UnreachableBroker(Broker { id, host, port, .. }) => {
            format!(
                "broker {id} ({host}:{port}) is unreachable from this host: start it, or check its advertised.listeners"
            )
        }
        Problem::OfflinePartitions { partitions, running, down } => {
            format!("{} offline, without a leader: {}", subject(&partitions), offline_remedy(&running, &down))
        }
        Problem::UnderReplicatedPartitions { partitions, brokers } => format!(
            "{} under-replicated: check that these brokers are running and have free disk space: {}; replicas rejoin the ISR once they \
             have caught up",
            subject(&partitions),
            list(&brokers)
        ),
        Problem::ClockSkew(ClockSkew { ahead, behind, skew }) => {
            format!(
                "the clock of broker {ahead} is {:.1} s ahead of broker {behind}: synchronize them with NTP",
                skew.as_secs_f64()
            )
        }
        Problem::Misconfiguration { brokers, warning } => {
            format!("on {} {}, {warning}", if brokers.len() == 1 { "broker" } else { "brokers" }, list(&brokers))
        }
        Problem::OfflineLogDir(DiskUsage { broker, path, .. }) => format!(
            "log directory {} on broker {broker} is offline: check the broker's log, repair the disk and restart the broker",
            path.display()
        ),
        Problem::FullLogDir(disk) => full_log_dir(&disk),
    }
}

/// The start of a sentence: `2 partitions (t-0, t-1) are`.
fn subject(partitions: &[TopicPartition]) -> String {
    let verb = if partitions.len() == 1 { "is" } else { "are" };
    format!("{} ({}) {verb}", counted(partitions.len(), "partition", "partitions"), first_few(partitions))
}

fn offline_remedy(running: &[i32], down: &[i32]) -> String {
    if down.is_empty() {
        return format!("all brokers with replicas are running ({}), so check their logs", list(running));
    }
    format!(
        "start the brokers with replicas ({}); if they are permanently lost, run `ottla broker unregister` for each, and as a last resort \
         `ottla partition elect-leader TOPIC --unclean`",
        list(down)
    )
}

fn full_log_dir(disk: &DiskUsage) -> String {
    let largest = disk.largest_topics.iter().map(|TopicSize { topic, bytes }| format!("{topic} {}", size(*bytes)));
    let remedy = match disk.topic_bytes {
        0 => "no topic uses the disk space, so remove other files".to_owned(),
        bytes => format!(
            "topics use {} ({}); shorten their retention, or run `ottla topic delete-records`",
            size(bytes),
            largest.collect::<Vec<_>>().join(", ")
        ),
    };
    let (free, capacity) = (size(disk.free_bytes.unwrap_or(0)), size(disk.capacity_bytes.unwrap_or(0)));
    format!(
        "log directory {} on broker {} is full and rejects writes ({free} of {capacity} free, see log.dir.min.free.bytes): {remedy}",
        disk.path.display(),
        disk.broker
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_problems_name_the_first_partitions_and_the_brokers_to_check() {
        let partitions = |count| (0..count).map(|number| TopicPartition::new("t", number)).collect();
        for (problem, expected) in [
            (
                Problem::OfflinePartitions { partitions: partitions(1), running: vec![1], down: vec![3] },
                "1 partition (t-0) is offline, without a leader: start the brokers with replicas (3);",
            ),
            (
                Problem::OfflinePartitions { partitions: partitions(2), running: vec![1], down: Vec::new() },
                "2 partitions (t-0, t-1) are offline, without a leader: all brokers with replicas are running (1)",
            ),
            (
                Problem::UnderReplicatedPartitions { partitions: partitions(7), brokers: vec![2, 3] },
                "7 partitions (t-0, t-1, t-2, t-3, t-4, …) are under-replicated: check that these brokers are running and have free disk \
                 space: 2,3;",
            ),
        ] {
            let line = describe(problem);
            assert!(line.starts_with(expected), "{line}");
        }
    }
}
