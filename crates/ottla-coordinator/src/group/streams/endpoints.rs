//! [`Endpoints`]: the partitions that each process of an application has, by which it routes interactive queries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_base::CollectMap as _;

use super::StreamsGroup;
use crate::group::consumer::Hash;
use crate::record::Endpoint;
use crate::tasks::Role;

/// The endpoints of a group. The threads of a process share an entry, because some clients keep only the last one of an address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Endpoints {
    /// A hash of the entries, and 0 without any. Clients only compare it, and unlike a counter it is the same after a failover.
    pub epoch: i32,
    /// The partitions of each endpoint.
    pub entries: BTreeMap<Endpoint, EndpointPartitions>,
}

/// The input partitions of the tasks at one endpoint, by topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EndpointPartitions {
    /// Those of its active tasks.
    pub active: BTreeMap<Arc<str>, BTreeSet<i32>>,
    /// Those of its standby tasks.
    pub standby: BTreeMap<Arc<str>, BTreeSet<i32>>,
}

impl StreamsGroup {
    /// The endpoints, which are computed once after each change.
    pub(super) fn endpoints(&mut self) -> Arc<Endpoints> {
        let endpoints = self.own.endpoints.take().unwrap_or_else(|| {
            let entries = self.endpoint_entries();
            Arc::new(Endpoints { epoch: epoch_of(&entries), entries })
        });
        self.own.endpoints.insert(endpoints).clone()
    }

    fn endpoint_entries(&self) -> BTreeMap<Endpoint, EndpointPartitions> {
        let subtopologies = self.own.topology.iter().flat_map(|topology| &topology.subtopologies);
        let subtopologies = subtopologies.map(|subtopology| (&subtopology.id, subtopology)).collect_map();
        let size_of = |name: &str| self.layout().and_then(|layout| layout.sizes.get(name).copied()).unwrap_or(0);

        let mut entries = BTreeMap::<Endpoint, EndpointPartitions>::new();
        for (member_id, member) in &self.recorded.members {
            let Some(endpoint) = &member.endpoint else { continue };
            let entry = entries.entry(endpoint.clone()).or_default();
            for (task, (role, _)) in &self.current(member_id).assigned {
                let topics = if *role == Role::Active { &mut entry.active } else { &mut entry.standby };
                let inputs = subtopologies.get(&task.subtopology).into_iter().flat_map(|it| it.inputs());
                for name in inputs.filter(|name| task.partition < size_of(name)) {
                    topics.entry(name.clone()).or_default().insert(task.partition);
                }
            }
        }
        entries
    }
}

fn epoch_of(entries: &BTreeMap<Endpoint, EndpointPartitions>) -> i32 {
    let mut hash = Hash::default();
    for (endpoint, EndpointPartitions { active, standby }) in entries {
        hash.add(endpoint.host.as_bytes());
        hash.add(&endpoint.port.to_be_bytes());
        for topics in [active, standby] {
            for (name, partitions) in topics {
                hash.add(name.as_bytes());
                partitions.iter().for_each(|partition| hash.add(&partition.to_be_bytes()));
            }
            hash.add(&[]);
        }
    }
    // A client that has no endpoints yet sends 0 or -1.
    if entries.is_empty() { 0 } else { 1 + hash.0.rem_euclid(i64::from(i32::MAX)) as i32 }
}
