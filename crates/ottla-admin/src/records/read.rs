//! [`Read`]: the three outcomes of a Fetch, and the wait for records that are on their way.
//!
//! A leader responds without records at the end of the log, but also while it downloads them from the bucket. Only this file tells the
//! two apart, so no reader can take one for the other.

use std::time::Duration;

use ottla_net::timer;
use ottla_protocol::messages::fetch_response::PartitionData;

use super::{Isolation, TopicReader};
use crate::offsets::OffsetSpec;
use crate::{Error, Result, TopicPartition};

/// The pause between two attempts. Ottla's leaders have waited for the bucket themselves.
const PAUSE: Duration = Duration::from_millis(50);

/// The outcome of one attempt to read from an offset on.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Read<T> {
    Records(T),
    /// The partition has no more records that the reader may see.
    End,
    /// It has more, and a later attempt may get them.
    Wait(Delay),
}

/// The reason for which records have not arrived yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Delay {
    /// They are evicted.
    #[error("its leader is waiting for the bucket")]
    Bucket,
    /// A new leader's high watermark is too low at first.
    #[error("its leader has not caught up")]
    NewLeader,
}

/// The meaning that a response without records may have. ListOffsets tells if it has.
#[derive(Debug, PartialEq, Eq)]
enum Emptiness {
    /// The end, unless the leader is new.
    AtHighWatermark,
    /// The end: a transaction is open.
    AtLastStableOffset,
    /// The records are evicted, or else the log ends with a gap.
    BeforeEnd,
}

impl TopicReader<'_> {
    /// Interprets `data`, the response to a Fetch from `offset` whose window begins with the first byte.
    pub(super) async fn interpret(
        &self,
        data: PartitionData,
        offset: i64,
        isolation: Isolation,
    ) -> Result<Read<PartitionData>> {
        let (bound, delay) = match emptiness(&data, offset, isolation) {
            None => return Ok(Read::Records(data)),
            Some(Emptiness::AtLastStableOffset) => return Ok(Read::End),
            // ListOffsets fails until a new leader has caught up.
            Some(Emptiness::AtHighWatermark) => (OffsetSpec::Latest, Delay::NewLeader),
            Some(Emptiness::BeforeEnd) => (OffsetSpec::EarliestLocal, Delay::Bucket),
        };

        match self.find(data.partition_index, bound).await {
            Ok(bound) if offset < bound => Ok(Read::Wait(delay)),
            Ok(_) => Ok(Read::End),
            // Such a broker has no tiered storage.
            Err(error) if error.is_unsupported() => Ok(Read::End),
            Err(error) => Err(error),
        }
    }

    /// Repeats `attempt` until it has records, or `None` at the end. Errors: [`Error::RecordsDelayed`].
    ///
    /// Pass `|| async { .. }`, as to [`crate::Admin::retrying`].
    pub(super) async fn wait_for<T, F>(
        &self,
        partition: i32,
        offset: i64,
        mut attempt: impl FnMut() -> F,
    ) -> Result<Option<T>>
    where
        F: Future<Output = Result<Read<T>>>,
    {
        let mut first_delay_at = None;
        loop {
            let delay = match attempt().await? {
                Read::Records(records) => return Ok(Some(records)),
                Read::End => return Ok(None),
                Read::Wait(delay) => delay,
            };

            // The first attempt may have waited long for its turn, or for a quota.
            if first_delay_at.get_or_insert_with(timer::now).elapsed() >= self.patience {
                let partition = TopicPartition::new(self.topic, partition);
                return Err(Error::RecordsDelayed { partition, offset, delay });
            }
            timer::sleep(PAUSE).await;
        }
    }
}

/// `None` if `data` has records.
fn emptiness(data: &PartitionData, offset: i64, isolation: Isolation) -> Option<Emptiness> {
    if data.records.as_ref().is_some_and(|records| !records.is_empty()) {
        None
    } else if offset >= data.high_watermark {
        Some(Emptiness::AtHighWatermark)
    } else if isolation == Isolation::ReadCommitted && offset >= data.last_stable_offset {
        Some(Emptiness::AtLastStableOffset)
    } else {
        Some(Emptiness::BeforeEnd)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn a_response_without_records_is_not_the_end_below_the_visible_end() {
        let cases = [
            ("batch", 0, Isolation::ReadCommitted, None),
            ("", 4, Isolation::ReadCommitted, Some(Emptiness::BeforeEnd)),
            ("", 5, Isolation::ReadCommitted, Some(Emptiness::AtLastStableOffset)),
            ("", 5, Isolation::ReadUncommitted, Some(Emptiness::BeforeEnd)),
            ("", 9, Isolation::ReadCommitted, Some(Emptiness::AtHighWatermark)),
            ("", 10, Isolation::ReadUncommitted, Some(Emptiness::AtHighWatermark)),
        ];
        for (records, offset, isolation, expected) in cases {
            let data = PartitionData::default().with_last_stable_offset(5).with_high_watermark(9);
            let data = data.with_records(Some(Bytes::from(records)));
            assert_eq!(emptiness(&data, offset, isolation), expected, "offset {offset}, {isolation:?}");
        }
    }
}
