//! [`StateMachine`]: applies committed entries to the image and publishes it.
//!
//! The image lives in memory; the disk holds the log and the newest snapshot. A response is sent only after the image that contains its
//! records is published.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use ottla_base::{Lane, Offset};
use ottla_metadata::Image;
use tokio::sync::watch;

use super::job;
use super::snapshot::{self, SnapshotFile};
use super::types::{ApplyOutcome, Entry, LogId, Proposal, Snapshot, SnapshotMeta, StoredMembership, TypeConfig};

/// The log sizes that the quorum's maintenance depends on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogUsage {
    /// Number of bytes of records that were applied since the last snapshot.
    pub(crate) record_bytes: u64,
    /// Number of voters and observers in the applied membership.
    pub(crate) members: usize,
}

/// The state after the last applied entry.
#[derive(Clone, Debug)]
struct State {
    last_applied: Option<LogId>,
    membership: StoredMembership,
    image: Arc<Image>,
}

#[derive(Clone, Debug)]
pub(crate) struct StateMachine {
    state: State,
    images: watch::Sender<Arc<Image>>,
    upkeep: Arc<watch::Sender<LogUsage>>,
    file: SnapshotFile,
}

/// Builds a snapshot of the state at the time of the request.
#[derive(Debug)]
pub(crate) struct Builder {
    state: State,
    record_bytes: u64,
    upkeep: Arc<watch::Sender<LogUsage>>,
    file: SnapshotFile,
}

impl StateMachine {
    /// Opens the state of the snapshot on disk, or the empty state. Blocks.
    pub(crate) fn open(file: SnapshotFile) -> Result<StateMachine, snapshot::Error> {
        let (meta, image) = file.load()?.unwrap_or_default();
        let SnapshotMeta { last_log_id, last_membership } = meta;
        let state = State { last_applied: last_log_id, membership: last_membership, image: Arc::new(image) };
        let images = watch::Sender::new(state.image.clone());
        let upkeep = LogUsage { record_bytes: 0, members: state.membership.nodes().count() };
        Ok(StateMachine { state, images, upkeep: Arc::new(watch::Sender::new(upkeep)), file })
    }

    pub(crate) fn images(&self) -> watch::Receiver<Arc<Image>> {
        self.images.subscribe()
    }

    pub(crate) fn upkeep(&self) -> watch::Receiver<LogUsage> {
        self.upkeep.subscribe()
    }

    /// The last applied entry, the membership and the image.
    pub(crate) fn state(&self) -> (Option<LogId>, &StoredMembership, &Arc<Image>) {
        (self.state.last_applied, &self.state.membership, &self.state.image)
    }

    /// Applies the entry after the last one. The image is not published.
    pub(crate) fn apply_entry(&mut self, entry: Entry) -> io::Result<ApplyOutcome> {
        let applied = match entry.payload {
            EntryPayload::Blank => ApplyOutcome::Nothing,
            EntryPayload::Normal(proposal) => self.apply_proposal(entry.log_id.index(), &proposal)?,
            EntryPayload::Membership(membership) => {
                self.state.membership = StoredMembership::new(Some(entry.log_id), membership);
                let members = self.state.membership.nodes().count();
                self.upkeep.send_modify(|upkeep| upkeep.members = members);
                ApplyOutcome::Nothing
            }
        };
        self.state.last_applied = Some(entry.log_id);
        Ok(applied)
    }

    /// Applies an entry that may complete a large change. This thread has to send the quorum's heartbeats meanwhile.
    async fn apply_on_worker(&mut self, entry: Entry) -> io::Result<ApplyOutcome> {
        let (mut copy, queued) = (self.clone(), entry.clone());
        let work = move || copy.apply_entry(queued).map(|applied| (copy.state, applied));
        // Raft takes an error for a failure that ends the node, and a full queue is none.
        let Ok(outcome) = job::run(self.file.workers(), Lane::Background, work).await else {
            return self.apply_entry(entry);
        };
        let (state, applied) = outcome?;
        self.state = state;
        Ok(applied)
    }

