//! Lists the waiting, the delayed or the completed jobs of a queue, with their records.
//!
//! The jobs of all partitions have one order: by due time, then by offset, then by partition. So a cursor is a single
//! place in that order, however many partitions there are.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use futures_util::future::try_join_all;
use ottla_base::{CollectMap as _, Offset, Timestamp};
use ottla_protocol::ErrorCode;
use ottla_protocol::job::JobStatus;
use ottla_protocol::queue::{ListPlace, QueueAction, QueueReply};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Job, QueueName};
use crate::records::{ReadLimits, Visibility};
use crate::{Admin, Result, queues};

/// The most jobs of a page.
const PAGE_JOBS_MAX: usize = 1000;

/// The bytes that the records of a page share.
const PAGE_BYTES: usize = 2 << 20;

/// The jobs to list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, derive_more::Display)]
#[serde(rename_all = "lowercase")]
#[display(rename_all = "lowercase")]
pub enum JobList {
    /// Those that are due, lowest offset first. Those whose delay has just ended may come last.
    Waiting,
    /// Those that are not due yet, soonest first.
    Delayed,
    /// Those that the queue remembers as completed, highest offset first.
    Completed,
}

/// The page of a list to read.
#[derive(Debug, Clone, Copy)]
pub struct JobQuery {
    /// The list.
    pub list: JobList,
    /// The cursor of the page before; `None` for the first page.
    pub cursor: Option<JobCursor>,
    /// The most jobs. A page has at most 1,000.
    pub limit: usize,
    /// The most bytes that are kept of each record. A long page keeps fewer.
    pub record_bytes_max: usize,
}

/// Some jobs, and the way on.
#[derive(Debug, Default)]
pub struct JobPage {
    /// The jobs. They have no records if the user may not read the topic.
    pub jobs: Vec<Job>,
    /// The place of the rest; `None` at the end.
    pub cursor: Option<JobCursor>,
    /// The partitions whose leaders did not respond. Their jobs are left out.
    pub unavailable_partitions: Vec<i32>,
}

/// A place in a list. As a text it is `PARTITION:OFFSET`, or `PARTITION:OFFSET:DUE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobCursor {
    place: ListPlace,
    partition: i32,
}

/// The replies of all partitions to one query.
#[derive(Default)]
struct Merge {
    jobs: BTreeMap<JobCursor, JobStatus>,
    /// The first place at which a partition may have a job that it has not listed.
    horizon: Option<JobCursor>,
}

impl Admin {
    /// Reads one page of a list. It may be short or empty although more jobs are left.
    ///
    /// Errors: [`queues::Error::UnknownQueue`].
    pub async fn list_jobs(&self, name: &QueueName, query: JobQuery, limits: &ReadLimits) -> Result<JobPage> {
        let limit = query.limit.clamp(1, PAGE_JOBS_MAX);
        let page = self.list_places(name, JobQuery { limit, ..query }).await?;
        let record_bytes_max = query.record_bytes_max.min(PAGE_BYTES / page.jobs.len().max(1));
        let jobs = self.with_records(&name.topic, page.jobs, record_bytes_max, limits).await?;
        Ok(JobPage { jobs, ..page })
    }

    /// The page without records.
    async fn list_places(&self, name: &QueueName, query: JobQuery) -> Result<JobPage> {
        let topic = self.topic(&name.topic).await?;
        let actions = topic.partition_numbers().into_iter().map(|partition| (partition, query.action(partition)));
        let replies = self.try_commands(&name.group, &topic, actions.collect_map()).await?;
        if replies.values().all(|reply| *reply == Some(QueueReply::NoQueue)) {
            return Err(queues::Error::UnknownQueue(name.clone()).into());
        }
        let mut merge = Merge::default();
        let mut unavailable_partitions = Vec::new();
        for (partition, reply) in replies {
            match reply {
                Some(QueueReply::Jobs { jobs, next }) => merge.add(partition, jobs, next),
                Some(_) => {}
                None => unavailable_partitions.push(partition),
            }
        }
        Ok(JobPage { unavailable_partitions, ..merge.into_page(&name.topic, query.limit) })
    }

    /// Adds the records to `jobs`. A leader lists offsets without reading them, so this also drops those that turn out
    /// to be transaction markers, aborted or deleted.
    async fn with_records(
        &self,
        topic: &str,
        jobs: Vec<Job>,
        record_bytes_max: usize,
        limits: &ReadLimits,
    ) -> Result<Vec<Job>> {
        let mut offsets: BTreeMap<i32, Vec<i64>> = BTreeMap::new();
        for job in &jobs {
            offsets.entry(job.id.partition).or_default().push(job.id.offset);
        }
        let reader = self.reader(topic, limits);
        let mut reads = Vec::new();
        for (partition, offsets) in offsets {
            reads.push(reader.records(partition, offsets, record_bytes_max));
        }
        let records = match try_join_all(reads).await {
            Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => return Ok(jobs),
            records => records?.into_iter().flatten(),
        };
        let records = records.filter(|record| record.visibility != Visibility::Aborted);
        let mut records = records.map(|record| ((record.partition, record.offset), record)).collect_map();
        let with_record = |job: Job| {
            let record = records.remove(&(job.id.partition, job.id.offset))?;
            Some(Job { record: Some(record), ..job })
        };
        Ok(jobs.into_iter().filter_map(with_record).collect())
    }
}

