//! [`Survey`]: the records that a partition serves. Unlike a drain, it ends where a partition is impaired.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use history::Value;
use ottla_net::timer;
use ottla_protocol::ErrorCode;

use super::consumer::{fetch, list_offset};
use super::messages::{EARLIEST, FetchTerms};
use super::{ClientContext, View};
use crate::journal::PartitionId;

/// The pause after a request without progress, and the number of such pauses. They outlast a repair in place.
const PAUSE: Duration = Duration::from_secs(1);
const PAUSES_MAX: usize = 15;

/// The outcome of reading a partition from its start.
#[derive(Default)]
pub(crate) struct Survey {
    pub(crate) log_start_offset: i64,
    pub(crate) high_watermark: i64,
    pub(crate) records: BTreeSet<(i64, Value)>,
    /// The error that has ended the reading before the high watermark.
    pub(crate) error: Option<ErrorCode>,
}

impl Survey {
    /// True if the partition says that it cannot serve its records.
    pub(crate) fn is_unavailable(&self) -> bool {
        matches!(self.error, Some(ErrorCode::LeaderNotAvailable | ErrorCode::KafkaStorageError))
    }
}

/// Reads all partitions, with the records of aborted transactions.
pub(crate) async fn survey(context: &ClientContext) -> BTreeMap<PartitionId, Survey> {
    let one = async |partition| (partition, read(context.another(context.name.clone()), partition).await);
    join_all(context.all_partitions().into_iter().map(one)).await.into_iter().collect()
}

async fn read(mut context: ClientContext, partition: PartitionId) -> Survey {
    let last = context.journal.with_log(|log| log.acknowledged.get(&partition).and_then(|it| it.last().copied()));
    let mut survey = Survey::default();
    let mut position = 0;
    let mut pauses = 0;
    while pauses < PAUSES_MAX && last.is_some_and(|(offset, _)| position <= offset) {
        let before = position;
        let fetched = fetch_once(&mut context, partition, position).await;
        survey.error = fetched.as_ref().err().copied();
        match fetched {
            Ok(view) => {
                if let Some(damage) = &view.damage {
                    context.journal.violation(format_args!("{partition} serves {damage} after {position}"));
                }
                survey.high_watermark = view.high_watermark;
                survey.records.extend(view.records_from(position));
                position = view.end_offset().unwrap_or(position);
            }
            Err(ErrorCode::OffsetOutOfRange) => {
                survey.log_start_offset = list_offset(&mut context, partition, EARLIEST).await.unwrap_or(0);
                position = position.max(survey.log_start_offset);
            }
            Err(_) => context.leave_leader(partition),
        }
        if position <= before {
            pauses += 1;
            timer::sleep(PAUSE).await;
        }
    }
    survey
}

async fn fetch_once(context: &mut ClientContext, partition: PartitionId, position: i64) -> Result<View, ErrorCode> {
    let topic = context.topic_of(partition).to_owned();
    if let Ok(None) = context.cluster.leader(&topic, partition.partition).await {
        return Err(ErrorCode::LeaderNotAvailable);
    }
    let leaders = context.connect_to_leaders(&[partition]).await;
    let terms = FetchTerms { wait_ms: 0, bytes_min: 0, bytes_max: 1 << 16, is_read_committed: false };
    let mut views = fetch(context, &leaders, &BTreeMap::from([(partition, position)]), terms).await;
    let (_, view) = views.remove(&partition).ok_or(ErrorCode::RequestTimedOut)?;
    if view.error == ErrorCode::None { Ok(view) } else { Err(view.error) }
}
