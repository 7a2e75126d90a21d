//! The records by which the members of a streams group join and change.

use std::sync::Arc;

use ottla_base::Instant;

use super::sizes::{Size as _, entry_bytes};
use super::{ChangelogOffsets, StreamsGroup, StreamsHeartbeat};
use crate::group::assigned::{JOIN_EPOCH, replace};
use crate::record::{StreamsRecord, Topology};
use crate::{Error, MemberMemory, StreamsConfig};

/// The reason against a member whose topology is not the group's. Kafka does not update topologies yet either.
const OTHER_TOPOLOGY: &str = "topology updates are not supported: use a new application.id, or delete the group";

impl StreamsGroup {
    /// The records after which the group has the sender of `request`; none if it has. A static member takes the place and the target of its
    /// predecessor. Errors: `InvalidHeartbeat`, `GroupFull`, `MemberMemoryFull`, and `FencedInstance` if it has a place of its own.
    pub(crate) fn decide_member(
        &self,
        request: &StreamsHeartbeat,
        config: &StreamsConfig,
        memory: &MemberMemory,
    ) -> Result<Vec<StreamsRecord>, Error> {
        let (member_id, members) = (&request.member_id, &self.recorded.members);
        let predecessor = self.predecessor(request);
        let known = members.get(predecessor.unwrap_or(member_id));
        if predecessor.is_some() && members.contains_key(member_id) {
            return Err(Error::FencedInstance);
        }
        if known.is_none() && members.len() >= config.members_max {
            return Err(Error::GroupFull);
        }

        let member = Arc::new(request.member(known.map(Arc::as_ref)));
        let topology = self.new_topology(request)?;
        let replaced = known.map_or(0, |known| entry_bytes(member_id, known));
        memory.check([entry_bytes(member_id, &member) + topology.bytes()], replaced)?;

        let mut records = Vec::from_iter(topology.map(|topology| StreamsRecord::Topics(Some(topology))));
        if let Some(predecessor) = predecessor {
            records.extend(Self::tombstones_of(predecessor));
            records.push(StreamsRecord::Target(member_id.clone(), Some(self.target(predecessor).clone())));
        } else if known.is_some() && request.member_epoch == JOIN_EPOCH {
            // A member that joins again has dropped all its tasks.
            records.push(StreamsRecord::Current(member_id.clone(), None));
        }
        if known.is_none_or(|known| known.process_id != member.process_id) {
            records.push(StreamsRecord::GroupEpoch(Some(self.next_epoch())));
        }
        if members.get(member_id) != Some(&member) {
            records.push(StreamsRecord::Member(member_id.clone(), Some(member)));
        }
        Ok(records)
    }

    /// The request's topology, if the group has none yet. A member with an older one is admitted, and told so.
    fn new_topology(&self, request: &StreamsHeartbeat) -> Result<Option<Arc<Topology>>, Error> {
        match (&self.own.topology, &request.topology) {
            (None, sent) => Ok(sent.clone()),
            (Some(own), Some(sent)) if sent.epoch >= own.epoch && sent != own => {
                Err(Error::InvalidHeartbeat { flaw: OTHER_TOPOLOGY })
            }
            (Some(_), _) => Ok(None),
        }
    }

    /// Begins a new life of a group that had no members.
    pub(crate) fn on_first_member(&mut self, config: &StreamsConfig, now: Instant) {
        self.own.delayed_until = Some(now + config.initial_rebalance_delay);
        self.assigned_at = None;
        self.own.shutdown_by = None;
    }

    /// Keeps the parts of a member's heartbeat that are not recorded. Offsets are only hints, so they are dropped if memory is short.
    pub(crate) fn on_heartbeat(&mut self, request: &StreamsHeartbeat, memory: &MemberMemory) {
        let member_id = &request.member_id;
        if request.requests_shutdown {
            self.own.shutdown_by.get_or_insert_with(|| member_id.clone());
        }
        if request.task_offsets.is_none() && request.task_end_offsets.is_none() {
            return;
        }

        let known = self.own.changelog_offsets.get(member_id).cloned().unwrap_or_default();
        let replaced = known.bytes();
        let reported = ChangelogOffsets {
            offsets: request.task_offsets.clone().unwrap_or(known.offsets),
            end_offsets: request.task_end_offsets.clone().unwrap_or(known.end_offsets),
        };
        let kept = memory.check([reported.bytes()], replaced).is_ok().then_some(reported);
        replace(&mut self.own.bytes, &mut self.own.changelog_offsets, member_id.clone(), kept, entry_bytes);
    }
}
