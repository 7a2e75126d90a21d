//! Lists and describes queues, with the numbers of their jobs.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join3;
use futures_util::{StreamExt, TryStreamExt, stream};
use ottla_base::CollectMap as _;
use ottla_protocol::queue::{self as wire, Limit, QueueAction, QueueReply, QueueStatus};
use ottla_protocol::worker::SeenWorker;
use schemars::JsonSchema;
use serde::Serialize;

use super::{QueueName, QueueSettings, Rate};
use crate::groups::{GroupType, Member};
use crate::topics::Topic;
use crate::{Admin, Error, Result, queues};

/// The number of groups that a list asks about at a time.
pub(super) const PARALLEL: usize = 8;

/// The unfinished jobs of a queue by state. The numbers count offsets, among which may be transaction markers and compacted records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct JobCounts {
    /// Jobs that a worker could take now.
    pub waiting: u64,
    /// Those of them that have a priority.
    pub prioritized: u64,
    /// Jobs that workers hold.
    pub active: u64,
    /// Jobs that wait for the end of their backoff.
    pub retrying: u64,
    /// Jobs that are not due yet.
    pub delayed: u64,
    /// Jobs that were given up, and are not in the dead-letter topic yet.
    pub dying: u64,
    /// The time since which the oldest waiting job has been due, in milliseconds since 1970.
    pub oldest_waiting_timestamp: Option<i64>,
}

/// A queue with the numbers of its jobs.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct QueueSummary {
    /// The topic and the group.
    #[serde(flatten)]
    pub name: QueueName,
    /// The sums over the partitions whose leaders responded.
    #[serde(flatten)]
    pub jobs: JobCounts,
    /// The dead jobs of the group; null if it has no dead-letter topic, or if that or one of its queues cannot be read.
    pub dead: Option<u64>,
    /// The number of the group's members that subscribe to the topic, and of its HTTP workers.
    pub workers: usize,
    /// The partitions whose leaders did not respond.
    pub unavailable_partitions: Vec<i32>,
    /// True if workers get no jobs; null without the right to read the group's settings.
    pub paused: Option<bool>,
    /// True if the jobs of one key run one at a time and in order; null without that right.
    pub order_by_key: Option<bool>,
    /// The limit on deliveries; null if there is none, or without that right.
    pub rate: Option<Rate>,
}

/// A queue with its settings, partitions and workers.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct QueueDescription {
    /// The numbers of jobs.
    #[serde(flatten)]
    pub summary: QueueSummary,
    /// The group's settings; null without the right to read them.
    pub settings: Option<QueueSettings>,
    /// The limits that keep waiting jobs from workers now, each as a sentence with its remedy.
    pub held_back: Vec<String>,
    /// The counts of all partitions, each since its leader loaded it.
    pub totals: QueueTotals,
    /// The partitions in which the group has begun and whose leaders responded, in ascending order.
    pub partitions: Vec<QueuePartition>,
    /// The members that subscribe to the topic, sorted by id.
    pub members: Vec<Member>,
    /// The workers that have used HTTP in the last 90 s, sorted by host and name.
    pub http_workers: Vec<HttpWorker>,
}

/// A worker that uses HTTP. Those of one host that give no name count as one.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct HttpWorker {
    /// The name that it has given itself.
    pub name: Option<String>,
    /// Its address.
    pub host: String,
    /// The time of its last request, in milliseconds since 1970.
    pub seen_at: i64,
}

/// The jobs in one partition.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct QueuePartition {
    /// The partition's number.
    pub partition: i32,
    /// All jobs before this offset are finished.
    pub start_offset: i64,
    /// The high watermark.
    pub end_offset: i64,
    /// The unfinished jobs.
    #[serde(flatten)]
    pub jobs: JobCounts,
}

