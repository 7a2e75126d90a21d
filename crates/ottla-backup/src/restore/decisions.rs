//! The state of the coordinators at a point. A single topic is restored without them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::TryStreamExt as _;
use ottla_base::{Offset, ProducerId, TopicId, Uuid};
use ottla_broker::topics::internal::TRANSACTION_STATE;
use ottla_coordinator::{TransactionRecord, TransactionState};
use ottla_records::{TransactionResult, batches};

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

/// Passes the key and the value of each record of an internal topic to `visit`, in the order of each partition.
pub(super) async fn replay(
    context: &Arc<Context>,
    root: &Root,
    topic_id: TopicId,
    skipped: &[Uuid],
    mut visit: impl FnMut(Option<&[u8]>, Option<&[u8]>) -> Result<()>,
) -> Result<()> {
    let archives = root.contents.archives_of(topic_id);
    let wanted = archives.map(|(key, archive)| (*key, archive.offsets.start..Offset::MAX)).collect();

    let mut spans = scan(context, &root.contents, wanted, skipped).await?;
    while let Some(blocks) = spans.try_next().await? {
        for batch in blocks.into_iter().flat_map(|(_, bytes)| batches(bytes)) {
            let batch = batch.map_err(unreadable)?;
            if batch.header().attributes.is_control() {
                continue;
            }
            for record in batch.records(i32::MAX as usize) {
                let record = record.map_err(unreadable)?;
                visit(record.key.as_deref(), record.value.as_deref())?;
            }
        }
    }
    Ok(())
}

fn unreadable(cause: impl std::fmt::Display) -> Error {
    Error::Rejected(format!("a record of an internal topic is unreadable: {cause}"))
}
