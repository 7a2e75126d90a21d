//! The faults that involve several nodes. They also apply to machines on which no node runs.

use std::net::IpAddr;
use std::time::Duration;

use ottla_base::Entropy;

use super::{FAULT_MS_MAX, Fault, LANES, Nemesis, PlannedAction};
use crate::world::World;

impl Nemesis {
    /// Injects `fault`, one of those that need several nodes, and plans its end. Node `index` is the one that a fault of a single node
    /// affects.
    pub(super) async fn inject_into_cluster(&mut self, world: &mut World, index: usize, fault: Fault) {
        let nodes: Vec<_> = world.nodes.iter().map(|node| node.address().ip()).collect();
        let others: Vec<_> = nodes.iter().copied().filter(|node| *node != nodes[index]).collect();
        match fault {
            Fault::Partition => {
                let (mut here, mut there) = self.split(&nodes);
                for client in self.clients.clone() {
                    if self.entropy.one_in(2) { here.push(client) } else { there.push(client) }
                }
                world.journal.fault(format_args!("{here:?} and {there:?} do not hear each other"));
                self.cut(world, both_ways(&here, &there));
            }
            Fault::PartitionOneWay => {
                let (from, to) = self.split(&nodes);
                world.journal.fault(format_args!("{from:?} are not heard by {to:?}"));
                self.cut(world, one_way(&from, &to));
            }
            Fault::Isolate => {
                world.journal.fault(format_args!("{} and all other nodes do not hear each other", nodes[index]));
                self.cut(world, both_ways(&nodes[index..=index], &others));
            }
            Fault::Pause => {
                world.journal.fault(format_args!("{} is paused", nodes[index]));
                if let Some(workers) = world.nodes[index].workers() {
                    LANES.iter().for_each(|lane| workers.hold(*lane));
                }
                let all: Vec<_> = others.iter().chain(&self.clients).copied().collect();
                let ends = self.cut(world, both_ways(&nodes[index..=index], &all));
                LANES.iter().for_each(|lane| self.plan(world, ends, PlannedAction::Release(index, *lane)));
            }
            Fault::MinorityPowerCut => {
                let minority_max = (nodes.len() as u64 - 1) / 2;
                let count = 2 + self.entropy.below(minority_max - 1) as usize;
                let dark = self.draw_nodes(nodes.len(), count);
                self.cut_power_of(world, &dark).await;
            }
            Fault::LoseMachine => {
                // Records on two replicas are not promised to outlive damage to one and the loss of the other.
                if self.damaged.iter().all(|damaged| *damaged == index) {
                    self.lost_machine.get_or_insert(index);
                }
                let all: Vec<_> = (0..nodes.len()).collect();
                self.cut_power_of(world, &all).await;
            }
            fault => unreachable!("{fault:?} does not need several nodes"),
        }
    }

    /// Draws `count` of the nodes from 0 to `nodes`.
    fn draw_nodes(&self, nodes: usize, count: usize) -> Vec<usize> {
        let mut left: Vec<_> = (0..nodes).collect();
        (0..count).map(|_| left.swap_remove(self.entropy.below(left.len() as u64) as usize)).collect()
    }

    /// Splits `nodes` into two groups, neither of them empty.
    fn split(&self, nodes: &[IpAddr]) -> (Vec<IpAddr>, Vec<IpAddr>) {
        let count = 1 + self.entropy.below(nodes.len() as u64 - 1) as usize;
        let here = self.draw_nodes(nodes.len(), count);
        let (here, there): (Vec<_>, Vec<_>) = (0..nodes.len()).partition(|index| here.contains(index));
        let addresses = |group: Vec<usize>| group.into_iter().map(|index| nodes[index]).collect();
        (addresses(here), addresses(there))
    }

    /// Cuts `links`, each from its first host to its second, and plans to heal them all at one time. Returns the time until then.
    fn cut(&mut self, world: &World, links: Vec<(IpAddr, IpAddr)>) -> Duration {
        let ends = Duration::from_millis(1 + self.entropy.below(FAULT_MS_MAX));
        for (from, to) in links {
            world.network.cut(from, to);
            self.plan(world, ends, PlannedAction::Heal(from, to));
        }
        ends
    }

    async fn cut_power_of(&mut self, world: &mut World, nodes: &[usize]) {
        for index in nodes {
            self.cut_power(world, *index).await;
            self.plan_start(world, *index);
        }
    }
}

fn one_way(from: &[IpAddr], to: &[IpAddr]) -> Vec<(IpAddr, IpAddr)> {
    from.iter().flat_map(|from| to.iter().map(|to| (*from, *to))).collect()
}

fn both_ways(one: &[IpAddr], other: &[IpAddr]) -> Vec<(IpAddr, IpAddr)> {
    [one_way(one, other), one_way(other, one)].concat()
}
