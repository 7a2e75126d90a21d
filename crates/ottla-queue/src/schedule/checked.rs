//! [`CheckedSchedule`]: a schedule that is within the limits and has a tick. [`InvalidSchedule`] says why one is not.

use ottla_base::Timestamp;
use ottla_base::queue_headers::{DELIVER_AT, ID_UNUSED_FROM, SCHEDULE, SCHEDULE_GROUP, TICK, UNIQUE};
use ottla_protocol::schedule::Schedule;

use super::ticks::{TEXT_BYTES_MAX, Ticks};
use super::{SCHEDULES_MAX, TOTAL_BYTES_MAX};

const NAME_BYTES_MAX: usize = 200;
const VALUE_BYTES_MAX: usize = 64 << 10;
const HEADERS_MAX: usize = 32;
/// The names and values of all headers.
const HEADER_BYTES_MAX: usize = 8 << 10;

/// The headers that the broker adds, and those that cannot be the same in every job.
const RESERVED_HEADERS: [&str; 6] = [SCHEDULE, SCHEDULE_GROUP, TICK, UNIQUE, ID_UNUSED_FROM, DELIVER_AT];

/// A schedule that has passed all checks that do not depend on its topic.
#[derive(Debug)]
pub struct CheckedSchedule {
    pub(super) schedule: Schedule,
    pub(super) ticks: Ticks,
    first_tick: Timestamp,
}

/// The reason why a schedule is rejected. Users' text is quoted, with its control characters escaped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSchedule {
    /// The name is empty or too long, or cannot be a part of a URL or of a line.
    #[error("the name of a schedule has 1 to {NAME_BYTES_MAX} bytes and no control characters, and is not . or ..")]
    Name,
    /// The value has this many bytes.
    #[error("the value of a schedule has at most {VALUE_BYTES_MAX} bytes, and this one has {0}")]
    Value(usize),
    /// The headers are too many or too large, or one has no name.
    #[error("a schedule has at most {HEADERS_MAX} headers, each with a name, and of {HEADER_BYTES_MAX} bytes in all")]
    Headers,
    /// The schedule has this header.
    #[error(
        "a schedule cannot have the header {0}, because it does not suit a job that repeats, or the broker sets it"
    )]
    ReservedHeader(&'static str),
    /// The interval is out of range.
    #[error("the interval of a schedule is from 1 second to 366 days")]
    Interval,
    /// The expression or the zone is too long.
    #[error("a cron expression and a time zone have at most {TEXT_BYTES_MAX} bytes each")]
    LongTiming,
    /// The expression cannot be parsed.
    #[error("invalid cron expression {expression:?}: {cause}")]
    Cron {
        /// The expression.
        expression: String,
        /// Its fault.
        cause: String,
    },
    /// The zone is not in the database.
    #[error("unknown time zone {name:?}: {}", zone_advice(.similar.as_deref()))]
    Zone {
        /// The requested name.
        name: String,
        /// The zone that may be meant.
        similar: Option<String>,
    },
    /// The expression names a day that does not exist.
    #[error("the cron expression matches no time in the future")]
    NoTick,
    /// The topic cannot take the schedule.
    #[error("a topic has at most {SCHEDULES_MAX} schedules, of {} MiB in all", TOTAL_BYTES_MAX >> 20)]
    TopicFull,
}

impl CheckedSchedule {
    /// Checks `schedule`. The search for a tick that does not exist is slow, so hold no lock.
    pub fn new(schedule: Schedule, now: Timestamp) -> Result<CheckedSchedule, InvalidSchedule> {
        check_name(&schedule.name)?;
        if schedule.value.len() > VALUE_BYTES_MAX {
            return Err(InvalidSchedule::Value(schedule.value.len()));
        }
        check_headers(&schedule.headers)?;
        let ticks = Ticks::parse(&schedule.timing)?;
        let first_tick = ticks.after(now).ok_or(InvalidSchedule::NoTick)?;
        Ok(CheckedSchedule { schedule, ticks, first_tick })
    }

    /// The schedule.
    pub fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    /// The first tick after the check.
    pub fn first_tick(&self) -> Timestamp {
        self.first_tick
    }
}

fn check_name(name: &str) -> Result<(), InvalidSchedule> {
    let is_invalid = name.len() > NAME_BYTES_MAX || name.contains(char::is_control) || matches!(name, "" | "." | "..");
    if is_invalid { Err(InvalidSchedule::Name) } else { Ok(()) }
}

fn check_headers(headers: &[(String, String)]) -> Result<(), InvalidSchedule> {
    let has = |wanted: &str| headers.iter().any(|(name, _)| name == wanted);
    let bytes: usize = headers.iter().map(|(name, value)| name.len() + value.len()).sum();
    if headers.len() > HEADERS_MAX || bytes > HEADER_BYTES_MAX || has("") {
        return Err(InvalidSchedule::Headers);
    }
    RESERVED_HEADERS
        .into_iter()
        .find(|name| has(name))
        .map_or(Ok(()), |name| Err(InvalidSchedule::ReservedHeader(name)))
}

fn zone_advice(similar: Option<&str>) -> String {
    similar.map_or_else(|| "use an IANA name, such as Europe/Berlin".to_owned(), |zone| format!("did you mean {zone}?"))
}
