//! [`AppendTimes`]: a leader's choice of the time of each batch in a LogAppendTime topic.
//!
//! Redis readers get `time-offset` as an entry's ID, and IDs must rise. So the time does not go back with the clock, or with another
//! leader's clock, and it stays above the IDs that clients have chosen.

use ottla_base::Timestamp;

use crate::Error;

/// The most that times stay ahead of the clock in a topic without `redis.stream=true`. A clock that was far off must not spoil all later
/// timestamps there.
const PLAIN_AHEAD_MS_MAX: i64 = 60_000;

/// The most that an explicit ID raises the time of later batches, on which their delays and their retention depend.
const RAISE_MS_MAX: i64 = 3_600_000;

/// The bounds on the time of the next batch.
#[derive(Debug, Default)]
pub(crate) struct AppendTimes {
    /// The latest time in the log; `None` until it is read.
    last: Option<Timestamp>,
    /// The least time that is above the stream's last ID; `None` until the stream is loaded.
    held: Option<Timestamp>,
}

impl AppendTimes {
    pub(crate) fn is_known(&self) -> bool {
        self.last.is_some()
    }

    /// Takes the log's latest time, unless this leader has appended since.
    pub(crate) fn on_found(&mut self, time: Timestamp) {
        self.last.get_or_insert(time);
    }

    pub(crate) fn on_appended(&mut self, time: Timestamp) {
        self.last = Some(time);
    }

    pub(crate) fn hold(&mut self, next_time_min: Timestamp) {
        self.held = Some(next_time_min);
    }

    /// The time of the last batch, as far as the next one follows it. Errors: `NotLeader` if the log was read for an earlier leadership.
    pub(crate) fn last(&self, now: Timestamp, is_stream: bool) -> Result<Timestamp, Error> {
        let last = self.last.ok_or(Error::NotLeader)?;
        Ok(if is_stream || last.0.saturating_sub(now.0) <= PLAIN_AHEAD_MS_MAX { last } else { now })
    }

    /// The time of the next batch, whose records may carry their IDs. Errors: also `StreamNotLoaded`, `StreamAhead`.
    pub(crate) fn next(&self, now: Timestamp, is_stream: bool, has_ids: bool) -> Result<Timestamp, Error> {
        let time = self.last(now, is_stream)?.max(now);
        match self.held {
            _ if has_ids => Ok(time),
            None if is_stream => Err(Error::StreamNotLoaded),
            None => Ok(time),
            Some(held) if held.0.saturating_sub(time.0) <= RAISE_MS_MAX => Ok(time.max(held)),
            Some(_) if is_stream => Err(Error::StreamAhead),
            Some(_) => Ok(time),
        }
    }
}
