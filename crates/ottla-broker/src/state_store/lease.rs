//! [`StateLease`]: a leader's exclusive right to write the state of one partition's queues, or of its stream.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{LeaderEpoch, Offset, TopicPartition};
use ottla_coordinator::PartitionId;
use ottla_net::{Backoff, timer};
use ottla_protocol::ErrorCode;
use ottla_queue::Change;
use ottla_replica::Partition;

use super::StateStore;
use super::messages::{Entry, StateCall, StateReply, parts_of_write};
use crate::coordinators::create_topic;
use crate::topics::internal::QUEUE_STATE;

/// The interval at which the leader of a mirrored partition looks for newly copied state.
const REPLACEMENT_INTERVAL: Duration = Duration::from_secs(2);

/// Lasts until the state is loaded again, by any broker. Loads and writes are retried: the caller sets the deadline.
pub(crate) struct StateLease {
    store: Arc<StateStore>,
    id: PartitionId,
    /// For the log.
    partition: TopicPartition,
    token: i64,
    /// The number of the last write.
    sequence: i64,
    has_losses: bool,
}

/// The state at the start of a lease.
pub(crate) struct StoredState(pub(super) Vec<Entry>);

/// A later load has ended the lease.
pub(crate) struct Fenced;

impl StateLease {
    /// Loads the state under `id` for the leader of `partition` in `epoch`, and fences all earlier leases.
    pub(crate) async fn load(
        store: &Arc<StateStore>,
        id: PartitionId,
        partition: &Partition,
        epoch: LeaderEpoch,
    ) -> (StateLease, StoredState) {
        let partition = partition.topic_partition().clone();
        let mut backoff = Backoff::default();
        loop {
            match StateLease::load_once(store, id, partition.clone(), epoch).await {
                Ok(loaded) => return loaded,
                Err(code) => back_off(&mut backoff, &partition, code).await,
            }
        }
    }

    /// Like [`StateLease::load`], with one attempt.
    pub(crate) async fn load_once(
        store: &Arc<StateStore>,
        id: PartitionId,
        partition: TopicPartition,
        epoch: LeaderEpoch,
    ) -> Result<(StateLease, StoredState), ErrorCode> {
        let StateReply { token, entries, has_losses, .. } = try_load(store, id, epoch).await?;
        Ok((StateLease { store: store.clone(), id, partition, token, sequence: 0, has_losses }, StoredState(entries)))
    }

    /// True if there has been no later load.
    pub(crate) async fn is_current(&self) -> Result<bool, ErrorCode> {
        Ok(self.store.version(self.id).await?.is_some_and(|version| version.token == self.token))
    }

    /// Waits until a mirror has replaced the state of `partition`. A holder that writes nothing would not notice that.
    pub(crate) fn replacement<'a>(&self, partition: &'a Partition) -> impl Future<Output = ()> + use<'a> {
        let (store, id, token) = (self.store.clone(), self.id, self.token);
        async move {
            while partition.is_mirrored() {
                timer::sleep(REPLACEMENT_INTERVAL).await;
                // A load before the mirror's write would fence that.
                if let Ok(Some(version)) = Box::pin(store.version(id)).await
                    && version.token != token
                    && version.sequence > 0
                {
                    return;
                }
            }
            std::future::pending().await
        }
    }

    /// True if a part of the state may be lost, and no operator had acknowledged that at the last load or write.
    pub(crate) fn has_losses(&self) -> bool {
        self.has_losses
    }

    /// Makes `changes` durable, atomically.
    pub(crate) async fn write(&mut self, changes: Vec<Change>) -> Result<(), Fenced> {
        if changes.is_empty() {
            return Ok(());
        }
        self.sequence += 1;
        let parts = parts_of_write(self.id, self.token, self.sequence, changes);
        let mut backoff = Backoff::default();
        loop {
            match self.try_write(&parts).await {
                Ok(()) => return Ok(()),
                Err(ErrorCode::FencedLeaderEpoch) => return Err(Fenced),
                Err(code) => back_off(&mut backoff, &self.partition, code).await,
            }
        }
    }

    async fn try_write(&mut self, parts: &[StateCall]) -> Result<(), ErrorCode> {
        for part in parts {
            self.has_losses = self.store.call(part.clone()).await?.has_losses;
        }
        Ok(())
    }
}

impl StoredState {
    /// The keys and values.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.0.iter().map(|entry| (&entry.key[..], entry.value.as_deref().unwrap_or_default()))
    }
}

/// Waits until this broker no longer leads `partition` in `leader_epoch`.
pub(crate) async fn leadership_ends(partition: &Partition, leader_epoch: LeaderEpoch) {
    loop {
        // The wait is created before the check, so that it does not miss an interruption in between.
        let interrupted = partition.wait_for_high_watermark(Offset::MAX);
        if !partition.leader_epoch().is_ok_and(|current| current == leader_epoch) {
            return;
        }
        interrupted.await;
    }
}

async fn try_load(store: &StateStore, id: PartitionId, epoch: LeaderEpoch) -> Result<StateReply, ErrorCode> {
    create_topic(&store.topic_creator, store.config.at_startup(), QUEUE_STATE).await.map_err(|failure| failure.code)?;
    let metadata_offset = store.cluster.image().metadata_offset.0;
    store.call(StateCall { leader_epoch: epoch.0, metadata_offset, ..StateCall::about(id) }).await
}

async fn back_off(backoff: &mut Backoff, partition: &TopicPartition, code: ErrorCode) {
    // A stream's deadlines pass before this is due.
    if backoff.should_warn() {
        tracing::warn!(
            code = "queue-state-unavailable",
            %partition,
            error = %code,
            "failed to reach the state of the partition's queues; retrying"
        );
    }
    backoff.wait().await;
}
