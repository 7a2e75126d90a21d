//! The sizes and rates of topics, with the lag of their readers.

use std::collections::BTreeMap;

use ottla_base::CollectMap as _;
use ottla_protocol::report::{self, Report, ReportRequest, Selection};
use schemars::JsonSchema;
use serde::Serialize;

use super::groups::distinct_groups;
use super::readers::{self, readers};
use super::{GroupSummary, Listing, Reader, ReaderKind};
use crate::admin::Gathered;
use crate::topics::Topic;
use crate::{Admin, Result};

/// A topic with its size, its traffic and the lag of its readers.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub struct TopicSummary {
    /// The topic's name.
    pub topic: String,
    /// True for the cluster's own topics.
    pub internal: bool,
    /// The number of partitions.
    pub partitions: usize,
    /// The highest number of replicas of any partition.
    pub replication_factor: usize,
    /// The number of partitions without a leader.
    pub offline_partitions: usize,
    /// The number of partitions with a leader, and a replica outside the ISR.
    pub under_replicated_partitions: usize,
    /// The size of one replica of each partition.
    pub bytes: u64,
    /// The number of offsets in the logs. Compaction and transaction markers make it higher than that of the records.
    pub records: i64,
    /// True if `cleanup.policy` has `compact`.
    pub compacted: bool,
    /// The traffic of the last 10 to 20 seconds.
    #[serde(flatten)]
    pub rates: Rates,
    /// The number of groups with committed offsets.
    pub groups: usize,
    /// The number of those groups, of queues and of Redis groups.
    pub readers: usize,
    /// The highest lag of a reader, in records.
    pub lag: Option<i64>,
    /// The highest lag of a reader, in seconds.
    pub lag_seconds: Option<f64>,
}

/// The traffic of producers and consumers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, JsonSchema)]
pub struct Rates {
    /// Records that producers append.
    pub records_in_per_second: f32,
    /// Bytes that producers append.
    pub bytes_in_per_second: f32,
    /// Bytes that consumers fetch.
    pub bytes_out_per_second: f32,
}

/// The use of one topic.
#[derive(Debug)]
pub struct TopicActivity {
    /// Its size, traffic and lag.
    pub summary: TopicSummary,
    /// The size of each partition whose leader responded.
    pub partition_bytes: BTreeMap<i32, u64>,
    /// The groups with committed offsets, each with its lag in this topic.
    pub groups: Listing<GroupSummary>,
    /// Those groups, the queues and the Redis groups.
    pub readers: Vec<Reader>,
}

impl Admin {
    /// Lists all topics, sorted by name.
    pub async fn summarize_topics(&self) -> Result<Listing<TopicSummary>> {
        let Gathered { results, unresponsive } = self.reports(request(Selection::All)).await?;
        Ok(Listing { items: summaries(&self.list_topics().await?, &results), unresponsive })
    }

    /// Reports on one topic. Errors: [`Error::UnknownTopic`](crate::Error::UnknownTopic).
    pub async fn topic_activity(&self, name: &str) -> Result<TopicActivity> {
        let topic = self.topic(name).await?;
        let Gathered { results, unresponsive } = self.reports(request(Selection::One(name.to_owned()))).await?;
        let reports = results.iter().flat_map(|(_, report)| &report.topics);
        let groups = distinct_groups(&results).filter_map(|group| {
            let lag = group.topics.iter().find(|lag| lag.topic == name)?.lag;
            Some(GroupSummary::new(group, Some(lag)))
        });
        Ok(TopicActivity {
            summary: summaries(&[topic], &results).remove(0),
            partition_bytes: reports.flat_map(|report| report.partitions.iter().copied()).collect_map(),
            readers: readers(&results).into_iter().filter(|reader| reader.topic == name).collect(),
            groups: Listing { items: groups.collect(), unresponsive },
        })
    }
}

fn request(topics: Selection) -> ReportRequest {
    ReportRequest { topics: Some(topics.clone()), ..readers::request(topics) }
}

/// A summary for each of `topics`, which are sorted by name.
fn summaries(topics: &[Topic], reports: &[(i32, Report)]) -> Vec<TopicSummary> {
    let mut summaries = Vec::from_iter(topics.iter().map(TopicSummary::new));
    let index_of = |name: &str| topics.binary_search_by(|topic| topic.name.as_str().cmp(name)).ok();
    for report in reports.iter().flat_map(|(_, report)| &report.topics) {
        let Some(summary) = index_of(&report.topic).map(|index| &mut summaries[index]) else { continue };
        summary.bytes += report.bytes;
        summary.records += report.records;
        summary.compacted |= report.is_compacted;
        summary.rates.add(report.rates);
    }
    for readers in readers(reports).chunk_by(|one, other| one.topic == other.topic) {
        let Some(summary) = index_of(&readers[0].topic).map(|index| &mut summaries[index]) else { continue };
        summary.readers = readers.len();
        summary.groups = readers.iter().filter(|reader| reader.kind == ReaderKind::Group).count();
        // A reader that has caught up must not hide one whose lag is unknown.
        let has_all_lags = readers.iter().all(|it| it.lag.is_some());
        let has_all_ages = readers.iter().all(|it| it.delay.lag_seconds.is_some() || it.lag == Some(0));
        let oldest = readers.iter().filter_map(|it| it.delay.lag_seconds).reduce(f64::max);
        summary.lag = readers.iter().filter_map(|it| it.lag).max().filter(|lag| has_all_lags || *lag > 0);
        summary.lag_seconds = oldest.filter(|seconds| has_all_ages || *seconds > 0.0);
    }
    summaries
}

impl TopicSummary {
    fn new(topic: &Topic) -> TopicSummary {
        let (online, offline): (Vec<_>, Vec<_>) = topic.partitions.iter().partition(|it| it.leader.is_some());
        TopicSummary {
            topic: topic.name.clone(),
            internal: topic.is_internal,
            partitions: topic.partitions.len(),
            replication_factor: topic.replication_factor(),
            offline_partitions: offline.len(),
            under_replicated_partitions: online
                .iter()
                .filter(|it| it.in_sync_replicas.len() < it.replicas.len())
                .count(),
            ..TopicSummary::default()
        }
    }
}

impl Rates {
    pub(super) fn add(&mut self, rates: report::Rates) {
        self.records_in_per_second += rates.records_in;
        self.bytes_in_per_second += rates.bytes_in;
        self.bytes_out_per_second += rates.bytes_out;
    }
}
