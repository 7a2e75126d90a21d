//! The lag of groups in records and in time.

use ottla_base::CollectMap as _;
use ottla_protocol::report::{GroupReport, Lag, QueueReport, Report, ReportRequest, Selection};
use schemars::JsonSchema;
use serde::Serialize;

use super::Listing;
use crate::admin::Gathered;
use crate::text::{counted, span};
use crate::{Admin, Result};

/// The share of the retention from which a group is warned about.
const RETENTION_WARNING: f32 = 0.8;

/// The lag of a group in time. Times are measured from the timestamps of records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct Delay {
    /// The age of the oldest unread record; 0 if there is none.
    pub lag_seconds: Option<f64>,
    /// The time from a record's timestamp to the commit that covered it, for the last commit that moved an offset forward.
    pub processing_latency_seconds: Option<f64>,
    /// The share of `retention.ms` or `retention.bytes` that the unread records take. From 1 on, retention may delete them.
    pub retention_used: Option<f32>,
    /// The number of offsets that were deleted before the group read them.
    pub lost_records: Option<i64>,
}

/// A group with its lag over all its topics, or in one of them.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct GroupSummary {
    /// The group's id.
    pub group: String,
    /// Kafka's name of the group's state.
    pub state: String,
    /// The number of members.
    pub members: usize,
    /// The topics in which the group has committed offsets or queues.
    pub topics: Vec<String>,
    /// The lag in records; null without a committed offset. If a leader did not respond, it is a lower bound, or null.
    pub lag: Option<i64>,
    /// The lag in time, in the worst partition.
    #[serde(flatten)]
    pub delay: Delay,
}

/// The lag of a group from a time on.
#[derive(Clone, Copy, Debug, Serialize, JsonSchema)]
pub struct LagPoint {
    /// The time, in milliseconds since 1970.
    pub timestamp: i64,
    /// The lag in records.
    pub lag: i64,
    /// The age of the oldest unread record.
    pub lag_seconds: f64,
}

impl Admin {
    /// Lists the groups with their lag, sorted by id.
    pub async fn summarize_groups(&self) -> Result<Listing<GroupSummary>> {
        let request =
            ReportRequest { groups: Some(Selection::All), queues: Some(Selection::All), ..Default::default() };
        let Gathered { results, unresponsive } = self.reports(request).await?;
        let queues =
            results.iter().flat_map(|(_, report)| report.queues.chunk_by(|one, other| one.group == other.group));
        let queues = queues.map(|of_group| (&of_group[0].group, of_group)).collect_map();
        let summary = |group: &GroupReport| match queues.get(&group.group) {
            Some(queues) => GroupSummary::of_share_group(group, queues),
            None => GroupSummary::new(group, group.lag()),
        };
        let items = distinct_groups(&results).map(summary).collect();
        Ok(Listing { items, unresponsive })
    }

    /// The report of the coordinator on `group`; `None` if it sends none.
    pub(crate) async fn group_report(&self, group: &str) -> Option<GroupReport> {
        let request = ReportRequest { groups: Some(Selection::One(group.to_owned())), ..ReportRequest::default() };
        self.coordinator_report(group, request).await?.groups.pop()
    }

    /// The age of the oldest job that waits for the share group `group`, if its coordinator reports it.
    pub(crate) async fn share_group_delay(&self, group: &str) -> Option<Delay> {
        let request = ReportRequest { queues: Some(Selection::All), ..ReportRequest::default() };
        let queues = self.coordinator_report(group, request).await?.queues;
        queues.iter().filter(|it| it.group == group).map(|it| it.lag).reduce(Lag::merge).map(Delay::of_queue)
    }

    async fn coordinator_report(&self, group: &str, request: ReportRequest) -> Option<Report> {
        let response =
            self.connect_to_group_coordinator(group).await.ok()?.call(0..=0, &request.to_wire()).await.ok()?;
        Report::of(&response)
    }
}

/// The groups in `reports`, sorted by id. During a failover two brokers may report the same.
pub(super) fn distinct_groups(reports: &[(i32, Report)]) -> impl Iterator<Item = &GroupReport> {
    let groups = reports.iter().flat_map(|(_, report)| &report.groups);
    groups.map(|group| (&group.group, group)).collect_map().into_values()
}

impl GroupSummary {
    pub(super) fn new(group: &GroupReport, lag: Option<Lag>) -> GroupSummary {
        GroupSummary {
            group: group.group.clone(),
            state: group.state.clone(),
            members: group.members,
            topics: group.topics.iter().map(|topic| topic.topic.clone()).collect(),
            lag: lag.and_then(|lag| lag.known_records()),
            delay: lag.map(Delay::from).unwrap_or_default(),
        }
    }

    fn of_share_group(group: &GroupReport, queues: &[QueueReport]) -> GroupSummary {
        let lag = queues.iter().map(|queue| queue.lag).reduce(Lag::merge);
        GroupSummary {
            topics: queues.iter().map(|queue| queue.topic.clone()).collect(),
            delay: lag.map(Delay::of_queue).unwrap_or_default(),
            ..GroupSummary::new(group, lag)
        }
    }
}

impl Delay {
    /// Only the age is measured for a queue.
    pub(super) fn of_queue(lag: Lag) -> Delay {
        Delay {
            lag_seconds: lag.known_age_ms().map(seconds),
            processing_latency_seconds: lag.processing_ms.map(seconds),
            ..Delay::default()
        }
    }

    /// A sentence for the operator if retention has deleted unread records, or is about to.
    pub fn retention_warning(&self) -> Option<String> {
        if let Some(lost @ 1..) = self.lost_records {
            return Some(format!("{} deleted before the group read them", counted(lost, "record was", "records were")));
        }
        let used = self.retention_used.filter(|used| *used >= RETENTION_WARNING)?;
        Some(format!(
            "unread records take {:.0}% of the retention, and the oldest is {} old: consume them or raise the retention before they are \
             deleted",
            used * 100.0,
            span(self.lag_seconds.unwrap_or(0.0))
        ))
    }
}

impl From<Lag> for Delay {
    fn from(lag: Lag) -> Delay {
        Delay {
            lag_seconds: lag.known_age_ms().map(seconds),
            processing_latency_seconds: lag.processing_ms.map(seconds),
            retention_used: lag.retention_used,
            lost_records: Some(lag.lost_records),
        }
    }
}

impl From<(i64, i64, i64)> for LagPoint {
    fn from((timestamp, lag, age_ms): (i64, i64, i64)) -> LagPoint {
        LagPoint { timestamp, lag, lag_seconds: seconds(age_ms) }
    }
}

fn seconds(ms: i64) -> f64 {
    ms as f64 / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warning_comes_before_retention_deletes_and_stays_after() {
        let warning = |used, lost| {
            let delay = Delay {
                lag_seconds: Some(7200.0),
                retention_used: Some(used),
                lost_records: Some(lost),
                ..Delay::default()
            };
            delay.retention_warning().unwrap_or_default()
        };
        assert_eq!(warning(0.79, 0), "");
        assert!(warning(0.8, 0).starts_with("unread records take 80% of the retention, and the oldest is 2 h old"));
        assert_eq!(warning(0.1, 12), "12 records were deleted before the group read them");
    }
}