impl JobQuery {
    fn action(&self, partition: i32) -> QueueAction {
        let from = self.cursor.map(|cursor| cursor.place_in(partition));
        match self.list {
            JobList::Waiting => QueueAction::ListWaiting { from, count: self.limit },
            JobList::Delayed => QueueAction::ListDelayed { from, count: self.limit },
            JobList::Completed => QueueAction::ListCompleted { from, count: self.limit },
        }
    }
}

impl Merge {
    fn add(&mut self, partition: i32, jobs: Vec<(ListPlace, JobStatus)>, next: Option<ListPlace>) {
        let cursor = |place| JobCursor { place, partition };
        self.jobs.extend(jobs.into_iter().map(|(place, job)| (cursor(place), job)));
        self.horizon = self.horizon.into_iter().chain(next.map(cursor)).min();
    }

    /// The first `limit` jobs before the horizon. A later one could pass a job that is not listed yet.
    fn into_page(self, topic: &str, limit: usize) -> JobPage {
        let Merge { jobs, horizon } = self;
        let mut known = jobs.into_iter().filter(|(cursor, _)| horizon.is_none_or(|horizon| *cursor < horizon));
        let first = known.by_ref().take(limit);
        let jobs = first.filter_map(|(cursor, status)| Job::new(topic, cursor.partition, status)).collect();
        let cursor = known.next().map(|(cursor, _)| cursor).or(horizon);
        JobPage { jobs, cursor, unavailable_partitions: Vec::new() }
    }
}

impl JobCursor {
    /// The first place of `partition` that is not before the cursor.
    fn place_in(self, partition: i32) -> ListPlace {
        let offset = self.place.offset.0.saturating_add((partition < self.partition).into());
        ListPlace { offset: Offset(offset), ..self.place }
    }
}

impl fmt::Display for JobCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.partition, self.place.offset.0)?;
        self.place.due.map_or(Ok(()), |due| write!(f, ":{}", due.0))
    }
}

impl FromStr for JobCursor {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<JobCursor, &'static str> {
        let parse = || {
            let mut parts = text.splitn(3, ':');
            let partition = parts.next()?.parse().ok()?;
            let offset = Offset(parts.next()?.parse().ok()?);
            let due = parts.next().map(str::parse).transpose().ok()?.map(Timestamp);
            Some(JobCursor { place: ListPlace { due, offset }, partition })
        };
        let cursor = parse().filter(|cursor| cursor.partition >= 0 && cursor.place.offset.0 >= 0);
        cursor.ok_or("this is not the cursor of a page of jobs")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use ottla_protocol::job::JobState;
    use proptest::collection::{btree_set, vec};
    use proptest::option;
    use proptest::strategy::Strategy;

    use super::*;

    /// The page from leaders that have the jobs at `partitions`, and that list `share` of them at a time.
    fn page(partitions: &[BTreeSet<ListPlace>], cursor: Option<JobCursor>, share: usize, limit: usize) -> JobPage {
        let status = |offset| JobStatus::new(offset, JobState::Waiting, None);
        let mut merge = Merge::default();
        for (partition, places) in (0..).zip(partitions) {
            let from = cursor.map(|cursor| cursor.place_in(partition));
            let mut rest = places.iter().copied().filter(|place| Some(*place) >= from);
            let jobs = rest.by_ref().take(share).map(|place| (place, status(place.offset))).collect();
            merge.add(partition, jobs, rest.next());
        }
        merge.into_page("mail", limit)
    }

    /// Few values, so that partitions often have the same places.
    fn place() -> impl Strategy<Value = ListPlace> {
        let place = |(due, offset): (Option<i64>, i64)| ListPlace { due: due.map(Timestamp), offset: Offset(offset) };
        (option::of(0..3_i64), 0..5_i64).prop_map(place)
    }

    proptest::proptest! {
        #[test]
        fn the_pages_have_each_job_once_and_in_order(
            partitions in vec(btree_set(place(), 0..8), 1..4),
            share in 1..5_usize,
            limit in 1..5_usize,
        ) {
            let mut all = BTreeSet::new();
            for (partition, places) in (0..).zip(&partitions) {
                all.extend(places.iter().map(|place| (*place, partition)));
            }

            let mut listed = Vec::new();
            let mut cursor = None;
            loop {
                let page = page(&partitions, cursor, share, limit);
                assert!(page.jobs.len() <= limit);
                listed.extend(page.jobs.iter().map(|job| (job.id.partition, job.id.offset)));
                let Some(next) = page.cursor else { break };
                assert!(Some(next) > cursor);
                cursor = Some(next.to_string().parse().unwrap());
            }
            assert_eq!(listed, Vec::from_iter(all.into_iter().map(|(place, partition)| (partition, place.offset.0))));
        }
    }

    #[test]
    fn malformed_cursors_are_rejected() {
        for wrong in ["", "0", "0:", "-1:5", "0:-5", "0:5:", "0:5:6:7", "0:5,1:5"] {
            assert!(wrong.parse::<JobCursor>().is_err(), "{wrong}");
        }
    }
}
