//! A voter whose metadata log or snapshot is damaged sets both aside, and gets the metadata anew from the active controller.
//!
//! It keeps its vote, so it stays the same voter. But it has forgotten entries that it had acknowledged, and might help a candidate to win
//! who lacks them. So it *abstains* from elections until it has everything that is committed.
//!
//! A mark in the quorum's folder carries each of the two steps over a crash.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use openraft::raft::AppendEntriesRequest;
use ottla_base::Lane;
use ottla_storage::disk::{self, Disk, atomic_write};

use crate::raft::encoding::Malformed;
use crate::raft::job;
use crate::raft::log_store::{LOG_FOLDER, LogStore};
use crate::raft::quorum_state::{QuorumFiles, ReadError};
use crate::raft::snapshot::{self, SnapshotFile};
use crate::raft::state_machine::StateMachine;
use crate::raft::types::TypeConfig;
use crate::{Handle, Options, Seams, StartError};

pub(super) const SETTING_ASIDE: &str = "setting-aside";
pub(super) const ABSTAINING: &str = "abstaining";

/// The extension of corrupt files that are kept.
const DAMAGED: &str = "damaged";

/// The files of a voter, opened.
pub(crate) struct Opened {
    pub(crate) store: LogStore,
    pub(crate) machine: StateMachine,
    pub(crate) is_abstaining: bool,
}

/// Opens the quorum's files. Damaged ones are set aside if other voters have the metadata. Blocks.
pub(crate) fn open(options: &Options, seams: &Seams) -> Result<Opened, StartError> {
    match open_marked(options, seams) {
        Err(error @ StartError::Damaged { .. }) if options.has_other_voters => {
            tracing::error!(
                code = "metadata-log-corrupt",
                %error,
                "metadata log is corrupt; moving it aside to replicate it from the other controllers"
            );
            let marked = atomic_write(&*seams.disk, &options.directory.join(SETTING_ASIDE), b"");
            marked.map_err(|error| failed(options, error))?;
            open_marked(options, seams)
        }
        opened => check_vote(options, opened?),
    }
}

/// A voter stores a term before it takes any entry of it. Only the founding entry, in term 0, precedes the first vote.
fn check_vote(options: &Options, opened: Opened) -> Result<Opened, StartError> {
    let last = opened.store.last_log_id().max(opened.machine.state().0);
    if last.is_some_and(|last| last.committed_leader_id().term > opened.store.term()) {
        return Err(StartError::VoteLost { directory: options.directory.clone() });
    }
    Ok(opened)
}

/// Opens the quorum's files, after doing what their marks ask for. Blocks.
pub(crate) fn open_marked(options: &Options, seams: &Seams) -> Result<Opened, StartError> {
    let (disk, directory) = (&seams.disk, &options.directory);
    let has =
        |mark| disk.entry(&directory.join(mark)).map(|found| found.is_some()).map_err(|error| failed(options, error));
    if has(SETTING_ASIDE)? {
        set_aside(disk, directory).map_err(|error| failed(options, error))?;
    }
    let store = LogStore::open(options, seams)?;
    let file = SnapshotFile::new(disk.clone(), seams.workers.clone(), seams.ballast.clone(), directory);
    let machine = StateMachine::open(file).map_err(|error| match error {
        snapshot::Error::Malformed(Malformed::Checksum) => {
            StartError::Damaged { directory: directory.clone(), reason: error.to_string() }
        }
        error => failed(options, error),
    })?;
    Ok(Opened { store, machine, is_abstaining: has(ABSTAINING)? })
}

fn failed(options: &Options, error: impl ToString) -> StartError {
    StartError::Files { directory: options.directory.clone(), reason: error.to_string() }
}

/// Renames the log and the snapshot. They are kept, in case that no other voter has sound ones after all.
fn set_aside(disk: &Arc<dyn Disk>, directory: &Path) -> Result<(), ReadError> {
    rename_metadata(disk, directory, DAMAGED)?;
    QuorumFiles::keep_only_vote(disk, directory)?;
    disk.rename(&directory.join(SETTING_ASIDE), &directory.join(ABSTAINING))?;
    Ok(disk.sync_dir(directory)?)
}

/// Gives the log and the snapshot unused names that end in `extension`.
pub(super) fn rename_metadata(disk: &Arc<dyn Disk>, directory: &Path, extension: &str) -> disk::Result<()> {
    for entry in disk.list(directory)?.iter().filter(|entry| entry.name == LOG_FOLDER || entry.name == snapshot::FILE) {
        let path = directory.join(&entry.name);
        let mut aside = path.with_extension(extension);
        let mut number = 1;
        // Earlier ones stay too: the voter may not have caught up since.
        while disk.entry(&aside)?.is_some() {
            number += 1;
            aside = path.with_extension(format!("{number}.{extension}"));
        }
        disk.rename(&path, &aside)?;
    }
    Ok(())
}

