//! [`Remains`]: what is readable of a sole voter's damaged files, and their replacement by one snapshot.
//!
//! The files are read as they are, because opening the log would truncate it. The new snapshot is written first, and
//! is ahead of the old log. So after a crash a start never applies old entries, and the rebuild can be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use openraft::EntryPayload;
use openraft::vote::RaftLeaderId;
use ottla_base::{BrokerId, Offset};
use ottla_metadata::{HistoryPosition, Image};
use ottla_records::batches;
use ottla_storage::disk::{self, Disk, atomic_write, ensure_dir, read_file};
use ottla_storage::inspect::SegmentFile;

use crate::handle::broker_id;
use crate::raft::encoding::Malformed;
use crate::raft::entry_batch::decode_batch;
use crate::raft::log_store::LOG_FOLDER;
use crate::raft::quorum_state::{QuorumFiles, QuorumState};
use crate::raft::snapshot::{self, SnapshotFile};
use crate::raft::types::{Entry, LeaderId, LogId, Membership, SnapshotMeta, StoredMembership, Vote, Voter};
use crate::start::raft_id;
use crate::{Options, Seams};

/// The number of metadata offsets that are left out for entries that cannot be read. Broker epochs are offsets.
const OFFSET_MARGIN: i64 = 1_000_000;

const KEPT_SUFFIX: &str = ".damaged";

/// The metadata up to the first entry that is corrupt or missing.
#[derive(Debug, Default)]
pub struct Remains {
    /// The image; empty if not even the first entries are readable.
    pub image: Image,
    membership: Membership,
    /// The index of the first entry that the image lacks.
    next_index: u64,
    term: u64,
    /// True if the log has bytes behind the last applied entry.
    has_unread_tail: bool,
    /// The end of the durable entries, if the files tell it.
    durable_offset: Option<Offset>,
    /// True if the files are as a rebuild has left them.
    is_just_rebuilt: bool,
}

impl Remains {
    /// The file in the quorum's directory with which the caller marks a rebuild. [`Remains::replace`] leaves it.
    pub const UNFINISHED_FILE: &str = "rebuild-unfinished";

    /// Reads the quorum's `directory`, which may be missing. Blocks. Errors: a file is of a newer version, or cannot be
    /// read for another reason than damage.
    pub fn read(disk: &Arc<dyn Disk>, directory: &Path) -> io::Result<Remains> {
        let mut remains = Remains::default();
        match snapshot::decode(&read_unless_lost(&**disk, &directory.join(snapshot::FILE))?.unwrap_or_default()) {
            Ok((meta, image)) => {
                remains.image = image;
                remains.membership = meta.last_membership.membership().clone();
                meta.last_log_id.into_iter().for_each(|last| remains.advance_past(last));
            }
            Err(snapshot::Error::Magic | snapshot::Error::Malformed(Malformed::Checksum | Malformed::Truncated)) => {}
            Err(error) => return Err(error.into()),
        }
        remains.apply_log(&**disk, directory, |_| false)?;

        if let Ok((_, state, progress)) = QuorumFiles::open(disk, directory) {
            // Only a rebuild writes a snapshot in a term that nobody has won, and the first start wins a later one.
            remains.is_just_rebuilt =
                state.vote.is_some_and(|vote| !vote.committed && vote.leader_id.term == remains.term);
            remains.term = remains.term.max(state.vote.map_or(0, |vote| vote.leader_id.term));
            remains.durable_offset = Some(progress.durable_offset).filter(|offset| *offset > Offset::ZERO);
        }
        Ok(remains)
    }

    /// False if a sole voter would find no cluster in `directory`, and bootstrap one. Blocks.
    pub fn has_cluster(disk: &dyn Disk, directory: &Path) -> io::Result<bool> {
        if disk.entry(&directory.join(snapshot::FILE)).map_err(io::Error::other)?.is_some() {
            return Ok(true);
        }
        let mut remains = Remains::default();
        remains.apply_log(disk, directory, |image| image.cluster_id.is_some())?;
        Ok(remains.image.cluster_id.is_some())
    }

    /// The number of voters and observers.
    pub fn members(&self) -> usize {
        self.membership.nodes().count()
    }

    /// The voters.
    pub fn voters(&self) -> BTreeSet<BrokerId> {
        self.membership.voter_ids().map(broker_id).collect()
    }

    /// True if the image is known to lack nothing. `stored` is the position that the node had reached.
    pub fn is_complete(&self, stored: Option<&HistoryPosition>) -> bool {
        let has_witness = stored.is_some() || self.durable_offset.is_some() || self.is_just_rebuilt;
        has_witness
            && self.image.cluster_id.is_some()
            && !self.has_unread_tail
            && stored.is_none_or(|stored| self.image.includes(stored))
            && self.durable_offset.is_none_or(|end| end.0 as u64 <= self.next_index)
    }

    /// The metadata offset for the image that replaces these remains.
    pub fn next_offset(&self, stored: Option<&HistoryPosition>) -> Offset {
        let known = stored.map(|stored| stored.offset).into_iter().chain(self.durable_offset);
        known.fold(Offset(self.next_index as i64), Offset::max) + OFFSET_MARGIN
    }

