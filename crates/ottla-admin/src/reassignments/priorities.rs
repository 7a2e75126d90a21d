//! [`Priorities`]: the topics whose leaders belong together, because a queue's order among them holds only on one broker.

use std::collections::BTreeMap;

use ottla_net::timer;

use super::OPTIONAL_TIMEOUT;
use super::planner::Placement;
use crate::configs::{Resource, ResourceType};
use crate::{Admin, Result};

/// The `share.topic.priorities` of each group that has some.
#[derive(Debug, Default)]
pub(crate) struct Priorities(BTreeMap<String, Vec<String>>);

impl Admin {
    /// Has none if the configs of groups are not available, or not to this user.
    pub(crate) async fn priorities(&self) -> Priorities {
        let fetched = timer::timeout(OPTIONAL_TIMEOUT, self.try_priorities()).await;
        fetched.ok().and_then(Result::ok).unwrap_or_default()
    }

    async fn try_priorities(&self) -> Result<Priorities> {
        let mut by_group = BTreeMap::new();
        for group in self.resources_with_configs(ResourceType::Group).await? {
            let configs = self.describe_configs(&Resource::Group(group.clone())).await?;
            let listed = configs.into_iter().find(|config| config.name == "share.topic.priorities");
            if let Some(topics) = listed.and_then(|config| config.value).filter(|topics| !topics.is_empty()) {
                by_group.insert(group, topics.split(',').map(|topic| topic.trim().to_owned()).collect());
            }
        }
        Ok(Priorities(by_group))
    }
}

impl Priorities {
    pub(crate) fn into_topics(self) -> Vec<Vec<String>> {
        self.0.into_values().collect()
    }

    /// Keeps a rebalance off the partitions that one broker leads for a queue.
    pub(super) fn pin(&self, placements: &mut [Placement]) {
        for (_, positions) in self.led_together(placements) {
            positions.into_iter().for_each(|at| placements[at].is_pinned = true);
        }
    }

    /// Reorders `targets` so that those partitions still have one preferred leader. Returns the groups for which no broker can be that.
    pub(super) fn keep_together(&self, placements: &[Placement], targets: &mut [Vec<i32>]) -> Vec<String> {
        let mut separated = Vec::new();
        for (group, positions) in self.led_together(placements) {
            let former = placements[positions[0]].replicas[0];
            let mut candidates = [former].into_iter().chain(targets[positions[0]].clone());
            match candidates.find(|id| positions.iter().all(|at| targets[*at].contains(id))) {
                Some(leader) => positions.iter().for_each(|at| targets[*at].sort_by_key(|id| *id != leader)),
                None => separated.push(group.to_owned()),
            }
        }
        separated
    }

    /// The groups whose topics have one preferred leader, each with the positions of their partitions.
    fn led_together(&self, placements: &[Placement]) -> Vec<(&str, Vec<usize>)> {
        let of_group = |topics: &[String]| {
            let positions =
                Vec::from_iter((0..placements.len()).filter(|at| topics.contains(&placements[*at].name.topic)));
            let leader = placements[*positions.first()?].replicas.first()?;
            positions.iter().all(|at| placements[*at].replicas.first() == Some(leader)).then_some(positions)
        };
        self.0.iter().filter_map(|(group, topics)| Some((group.as_str(), of_group(topics)?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::planner::assign;
    use super::super::{Broker, Goal, Partition};
    use super::*;
    use crate::TopicPartition;

    /// Plans for brokers 1 to 4 and two topics on `replicas`. Returns their targets, and whether they are separated.
    fn plan(replicas: &[i32], goal: &Goal) -> (Vec<Vec<i32>>, bool) {
        let priorities = Priorities([("g".to_owned(), vec!["a".to_owned(), "b".to_owned()])].into());
        let brokers = (1..=4).map(|id| (id, Broker { rack: None, is_running: true, is_cordoned: None })).collect();
        let state = Partition {
            replicas: replicas.into(),
            moving_to: None,
            in_sync_replicas: replicas.into(),
            leader: Some(1),
        };
        let mut placements = ["a", "b"].map(|topic| Placement::new(&TopicPartition::new(topic, 0), &state, 0));

        priorities.pin(&mut placements);
        let mut targets = assign(&brokers, &placements, goal).unwrap();
        let separated = priorities.keep_together(&placements, &mut targets);
        (targets, !separated.is_empty())
    }

    #[test]
    fn the_leaders_of_a_queue_stay_together_or_the_plan_says_so() {
        assert_eq!(plan(&[1, 2], &Goal::Rebalance { factor_min: 1 }), (vec![vec![1, 2]; 2], false));
        assert_eq!(plan(&[1, 2], &Goal::Drain(vec![1])), (vec![vec![2, 3], vec![2, 4]], false));
        assert_eq!(plan(&[1], &Goal::Drain(vec![1])), (vec![vec![2], vec![3]], true));
    }
}
