//! [`recover`]: lets one surviving voter go on alone, after the majority of its quorum is lost or restored from a backup.
//!
//! It runs while the node is stopped. The new state is one snapshot: the image after every entry that the survivor has, changed by
//! [`RecoverQuorum`], with the survivor as the only voter. Its file replaces the old one at once, so a crash leaves either the old state or
//! the new one, and the next start purges the log behind it.

use std::collections::{BTreeMap, BTreeSet};

use openraft::vote::RaftLeaderId;
use ottla_base::{Generation, Offset};
use ottla_metadata::{Context, Decide, Decision, RecoverQuorum, SeenMetadata};

use crate::raft::snapshot::SnapshotFile;
use crate::raft::types::{LeaderId, LogId, Membership, SnapshotMeta, StoredMembership, Vote, Voter};
use crate::recovery::repair;
use crate::recovery::repair::Opened;
use crate::start::raft_id;
use crate::{Options, Seams, StartError};

/// The cause for which a quorum is not recovered. Everything is as before.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The quorum's files cannot be read or written.
    #[error(transparent)]
    Files(#[from] StartError),
    /// This node has never had the metadata, or has not got all of it back after damage.
    #[error("this node has no metadata to recover from: recover the quorum on another controller")]
    Empty,
}

/// The outcome of a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// The new generation of the metadata log; `None` on a single node.
    pub generation: Option<Generation>,
    /// The offset of the metadata from which the cluster goes on.
    pub metadata_offset: Offset,
}

/// Makes the node of `options`, which is stopped, the only voter of its quorum. Blocks. The caller has the lock of the surrounding log
/// directory, and the operator's word that the other voters do not come back as a majority: two clusters would go on from one.
pub fn recover(options: &Options, seams: &Seams, seen: SeenMetadata) -> Result<Recovered, RecoverError> {
    let failed = |reason: String| StartError::Files { directory: options.directory.clone(), reason };
    let Opened { store, mut machine, is_abstaining } = repair::open_marked(options, seams)?;
    if is_abstaining {
        return Err(RecoverError::Empty);
    }
    let file = SnapshotFile::new(seams.disk.clone(), seams.workers.clone(), seams.ballast.clone(), &options.directory);
    // An entry whose commit the survivor has not heard of may have been committed all the same.
    for entry in store.entries_after(machine.state().0).map_err(|error| failed(error.to_string()))? {
        machine.apply_entry(entry).map_err(|error| failed(error.to_string()))?;
    }
    let (last_applied, _, image) = machine.state();
    let Some(last) = last_applied.filter(|_| image.cluster_id.is_some()) else { return Err(RecoverError::Empty) };
    let own = raft_id(options.node_id);

    let context = Context { image, entropy: &**seams.scope.entropy(), defaults: &options.defaults };
    let Decision { records, response: generation } = RecoverQuorum { now: seams.clock.wall(), seen }.decide(&context);
    // A term of its own: no lost leader can have written another entry with this term and index.
    let term = store.term().max(last.committed_leader_id().term) + 1;
    let log_id = LogId::new(LeaderId::new(term, own), last.index() + 1);
    let metadata_offset = Offset(log_id.index() as i64);
    let image = image.apply(&records, metadata_offset);
    let nodes = BTreeMap::from([(own, Voter { directory_id: options.directory_id })]);
    let voters = Membership::new(vec![BTreeSet::from([own])], nodes).expect("the voter has its node");
    let meta = SnapshotMeta { last_log_id: Some(log_id), last_membership: StoredMembership::new(Some(log_id), voters) };
    // A vote for oneself in a new term changes nothing in the old quorum, if the power fails before the snapshot is there.
    let vote = Vote { leader_id: LeaderId::new(term, own), committed: false };
    store.set_vote(vote).map_err(|error| failed(error.to_string()))?;
    file.replace(&meta, &image).map_err(|error| failed(error.to_string()))?;
    Ok(Recovered { generation, metadata_offset })
}