    /// Makes `image` the metadata of the stopped node, durably. The old files stay, with `.damaged` behind their names.
    pub fn replace(&self, options: &Options, seams: &Seams, image: &Image) -> io::Result<()> {
        let Options { directory, directory_id, .. } = options;
        let own = raft_id(options.node_id);
        let leader_id = LeaderId::new(self.term + 1, own);
        let log_id = Some(LogId::new(leader_id, image.metadata_offset.0 as u64));
        let nodes = BTreeMap::from([(own, Voter { directory_id: *directory_id })]);
        let voters = Membership::new(vec![BTreeSet::from([own])], nodes).expect("the voter has its node");
        let meta = SnapshotMeta { last_log_id: log_id, last_membership: StoredMembership::new(log_id, voters) };

        ensure_dir(&*seams.disk, directory).map_err(io::Error::other)?;
        keep_snapshot(&*seams.disk, directory).map_err(io::Error::other)?;
        SnapshotFile::new(seams.disk.clone(), seams.workers.clone(), seams.ballast.clone(), directory)
            .replace(&meta, image)?;
        keep_other_files(&*seams.disk, directory).map_err(io::Error::other)?;

        let (files, ..) = QuorumFiles::open(&seams.disk, directory).map_err(io::Error::other)?;
        let state = QuorumState { vote: Some(Vote { leader_id, committed: false }), purged: None };
        files.write_state(&state).map_err(io::Error::other)
    }

    /// Applies the entries that follow the image without a gap, until it `is_enough`.
    fn apply_log(&mut self, disk: &dyn Disk, directory: &Path, is_enough: fn(&Image) -> bool) -> io::Result<()> {
        for path in segments(disk, &directory.join(LOG_FOLDER)).map_err(io::Error::other)? {
            let Some(bytes) = read_unless_lost(disk, &path)? else {
                self.has_unread_tail = true;
                continue;
            };
            let mut unread = bytes.len();
            for batch in batches(bytes.into()).map_while(Result::ok) {
                unread -= batch.header().size_in_bytes();
                let index = batch.header().base_offset.0 as u64;
                self.has_unread_tail = !batch.crc_is_valid() || index > self.next_index;
                if !self.has_unread_tail && index == self.next_index {
                    self.apply(decode_batch(&batch)?)?;
                }
                if is_enough(&self.image) {
                    return Ok(());
                }
            }
            self.has_unread_tail |= unread > 0;
        }
        Ok(())
    }

    fn apply(&mut self, entry: Entry) -> io::Result<()> {
        match entry.payload {
            EntryPayload::Normal(proposal) if proposal.decided_on == self.image.metadata_offset => {
                let offset = Offset(self.next_index as i64);
                self.image = self.image.apply_entry(&proposal.records, offset).map_err(io::Error::other)?;
            }
            EntryPayload::Membership(membership) => self.membership = membership,
            EntryPayload::Normal(_) | EntryPayload::Blank => {}
        }
        self.advance_past(entry.log_id);
        Ok(())
    }

    fn advance_past(&mut self, log_id: LogId) {
        self.next_index = log_id.index() + 1;
        self.term = log_id.committed_leader_id().term;
    }
}

/// The segments in `folder`, the oldest first.
fn segments(disk: &dyn Disk, folder: &Path) -> disk::Result<Vec<PathBuf>> {
    if disk.entry(folder)?.is_none() {
        return Ok(Vec::new());
    }
    let paths = disk.list(folder)?.into_iter().map(|entry| folder.join(entry.name));
    Ok(paths.filter(|path| matches!(SegmentFile::identify(path), Some((SegmentFile::Log, _)))).collect())
}

fn read_unless_lost(disk: &dyn Disk, path: &Path) -> io::Result<Option<Vec<u8>>> {
    match read_file(disk, path, u64::MAX) {
        Err(error) if error.is_loss() => Ok(None),
        read => read.map_err(io::Error::other),
    }
}

/// Keeps the old snapshot. It is copied if possible, because a rebuild that is repeated after a crash needs it.
fn keep_snapshot(disk: &dyn Disk, directory: &Path) -> disk::Result<()> {
    let path = directory.join(snapshot::FILE);
    let kept = free_name(disk, directory, snapshot::FILE)?;
    match read_file(disk, &path, u64::MAX) {
        Ok(Some(bytes)) => atomic_write(disk, &kept, &bytes),
        Ok(None) => Ok(()),
        Err(_) => disk.rename(&path, &kept).and_then(|()| disk.sync_dir(directory)),
    }
}

fn keep_other_files(disk: &dyn Disk, directory: &Path) -> disk::Result<()> {
    for entry in disk.list(directory)? {
        let is_new = entry.name == snapshot::FILE || entry.name == Remains::UNFINISHED_FILE;
        if !is_new && !entry.name.ends_with(KEPT_SUFFIX) {
            disk.rename(&directory.join(&entry.name), &free_name(disk, directory, &entry.name)?)?;
        }
    }
    disk.sync_dir(directory)
}

fn free_name(disk: &dyn Disk, directory: &Path, name: &str) -> disk::Result<PathBuf> {
    let mut path = directory.join(format!("{name}{KEPT_SUFFIX}"));
    let mut number = 1;
    while disk.entry(&path)?.is_some() {
        number += 1;
        path = directory.join(format!("{name}.{number}{KEPT_SUFFIX}"));
    }
    Ok(path)
}