/// The counts of a queue. Those of a partition begin at 0 when it gets a new leader, or its leader restarts.
#[derive(Debug, Clone, Default, PartialEq, Serialize, JsonSchema)]
pub struct QueueTotals {
    /// Deliveries, without those that were given back unseen or deferred.
    pub delivered: u64,
    /// Accepted jobs.
    pub accepted: u64,
    /// Releases by workers.
    pub released: u64,
    /// Rejected jobs.
    pub rejected: u64,
    /// Locks that have expired.
    pub expired: u64,
    /// Jobs that were written to the dead-letter topic.
    pub dead_lettered: u64,
    /// Jobs that were given up in a group without a dead-letter topic.
    pub archived: u64,
    /// Unfinished jobs that retention or a deletion of records has removed.
    pub lost: u64,
    /// Jobs that were skipped, because they repeat a unique id.
    pub duplicates: u64,
    /// Jobs that were cancelled.
    pub cancelled: u64,
    /// Accepted jobs by the number of their attempts, beginning with 1.
    pub attempts: Vec<u64>,
    /// Accepted jobs by the time from their last delivery, in the buckets of [`ottla_base::BUCKET_BOUNDS`] and one above them.
    #[serde(skip)]
    pub processing: Vec<u64>,
    /// The sum of the times from the last delivery of a job to its acceptance.
    pub processing_seconds_sum: f64,
}

impl Admin {
    /// Lists each share group's queue in each topic that it has begun, sorted by topic and group.
    pub async fn list_queues(&self) -> Result<Vec<QueueSummary>> {
        let listings = self.list_groups().await?.into_iter();
        let groups: Vec<String> = listings.filter(|it| it.is_share_group()).map(|it| it.group).collect();
        let of_groups = stream::iter(groups).map(|group| self.queues_of(group)).buffer_unordered(PARALLEL);
        let mut queues: Vec<QueueSummary> = of_groups.try_concat().await?;
        queues.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(queues)
    }

    /// Describes a queue, also if some of its partitions are offline. Errors: [`Error::UnknownTopic`], [`queues::Error::UnknownQueue`].
    pub async fn describe_queue(&self, name: &QueueName) -> Result<QueueDescription> {
        let topic = self.topic(&name.topic).await?;
        let (statuses, membership, settings) = try_join3(
            self.statuses(name, &topic),
            self.group_membership(&name.group),
            self.visible_settings(&name.group),
        )
        .await?;
        if statuses.is_unknown() {
            return Err(queues::Error::UnknownQueue(name.clone()).into());
        }
        let Statuses { known, unavailable } = statuses;
        let mut members = membership.members;
        members.retain(|it| membership.group_type == GroupType::Share && it.partitions.contains_key(&name.topic));
        let dead = match settings.as_ref().and_then(|settings| settings.dead_letter_topic.as_deref()) {
            Some(topic) if unavailable.is_empty() => self.count_dead_jobs(name, topic).await.ok(),
            _ => None,
        };
        let (mut jobs, mut totals, mut partitions) = (JobCounts::default(), QueueTotals::default(), Vec::new());
        let limits = BTreeSet::from_iter(known.iter().filter_map(|(_, status)| status.reached_limit));
        let held_back = limits.into_iter().map(explain).collect();
        let mut seen = BTreeMap::new();
        for (partition, status) in known {
            for SeenWorker { name, host, seen_at } in &status.outside_workers {
                let latest = seen.entry((host.clone(), name.clone())).or_insert(seen_at.0);
                *latest = seen_at.0.max(*latest);
            }
            let (start_offset, end_offset, counts) =
                (status.start_offset.0, status.end_offset.0, JobCounts::of(&status));
            jobs.add(counts);
            totals.add(&status.totals);
            partitions.push(QueuePartition { partition, start_offset, end_offset, jobs: counts });
        }
        let http_workers =
            Vec::from_iter(seen.into_iter().map(|((host, name), seen_at)| HttpWorker { name, host, seen_at }));
        let summary = QueueSummary {
            name: name.clone(),
            jobs,
            dead,
            workers: members.len() + http_workers.len(),
            unavailable_partitions: unavailable,
            paused: settings.as_ref().map(|settings| settings.paused_topics.contains(&name.topic)),
            order_by_key: settings.as_ref().map(|settings| settings.order_by_key),
            rate: settings.as_ref().and_then(QueueSettings::rate),
        };
        Ok(QueueDescription { summary, settings, held_back, totals, partitions, members, http_workers })
    }