/// Lets the voter take part in elections from its next start on. Blocks.
fn remove_abstention(disk: &dyn Disk, directory: &Path) -> disk::Result<()> {
    match disk.remove_file(&directory.join(ABSTAINING)) {
        Err(error) if error.is_not_found() => Ok(()),
        removed => removed.and_then(|()| disk.sync_dir(directory)),
    }
}

/// True if a voter that accepts `request` has every entry that is committed. A leader knows all of these once it has committed one itself.
pub(crate) fn shows_all_committed(request: &AppendEntriesRequest<TypeConfig>) -> bool {
    let own_commit =
        request.leader_commit.filter(|commit| commit.committed_leader_id().term == request.vote.leader_id.term);
    request.entries.is_empty() && own_commit.is_some() && request.prev_log_id >= own_commit
}

impl Handle {
    /// True while this voter neither votes nor stands for election.
    pub(crate) fn is_abstaining(&self) -> bool {
        self.inner.is_abstaining.load(Ordering::Relaxed)
    }

    /// Takes part in elections again, if this voter has abstained.
    pub(crate) fn end_abstention(&self) {
        if !self.inner.is_abstaining.swap(false, Ordering::Relaxed) {
            return;
        }
        self.update_candidacy();
        let (disk, workers) = (self.inner.disk.clone(), self.inner.workers.clone());
        let directory = self.inner.options.directory.clone();
        self.inner.scope.spawn(async move {
            let remove = move || remove_abstention(&*disk, &directory).map_err(|error| error.to_string());
            match job::run(&workers, Lane::Background, remove).await.unwrap_or_else(|error| Err(error.to_string())) {
                Ok(()) => tracing::info!("restored the metadata log from the quorum; resumed voting"),
                Err(error) => tracing::warn!(
                    code = "metadata-repair-not-recorded",
                    outcome = error,
                    "failed to remove the metadata repair marker; after a restart, this node will not vote until it has caught up"
                ),
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ottla_net::timer;
    use ottla_storage::disk::sim::{SimDisk, SimOptions};

    use super::*;
    use crate::testing::{Cluster, directory, registration, simulate};

    #[test]
    fn files_that_were_set_aside_earlier_stay() {
        let disk: Arc<dyn Disk> = SimDisk::new(SimOptions::default());
        for round in [1, 2] {
            disk::ensure_dir(&*disk, &directory().join(LOG_FOLDER)).unwrap();
            for name in ["log/segment", snapshot::FILE, SETTING_ASIDE] {
                atomic_write(&*disk, &directory().join(name), &[round]).unwrap();
            }
            set_aside(&disk, directory()).unwrap();
        }
        let round_of = |name| disk::read_file(&*disk, &directory().join(name), 1).unwrap().unwrap()[0];
        let kept = ["log.damaged/segment", "snapshot.damaged", "log.2.damaged/segment", "snapshot.2.damaged"];
        assert_eq!(kept.map(round_of), [1, 1, 2, 2]);
    }

    #[test]
    fn a_damaged_voter_elects_nobody_until_it_has_the_metadata_again() {
        for seed in 0..10 {
            simulate(seed, async move {
                let mut cluster = Cluster::of_three(seed).await;
                timer::sleep(Duration::from_secs(3)).await;
                let active = cluster.active().await;
                let (damaged, behind) = (active % 3 + 1, (active + 1) % 3 + 1);
                cluster.nodes[&active].handle.submit(registration(1)).await.unwrap().unwrap();
                timer::sleep(Duration::from_secs(1)).await;
                cluster.network.cut_off(behind);
                cluster.nodes[&active].handle.submit(registration(2)).await.unwrap().unwrap();

                let sound_disk = cluster.crash(active).await;
                let disk = cluster.nodes.remove(&damaged).unwrap().stop().await;
                disk.rot(&directory().join("log/00000000000000000000.log"), 70, 1).unwrap();
                cluster.boot(damaged, disk).await;
                let disk = cluster.crash(damaged).await;
                cluster.boot(damaged, disk).await;
                cluster.network.heal();
                let elected = timer::timeout(Duration::from_secs(10), cluster.active()).await;
                assert!(elected.is_err(), "seed {seed}: neither of the two has the second registration");

                cluster.boot(active, sound_disk).await;
                timer::sleep(Duration::from_secs(10)).await;
                cluster.crash(active).await;
                timer::timeout(Duration::from_secs(10), cluster.active()).await.expect("the repaired voter votes");
                let broker_id = registration(2).broker_id;
                assert_eq!(cluster.nodes[&damaged].handle.image().brokers.get(broker_id).unwrap().start_counter, 2);
            });
        }
    }
}
