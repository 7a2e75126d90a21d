//! The invariants of a [`Partition`]. Its log asserts the order of its own offsets.
//!
//! ```text
//!   published high watermark  <=  high watermark  <=  log end offset
//! ```

use super::{Partition, ReplicaRole, Role, State};
use crate::AckLevel;

impl Partition {
    /// Asserts, in debug builds, that `state` agrees with itself and with the copies that readers see. Called under
    /// the lock whenever a change is published.
    pub(crate) fn check_invariants(&self, state: &State) {
        if !cfg!(debug_assertions) {
            return;
        }

        let high_watermark = state.high_watermark;
        let end = state.log.log_end_offset();
        assert!(high_watermark <= end, "the high watermark {high_watermark} is at most the log end offset {end}");
        assert!(self.high_watermark() <= high_watermark, "readers see nothing beyond the high watermark");

        let keeps_promise = state.ack_level == AckLevel::Durable || state.ack_level == state.assigned_ack_level;
        assert!(keeps_promise, "acks are at least as strict as the metadata promises");

        match (&state.replica_role, &**self.role.load()) {
            (ReplicaRole::Lead(leader), Role::Leader(epoch)) => {
                let assignment = leader.assignment();
                assert_eq!(assignment.leader_epoch, *epoch, "readers see the leader's epoch");
                assert_eq!(assignment.ack_level, state.ack_level, "the leader applies the ack level in force");
            }
            (ReplicaRole::Follow(following), Role::Follower(epoch)) => {
                assert_eq!(following.leader_epoch(), *epoch, "readers see the follower's epoch");
            }
            (ReplicaRole::None, Role::NotLeader | Role::Offline(_) | Role::Deleted) => {}
            (_, published) => panic!("readers see the role {published:?}, which the replica does not have"),
        }
    }
}
