//! What is not healthy in a cluster, in words that say what to do.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::Topics;
use ottla_protocol::messages::BrokerId;

use super::clocks::difference;
use super::describe::Broker;
use crate::cli::connect::Session;
use crate::cli::output::counted;
use crate::cli::partition::{Name, reassignments};
use crate::cli::quorum;
use crate::cli::refusal::is_not_served;
use crate::cli::table::list;

/// The time without an answer after which a controller counts as gone.
const SILENCE_MAX_MS: i64 = 3000;

/// The largest number of partitions that a problem names.
const NAMED_MAX: usize = 5;

/// The partitions that lack something.
#[derive(Debug, Default)]
pub(super) struct Partitions {
    /// Those without a leader.
    leaderless: Vec<Name>,
    /// Those that have a leader and lack in-sync replicas.
    under_replicated: Vec<Name>,
    /// The brokers whose replicas are missing in `leaderless`, and in `under_replicated`.
    missing: [BTreeSet<i32>; 2],
}

impl Partitions {
    /// Finds them among all partitions of the cluster. A replica that is still on its way does not count.
    pub(super) async fn of(session: &Session) -> anyhow::Result<Partitions> {
        let metadata = session.retrying(async || Ok(session.cluster.metadata(Topics::All).await?)).await?;
        let moving = match reassignments(session).await {
            Err(error) if !is_not_served(&error) => return Err(error),
            moving => moving.unwrap_or_default(),
        };
        let mut found = Partitions::default();
        for topic in &metadata.topics {
            let topic_name = topic.name.as_ref().map(|name| name.as_str()).unwrap_or_default();
            for partition in &topic.partitions {
                let name = Name::new(topic_name, partition.partition_index);
                let adding = moving.iter().find(|moving| moving.name == name).map_or(&[][..], |moving| &moving.adding);
                found.add(name, partition.leader_id, &partition.replica_nodes, &partition.isr_nodes, adding);
            }
        }
        Ok(found)
    }

    fn add(&mut self, name: Name, leader: BrokerId, replicas: &[BrokerId], isr: &[BrokerId], adding: &[i32]) {
        let missing = replicas.iter().filter(|id| !isr.contains(id)).map(|id| id.0);
        let missing: Vec<i32> = missing.filter(|id| !adding.contains(id)).collect();
        if leader.0 < 0 {
            self.leaderless.push(name);
            self.missing[0].extend(replicas.iter().map(|id| id.0));
        } else if !missing.is_empty() {
            self.under_replicated.push(name);
            self.missing[1].extend(missing);
        }
    }
}

/// The problems of a cluster. `quorum` is `None` in a cluster that does not tell of it. Brokers in `unreachable` are not fenced, and do
/// not answer this client.
pub(super) fn problems(
    brokers: &[Broker],
    unreachable: &[i32],
    quorum: Result<&Option<quorum::Description>, &anyhow::Error>,
    partitions: &Partitions,
) -> Vec<String> {
    let mut problems = Vec::new();
    match quorum {
        Err(error) => problems.push(format!(
            "no controller is active, so nothing can be created or changed: a majority of the controllers has to run and to reach each other \
             ({error:#})"
        )),
        Ok(quorum) => problems.extend(quorum.iter().flat_map(silent_controllers)),
    }
    for Broker { broker, host, port, .. } in brokers.iter().filter(|broker| broker.fenced) {
        problems.push(format!(
            "broker {broker} ({host}:{port}) is not heard from: start it, or forget it with `ottla broker unregister {broker}` if it is \
             gone for good"
        ));
    }
    for Broker { broker, host, port, .. } in brokers.iter().filter(|broker| unreachable.contains(&broker.broker)) {
        problems.push(format!(
            "broker {broker} ({host}:{port}) cannot be reached from here: start it, or check its advertised.listeners if it runs"
        ));
    }
    let Partitions { leaderless, under_replicated, missing } = partitions;
    if !leaderless.is_empty() {
        let runs = |id: &i32| !unreachable.contains(id) && brokers.iter().any(|it| it.broker == *id && !it.fenced);
        let (running, away): (Vec<i32>, Vec<i32>) = missing[0].iter().copied().partition(runs);
        let remedy = if away.is_empty() {
            format!("the brokers that have them run ({}), and their logs say why none leads", list(&running))
        } else {
            format!(
                "start the brokers that have them ({}); if those are lost for good, run `ottla broker unregister` for them, and `ottla \
                 partition elect-leader TOPIC --unclean` if that does not help",
                list(&away)
            )
        };
        problems
            .push(format!("{} without a leader, which can be neither written nor read: {remedy}", named(leaderless)));
    }
    if !under_replicated.is_empty() {
        let brokers: Vec<i32> = missing[1].iter().copied().collect();
        problems.push(format!(
            "{} with fewer in-sync replicas than they should have: check that these brokers run and have room on their disks: {}; a \
             replica that was away catches up by itself",
            named(under_replicated),
            list(&brokers)
        ));
    }
    if let Some((late, early, difference)) = difference(brokers) {
        problems.push(format!(
            "the clock of broker {early} is {:.1} s ahead of that of broker {late}: set them by NTP",
            difference.as_secs_f64()
        ));
    }
    problems.extend(of_settings(brokers));
    problems
}

