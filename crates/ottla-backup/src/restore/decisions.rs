//! The results of transactions whose markers a point lacks. A single topic is restored without their coordinator.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::TryStreamExt as _;
use ottla_base::{Offset, ProducerId, Uuid};
use ottla_broker::topics::internal::TRANSACTION_STATE;
use ottla_coordinator::{TransactionRecord, TransactionState};
use ottla_records::{TransactionResult, batches};

use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{PartitionKey, Root};
use crate::scan::scan;

/// The producers whose commit was decided at `root`, but not yet in all its partitions.
pub(super) async fn committing_producers(
    context: &Arc<Context>,
    root: &Root,
    skipped: &[Uuid],
) -> Result<BTreeSet<ProducerId>> {
    let saved = root.image()?;
    let Some(topic) = saved.topics.by_name(TRANSACTION_STATE) else { return Ok(BTreeSet::new()) };
    let start_of = |key| root.contents.archives.get(&key).map_or(Offset::ZERO, |archive| archive.offsets.start);
    let keys = topic.indexed_partitions().map(|(index, _)| PartitionKey(topic.topic_id, index));
    let wanted = keys.map(|key| (key, start_of(key)..Offset::MAX)).collect();

    let (mut spans, mut committing) = (scan(context, &root.contents, wanted, skipped).await?, BTreeMap::new());
    while let Some(blocks) = spans.try_next().await? {
        for batch in blocks.into_iter().flat_map(|(_, bytes)| batches(bytes)) {
            for record in batch.map_err(unreadable)?.records(i32::MAX as usize) {
                let record = record.map_err(unreadable)?;
                let TransactionRecord { transactional_id, value } =
                    TransactionRecord::decode(record.key.as_deref(), record.value.as_deref()).map_err(unreadable)?;
                match value.filter(|it| it.state == TransactionState::Prepare(TransactionResult::Commit)) {
                    Some(transaction) => committing.insert(transactional_id, transaction.producer.id),
                    None => committing.remove(&transactional_id),
                };
            }
        }
    }
    Ok(committing.into_values().collect())
}

fn unreadable(cause: impl std::fmt::Display) -> Error {
    Error::Rejected(format!("a record of {TRANSACTION_STATE} is unreadable: {cause}"))
}
