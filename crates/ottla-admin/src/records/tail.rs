//! [`Tail`]: waits for new records in many partitions.
//!
//! The waits are fetches that return no record data, on connections of their own. So a reader that waits holds no memory, and holds up no
//! other request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use ottla_base::CollectMap as _;
use ottla_client::{ClusterClient, Topics};
use ottla_net::timer;
use ottla_protocol::messages::{BrokerId, FetchRequest};
use ottla_protocol::{ErrorCode, FetchWindow};

use super::fetch::{VERSIONS, request};
use super::{Cursor, Isolation, Page, Query, TopicReader};
use crate::offsets::OffsetSpec;
use crate::{Error, Rejection, Result};

/// The time for which a leader holds a fetch that finds nothing.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// The pause before a leader that has failed is looked up again.
const PAUSE: Duration = Duration::from_millis(200);

/// The time for which records that are ready wait for the next leader to respond.
const STRAGGLER_MAX: Duration = Duration::from_millis(500);

/// A leader, and the offset up to which each of its partitions can be read.
type Waited = (Option<BrokerId>, Result<Vec<(i32, i64)>>);

/// Follows partitions as they grow.
pub struct Tail<'a> {
    reader: TopicReader<'a>,
    query: Query,
    cursor: Cursor,
    /// The offset up to which each partition is known to be readable.
    ends: BTreeMap<i32, i64>,
    cluster: Arc<ClusterClient>,
    waits: FuturesUnordered<BoxFuture<'a, Waited>>,
    /// The leaders of `waits`.
    awaited: BTreeSet<Option<BrokerId>>,
}

impl<'a> TopicReader<'a> {
    /// Follows the partitions of `cursor`. Errors: the topic or a partition does not exist, or the caller may not read it.
    pub async fn tail(self, cursor: Cursor, query: Query) -> Result<Tail<'a>> {
        self.admin.pace.ready().await;
        let partitions = self.admin.topic(self.topic).await?.select(&cursor.partitions())?;
        let mut ends = self.prompt_ends(&partitions, &cursor).await;
        for (partition, offsets) in &cursor.0 {
            // A read finds out if an offset beyond the end is a mistake.
            ends.entry(*partition).and_modify(|end| *end = if offsets.start > *end { offsets.start + 1 } else { *end });
        }
        self.check_access(partitions.first().copied().unwrap_or(0)).await?;
        let cluster = Arc::new(self.admin.cluster.detached(self.topic));
        Ok(Tail {
            reader: self,
            query,
            cursor,
            ends,
            cluster,
            waits: FuturesUnordered::new(),
            awaited: BTreeSet::new(),
        })
    }

    /// The ends of `partitions`, without those of a leader that would hold up the records of others.
    async fn prompt_ends(&self, partitions: &[i32], cursor: &Cursor) -> BTreeMap<i32, i64> {
        let by_leader = self.admin.cluster.by_leader(self.topic, partitions.iter().copied());
        let look_up =
            |led: Vec<i32>| async move { self.admin.look_up_available(self.topic, &led, OffsetSpec::Latest).await };
        let mut lookups = FuturesUnordered::from_iter(by_leader.into_values().map(look_up));
        let mut ends = BTreeMap::new();
        loop {
            let has_records = cursor.0.iter().any(|(partition, offsets)| ends.get(partition) > Some(&offsets.start));
            let within = if has_records { STRAGGLER_MAX } else { self.admin.timeout() };
            let Ok(Some(found)) = timer::timeout(within, lookups.next()).await else { return ends };
            ends.extend(found);
        }
    }

    /// Fails if the caller may not read the topic, also while it has no records.
    pub async fn check_access(&self, partition: i32) -> Result<()> {
        self.admin.pace.ready().await;
        // No log has this offset, so nothing is read.
        let request = request(self.topic, &[(partition, -1)], Isolation::ReadUncommitted, 0, Duration::ZERO);
        // Brokers check the right first, whether or not they lead the partition.
        let response = self.admin.cluster.call_any(VERSIONS, &FetchWindow { skip: 0, len: 0 }.add_to(request)).await?;
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        match partitions.any(|data| data.error_code == ErrorCode::TopicAuthorizationFailed.code()) {
            true => Err(Rejection::from(ErrorCode::TopicAuthorizationFailed).into()),
            false => Ok(()),
        }
    }
}

