//! The note on the balance of a cluster: the work of automatic balancing, or else an imbalance and its remedy.

use std::collections::BTreeMap;
use std::fmt::Display;

use ottla_base::CollectMap as _;

use super::Health;
use crate::reassignments::balancing::{Policy, Reason};
use crate::text::size;
use crate::topics::Topic;
use crate::{Admin, Result};

const ENABLE: &str = "`ottla config alter --cluster --set auto.balance.enable=true`";

/// A number for each broker.
type Loads = BTreeMap<i32, u64>;

impl Admin {
    /// Describes a difference of over a quarter between brokers, unless racks, cordons or the sizes of partitions explain it.
    pub(super) async fn find_imbalance(&self, health: &Health, topics: &[Topic]) -> Result<Option<String>> {
        let mut counts: Loads = health.brokers.iter().map(|it| (it.broker.id, 0)).collect_map();
        let mut sizes = counts.clone();
        for id in topics.iter().flat_map(|topic| &topic.partitions).flat_map(|partition| &partition.replicas) {
            *counts.entry(*id).or_default() += 1;
        }
        for disk in &health.log_dirs {
            *sizes.entry(disk.broker).or_default() += disk.topic_bytes;
        }

        let of_counts = |counts: &Loads| extremes(counts, 2, |count| count);
        let of_sizes = |sizes: &Loads| extremes(sizes, Policy::DEFAULT.tolerance_bytes, size);
        if of_counts(&counts).is_none() && of_sizes(&sizes).is_none() {
            return Ok(None);
        }

        let topology = self.topology_with_cordons().await?;
        for loads in [&mut counts, &mut sizes] {
            loads.retain(|id, _| topology.brokers.get(id).is_some_and(|broker| broker.is_eligible()));
        }
        let mut survey = self.survey(topology).await?;
        survey.priorities = self.priorities().await.into_topics();
        let steps = survey.next_steps(&Policy { disk_percent_max: 100, ..Policy::DEFAULT });

        if let Some(uneven) = of_counts(&counts)
            && steps.iter().any(|step| matches!(step.reason, Reason::Counts | Reason::Racks))
        {
            return Ok(Some(format!(
                "replicas are not balanced, as {uneven}: run `ottla cluster rebalance`, or have that done with {ENABLE}"
            )));
        }
        let uneven = of_sizes(&sizes).filter(|_| steps.iter().any(|step| step.reason != Reason::Leaders));
        Ok(uneven.map(|uneven| {
            format!("disk usage is not balanced, as {uneven}: run {ENABLE}, or `ottla partition reassign`")
        }))
    }
}

fn extremes<T: Display>(loads: &Loads, tolerance: u64, show: fn(u64) -> T) -> Option<String> {
    let (emptiest, least) = loads.iter().min_by_key(|(_, load)| **load)?;
    let (fullest, most) = loads.iter().max_by_key(|(_, load)| **load)?;
    let is_uneven = most - least > tolerance.max(least / 4);
    is_uneven.then(|| format!("broker {fullest} has {} and broker {emptiest} has {}", show(*most), show(*least)))
}
