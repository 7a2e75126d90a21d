//! [`Balance`]: the steps of automatic balancing. A broker plans them, and the controller checks them against the newest metadata.
//!
//! Two dynamic settings of the cluster hold all its state, so that any broker can take over:
//!
//! ```text
//!   auto.balance.moves     orders:3:1/2/4,events:0:4/3/1     the reassignments that are its own, with their target replicas
//!   auto.balance.status    a sentence for operators
//! ```

use std::collections::BTreeSet;

use ottla_base::{BrokerId, PartitionEpoch, PartitionIndex, TopicId};
use serde::{Deserialize, Serialize};

use super::{AlterPartitionReassignments, Context, Decide, Decision, Reassignment};
use crate::{ConfigRecord, ConfigResource, Image, LeaderRecoveryState, Partition, Record, Topic};

const MOVES: &str = "auto.balance.moves";
const STATUS: &str = "auto.balance.status";

/// Takes a step of automatic balancing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Balance {
    /// The change of replicas.
    pub action: BalanceAction,
    /// The new status; `None` while there is nothing to do.
    pub status: Option<String>,
}

/// See [`Balance`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BalanceAction {
    /// No change.
    Report,
    /// Starts all of these moves, or none.
    Start(Vec<BalancingMove>),
    /// Cancels its own moves.
    Cancel,
    /// Has its moves replace this broker, which is gone. Those that cannot are cancelled, because they are less urgent.
    Replace(BrokerId),
}

/// One partition of [`BalanceAction::Start`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BalancingMove {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition in it.
    pub partition: PartitionIndex,
    /// The state of the partition that the plan rests on.
    pub partition_epoch: PartitionEpoch,
    /// The target replicas, the preferred leader first.
    pub replicas: Vec<BrokerId>,
}

impl Decide for Balance {
    /// False if the plan is outdated.
    type Response = bool;

    fn decide(&self, context: &Context<'_>) -> Decision<bool> {
        let image = context.image;
        let mut records = match &self.action {
            BalanceAction::Start(moves) => match start(context, moves) {
                Some(records) => records,
                None => return Decision::unchanged(false),
            },
            _ if image.balancing_moves().next().is_none() => Vec::from_iter(set(image, MOVES, None)),
            BalanceAction::Cancel => cancel(context),
            BalanceAction::Replace(gone) => replace(context, *gone),
            BalanceAction::Report => Vec::new(),
        };

        records.extend(set(image, STATUS, self.status.clone()));
        Decision { records, response: true }
    }
}

fn start(context: &Context<'_>, moves: &[BalancingMove]) -> Option<Vec<Record>> {
    let image = context.image;
    if image.may_be_outdated() || image.count_reassignments() > 0 {
        return None;
    }

    let (mut partitions, mut copies) = (Vec::new(), Vec::new());
    for BalancingMove { topic_id, partition: index, partition_epoch, replicas } in moves {
        let topic = image.topics.by_id(*topic_id)?;
        let partition =
            topic.partition(*index).filter(|it| it.partition_epoch == *partition_epoch && it.is_settled())?;
        if let Some(added) = replicas.iter().find(|id| !partition.replicas.contains(id)) {
            image.brokers.get(*added).filter(|broker| broker.may_lead() && !image.is_cordoned(*added))?;
            copies.push(entry(topic, *index, replicas));
        }
        partitions.push(Reassignment { topic_id: *topic_id, partition: *index, replicas: Some(replicas.clone()) });
    }

    let Decision { mut records, response } = AlterPartitionReassignments { partitions }.reassign(context);
    records.extend(set(image, MOVES, (!copies.is_empty()).then(|| copies.join(","))));
    response.iter().all(Result::is_ok).then_some(records)
}

/// Without a leader, nothing tells that the new replica is not the best one.
fn cancel(context: &Context<'_>) -> Vec<Record> {
    let led = context.image.balancing_moves().filter(|(.., partition)| partition.leader.is_some());
    let partitions =
        led.map(|(topic, partition, _)| Reassignment { topic_id: topic.topic_id, partition, replicas: None });
    AlterPartitionReassignments { partitions: partitions.collect() }.reassign(context).records
}

