//! The state of the coordinators at a point. A single topic is restored without their topics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::TryStreamExt as _;
use ottla_base::{Offset, ProducerId, TopicId, Uuid};
use ottla_broker::topics::internal::TRANSACTION_STATE;
use ottla_coordinator::{TransactionRecord, TransactionState};
use ottla_metadata::{Restore, Topic};
use ottla_records::{Batch, EndTxnMarker, TransactionResult, batches};

use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::Root;
use crate::scan::scan;

/// The producers whose commit was decided at `root`, but not yet in all its partitions.
pub(super) async fn committing_producers(
    context: &Arc<Context>,
    root: &Root,
    skipped: &[Uuid],
) -> Result<BTreeSet<ProducerId>> {
    let Some(topic_id) = root.image()?.topics.by_name(TRANSACTION_STATE).map(|topic| topic.topic_id) else {
        return Ok(BTreeSet::new());
    };

    let mut committing = BTreeMap::new();
    let visit = |key: Option<&[u8]>, value: Option<&[u8]>| {
        let record = TransactionRecord::decode(key, value).map_err(unreadable)?;
        match record.value.filter(|it| it.state == TransactionState::Prepare(TransactionResult::Commit)) {
            Some(transaction) => committing.insert(record.transactional_id, transaction.producer.id),
            None => committing.remove(&record.transactional_id),
        };
        Ok(())
    };
    replay(context, root, topic_id, skipped, visit).await?;
    Ok(committing.into_values().collect())
}

/// Like [`replay`] for the internal `topic`, all or nothing. Returns false if the point has no such topic, or if it is corrupt and
/// `restore` skips corrupt objects.
pub(super) async fn replay_unless_skipped(
    context: &Arc<Context>,
    restore: &Restore,
    root: &Root,
    topic: Option<&Arc<Topic>>,
    visit: impl FnMut(Option<&[u8]>, Option<&[u8]>) -> Result<()>,
) -> Result<bool> {
    let Some(topic) = topic else { return Ok(false) };
    match replay(context, root, topic.topic_id, &[], visit).await {
        Err(Error::Damaged { .. }) if !restore.skipped.is_empty() => Ok(false),
        replayed => replayed.map(|()| true),
    }
}

/// Passes the key and the value of each record of an internal topic to `visit`, in the order of each partition. Those of a transaction come
/// at its commit, and not at all without one.
pub(super) async fn replay(
    context: &Arc<Context>,
    root: &Root,
    topic_id: TopicId,
    skipped: &[Uuid],
    mut visit: impl FnMut(Option<&[u8]>, Option<&[u8]>) -> Result<()>,
) -> Result<()> {
    let archives = root.contents.archives_of(topic_id);
    let wanted = archives.map(|(key, archive)| (*key, archive.offsets.start..Offset::MAX)).collect();

    let mut open: BTreeMap<_, OpenTransactions> = BTreeMap::new();
    let mut spans = scan(context, &root.contents, wanted, skipped).await?;
    while let Some(blocks) = spans.try_next().await? {
        for (block, bytes) in blocks {
            let open = open.entry(block.partition).or_default();
            for batch in batches(bytes) {
                for batch in open.decided_by(batch.map_err(unreadable)?) {
                    visit_records(&batch, &mut visit)?;
                }
            }
        }
    }
    Ok(())
}

fn visit_records(batch: &Batch, mut visit: impl FnMut(Option<&[u8]>, Option<&[u8]>) -> Result<()>) -> Result<()> {
    for record in batch.records(i32::MAX as usize) {
        let record = record.map_err(unreadable)?;
        visit(record.key.as_deref(), record.value.as_deref())?;
    }
    Ok(())
}

/// The batches of the transactions that are open in one partition.
#[derive(Default)]
struct OpenTransactions(BTreeMap<ProducerId, Vec<Batch>>);

impl OpenTransactions {
    /// The batches that take effect with the partition's next `batch`.
    fn decided_by(&mut self, batch: Batch) -> Vec<Batch> {
        let (producer_id, attributes) = (batch.header().producer_id, batch.header().attributes);
        if attributes.is_control() {
            let commits = EndTxnMarker::of(&batch).is_ok_and(|marker| marker.result == TransactionResult::Commit);
            return self.0.remove(&producer_id).filter(|_| commits).unwrap_or_default();
        }
        if attributes.is_transactional() {
            self.0.entry(producer_id).or_default().push(batch);
            return Vec::new();
        }
        vec![batch]
    }
}

fn unreadable(cause: impl std::fmt::Display) -> Error {
    Error::Rejected(format!("a record of an internal topic is unreadable: {cause}"))
}

#[cfg(test)]
mod tests {
    use ottla_base::{ProducerEpoch, Timestamp};
    use ottla_records::{BatchBuilder, Compression};

    use super::*;

    #[test]
    fn only_a_commit_gives_effect_to_the_batches_of_a_transaction() {
        let (producer_id, epoch, now) = (ProducerId(7), ProducerEpoch(0), Timestamp(0));
        let mut open = OpenTransactions::default();
        for (result, expected) in [(TransactionResult::Abort, 0), (TransactionResult::Commit, 1)] {
            let mut batch = BatchBuilder::new(Compression::None).producer(producer_id, epoch, 0).transactional();
            batch.append(now, None, Some(b"offset"));
            assert!(open.decided_by(batch.build()).is_empty());

            let marker = EndTxnMarker { result, coordinator_epoch: 0 }.to_batch(producer_id, epoch, now);
            assert_eq!(open.decided_by(marker).len(), expected);
        }
    }
}
