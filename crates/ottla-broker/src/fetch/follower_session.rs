//! [`FollowerSession`]: the partitions in which a follower waits for records, from one Fetch to the next (KIP-227).
//!
//! A partition that a request has named *stands* in the session until a response has news of it: records, a divergence
//! or an error. The follower names it again when it has applied them. So a request costs nothing for the partitions in
//! which nothing happens.
//!
//! The session belongs to the follower's connection: it takes no place from those of consumers, and ends with the
//! connection.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use ottla_base::{PartitionIndex, PartitionMap, TopicId, Wait};
use ottla_protocol::ErrorCode;
use ottla_replica::{FollowerFetch, Partition};

use super::ended_waits::EndedWaits;
use super::session::INITIAL_EPOCH;

/// The read that a follower asks for.
#[derive(Clone)]
pub struct FollowerQuery {
    /// The leader's replica.
    pub partition: Arc<Partition>,
    /// The follower's position in it.
    pub fetch: FollowerFetch,
    /// The bytes that the leader's throttle allows for this read, if it applies.
    pub ration: Option<usize>,
}

impl FollowerQuery {
    fn key(&self) -> (TopicId, PartitionIndex) {
        (self.partition.topic_id(), self.partition.topic_partition().partition)
    }
}

/// The standing partitions of one connection.
#[derive(Default)]
pub struct FollowerSession {
    /// The number of the connection's requests so far.
    requests: u64,
    /// The epoch of the last request; `None` if it wanted no session.
    epoch: Option<i32>,
    /// The place in `standing` of each partition that has stood in this session.
    slots: PartitionMap<usize>,
    /// Each with its wait for the next record, unless that has ended at once.
    standing: Vec<Option<(FollowerQuery, Option<Wait>)>>,
    ended: Arc<EndedWaits>,
    /// The partitions whose records wait for the throttle.
    held: BTreeMap<(TopicId, PartitionIndex), FollowerQuery>,
}

impl FollowerSession {
    /// Begins the request with `epoch`, and ends the wait of the one before. Returns the number of the request. Errors:
    /// INVALID_FETCH_SESSION_EPOCH.
    pub fn begin_request(&mut self, epoch: i32) -> Result<u64, ErrorCode> {
        self.requests += 1;
        self.ended.take_task().into_iter().for_each(Waker::wake);
        if epoch <= INITIAL_EPOCH {
            *self = FollowerSession { requests: self.requests, ..FollowerSession::default() };
        } else if self.epoch != Some(epoch - 1) {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        self.epoch = Some(epoch).filter(|epoch| *epoch >= INITIAL_EPOCH);
        Ok(self.requests)
    }

    /// Ends the standing of a partition, because the follower has named it again.
    pub fn remove(&mut self, topic_id: TopicId, index: PartitionIndex) {
        self.held.remove(&(topic_id, index));
        if let Some(slot) = self.slots.get(&(topic_id, index)) {
            self.standing[*slot] = None;
        }
    }

    /// Has the partition of `query` stand until `wait` ends.
    pub fn insert(&mut self, query: FollowerQuery, wait: Wait) {
        let slot = self.slots.get(&query.key()).copied().unwrap_or(self.standing.len());
        if slot == self.standing.len() {
            self.slots.insert(query.key(), slot);
            self.standing.push(None);
        }
        self.standing[slot] = Some((query, self.ended.begin(slot as u64, wait)));
    }

    /// Keeps `query` for the next request.
    pub fn hold(&mut self, query: FollowerQuery) {
        self.held.insert(query.key(), query);
    }

    /// Takes the partitions whose waits have ended, and those that were held.
    pub fn take_due(&mut self) -> Vec<FollowerQuery> {
        let mut due = self.take(self.ended.take());
        due.extend(std::mem::take(&mut self.held).into_values());
        due
    }

    /// Takes the partitions whose waits have ended, once there are any. Returns none if `request` is not the
    /// connection's newest any more.
    pub fn poll_ended(&mut self, request: u64, context: &Context<'_>) -> Poll<Vec<FollowerQuery>> {
        if request != self.requests {
            return Poll::Ready(Vec::new());
        }
        self.ended.poll(context).map(|slots| self.take(slots))
    }

    fn take(&mut self, slots: Vec<u64>) -> Vec<FollowerQuery> {
        let mut queries = Vec::with_capacity(slots.len());
        queries
            .extend(slots.into_iter().filter_map(|slot| self.standing[slot as usize].take()).map(|(query, _)| query));
        queries
    }
}