/// A move that keeps the replica on `gone` may never have enough in-sync replicas to end.
fn replace(context: &Context<'_>, gone: BrokerId) -> Vec<Record> {
    let (mut partitions, mut copies) = (Vec::new(), Vec::new());
    for (topic, index, partition) in context.image.balancing_moves() {
        // Its old target stays listed, in case the change is rejected.
        copies.push(entry(topic, index, &partition.target_replicas()));
        if partition.leader.is_none() || partition.removing.contains(&gone) {
            continue;
        }

        let is_kept = partition.replicas.contains(&gone) && !partition.adding.contains(&gone);
        let others = Vec::from_iter(partition.replicas.iter().copied().filter(|id| *id != gone));
        let replicas = (is_kept && partition.is_settled()).then_some(others);
        copies.extend(replicas.iter().map(|replicas| entry(topic, index, replicas)));
        partitions.push(Reassignment { topic_id: topic.topic_id, partition: index, replicas });
    }

    let mut records = AlterPartitionReassignments { partitions }.reassign(context).records;
    records.extend(set(context.image, MOVES, Some(copies.join(","))));
    records
}

/// Takes `partitions` off the list of its moves, so that it neither throttles nor cancels them.
pub(super) fn disown(image: &Image, partitions: BTreeSet<(TopicId, PartitionIndex)>) -> Option<Record> {
    let is_named = |listed| {
        let (name, index) = BalancingMove::partition_in(listed)?;
        Some(partitions.contains(&(image.topics.by_name(name)?.topic_id, index)))
    };
    let kept = Vec::from_iter(image.cluster_setting(MOVES)?.split(',').filter(|listed| is_named(listed) != Some(true)));
    set(image, MOVES, (!kept.is_empty()).then(|| kept.join(",")))
}

fn set(image: &Image, name: &str, value: Option<String>) -> Option<Record> {
    let is_new = image.cluster_setting(name) != value.as_deref();
    is_new.then(|| {
        Record::Config(ConfigRecord { resource: ConfigResource::ClusterDefault, name: name.to_owned(), value })
    })
}

fn entry(topic: &Topic, index: PartitionIndex, replicas: &[BrokerId]) -> String {
    format!("{}:{index}:{}", topic.name, Vec::from_iter(replicas.iter().map(BrokerId::to_string)).join("/"))
}

impl BalancingMove {
    /// The topic and the partition in one `entry` of `auto.balance.moves`.
    pub fn partition_in(entry: &str) -> Option<(&str, PartitionIndex)> {
        let mut fields = entry.split(':');
        Some((fields.next()?, PartitionIndex(fields.next()?.parse().ok()?)))
    }
}

impl Image {
    /// The reassignments in progress that automatic balancing has started, and that nobody has changed.
    pub fn balancing_moves(&self) -> impl Iterator<Item = (&Topic, PartitionIndex, &Partition)> {
        self.cluster_setting(MOVES).unwrap_or_default().split(',').filter_map(|listed| {
            let (name, index) = BalancingMove::partition_in(listed)?;
            let topic = self.topics.by_name(name)?;
            let partition = topic.partition(index).filter(|partition| partition.is_moving())?;
            (entry(topic, index, &partition.target_replicas()) == listed).then_some((&**topic, index, &**partition))
        })
    }

    /// The work of automatic balancing, or the reason why it rests.
    pub fn balancing_status(&self) -> Option<&str> {
        self.cluster_setting(STATUS)
    }

    /// True if automatic balancing has listed moves, which may have ended.
    pub fn lists_balancing_moves(&self) -> bool {
        self.cluster_setting(MOVES).is_some()
    }

    /// The number of all reassignments in progress.
    pub fn count_reassignments(&self) -> usize {
        self.topics.iter().flat_map(|topic| &topic.partitions).filter(|partition| partition.is_moving()).count()
    }

    /// True if the broker gets no new replicas.
    pub fn is_cordoned(&self, broker_id: BrokerId) -> bool {
        super::cordons::is_cordoned(self, broker_id)
    }
}