/// The problems that brokers tell of themselves. Those that have the same one share it.
fn of_settings(brokers: &[Broker]) -> Vec<String> {
    let mut ids_by_problem = BTreeMap::<&String, Vec<i32>>::new();
    for broker in brokers {
        broker.problems.iter().for_each(|problem| ids_by_problem.entry(problem).or_default().push(broker.broker));
    }
    let line = |(problem, ids): (&String, Vec<i32>)| {
        format!("on {} {}, {problem}", if ids.len() == 1 { "broker" } else { "brokers" }, list(&ids))
    };
    ids_by_problem.into_iter().map(line).collect()
}

fn silent_controllers(quorum: &quorum::Description) -> Vec<String> {
    let is_silent = |it: &&quorum::Controller| it.voter && it.silent_for_ms.is_none_or(|ms| ms > SILENCE_MAX_MS);
    let silent = quorum.controllers.iter().filter(is_silent).map(|it| it.controller);
    let problem = |id| {
        format!(
            "controller {id} is not heard from: start it, or take its vote with `ottla quorum remove {id}` if it is gone for good"
        )
    };
    silent.map(problem).collect()
}

/// The number of partitions, with the names of the first.
fn named(partitions: &[Name]) -> String {
    format!("{} ({})", counted(partitions.len(), "partition", "partitions"), first_few(partitions))
}

/// The beginning of a list that may be long.
pub(super) fn first_few(all: &[impl ToString]) -> String {
    let mut names: Vec<String> = all.iter().take(NAMED_MAX).map(ToString::to_string).collect();
    if all.len() > NAMED_MAX {
        names.push("…".to_owned());
    }
    names.join(", ")
}

/// A broker that is there.
#[cfg(test)]
pub(super) fn broker(id: i32) -> Broker {
    Broker {
        broker: id,
        host: format!("b{id}"),
        port: 9092,
        rack: None,
        fenced: false,
        clock: None,
        problems: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::cluster::clocks::Clock;

    fn ids(ids: &[i32]) -> Vec<BrokerId> {
        ids.iter().copied().map(BrokerId).collect()
    }

    fn controller(id: i32, silent_for_ms: Option<i64>) -> quorum::Controller {
        quorum::Controller {
            controller: id,
            voter: true,
            directory_id: String::new(),
            log_end_offset: None,
            lag: None,
            last_answer_ms: None,
            last_caught_up_ms: None,
            silent_for_ms,
            addresses: Vec::new(),
        }
    }

    #[test]
    fn a_healthy_cluster_has_no_problems() {
        let mut partitions = Partitions::default();
        partitions.add(Name::new("t", 0), BrokerId(1), &ids(&[1, 2]), &ids(&[2, 1]), &[]);
        partitions.add(Name::new("t", 1), BrokerId(1), &ids(&[3, 1]), &ids(&[1]), &[3]);
        let controllers = vec![controller(1, Some(0)), controller(2, Some(400))];
        let quorum = Some(quorum::Description { active: 1, epoch: 1, high_watermark: 1, controllers });
        assert_eq!(problems(&[broker(1), broker(2)], &[], Ok(&quorum), &partitions), [""; 0]);
    }

    #[test]
    fn brokers_with_the_same_problem_share_a_line() {
        let with = |id, problem: &str| Broker { problems: vec![problem.to_owned()], ..broker(id) };
        let found = problems(&[with(1, "a"), with(2, "b"), with(3, "a")], &[], Ok(&None), &Partitions::default());
        assert_eq!(found, [format!("on brokers {}, a", list(&[1, 3])), "on broker 2, b".to_owned()]);
    }

    #[test]
    fn each_problem_names_the_node_and_what_to_do() {
        let mut partitions = Partitions::default();
        partitions.add(Name::new("t", 0), BrokerId(-1), &ids(&[1, 3]), &ids(&[]), &[]);
        for index in 1..8 {
            partitions.add(Name::new("t", index), BrokerId(1), &ids(&[1, 3]), &ids(&[1]), &[]);
        }
        let controllers = vec![controller(1, Some(0)), controller(2, Some(4000)), controller(3, None)];
        let quorum = Some(quorum::Description { active: 1, epoch: 1, high_watermark: 1, controllers });
        let clock = |ahead_ms| Some(Clock { ahead_ms, error_ms: 0 });
        let brokers = [
            Broker { clock: clock(0), ..broker(1) },
            Broker { clock: clock(2500), ..broker(2) },
            Broker { fenced: true, ..broker(3) },
        ];
        let found = problems(&brokers, &[2], Ok(&quorum), &partitions);
        for (found, expected) in found.iter().zip([
            "controller 2 is not heard from: start it, or take its vote with `ottla quorum remove 2`",
            "controller 3 is not heard from",
            "broker 3 (b3:9092) is not heard from: start it, or forget it with `ottla broker unregister 3`",
            "broker 2 (b2:9092) cannot be reached from here",
            "1 partition (t-0) without a leader, which can be neither written nor read: start the brokers that have them (3)",
            "7 partitions (t-1, t-2, t-3, t-4, t-5, …) with fewer in-sync replicas than they should have: check that these brokers run \
             and have room on their disks: 3;",
            "the clock of broker 2 is 2.5 s ahead of that of broker 1: set them by NTP",
        ]) {
            assert!(found.starts_with(expected), "{found}");
        }
        assert_eq!(found.len(), 7);
        let no_quorum = problems(&[], &[], Err(&anyhow::anyhow!("not in time")), &Partitions::default());
        assert!(no_quorum[0].starts_with("no controller is active"), "{no_quorum:?}");
    }
}
