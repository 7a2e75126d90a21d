//! The `log_dirs` of a reassignment: replicas that move between the log directories of their brokers (KIP-113).

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail};
use ottla_admin::log_dirs::Location;
use ottla_admin::reassignments::Topology;
use ottla_admin::{Admin, TopicPartition};
use ottla_base::CollectMap as _;
use ottla_client::Retry;
use ottla_protocol::ErrorCode;

use super::{Terse, plural, print};
use crate::cli::kafka_tools::partitions_file::{ANY_LOG_DIR, ListedPartition, PartitionsFile};

/// A partition on one broker.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{name}-{broker}")]
pub(super) struct Replica {
    pub(super) broker: i32,
    name: TopicPartition,
}

/// The target log directory of each replica.
pub(super) type Targets = BTreeMap<Replica, PathBuf>;

/// The locations of all replicas of some brokers.
pub(super) type Locations = BTreeMap<Replica, Location>;

/// The replicas for which `wanted` names a directory.
pub(super) fn targets(wanted: &[ListedPartition]) -> Targets {
    let named = wanted.iter().flat_map(|partition| {
        let named = partition.replicas.iter().zip(&partition.log_dirs).filter(|(_, path)| *path != ANY_LOG_DIR);
        named.map(|(broker, path)| (Replica { broker: *broker, name: partition.name() }, path.into()))
    });
    named.collect_map()
}

/// Queries the live brokers among `targets`.
pub(super) async fn locate(admin: &Admin, targets: &Targets) -> anyhow::Result<Locations> {
    let running = admin.live_brokers().await?;
    let mut all = Locations::new();
    for broker in running.iter().map(|it| it.id).filter(|id| targets.keys().any(|it| it.broker == *id)) {
        all.extend(of_broker(admin, broker).await?);
    }
    Ok(all)
}

async fn of_broker(admin: &Admin, broker: i32) -> anyhow::Result<Locations> {
    let found = admin.locate_replicas(broker).await?;
    Ok(found.into_iter().map(|(name, location)| (Replica { broker, name }, location)).collect_map())
}

/// The current assignment of partitions, as a file for a rollback. Errors: one of them does not exist.
pub(super) async fn current_assignment(
    admin: &Admin,
    topology: &Topology,
    names: Vec<TopicPartition>,
) -> anyhow::Result<String> {
    let mut current = BTreeMap::new();
    for name in names {
        let partition = topology.partitions.get(&name).with_context(|| format!("Unable to find partition: {name}"))?;
        current.insert(name, partition.replicas.clone());
    }
    let mut found = Locations::new();
    for broker in topology.running().into_iter().filter(|id| current.values().any(|replicas| replicas.contains(id))) {
        // A broker that does not report its directories must not hold up the move of its replicas to others.
        found.extend(of_broker(admin, broker).await.unwrap_or_default());
    }
    let directory = |name: &TopicPartition, broker| {
        let location = found.get(&Replica { broker, name: name.clone() })?;
        Some(location.directory.display().to_string()).filter(|path| !path.is_empty())
    };
    PartitionsFile::of(current, directory).to_json()
}

/// Starts the moves. Waits up to `timeout` for replicas that a reassignment has yet to bring to their brokers.
pub(super) async fn start(admin: &Admin, mut pending: Targets, timeout: Duration) -> anyhow::Result<()> {
    let mut retry = Retry::within(timeout);
    loop {
        for (replica, path) in std::mem::take(&mut pending) {
            let Replica { broker, name } = &replica;
            match admin.alter_replica_log_dir(*broker, name, &path).await {
                Ok(()) => {
                    let what = format!("log directory to {} for replica {name} with broker {broker}", path.display());
                    print(&format!("Successfully started moving {what} \n"))?;
                }
                Err(error) if error.code() == Some(ErrorCode::ReplicaNotAvailable) => {
                    drop(pending.insert(replica, path))
                }
                Err(error) => return Err(error).context(format!("Failed to alter dir for {replica}")),
            }
        }
        if pending.is_empty() {
            return Ok(());
        }
        if !retry.pause().await {
            let names: Vec<String> = pending.keys().map(Replica::to_string).collect();
            let (plural, names) = (plural(names.len()), names.join(","));
            bail!(Terse(format!("Timed out before log directory move{plural} could be started for: {names}")));
        }
    }
}

/// The replicas of `targets` that are moving, each with the directory that it is leaving: a move to that one cancels.
pub(super) fn moving(targets: &Targets, found: &Locations) -> Targets {
    let moving = found.iter().filter(|(replica, location)| targets.contains_key(replica) && location.future.is_some());
    moving.map(|(replica, location)| (replica.clone(), location.directory.clone())).collect_map()
}

/// The lines of `--verify`.
pub(super) fn verified(targets: &Targets, found: &Locations) -> String {
    let line = |(replica, target): (&Replica, &PathBuf)| {
        let (Replica { broker, name }, to) = (replica, target.display());
        match found.get(replica) {
            None => format!(
                "Partition {name} is not found in any live log dir on broker {broker}. There is likely an offline log directory on the \
                 broker."
            ),
            Some(Location { future: Some(future), .. }) if future == target => {
                format!("Reassignment of replica {replica} is still in progress.")
            }
            Some(Location { future: Some(future), .. }) => {
                format!(
                    "Partition {name} on broker {broker} is being moved to log dir {} instead of {to}.",
                    future.display()
                )
            }
            Some(Location { directory, .. }) if directory == target => {
                format!("Reassignment of replica {replica} completed successfully.")
            }
            Some(Location { directory, .. }) => {
                format!(
                    "Partition {name} on broker {broker} is not being moved from log dir {} to {to}.",
                    directory.display()
                )
            }
        }
    };
    targets.iter().map(line).collect::<Vec<_>>().join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_replica_with_a_directory_is_verified_and_those_that_move_can_be_cancelled() {
        let log_dirs = ["/b", "/b", "/b", "/b", "/b", "any"].map(str::to_owned).into();
        let targets =
            targets(&[ListedPartition { topic: "t".into(), partition: 0, replicas: (1..=6).collect(), log_dirs }]);
        let replica = |broker| Replica { broker, name: TopicPartition::new("t", 0) };
        let found =
            [(1, "/b", None), (2, "/a", Some("/b")), (3, "/a", Some("/c")), (4, "/a", None), (6, "/a", Some("/b"))];
        let found = Locations::from(found.map(|(broker, directory, future)| {
            (replica(broker), Location { directory: directory.into(), future: future.map(PathBuf::from) })
        }));
        let expected = "\
Reassignment of replica t-0-1 completed successfully.
Reassignment of replica t-0-2 is still in progress.
Partition t-0 on broker 3 is being moved to log dir /c instead of /b.
Partition t-0 on broker 4 is not being moved from log dir /a to /b.
Partition t-0 is not found in any live log dir on broker 5. There is likely an offline log directory on the broker.
";
        assert_eq!(verified(&targets, &found), expected);
        assert_eq!(moving(&targets, &found), Targets::from([2, 3].map(|broker| (replica(broker), "/a".into()))));
    }
}