impl Partition {
    /// True during a reassignment.
    pub fn is_moving(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// The replicas once the reassignment in progress, if any, has completed.
    pub fn target_replicas(&self) -> Vec<BrokerId> {
        self.replicas.iter().copied().filter(|id| !self.removing.contains(id)).collect()
    }

    /// True if the leader is known to have all records. After an unclean election, a replica outside the ISR may have others.
    pub fn is_settled(&self) -> bool {
        let have_all_followed = self.replicas.iter().all(|id| self.isr.contains(id) || self.adding.contains(id));
        self.leader.is_some()
            && self.recovery_state == LeaderRecoveryState::Recovered
            && (self.unclean_epoch.is_none() || have_all_followed)
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::LeaderEpoch;

    use super::*;
    use crate::testing::{Cluster, brokers};

    /// Two topics on brokers 1 and 2.
    fn cluster() -> Cluster {
        let mut cluster = Cluster::of(4);
        ["a", "b"].into_iter().for_each(|topic| cluster.create_on(topic, &[1, 2], &[]));
        cluster
    }

    fn plan(cluster: &Cluster, topic: &str) -> Balance {
        let topic = cluster.image.topics.by_name(topic).unwrap();
        let (partition, partition_epoch) = (PartitionIndex(0), topic.partitions[0].partition_epoch);
        let step = BalancingMove { topic_id: topic.topic_id, partition, partition_epoch, replicas: brokers(&[1, 3]) };
        Balance { action: BalanceAction::Start(vec![step]), status: Some("moves".to_owned()) }
    }

    fn reassign(cluster: &mut Cluster, topic: &str, replicas: &[i32]) {
        let topic_id = cluster.image.topics.by_name(topic).unwrap().topic_id;
        let partitions =
            vec![Reassignment { topic_id, partition: PartitionIndex(0), replicas: Some(brokers(replicas)) }];
        assert_eq!(cluster.submit(&AlterPartitionReassignments { partitions }), [Ok(())]);
    }

    #[test]
    fn an_outdated_plan_changes_nothing() {
        let changes: [fn(&mut Cluster); 3] = [|it| it.fence(1), |it| it.fence(3), |it| reassign(it, "b", &[3, 2])];
        for change in changes {
            let mut cluster = cluster();
            let request = plan(&cluster, "a");
            change(&mut cluster);
            assert_eq!(cluster.decide(&request), Decision::unchanged(false));
        }
    }

    #[test]
    fn only_its_own_moves_are_cancelled() {
        let cases = [("a", [3, 2], [true, false]), ("a", [1, 3], [true, false]), ("b", [3, 2], [false, true])];
        for (changed, replicas, expected) in cases {
            let mut cluster = cluster();
            assert!(cluster.submit(&plan(&cluster, "a")));
            reassign(&mut cluster, changed, &replicas);

            cluster.submit(&Balance { action: BalanceAction::Cancel, status: None });
            assert_eq!(["a", "b"].map(|topic| cluster.partition(topic).is_moving()), expected);
        }
    }

    #[test]
    fn a_move_replaces_a_broker_that_is_gone_or_makes_way() {
        for (gone, target, is_moving) in [(0, [1, 2], false), (1, [3, 2], true), (2, [1, 3], true), (3, [1, 2], false)]
        {
            let mut cluster = cluster();
            assert!(cluster.submit(&plan(&cluster, "a")));
            cluster.fence(gone);

            cluster.submit(&Balance { action: BalanceAction::Replace(BrokerId(gone)), status: None });
            assert_eq!(cluster.partition("a").target_replicas(), brokers(&target));
            assert_eq!(cluster.image.balancing_moves().count(), usize::from(is_moving));
        }
    }

    #[test]
    fn a_partition_without_a_leader_or_with_an_unclean_one_is_not_settled() {
        let whole = Partition::clone(cluster().partition("a"));
        let short = Partition { isr: brokers(&[1]), ..whole.clone() };
        let unclean_epoch = Some(LeaderEpoch(1));

        assert!(short.is_settled() && Partition { unclean_epoch, ..whole.clone() }.is_settled());
        assert!(
            !Partition { unclean_epoch, ..short }.is_settled() && !Partition { leader: None, ..whole }.is_settled()
        );
    }
}
