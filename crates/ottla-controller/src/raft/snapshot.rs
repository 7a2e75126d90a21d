//! A snapshot: the image at one index, as a file and as the data that another voter gets. **This shapes bytes on disk.**
//!
//! One file, `snapshot`, replaced as a whole. Version 0, all integers big-endian:
//!
//! ```text
//! "OTMS" | version u8 | last log id (option) | membership's log id (option) | membership | metadata offset i64 | records | crc32c u32
//! ```

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};
use ottla_base::{Lane, Offset, Workers};
use ottla_metadata::{DecodeError, Image, decode_records, encode_records};
use ottla_storage::Ballast;
use ottla_storage::disk::{self, Disk, atomic_write, read_file};
use tokio::sync::Mutex;

use super::encoding::{
    Malformed, get_log_id, get_membership, get_option, put_log_id, put_membership, put_option, seal, unseal,
};
use super::job;
use super::types::{LogId, Snapshot, SnapshotMeta, StoredMembership};

pub(crate) const FILE: &str = "snapshot";
const MAGIC: &[u8] = b"OTMS";
const VERSION: u8 = 0;
/// An upper bound of the file's length, far above the metadata of any cluster.
const FILE_LEN_MAX: u64 = 4 << 30;

/// The cause for which a snapshot cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Disk(#[from] disk::Error),
    #[error("not a metadata snapshot")]
    Magic,
    #[error("metadata snapshot: {0}")]
    Malformed(#[from] Malformed),
    #[error("metadata snapshot: {0}")]
    Records(#[from] DecodeError),
}

impl From<Error> for io::Error {
    fn from(error: Error) -> io::Error {
        io::Error::other(error)
    }
}

/// Encodes a snapshot of `image`, which is the state after `meta`.
pub(crate) fn encode(meta: &SnapshotMeta, image: &Image) -> Bytes {
    let mut bytes = MAGIC.to_vec();
    bytes.put_u8(VERSION);
    put_option(meta.last_log_id.as_ref(), &mut bytes, put_log_id);
    put_option(meta.last_membership.log_id().as_ref(), &mut bytes, put_log_id);
    put_membership(meta.last_membership.membership(), &mut bytes);
    bytes.put_i64(image.metadata_offset.0);
    encode_records(&image.snapshot(), &mut bytes);
    seal(&mut bytes);
    bytes.into()
}

/// Decodes a snapshot.
pub(crate) fn decode(bytes: &[u8]) -> Result<(SnapshotMeta, Image), Error> {
    let (meta, mut rest) = decode_meta(bytes)?;
    let metadata_offset = Offset(rest.try_get_i64().map_err(Malformed::from)?);
    Ok((meta, Image::from_snapshot(&decode_records(rest)?, metadata_offset)))
}

/// Checks the whole snapshot, and decodes the part before the image. Returns the rest too.
fn decode_meta(bytes: &[u8]) -> Result<(SnapshotMeta, &[u8]), Error> {
    let bytes = &mut unseal(bytes)?.strip_prefix(MAGIC).ok_or(Error::Magic)?;
    match bytes.try_get_u8().map_err(Malformed::from)? {
        VERSION => {}
        version => return Err(Malformed::Version { version }.into()),
    }
    let last_log_id = get_option(bytes, get_log_id)?;
    let membership_log_id = get_option(bytes, get_log_id)?;
    let last_membership = StoredMembership::new(membership_log_id, get_membership(bytes)?);
    Ok((SnapshotMeta { last_log_id, last_membership }, *bytes))
}

/// The snapshot file in the quorum's directory.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotFile {
    disk: Arc<dyn Disk>,
    workers: Arc<dyn Workers>,
    /// Makes room on a full disk: without snapshots the log grows for ever, and Raft treats a failed snapshot as fatal.
    ballast: Option<Arc<Ballast>>,
    path: PathBuf,
    /// The last entry of the snapshot that was written last. Writers take turns by it: they use one temporary file.
    written: Arc<Mutex<Option<LogId>>>,
}