    async fn queues_of(&self, group: String) -> Result<Vec<QueueSummary>> {
        let topics: BTreeSet<String> = self.share_offsets(&group).await?.into_iter().map(|it| it.name.topic).collect();
        let mut queues = Vec::new();
        for topic in topics {
            match self.describe_queue(&QueueName { topic, group: group.clone() }).await {
                Ok(description) => queues.push(description.summary),
                // It was deleted since, or no worker has fetched from it yet.
                Err(Error::UnknownTopic(_) | Error::Queue(queues::Error::UnknownQueue(_))) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(queues)
    }

    pub(super) async fn statuses(&self, name: &QueueName, topic: &Topic) -> Result<Statuses> {
        let actions = topic.partition_numbers().into_iter().map(|partition| (partition, QueueAction::Describe));
        let mut statuses = Statuses::default();
        for (partition, reply) in self.try_commands(&name.group, topic, actions.collect_map()).await? {
            match reply {
                Some(QueueReply::Status(status)) => statuses.known.push((partition, *status)),
                Some(_) => {}
                None => statuses.unavailable.push(partition),
            }
        }
        Ok(statuses)
    }
}

/// The responses of a topic's leaders. A partition in which the group has not begun is in neither list.
#[derive(Default)]
pub(super) struct Statuses {
    pub(super) known: Vec<(i32, QueueStatus)>,
    pub(super) unavailable: Vec<i32>,
}

impl Statuses {
    /// Returns true if the group has begun in no partition.
    pub(super) fn is_unknown(&self) -> bool {
        self.known.is_empty() && self.unavailable.is_empty()
    }
}

impl JobCounts {
    fn of(status: &QueueStatus) -> JobCounts {
        let QueueStatus { waiting, prioritized, active, retrying, delayed, dying, oldest_waiting, .. } = *status;
        let oldest_waiting_timestamp = oldest_waiting.map(|at| at.0);
        JobCounts { waiting, prioritized, active, retrying, delayed, dying, oldest_waiting_timestamp }
    }

    fn add(&mut self, other: JobCounts) {
        self.waiting += other.waiting;
        self.prioritized += other.prioritized;
        self.active += other.active;
        self.retrying += other.retrying;
        self.delayed += other.delayed;
        self.dying += other.dying;
        self.oldest_waiting_timestamp =
            self.oldest_waiting_timestamp.into_iter().chain(other.oldest_waiting_timestamp).min();
    }
}

impl QueueTotals {
    /// The mean time from the last delivery of a job to its acceptance; `None` if none was accepted.
    pub fn processing_seconds_mean(&self) -> Option<f64> {
        let count: u64 = self.processing.iter().sum();
        (count > 0).then(|| self.processing_seconds_sum / count as f64)
    }

    fn add(&mut self, other: &wire::QueueTotals) {
        self.delivered += other.delivered.saturating_sub(other.deferred);
        self.accepted += other.accepted;
        self.released += other.released;
        self.rejected += other.rejected;
        self.expired += other.expired;
        self.dead_lettered += other.dead_lettered;
        self.archived += other.archived;
        self.lost += other.lost;
        self.duplicates += other.duplicates;
        self.cancelled += other.cancelled;
        self.processing_seconds_sum += other.processing_micros as f64 / 1e6;
        add_buckets(&mut self.attempts, &other.attempts);
        add_buckets(&mut self.processing, &other.processing);
    }
}

fn explain(limit: Limit) -> String {
    match limit {
        Limit::Active(max) => {
            format!(
                "a partition runs its share of the queue's concurrency, {max}: `ottla queue create --concurrency` raises it"
            )
        }
        Limit::Locks(max) => format!(
            "workers hold all {max} locks of a partition: lower their prefetch, or raise the group's share.partition.max.record.locks"
        ),
        Limit::Open(max) => format!(
            "a partition has {max} jobs that are active, retrying or behind others of their key: raise the brokers' queue.max.open.records"
        ),
        Limit::Rate => "the queue is at its rate limit: `ottla queue create --rate` raises it".to_owned(),
    }
}

fn add_buckets(sums: &mut Vec<u64>, counts: &[u64]) {
    sums.resize(sums.len().max(counts.len()), 0);
    sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_keep_the_oldest_job_and_the_longest_distribution() {
        let mut jobs = JobCounts::default();
        for oldest_waiting_timestamp in [Some(7), None, Some(5), Some(9)] {
            jobs.add(JobCounts { waiting: 2, oldest_waiting_timestamp, ..JobCounts::default() });
        }
        assert_eq!((jobs.waiting, jobs.oldest_waiting_timestamp), (8, Some(5)));

        let mut totals = QueueTotals::default();
        for attempts in [vec![4], vec![1, 0, 2], vec![1, 1]] {
            totals.add(&wire::QueueTotals { attempts, ..wire::QueueTotals::default() });
        }
        assert_eq!(totals.attempts, [6, 1, 2]);
    }
}
