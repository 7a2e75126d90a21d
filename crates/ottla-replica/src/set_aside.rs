//! The records that this replica has set aside, until they are in its log again or left to the operator.

use std::sync::Arc;

use bytes::Bytes;
use ottla_base::Offset;
use ottla_storage::{Condition, Replacement, SetAside, Verification};

use crate::follower::durable_and_whole;
use crate::partition::ReplicaRole;
use crate::{Error, Partition};

impl Partition {
    /// Adds records that were set aside, perhaps before the restart.
    pub fn add_set_aside(&self, aside: SetAside) {
        let mut all = self.set_aside.lock();
        if !all.iter().any(|known| known.path() == aside.path()) {
            all.push(aside);
        }
    }

    /// True if [`Partition::verify_set_aside`] has work.
    pub fn has_set_aside(&self) -> bool {
        !self.set_aside.lock().is_empty()
    }

    /// Compares some more set-aside records with the log. Returns true if the next call need not wait. For one caller
    /// at a time. Blocks.
    pub fn verify_set_aside(self: &Arc<Self>) -> bool {
        let partition = self.topic_partition();
        let all = self.set_aside.lock().clone();
        let mut is_unfinished = false;
        for mut aside in all {
            let verification = self.verify(&mut aside).unwrap_or_else(|error| {
                tracing::debug!(%partition, %error, "failed to verify set-aside records; retrying");
                Verification::Waiting
            });
            let path = aside.path().display();
            match verification {
                Verification::Unfinished => is_unfinished = true,
                // With cached acks, nothing else makes the new copy durable soon.
                Verification::Waiting => self.flush(),
                Verification::Deleted => {
                    tracing::info!(%partition, %path, "deleted set-aside records that the log has again")
                }
                Verification::Kept => tracing::error!(
                    code = "records-set-aside",
                    %partition,
                    %path,
                    "keeping set-aside records that were acknowledged and are missing from the partition"
                ),
            }
            let mut all = self.set_aside.lock();
            all.retain(|known| known.path() != aside.path());
            all.extend(matches!(verification, Verification::Unfinished | Verification::Waiting).then_some(aside));
        }
        is_unfinished
    }

    fn verify(&self, aside: &mut SetAside) -> Result<Verification, Error> {
        let _folder = self.lock_folder()?;
        let state = self.lock();
        let has_caught_up = match &state.replica_role {
            ReplicaRole::Lead(_) => true,
            ReplicaRole::Follow(following) => following.has_caught_up(),
            ReplicaRole::None => return Ok(Verification::Waiting),
        };
        let replacement = Replacement {
            log: self.log(),
            durable_offset: durable_and_whole(&state.log),
            is_complete: has_caught_up && self.is_in_sync() && state.log.condition() == Condition::Sound,
            is_compacted: state.log.config().compaction.is_some() && !state.may_have_copied_gaps,
        };
        drop(state);
        Ok(aside.verify(replacement)?)
    }

    /// Set-aside batches from `from` on, if there are any. Blocks.
    pub(crate) fn read_set_aside(&self, from: Offset, bytes_max: usize) -> Option<Bytes> {
        let all = self.set_aside.lock().clone();
        all.iter().find_map(|aside| aside.read(from, bytes_max).ok().filter(|bytes| !bytes.is_empty()))
    }
}
