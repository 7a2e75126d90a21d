//! Describes each problem of a cluster, with the one remedy that fits what is known. The runbooks have the others.

use ottla_protocol::findings::{CorruptReplica, StrayDirectory};
use ottla_protocol::losses::LostRecords;

use super::{counted, first_few, list, size, span, time, with_causes};
use crate::TopicPartition;
use crate::cluster::{Broker, ClockJump, ClockSkew, DiskUsage, Health, Problem, TopicSize};
use crate::quorum::Quorum;

const OFFLINE_RUNBOOK: &str = "docs/operating/recovery.md#2-a-partition-is-offline";
const LOSS_RUNBOOK: &str = "docs/operating/recovery.md#3-records-are-lost";
const SET_ASIDE_RUNBOOK: &str = "docs/operating/recovery.md#4-records-are-set-aside";

/// One line: the problem, a colon, and the remedy.
pub fn describe(problem: Problem) -> String {
    match problem {
        Problem::NoActiveController(error) => format!(
            "there is no active controller, so metadata cannot change and retention waits: a majority of the voters must be running \
             and able to reach each other ({}); if most have lost their disks or were restored from older copies, stop them and run \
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
        Problem::UnresolvedBroker(id, problem) => format!(
            "broker {id} is unreachable from this host, because {problem}: check this host's name servers, and the broker's \
             advertised.listeners"
        ),
        Problem::OfflinePartitions { partitions, running, down, needs_all } => {
            let remedy = offline_remedy(&running, &down, needs_all);
            format!("{} offline, without a leader: {remedy}", subject(&partitions))
        }
        Problem::OfflineSoleReplicas { partitions, broker, is_running } => {
            let remedy = sole_replica_remedy(broker, is_running);
            format!("{} offline, without a leader: {remedy}", subject(&partitions))
        }
        Problem::UnderReplicatedPartitions { partitions, brokers } => format!(
            "{} under-replicated: check that these brokers are running and have free disk space: {}; replicas rejoin the ISR once they \
             have caught up",
            subject(&partitions),
            list(&brokers)
        ),
        Problem::ClockSkew(ClockSkew { ahead, behind, skew }) => {
            let effect = if skew.as_secs() >= 60 { ", so retention and compaction wait on some brokers" } else { "" };
            format!(
                "the clock of broker {ahead} is {:.1} s ahead of broker {behind}{effect}: synchronize them with NTP",
                skew.as_secs_f64()
            )
        }
        Problem::ClockJump(jump) => clock_jump(jump),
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
             the stray directories in {}, and run `ottla log stray adopt TOPIC` for {}",
            disk.path.display(),
            first_few(&forgotten_topics(std::slice::from_ref(disk)))
        ));
    }

    let is_of_live_partition: StrayKind = |stray| stray.reason.is_some() && !stray.is_forgotten;
    if found.iter().any(is_of_live_partition) {
        parts.push(format!(
            "broker {broker} has set aside records that may have no other copy, {}: serve them with \
             `ottla log stray adopt PATH --as NAME` (see {SET_ASIDE_RUNBOOK})",
            strays(disk, is_of_live_partition)
        ));
    }
    parts.join("; ")
}

/// A line for each finding that needs an operator although the cluster is healthy.
pub fn notes(health: &Health) -> Vec<String> {
    let disks_with = |kind: StrayKind| health.log_dirs.iter().filter(move |disk| disk.findings.strays.iter().any(kind));
    let is_unassigned: StrayKind = |stray| stray.reason.is_none() && !stray.awaits_bucket;
    let awaits_bucket: StrayKind = |stray| stray.awaits_bucket;

    let unassigned = disks_with(is_unassigned).map(|disk| {
        format!(
            "broker {} keeps replicas that are not assigned to it, {}: review them with `ottla log stray list` on \
             its machine (see {SET_ASIDE_RUNBOOK})",
            disk.broker,
            strays(disk, is_unassigned)
        )
    });
    let evicted = disks_with(awaits_bucket).map(|disk| {
        let (broker, strays) = (disk.broker, strays(disk, awaits_bucket));
        format!("broker {broker} keeps evicted records until it has found them in the bucket, {strays}")
    });
    let jumps = health.brokers.iter().filter_map(|it| it.clock_jump).filter(|jump| !jump.is_problem()).map(clock_jump);
    let pause = health.brokers.iter().find_map(|it| it.deletion_note.clone());
    let vote = health.quorum.as_ref().and_then(missing_vote);
    unassigned.chain(evicted).chain(jumps).chain(pause).chain(vote).chain(health.balance.clone()).collect()
}

/// The note that a vote for an observer would let the quorum survive one more failure.
fn missing_vote(quorum: &Quorum) -> Option<String> {
    let voters = quorum.voters().count();
    let id = quorum.controllers.iter().find(|controller| !controller.voter)?.id;
    voters.is_multiple_of(2).then(|| {
        format!(
            "the quorum has {voters} voters and stops if half of them fail, while controller {id} is only an observer: \
             unless it is being removed, run `ottla quorum add {id}`"
        )
    })
}