impl Tail<'_> {
    /// The next records that match. The page is empty if none comes `within` this time.
    pub async fn next(&mut self, within: Duration) -> Result<Page> {
        let (deadline, mut scanned_records) = (timer::now() + within, 0);
        loop {
            let page = self.read_known().await?;
            scanned_records += page.scanned_records;
            if !page.records.is_empty() || timer::now() >= deadline {
                return Ok(Page { records: page.records, cursor: self.cursor.clone(), scanned_records });
            }
            if page.cursor.is_finished() {
                timer::timeout(deadline.saturating_duration_since(timer::now()), self.wait())
                    .await
                    .unwrap_or(Ok(()))?;
            }
        }
    }

    /// Reads up to the known ends, and moves the cursor. The page's cursor has what is left before those ends.
    async fn read_known(&mut self) -> Result<Page> {
        let known_end = |partition: &i32| self.ends.get(partition).copied().unwrap_or(0);
        let known =
            Cursor::from_iter(self.cursor.0.iter().map(|(partition, it)| (*partition, it.start..known_end(partition))));
        let (page, reached) = self.reader.oldest_with_positions(known, &self.query).await?;
        for (partition, offsets) in &mut self.cursor.0 {
            offsets.start = reached.get(partition).copied().unwrap_or(offsets.start);
        }
        // A partition that is finished before its known end has an open transaction there.
        let left = BTreeSet::from_iter(page.cursor.partitions());
        self.ends.extend(reached.iter().filter(|(partition, _)| !left.contains(partition)));
        self.cursor.0.make_contiguous().sort_by_key(|(partition, _)| reached.contains_key(partition));
        Ok(page)
    }

    /// Waits until a leader responds. Can be cancelled.
    async fn wait(&mut self) -> Result<()> {
        let (topic, isolation) = (self.reader.topic, self.query.isolation);
        let positions = self.cursor.0.iter().map(|(partition, offsets)| (*partition, offsets.start)).collect_map();
        for (leader, partitions) in self.cluster.by_leader(topic, positions.keys().copied()) {
            if self.awaited.insert(leader) {
                let positions = Vec::from_iter(partitions.iter().map(|partition| (*partition, positions[partition])));
                let request =
                    FetchWindow { skip: 0, len: 0 }.add_to(request(topic, &positions, isolation, 1, WAIT_MAX));
                let cluster = self.cluster.clone();
                self.waits.push(Box::pin(async move { (leader, wait_at(&cluster, topic, leader, &request).await) }));
            }
        }
        let Some((leader, ends)) = self.waits.next().await else { return std::future::pending().await };
        self.awaited.remove(&leader);
        self.ends.extend(ends?);
        Ok(())
    }
}

/// Returns the readable ends of the partitions in `request` once one has grown, or none after a failure that may pass.
async fn wait_at(
    cluster: &ClusterClient,
    topic: &str,
    leader: Option<BrokerId>,
    request: &FetchRequest,
) -> Result<Vec<(i32, i64)>> {
    let (mut ends, mut has_failed) = (Vec::new(), false);
    let call = async { Ok::<_, Error>(cluster.leader_connection(leader).await?.call(VERSIONS, request).await?) };
    let response = call.await.unwrap_or_default();
    for (data, asked) in response.responses.iter().flat_map(|it| &it.partitions).zip(&request.topics[0].partitions) {
        let end = if request.isolation_level == 0 { data.high_watermark } else { data.last_stable_offset };
        match Rejection::of(data.error_code, None) {
            None => ends.push((asked.partition, end)),
            // A read finds out why.
            Some(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                ends.push((asked.partition, asked.fetch_offset + 1))
            }
            Some(error) if error.is_transient() => has_failed = true,
            Some(error) => return Err(error.into()),
        }
    }
    if has_failed || ends.is_empty() {
        timer::sleep(PAUSE).await;
        let metadata = cluster.metadata(Topics::Named(&[topic])).await?;
        let errors = metadata.topics.iter().filter_map(|topic| Rejection::of(topic.error_code, None));
        errors.filter(|error| !error.is_transient()).try_for_each(Err)?;
    }
    Ok(ends)
}
