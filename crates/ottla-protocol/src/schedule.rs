//! [`Schedule`]: a job that the cluster adds to a queue at each tick. Schedules travel in [`queue`](crate::queue)
//! commands. **The names of fields are on the wire.**

use std::net::IpAddr;

use ottla_base::{Offset, PartitionIndex, Principal, Timestamp};
use serde::{Deserialize, Serialize};

/// The partition whose leader runs the schedules of a topic, and which gets their jobs.
pub const SCHEDULE_PARTITION: PartitionIndex = PartitionIndex(0);

/// A repeating job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// Its name in its queue, and the key of its jobs.
    pub name: String,
    /// Its ticks.
    pub timing: Timing,
    /// The value of its jobs.
    pub value: String,
    /// The headers of its jobs, besides `ottla-schedule` and `ottla-tick`.
    pub headers: Vec<(String, String)>,
    /// True if a tick adds no job while the last one is waiting or delayed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_if_waiting: bool,
}

/// The ticks of a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timing {
    /// The times that match a cron expression.
    Cron {
        /// The expression.
        expression: String,
        /// The IANA name of its time zone.
        zone: String,
    },
    /// The multiples of an interval since 1970.
    Every {
        /// The interval.
        millis: u64,
    },
}

/// An action on the schedules of a queue. Its command names [`SCHEDULE_PARTITION`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScheduleAction {
    /// Creates or replaces a schedule, and returns it as the only one of a list. Repeating it neither skips nor repeats
    /// a tick. It needs WRITE on the topic and READ on the group.
    Set(Box<Schedule>),
    /// Deletes the schedule with this name, and returns it in a list, which is empty if there was none. It needs the
    /// same.
    Delete(String),
    /// Returns the first `count` schedules from the name `from` on, or fewer if they are large; none only at the end.
    /// It needs READ on the topic and DESCRIBE on the group.
    List {
        /// The lowest name.
        from: String,
        /// The most schedules.
        count: usize,
    },
}

/// The user who has last set a schedule, and with whose rights and quota its jobs are added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// The user.
    pub principal: Principal,
    /// The user's address at that time, for ACLs with a host.
    pub address: IpAddr,
    /// True if the user had SCRAM credentials, so that the cluster knows of its deletion.
    pub is_scram_user: bool,
}

/// A schedule with its progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleStatus {
    /// The schedule.
    pub schedule: Schedule,
    /// The next tick, which is in the past while its job cannot be added; `None` if there is no further one.
    pub next_tick: Option<Timestamp>,
    /// The last tick that has a job, and that job's offset.
    pub last_job: Option<(Timestamp, Offset)>,
    /// `None` if it was stored without one.
    pub owner: Option<Owner>,
    /// The reason why the owner may not add jobs, so that ticks are skipped.
    pub denial: Option<String>,
}