fn clock_jump(ClockJump { broker, now, pending }: ClockJump) -> String {
    format!(
        "the clock of broker {broker} has jumped {} ahead, or the node was down that long, and retention ignores that time for \
         another {}: if {} is the right time, run `ottla cluster resume-deletion`; otherwise correct the clock",
        span(pending.lead.as_secs_f64()),
        span(pending.remaining.as_secs_f64()),
        time::format(now)
    )
}

/// The start of a sentence: `2 partitions (t-0, t-1) are`.
fn subject(partitions: &[TopicPartition]) -> String {
    let verb = if partitions.len() == 1 { "is" } else { "are" };
    format!("{} ({}) {verb}", counted(partitions.len(), "partition", "partitions"), first_few(partitions))
}

fn offline_remedy(running: &[i32], down: &[i32], needs_all: bool) -> String {
    let cause = if needs_all { "no replica is known to be complete; " } else { "" };
    let remedy = match down {
        [] => format!("all brokers that can lead are running ({}), so check their logs and mounts", list(running)),
        [only] => format!("waiting for broker {only}, so start it"),
        _ if needs_all => format!("waiting for all of the brokers {}, so start them", list(down)),
        _ => format!("waiting for one of the brokers {}, so start them", list(down)),
    };
    format!("{cause}{remedy} (for a disk that is permanently lost, see {OFFLINE_RUNBOOK})")
}

fn sole_replica_remedy(broker: i32, is_running: bool) -> String {
    if !is_running {
        return offline_remedy(&[], &[broker], false);
    }
    format!(
        "broker {broker} cannot open the only replica, so fix the cause in its log, such as a disk that is not mounted \
         (for one that is permanently lost, see {OFFLINE_RUNBOOK})"
    )
}

fn lost_records(broker: i32, losses: &[LostRecords]) -> String {
    let place = |it: &LostRecords| format!("{} at offsets {} to {}", it.partition, it.from, it.to.saturating_sub(1));
    let places = first_few(&Vec::from_iter(losses.iter().map(place)));

    let mut topics = Vec::from_iter(losses.iter().filter_map(|it| Some(it.partition.rsplit_once('-')?.0)));
    topics.sort_unstable();
    topics.dedup();
    let target = if let [only] = topics.as_slice() { *only } else { "TOPIC" };

    let mut steps = Vec::new();
    if losses.iter().any(|loss| loss.is_of_queue) {
        // The acknowledgement lets retention delete them.
        steps.push("run the skipped jobs whose files you have put back with `ottla group reset-offsets`".to_owned());
    }
    steps.push(format!("accept the loss with `ottla partition acknowledge-loss {target}`"));
    if topics.contains(&"__transaction_state") {
        steps.push("run `ottla transaction find-hanging --idle-since 1m`".to_owned());
    }

    let remedy = steps.join(", then ");
    format!("broker {broker} has lost records that no replica has supplied ({places}): {remedy} (see {LOSS_RUNBOOK})")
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

/// The stray directories of `disk` of one kind.
fn strays(disk: &DiskUsage, kind: StrayKind) -> String {
    let strays = || disk.findings.strays.iter().filter(|stray| kind(stray));
    let names = Vec::from_iter(strays().map(|stray| match &stray.reason {
        Some(reason) => format!("{}: {reason}", stray.name),
        None => stray.name.clone(),
    }));
    format!(
        "{} in {} ({}) of {}",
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
    fn an_observer_is_noted_only_beside_an_even_number_of_voters() {
        let note = |voters: i32, all: i32| {
            let controller = |id| crate::quorum::Controller { id, voter: id <= voters, ..Default::default() };
            let controllers = (1..=all).map(controller).collect();
            missing_vote(&Quorum { leader: 1, epoch: 1, high_watermark: 0, controllers })
        };
        assert!(note(2, 3).is_some_and(|note| note.contains("`ottla quorum add 3`")));
        assert_eq!(note(2, 2), None);
        assert_eq!(note(3, 4), None);
    }

    #[test]
    fn an_offline_partition_is_offered_no_command_that_loses_records() {
        let remedies = [offline_remedy(&[1], &[], true), offline_remedy(&[], &[2, 3], false)];
        for remedy in remedies.into_iter().chain([true, false].map(|is_running| sole_replica_remedy(1, is_running))) {
            assert!(!remedy.contains("`ottla") && remedy.contains(OFFLINE_RUNBOOK), "{remedy}");
        }
    }

    #[test]
    fn a_loss_names_its_topic_and_only_the_advice_for_that() {
        let loss = |name: &&str| LostRecords { partition: (*name).to_owned(), to: 1, ..LostRecords::default() };
        let line = |partitions: &[&str]| lost_records(1, &Vec::from_iter(partitions.iter().map(loss)));

        let plain = line(&["my-t-0", "my-t-1"]);
        assert!(plain.contains("acknowledge-loss my-t`"), "{plain}");
        assert_eq!(plain.matches("`ottla").count(), 1, "{plain}");
        assert!(line(&["a-0", "b-0"]).contains("acknowledge-loss TOPIC`"));

        let queue = lost_records(1, &[LostRecords { is_of_queue: true, ..loss(&"q-0") }]);
        assert!(queue.contains("reset-offsets`, then accept"), "{queue}");

        let internal = line(&["__transaction_state-0"]);
        assert!(internal.contains("find-hanging"), "{internal}");
        assert!(!internal.contains("jobs"), "{internal}");
    }
}
