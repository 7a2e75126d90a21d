//! Heartbeat: renews a member's session, and tells the member of rebalances.

use ottla_base::Instant;

use super::{ClassicGroup, Phase};
use crate::{Error, Now};

/// A Heartbeat request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// The group.
    pub group_id: String,
    /// The member.
    pub member_id: String,
    /// The `group.instance.id` of a static member.
    pub group_instance_id: Option<String>,
    /// The generation that the member has joined.
    pub generation_id: i32,
}

impl ClassicGroup {
    /// Renews the member's session. The error `RebalanceInProgress` tells the member to join again, and renews its session too.
    pub(crate) fn heartbeat(&mut self, request: &Heartbeat, now: Now) -> Result<(), Error> {
        let instance_id = request.group_instance_id.as_deref();
        self.check_generation(&request.member_id, instance_id, request.generation_id)?;
        self.member_mut(&request.member_id).renew_session(now.monotonic);
        match self.phase {
            Phase::PreparingRebalance(_) => Err(Error::RebalanceInProgress),
            Phase::Empty | Phase::CompletingRebalance | Phase::Stable => Ok(()),
        }
    }

    /// Renews the session of a member that commits offsets, except while its group waits for the assignment.
    pub(crate) fn on_commit(&mut self, member_id: &str, now: Instant) {
        if self.phase != Phase::CompletingRebalance && self.members.contains_key(member_id) {
            self.member_mut(member_id).renew_session(now);
        }
    }

    /// Checks that a member may commit offsets now. Errors: `UnknownMember`, `FencedInstance`, `IllegalGeneration`, `RebalanceInProgress`.
    pub(crate) fn check_commit(
        &self,
        member_id: &str,
        group_instance_id: Option<&str>,
        generation_id: i32,
        is_transactional: bool,
    ) -> Result<(), Error> {
        if generation_id < 0 && self.phase == Phase::Empty {
            // An administrator, or a consumer that assigns its partitions itself.
            return Ok(());
        }
        if generation_id < 0 && member_id.is_empty() && group_instance_id.is_none() {
            return Err(Error::UnknownMember);
        }
        self.check_generation(member_id, group_instance_id, generation_id)?;
        // The member knows of the new generation, but does not have its assignment yet. A transaction's offsets are safe all the
        // same, because the next owner of their partitions waits for it.
        let is_early = self.phase == Phase::CompletingRebalance && !is_transactional;
        if is_early { Err(Error::RebalanceInProgress) } else { Ok(()) }
    }
}
