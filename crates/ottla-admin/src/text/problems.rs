//! Describes each problem of a cluster, with its remedy.

use ottla_protocol::findings::{CorruptReplica, StrayDirectory};
use ottla_protocol::losses::LostRecords;

use super::{counted, first_few, list, size, with_causes};
use crate::TopicPartition;
use crate::cluster::{Broker, ClockSkew, DiskUsage, Health, Problem, TopicSize};

/// One line: the problem, a colon, and the remedy.
pub fn describe(problem: Problem) -> String {
    match problem {
        Problem::NoActiveController(error) => format!(
            "there is no active controller, so metadata cannot change: a majority of the voters must be running and able to reach each \
             other ({}); if most have lost their disks or were restored from older copies, stop them and run \
             `ottla quorum recover` on the one with the newest metadata",
            with_causes(&error)
        ),
        Problem::UnreachableVoter(id) => format!(
            "controller {id} is unreachable: start it, on empty log directories if its disks are lost; only if it will never return, \
             run `ottla quorum remove {id}`"
        ),
        Problem::FencedBroker(Broker { id, host, port, .. }) => {
            format!(
                "broker {id} ({host}:{port}) is fenced: start it, on empty log directories if its disks are lost; only if it will \
                 never return, run `ottla broker unregister {id}`"
            )
        }
        Problem::UnreachableBroker(Broker { id, host, port, .. }) => {
            format!(
                "broker {id} ({host}:{port}) is unreachable from this host: start it, or check its advertised.listeners"
            )
        }
        Problem::OfflinePartitions { partitions, running, down, needs_all } => {
            let remedy = offline_remedy(&partitions, &running, &down, needs_all);
            format!("{} offline, without a leader: {remedy}", subject(&partitions))
        }
        Problem::OfflineSoleReplicas { partitions, broker, is_running, other_broker } => {
            let remedy = sole_replica_remedy(&partitions, broker, is_running, other_broker);
            format!("{} offline, without a leader: {remedy}", subject(&partitions))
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
        Problem::CorruptReplicas { broker, replicas, rejects_writes } => {
            corrupt_replicas(broker, &replicas, rejects_writes)
        }
        Problem::LostRecords { broker, losses } => lost_records(broker, &losses),
        Problem::SetAsideRecords(disk) => set_aside_records(&disk),
    }
}

fn set_aside_records(disk: &DiskUsage) -> String {
    let (broker, found) = (disk.broker, &disk.findings.strays);
    let mut parts = Vec::new();
    if found.iter().any(|stray| stray.is_forgotten) {
        parts.push(format!(
            "broker {broker} has set aside replicas that the metadata has forgotten, and that may be the only copies: keep \
             the stray directories in {}, and run `ottla log stray adopt TOPIC` for {}; add `--as NAME` if the \
             topic has new records",
            disk.path.display(),
            first_few(&forgotten_topics(std::slice::from_ref(disk)))
        ));
    }

    let is_of_live_partition: StrayKind = |stray| stray.reason.is_some() && !stray.is_forgotten;
    if found.iter().any(is_of_live_partition) {
        parts.push(format!(
            "broker {broker} has set aside records that may have no other copy, {}; save them with `ottla log stray adopt \
             PATH --as NAME` or `ottla log stray export` before any `ottla log stray delete`, which accepts their loss",
            strays(disk, is_of_live_partition)
        ));
    }
    parts.join("; ")
}

/// A line for each finding that needs an operator although the cluster is healthy.
pub fn notes(health: &Health) -> Vec<String> {
    let disks_with = |kind: StrayKind| health.log_dirs.iter().filter(move |disk| disk.findings.strays.iter().any(kind));
    let is_unassigned: StrayKind = |stray| stray.reason.is_none() && !stray.is_expired && !stray.awaits_bucket;
    let is_expired: StrayKind = |stray| stray.is_expired;
    let awaits_bucket: StrayKind = |stray| stray.awaits_bucket;

    let unassigned = disks_with(is_unassigned).map(|disk| {
        format!(
            "broker {} keeps replicas that are not assigned to it, {}; if their partitions are offline or have lost records, \
             `ottla log stray adopt` serves them; if their topics were deleted or are complete elsewhere, \
             `ottla log stray delete` frees the disk space",
            disk.broker,
            strays(disk, is_unassigned)
        )
    });
    let expired = disks_with(is_expired).map(|disk| {
        format!(
            "the default retention has expired records from before the upgrade, and broker {} keeps a copy until its \
             disk is 90 % full, {}; if the retention used to be longer, set it again, and serve the records with \
             `ottla log stray adopt TOPIC --as NAME`; otherwise `ottla log stray delete` frees the disk space",
            disk.broker,
            strays(disk, is_expired)
        )
    });
    let evicted = disks_with(awaits_bucket).map(|disk| {
        let (broker, strays) = (disk.broker, strays(disk, awaits_bucket));
        format!("broker {broker} keeps evicted records until it has found them in the bucket, {strays}")
    });
    unassigned.chain(expired).chain(evicted).chain(health.balance.clone()).collect()
}

/// The start of a sentence: `2 partitions (t-0, t-1) are`.
fn subject(partitions: &[TopicPartition]) -> String {
    let verb = if partitions.len() == 1 { "is" } else { "are" };
    format!("{} ({}) {verb}", counted(partitions.len(), "partition", "partitions"), first_few(partitions))
}

fn offline_remedy(partitions: &[TopicPartition], running: &[i32], down: &[i32], needs_all: bool) -> String {
    let target = match partitions {
        [TopicPartition { topic, partition }] => format!("{topic} --partition {partition}"),
        _ => "TOPIC".to_owned(),
    };
    let wait = match down {
        [] => format!("all brokers that can lead are running ({}), so check their logs and mounts", list(running)),
        [only] => format!("waiting for broker {only}, so start it"),
        _ if needs_all => format!("waiting for all of the brokers {}, so start them", list(down)),
        _ => format!("waiting for one of the brokers {}, so start them", list(down)),
    };
    let cause = if needs_all { "no replica is known to be complete; " } else { "" };
    let adopt =
        if needs_all { "if a broker has set its records aside, run `ottla log stray adopt TOPIC`; " } else { "" };
    let unregister =
        if down.is_empty() { "" } else { "run `ottla broker unregister` for one that is permanently lost; " };
    format!(
        "{cause}{wait}; {unregister}{adopt}as a last resort, `ottla partition elect-leader {target} --unclean` ends \
         the wait if any replica is online, and may lose acknowledged records"
    )
}

fn sole_replica_remedy(partitions: &[TopicPartition], broker: i32, is_running: bool, other: Option<i32>) -> String {
    let wait = if is_running {
        format!(
            "broker {broker} cannot open the only replica, and its log says why: if the \
             partition's directory is duplicated or misnamed, follow that message; if its log directory is missing or \
             offline, mount its disk, check log.dirs and restart the broker"
        )
    } else {
        format!("waiting for broker {broker}, so start it")
    };
    let Some(other) = other else {
        return format!(
            "{wait}; if the disk is permanently lost, save the other partitions and run `ottla topic delete TOPIC`"
        );
    };
    let target = match partitions {
        [TopicPartition { topic, partition }] => format!("{topic} --partition {partition}"),
        _ => "TOPIC --partition N".to_owned(),
    };
    format!(
        "{wait}; if the disk is permanently lost, `ottla partition reassign {target} --to {other}` and then \
         `ottla partition elect-leader {target} --unclean` lose all records, and start again at offset 0"
    )
}

fn lost_records(broker: i32, losses: &[LostRecords]) -> String {
    let place = |it: &LostRecords| format!("{} at offsets {} to {}", it.partition, it.from, it.to.saturating_sub(1));
    let mut topics = Vec::from_iter(losses.iter().filter_map(|it| Some(it.partition.rsplit_once('-')?.0)));
    topics.sort_unstable();
    topics.dedup();
    let target = if let [only] = topics.as_slice() { *only } else { "TOPIC" };

    // A finding does not say whether its topic is a queue, whose skipped jobs the acknowledgement lets retention delete.
    let further = [
        (
            topics.iter().any(|topic| !topic.starts_with("__")),
            "; if you have put back the files of a queue, first run its skipped jobs with `ottla group reset-offsets`",
        ),
        (
            topics.contains(&"__transaction_state"),
            "; open transactions may hang, so also run `ottla transaction find-hanging --idle-since 1m`",
        ),
        (
            topics.contains(&"__consumer_offsets"),
            "; a queue that is not listed keeps its jobs, and returns with its workers or `ottla queue create`",
        ),
    ];
    let further = String::from_iter(further.into_iter().filter(|(applies, _)| *applies).map(|(_, advice)| advice));

    format!(
        "broker {broker} has lost records that no replica has supplied ({}): accept the loss with \
         `ottla partition acknowledge-loss {target}`, whose --help says what to check first{further}",
        first_few(&Vec::from_iter(losses.iter().map(place)))
    )
}

fn corrupt_replicas(broker: i32, replicas: &[CorruptReplica], rejects_writes: bool) -> String {
    let places = Vec::from_iter(replicas.iter().map(|it| format!("{} from offset {}", it.partition, it.offset)));
    let corrupt = counted(replicas.len(), "corrupt replica", "corrupt replicas");
    let effect = if rejects_writes { "rejects writes to" } else { "has not repaired" };
    let partition = if let [only] = replicas { &only.partition } else { "PARTITION" };
    format!(
        "broker {broker} {effect} {corrupt} ({}): check its disk, and start any broker with another replica; if there \
         is no intact one, stop the broker and run `ottla log salvage {partition}` with its configuration",
        first_few(&places)
    )
}

/// The topics of which `disks` have set-aside replicas that wait for an adoption, sorted.
pub fn forgotten_topics(disks: &[DiskUsage]) -> Vec<&str> {
    let forgotten = disks.iter().flat_map(|disk| &disk.findings.strays).filter(|stray| stray.is_forgotten);
    let mut topics = Vec::from_iter(forgotten.filter_map(|it| Some(it.name.rsplit_once('.')?.0.rsplit_once('-')?.0)));
    topics.sort_unstable();
    topics.dedup();
    topics
}

type StrayKind = fn(&StrayDirectory) -> bool;

/// The stray directories of `disk` of one kind, and the command that lists them.
fn strays(disk: &DiskUsage, kind: StrayKind) -> String {
    let strays = || disk.findings.strays.iter().filter(|stray| kind(stray));
    let names = Vec::from_iter(strays().map(|stray| match &stray.reason {
        Some(reason) => format!("{}: {reason}", stray.name),
        None => stray.name.clone(),
    }));
    format!(
        "{} in {} ({}): on its machine, run `ottla log stray list --log-dir {}`",
        size(strays().map(|stray| stray.bytes).fold(0, u64::saturating_add)),
        counted(names.len(), "stray directory", "stray directories"),
        first_few(&names),
        disk.path.display()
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
                Problem::OfflinePartitions {
                    partitions: partitions(1),
                    running: vec![1],
                    down: vec![3],
                    needs_all: true,
                },
                "1 partition (t-0) is offline, without a leader: no replica is known to be complete; waiting for broker 3,",
            ),
            (
                Problem::OfflinePartitions {
                    partitions: partitions(2),
                    running: vec![1],
                    down: Vec::new(),
                    needs_all: false,
                },
                "2 partitions (t-0, t-1) are offline, without a leader: all brokers that can lead are running (1)",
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

    #[test]
    fn a_loss_names_its_topic_and_only_the_advice_for_that() {
        let line = |partitions: &[&str]| {
            let losses = partitions.iter().map(|name| LostRecords { partition: (*name).to_owned(), from: 0, to: 1 });
            lost_records(1, &Vec::from_iter(losses))
        };
        assert!(line(&["my-t-0", "my-t-1"]).contains("acknowledge-loss my-t`"));
        assert!(line(&["a-0", "b-0"]).contains("acknowledge-loss TOPIC`"));
        let internal = line(&["__transaction_state-0"]);
        assert!(internal.contains("find-hanging"), "{internal}");
        assert!(!internal.contains("queue"), "{internal}");
    }
}
