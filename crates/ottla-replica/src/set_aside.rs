//! The records that this replica has set aside, until they are in its log again or left to the operator.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::Offset;
use ottla_storage::{Condition, Replacement, SetAside, Verification};
use parking_lot::Mutex;

use crate::follower::durable_and_whole;
use crate::partition::ReplicaRole;
use crate::{Error, Partition};

/// The set-aside records that are not verified yet.
#[derive(Default)]
pub(crate) struct UnverifiedRecords {
    all: Mutex<Vec<SetAside>>,
    /// Earlier replicas on this broker, which are only read here.
    pub(crate) retired: Mutex<BTreeMap<PathBuf, SetAside>>,
}

impl UnverifiedRecords {
    pub(crate) fn add(&self, aside: SetAside) {
        let mut all = self.all.lock();
        if !all.iter().any(|known| known.path() == aside.path()) {
            all.push(aside);
        }
    }

    pub(crate) fn all(&self) -> Vec<SetAside> {
        self.all.lock().clone()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.lock().is_empty()
    }

    pub(crate) fn verify(&self, replica: &Arc<Partition>) -> bool {
        let partition = replica.topic_partition();
        let all = self.all();
        let mut is_unfinished = false;
        for mut aside in all {
            let verification = verify_one(replica, &mut aside).unwrap_or_else(|error| {
                tracing::debug!(%partition, %error, "failed to verify set-aside records; retrying");
                Verification::Waiting
            });
            let path = aside.path().display();
            match verification {
                Verification::Unfinished => is_unfinished = true,
                // With cached acks, nothing else makes the new copy durable soon.
                Verification::Waiting => replica.flush(),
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
            let mut all = self.all.lock();
            all.retain(|known| known.path() != aside.path());
            all.extend(matches!(verification, Verification::Unfinished | Verification::Waiting).then_some(aside));
        }
        is_unfinished
    }

    /// Set-aside batches from `from` on, if there are any. Blocks.
    pub(crate) fn read(&self, from: Offset, bytes_max: usize) -> Option<Bytes> {
        let mut all = self.all();
        all.extend(self.retired.lock().values().cloned());
        all.iter().find_map(|aside| aside.read(from, bytes_max).ok().filter(|bytes| !bytes.is_empty()))
    }
}

fn verify_one(replica: &Partition, aside: &mut SetAside) -> Result<Verification, Error> {
    let _folder = replica.lock_folder()?;
    let is_only_replica = replica.is_only_replica();
    if is_only_replica && replica.log().damaged_from().is_some() && aside.keep().is_ok() {
        return Ok(Verification::Kept);
    }

    // Its reads are not checked otherwise, and a corrupt batch would pass for a compacted one.
    let verifying = replica.log().verifying();
    let state = replica.lock();
    let has_caught_up = match &state.replica_role {
        ReplicaRole::Lead(_) => true,
        ReplicaRole::Follow(following) => following.has_caught_up(),
        ReplicaRole::None => return Ok(Verification::Waiting),
    };
    let replacement = Replacement {
        log: if is_only_replica { &verifying } else { replica.log() },
        evicted: Some(replica),
        durable_offset: durable_and_whole(&state.log),
        is_complete: has_caught_up && replica.is_in_sync() && state.log.condition() == Condition::Sound,
        // The gaps of an uncleanly elected leader look like compaction, and stay after this replica has been in sync with it.
        is_compacted: state.log.config().compaction.is_some() && state.unclean_epoch.is_none(),
    };
    drop(state);
    Ok(aside.verify(replacement)?)
}