impl SnapshotFile {
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        workers: Arc<dyn Workers>,
        ballast: Option<Arc<Ballast>>,
        directory: &Path,
    ) -> SnapshotFile {
        SnapshotFile { disk, workers, ballast, path: directory.join(FILE), written: Arc::default() }
    }

    pub(crate) fn workers(&self) -> &Arc<dyn Workers> {
        &self.workers
    }

    /// Reads the snapshot on disk, if there is one. Blocks, so it is called at the start only.
    pub(crate) fn load(&self) -> Result<Option<(SnapshotMeta, Image)>, Error> {
        match read_file(&*self.disk, &self.path, FILE_LEN_MAX)? {
            None => Ok(None),
            Some(bytes) => decode(&bytes).map(Some),
        }
    }

    /// Replaces the snapshot by that of `image`, which is the state after `meta`. Durable on return. On a full disk the ballast makes room.
    /// Blocks.
    pub(crate) fn replace(&self, meta: &SnapshotMeta, image: &Image) -> Result<Bytes, Error> {
        let bytes = encode(meta, image);
        self.write(&bytes)?;
        Ok(bytes)
    }

    fn write(&self, bytes: &Bytes) -> disk::Result<()> {
        let write = || atomic_write(&*self.disk, &self.path, bytes);
        self.ballast.as_ref().map_or_else(write, |ballast| ballast.with_room(write))
    }

    /// [`SnapshotFile::replace`] on a worker: with many partitions it takes longer than others wait for a sign of life. A newer snapshot
    /// that was installed meanwhile stays.
    pub(crate) async fn build(&self, meta: SnapshotMeta, image: Arc<Image>) -> io::Result<Snapshot> {
        let (file, mut written) = (self.clone(), self.written.clone().lock_owned().await);
        let build = move || {
            if *written > meta.last_log_id {
                return Ok(Snapshot { snapshot: encode(&meta, &image), meta });
            }
            let snapshot = file.replace(&meta, &image)?;
            *written = meta.last_log_id;
            Ok(Snapshot { snapshot, meta })
        };
        job::run(&self.workers, Lane::Background, build).await?
    }

    /// Replaces the snapshot by one that another voter has sent, and returns its image. Errors: also if it is another one than `meta` says.
    pub(crate) async fn install(&self, meta: SnapshotMeta, bytes: Bytes) -> io::Result<Image> {
        let (file, mut written) = (self.clone(), self.written.clone().lock_owned().await);
        let install = move || {
            let (found, image) = decode(&bytes)?;
            if found != meta {
                return Err(io::Error::other("the snapshot does not match the sender's description"));
            }
            file.write(&bytes).map_err(io::Error::other)?;
            *written = meta.last_log_id;
            Ok(image)
        };
        job::run(&self.workers, Lane::Background, install).await?
    }

    /// Reads the snapshot to send it to another voter.
    pub(crate) async fn read(&self) -> io::Result<Option<Snapshot>> {
        let file = self.clone();
        let read = move || {
            let bytes = read_file(&*file.disk, &file.path, FILE_LEN_MAX).map_err(io::Error::other)?;
            let Some(bytes) = bytes else { return Ok(None) };
            let (meta, _) = decode_meta(&bytes)?;
            Ok(Some(Snapshot { meta, snapshot: bytes.into() }))
        };
        job::run(&self.workers, Lane::Background, read).await?
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{LeaderId, Membership, Voter};
    use crate::testing::{directory, new_disk, simulate};
    use openraft::vote::RaftLeaderId;
    use ottla_base::{SeededEntropy, Uuid};
    use ottla_metadata::{Bootstrap, Context, Decide, Defaults};
    use std::collections::{BTreeMap, BTreeSet};

    fn example() -> (SnapshotMeta, Image) {
        let log_id = |index| LogId::new(LeaderId::new(3, 1), index);
        let nodes = BTreeMap::from([(1, Voter { directory_id: ottla_base::DirectoryId(Uuid([4; 16])) })]);
        let membership = Membership::new(vec![BTreeSet::from([1])], nodes).expect("the voter has its node");
        let last_membership = StoredMembership::new(Some(log_id(0)), membership);
        let (image, defaults) = (Image::empty(), Defaults::default());
        let context = Context { image: &image, entropy: &SeededEntropy::new(1), defaults: &defaults };
        let image = image.apply(&Bootstrap::default().decide(&context).records, Offset(7));
        (SnapshotMeta { last_log_id: Some(log_id(8)), last_membership }, image)
    }

    #[test]
    fn snapshot_round_trips() {
        let (meta, image) = example();
        assert_eq!(decode(&encode(&meta, &image)).expect("written a moment ago"), (meta, image));
        let empty = (SnapshotMeta::default(), Image::empty());
        assert_eq!(decode(&encode(&empty.0, &empty.1)).expect("written a moment ago"), empty);
    }

    #[test]
    fn a_snapshot_that_is_built_late_does_not_replace_a_newer_one() {
        let (disk, (older, image)) = (new_disk(), example());
        disk::ensure_dir(&*disk, directory()).expect("the disk is sound");
        let file = SnapshotFile::new(disk, Arc::new(ottla_base::testing::InlineWorkers), None, directory());
        let newer = SnapshotMeta { last_log_id: Some(LogId::new(LeaderId::new(3, 1), 20)), ..older.clone() };
        simulate(1, async {
            file.install(newer.clone(), encode(&newer, &image)).await.expect("it is sound");
            file.build(older, Arc::new(image)).await.expect("the disk is sound");
        });
        assert_eq!(file.load().expect("it is sound").expect("it exists").0, newer);
    }

    #[test]
    fn a_damaged_or_newer_snapshot_is_refused() {
        let (meta, image) = example();
        let bytes = encode(&meta, &image);
        for at in 0..bytes.len() {
            assert!(decode(&bytes[..at]).is_err());
            let mut flipped = bytes.to_vec();
            flipped[at] ^= 1;
            assert!(decode(&flipped).is_err(), "byte {at}");
        }
        let mut newer = bytes[..bytes.len() - 4].to_vec();
        newer[MAGIC.len()] = 9;
        seal(&mut newer);
        assert_eq!(
            decode(&newer).expect_err("unknown").to_string(),
            "metadata snapshot: version 9 is unknown: it was written by a newer version"
        );
    }
}