    fn apply_proposal(&mut self, index: u64, proposal: &Proposal) -> io::Result<ApplyOutcome> {
        self.upkeep.send_modify(|upkeep| upkeep.record_bytes += proposal.records.len() as u64);
        if self.state.image.metadata_offset != proposal.decided_on {
            return Ok(ApplyOutcome::Stale);
        }
        let image = self.state.image.apply_entry(&proposal.records, Offset(index as i64)).map_err(io::Error::other)?;
        self.state.image = Arc::new(image);
        Ok(ApplyOutcome::Accepted)
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.state.last_applied, self.state.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let applied = match self.state.image.has_fragments() {
                true => self.apply_on_worker(entry).await?,
                false => self.apply_entry(entry)?,
            };
            if applied == ApplyOutcome::Accepted {
                self.images.send_replace(self.state.image.clone());
            }
            if let Some(responder) = responder {
                responder.send(applied);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        let record_bytes = self.upkeep.borrow().record_bytes;
        Builder { state: self.state.clone(), record_bytes, upkeep: self.upkeep.clone(), file: self.file.clone() }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, bytes: Bytes) -> io::Result<()> {
        let image = Arc::new(self.file.install(meta.clone(), bytes).await?);
        let SnapshotMeta { last_log_id, last_membership } = meta.clone();
        let members = last_membership.nodes().count();
        self.state = State { last_applied: last_log_id, membership: last_membership, image };
        self.upkeep.send_replace(LogUsage { record_bytes: 0, members });
        self.images.send_replace(self.state.image.clone());
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        self.file.read().await
    }
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let State { last_applied, membership, image } = self.state.clone();
        let meta = SnapshotMeta { last_log_id: last_applied, last_membership: membership };
        let snapshot = self.file.build(meta, image).await?;
        let record_bytes = self.record_bytes;
        self.upkeep.send_modify(|upkeep| upkeep.record_bytes = upkeep.record_bytes.saturating_sub(record_bytes));
        Ok(snapshot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{directory, new_disk};
    use openraft::vote::RaftLeaderId;
    use ottla_base::ProducerId;
    use ottla_base::testing::InlineWorkers;
    use ottla_metadata::{ProducerIdsRecord, Record, encode_records};

    fn proposal(decided_on: i64, next: i64) -> Proposal {
        let mut records = Vec::new();
        encode_records(&[Record::ProducerIds(ProducerIdsRecord { next_producer_id: ProducerId(next) })], &mut records);
        Proposal { decided_on: Offset(decided_on), records: records.into() }
    }

    fn machine() -> StateMachine {
        StateMachine::open(SnapshotFile::new(new_disk(), Arc::new(InlineWorkers), None, directory()))
            .expect("an empty disk")
    }

    #[test]
    fn entry_decided_on_another_image_does_nothing() {
        let mut machine = machine();
        assert_eq!(machine.apply_proposal(3, &proposal(-1, 10)).expect("sound"), ApplyOutcome::Accepted);
        assert_eq!(machine.apply_proposal(4, &proposal(-1, 20)).expect("sound"), ApplyOutcome::Stale);
        assert_eq!(machine.state.image.metadata_offset, Offset(3));
        assert_eq!(machine.state.image.next_producer_id, ProducerId(10));
        assert_eq!(machine.apply_proposal(5, &proposal(3, 20)).expect("sound"), ApplyOutcome::Accepted);
        assert_eq!(machine.upkeep.borrow().record_bytes, 3 * proposal(0, 10).records.len() as u64);
    }

    #[test]
    fn records_of_a_newer_version_are_refused_with_a_clear_error() {
        let unknown = Proposal { decided_on: Offset(-1), records: Bytes::from_static(&[1, 2, 99, 0]) };
        let error = machine().apply_proposal(0, &unknown).expect_err("unknown");
        assert!(error.to_string().contains("newer version"), "{error}");
    }

    #[test]
    fn snapshot_that_differs_from_its_metadata_is_not_installed() {
        let mut machine = machine();
        let bytes = snapshot::encode(&SnapshotMeta::default(), &Image::empty());
        let last_log_id = Some(LogId::new(super::super::types::LeaderId::new(1, 1), 5));
        let meta = SnapshotMeta { last_log_id, ..SnapshotMeta::default() };
        crate::testing::simulate(1, async {
            assert!(machine.install_snapshot(&meta, bytes).await.is_err());
        });
    }
}
