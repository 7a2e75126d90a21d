//! [`Reader`]: reads one partition on one side, as a consumer without a group.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_admin::offsets::OffsetSpec;
use ottla_admin::text::with_causes;
use ottla_admin::{Admin, Error, Rejection};
use ottla_client::{Isolation, Retry, SessionlessFetch};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::FetchRequest;
use ottla_protocol::messages::fetch_response::PartitionData;

use super::window::{Side, Window};
use super::{Fault, Terms};

/// The versions of Fetch with names and every codec.
const VERSIONS: RangeInclusive<i16> = 10..=12;

/// The usual [`Reader::window_bytes`].
pub(super) const WINDOW_BYTES: i32 = 512 << 10;

/// The least that is asked for under a quota, and the pause before each such request.
const THROTTLED_BYTES_MIN: i32 = 16 << 10;
const THROTTLED_PAUSE: Duration = Duration::from_millis(500);

/// The wait for records. In a compacted topic a response without any counts as a gap.
const WAIT_MAX: Duration = Duration::from_millis(500);

/// The time for which a fetch is repeated.
const RETRY_TIME: Duration = Duration::from_secs(10);

/// A partition on one side.
#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub(super) side: Side,
    pub(super) admin: &'a Admin,
    pub(super) terms: Option<Terms<'a>>,
    pub(super) topic: &'a str,
    pub(super) partition: i32,
    /// The size of a response, unless its first batch is larger.
    pub(super) window_bytes: i32,
    /// Set once a quota has emptied a response.
    pub(super) is_throttled: &'a AtomicBool,
}

impl Reader<'_> {
    /// The offset at `spec`.
    pub(super) async fn find(&self, spec: OffsetSpec) -> Result<i64, Fault> {
        let found = self.admin.list_offsets(self.topic, &[self.partition], spec).await;
        let offset = found.map_err(|error| self.fault(&error))?.remove(&self.partition);
        offset.ok_or_else(|| format!("{} has not told the partition's offsets", self.side))
    }

    /// The records from `offset` on, which is below the high watermark. Only if it `needs_outcomes` does the window
    /// know which transactions are committed. It waits for a quota without limit: the caller sets the deadline.
    pub(super) async fn fetch(&self, offset: i64, needs_outcomes: bool) -> Result<Window, Fault> {
        let mut retry = Retry::within(RETRY_TIME);
        let mut reader = *self;
        loop {
            let error = match reader.attempt(offset, needs_outcomes).await {
                Ok((data, is_stable)) => {
                    let window = Window::new(offset, data, is_stable);
                    return window.map_err(|cause| format!("{} has {cause}", self.side));
                }
                Err(error) => error,
            };

            if error.code() == Some(ErrorCode::ThrottlingQuotaExceeded) {
                self.is_throttled.store(true, Ordering::Relaxed);
                reader.window_bytes = (reader.window_bytes / 2).max(THROTTLED_BYTES_MIN);
                timer::sleep(THROTTLED_PAUSE).await;
                continue;
            }
            if error.code() == Some(ErrorCode::OffsetOutOfRange) {
                let log_start = self.find(OffsetSpec::Earliest).await?;
                return if log_start > offset { Ok(Window::deleted(log_start)) } else { Err(self.fault(&error)) };
            }
            let may_pass = error.is_network_failure() || error.rejection().is_some_and(Rejection::is_transient);
            if !may_pass || !retry.pause().await {
                return Err(self.fault(&error));
            }
            self.admin.client().refresh(&[self.topic]).await;
        }
    }

    /// Also returns true if the data is that for `read_committed`, which alone lists the aborted transactions.
    async fn attempt(&self, offset: i64, needs_outcomes: bool) -> Result<(PartitionData, bool), Error> {
        if needs_outcomes {
            let data = self.call(offset, Isolation::ReadCommitted).await?;
            if offset < data.last_stable_offset {
                return Ok((data, true));
            }
        }
        let data = self.call(offset, Isolation::ReadUncommitted).await?;
        // A new leader's high watermark is too low at first, and a slow read from tiered storage returns no records.
        let is_cut_short = !needs_outcomes && data.records.as_ref().is_none_or(|records| records.is_empty());
        if offset < data.high_watermark && !is_cut_short {
            Ok((data, false))
        } else {
            Err(rejected(ErrorCode::OffsetNotAvailable))
        }
    }

    async fn call(&self, offset: i64, isolation: Isolation) -> Result<PartitionData, Error> {
        let cluster = self.admin.client();
        let leader = cluster.leader_connection(cluster.leader(self.topic, self.partition)).await?;
        let response = leader.call(VERSIONS, &self.request(offset, isolation)).await?;
        Rejection::check(response.error_code, None)?;
        let is_throttled = response.throttle_time_ms > 0;
        let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
        // A quota empties the response.
        let cause = if is_throttled { ErrorCode::ThrottlingQuotaExceeded } else { ErrorCode::OffsetNotAvailable };
        let is_whole = |data: &PartitionData| {
            !is_throttled || data.error_code != 0 || data.records.as_ref().is_some_and(|it| !it.is_empty())
        };
        let data = data.filter(is_whole).ok_or_else(|| rejected(cause))?;
        Rejection::check(data.error_code, None)?;
        if let Some((terms, records)) = self.terms.zip(data.records.as_ref()) {
            timer::sleep_until((terms.throttle)(records.len())).await;
        }
        Ok(data)
    }

    fn request(&self, offset: i64, isolation: Isolation) -> FetchRequest {
        let fetch = SessionlessFetch {
            isolation,
            wait_max: WAIT_MAX,
            bytes_max: self.window_bytes,
            partition_bytes_max: self.window_bytes,
            leader_epoch: self.terms.map(|terms| terms.leader_epoch),
        };
        fetch.request(self.topic, &[(self.partition, offset)])
    }

    fn fault(&self, error: &Error) -> Fault {
        format!("{} cannot be read: {}", self.side, with_causes(error))
    }
}

fn rejected(code: ErrorCode) -> Error {
    Rejection::from(code).into()
}
