//! [`Session`]: the partitions that one client follows by incremental Fetch requests (KIP-227).
//!
//! A request names only the partitions in which the client has changed something, and a response only those with news.
//! In between, a partition is either *due*, which means that the next request reads it, or it is at its end and has a
//! wait in [`EndedWaits`]. So the cost of a request follows the number of partitions in which something has happened.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use ottla_base::{Instant, Offset, PartitionIndex, Wait};
use ottla_metadata::Acls;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::fetch_request::FetchPartition;
use ottla_protocol::messages::{FetchRequest, TopicName, Uuid};
use ottla_replica::ReadResult;
use ottla_security::acl::Rights;

use super::ended_waits::EndedWaits;
use super::{PartitionQuery, PartitionTerms, Unread, may_read};
use crate::error::Failure;
use crate::{Partitions, wire};

/// The epoch of the full request that begins a session.
pub(super) const INITIAL_EPOCH: i32 = 0;

/// The memory that one partition of a session takes, with its wait. Also that of a topic, besides its name.
pub(super) const PARTITION_BYTES: usize = 768;

/// The time after which all partitions are read again, because a new log start offset ends no wait.
const LOOK_AGAIN_INTERVAL: Duration = Duration::from_secs(30);

/// A topic as requests name it: by name, or from version 13 on by id. The other one is empty.
pub type RequestedTopic = (TopicName, Uuid);

/// The partitions that one client follows.
#[derive(Debug)]
pub(super) struct Session {
    /// The epoch of the next request.
    epoch: i32,
    /// True if requests name topics by id.
    has_topic_ids: bool,
    isolation_level: i8,
    partitions: BTreeMap<u64, SessionPartition>,
    /// The key of each partition in `partitions`.
    keys: BTreeMap<RequestedTopic, BTreeMap<i32, u64>>,
    /// The next rank. The first rank of a partition is also its key.
    next_rank: u64,
    /// The partitions without a wait.
    due: BTreeSet<u64>,
    /// The time at which all partitions become due.
    all_due_at: Instant,
    /// The most bytes that all partitions together can return.
    bytes_max: usize,
    /// The memory that the session takes, in bytes.
    memory: usize,
    ended: Arc<EndedWaits>,
    /// The ACLs of the last request, if they matter to the client.
    acls: Weak<Acls>,
}

/// One partition of a session.
#[derive(Debug)]
struct SessionPartition {
    /// The place in the order of reading. Partitions that have just returned records come last, as in Kafka, so that
    /// responses without space for all do not always leave out the same ones.
    rank: u64,
    topic: RequestedTopic,
    index: i32,
    terms: PartitionTerms,
    /// The name of the topic, once the partition was found.
    found_in: Option<ottla_base::TopicName>,
    /// The high watermark and the log start offset in the last response with this partition; `None` after an error.
    told: Option<(Offset, Offset)>,
    wait: Option<Wait>,
}

impl Session {
    /// A session without partitions, for requests that name topics as `version` does. The first one begins it.
    pub(super) fn new(version: i16, now: Instant) -> Session {
        Session {
            epoch: INITIAL_EPOCH,
            has_topic_ids: has_topic_ids(version),
            isolation_level: 0,
            partitions: BTreeMap::new(),
            keys: BTreeMap::new(),
            next_rank: 0,
            due: BTreeSet::new(),
            all_due_at: now + LOOK_AGAIN_INTERVAL,
            bytes_max: 0,
            memory: 0,
            ended: Arc::default(),
            acls: Weak::new(),
        }
    }

    /// Applies the changes in `request`, and returns the partitions to read, in order. If an earlier request still
    /// waits, it ends.
    ///
    /// Errors, with nothing changed: INVALID_FETCH_SESSION_EPOCH, FETCH_SESSION_TOPIC_ID_ERROR.
    pub(super) fn advance(
        &mut self,
        version: i16,
        request: &FetchRequest,
        now: Instant,
    ) -> Result<Vec<u64>, ErrorCode> {
        if request.session_epoch != self.epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if has_topic_ids(version) != self.has_topic_ids {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        self.epoch = if self.epoch == i32::MAX { INITIAL_EPOCH + 1 } else { self.epoch + 1 };
        for topic in &request.topics {
            let name = (topic.topic.clone(), topic.topic_id);
            topic.partitions.iter().for_each(|partition| self.set(&name, partition));
        }
        for topic in &request.forgotten_topics_data {
            let name = (topic.topic.clone(), topic.topic_id);
            topic.partitions.iter().for_each(|index| self.forget(&name, *index));
        }
        let ended = self.ended.take();
        self.end_waits(ended);
        if request.isolation_level != self.isolation_level || now >= self.all_due_at {
            self.isolation_level = request.isolation_level;
            self.all_due_at = now + LOOK_AGAIN_INTERVAL;
            self.end_waits(self.partitions.keys().copied().collect());
        }
        self.ended.take_task().into_iter().for_each(Waker::wake);
        let mut due = Vec::from_iter(self.due.iter().copied());
        due.sort_by_cached_key(|key| self.partitions[key].rank);
        Ok(due)
    }

    /// Called before each request. If the ACLs have changed, that looks at all partitions, so that the client hears of
    /// a lost right.
    pub(super) fn on_rights(&mut self, rights: &Rights, now: Instant) {
        if let Some(acls) = rights.acls().filter(|acls| Arc::as_ptr(acls) != self.acls.as_ptr()) {
            (self.acls, self.all_due_at) = (Arc::downgrade(acls), now);
        }
    }

    /// The epoch of the next request.
    pub(super) fn epoch(&self) -> i32 {
        self.epoch
    }

    /// The number of partitions.
    pub(super) fn partition_count(&self) -> usize {
        self.partitions.len()
    }

    /// The most bytes that the partitions together can return.
    pub(super) fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    /// The memory that the session takes, in bytes.
    pub(super) fn memory(&self) -> usize {
        self.memory
    }

    /// Adds a partition, or changes the terms of one. It is due.
    fn set(&mut self, topic: &RequestedTopic, partition: &FetchPartition) {
        let index = partition.partition;
        let terms = PartitionTerms::of(partition);
        let known = self.keys.get(topic).and_then(|keys| keys.get(&index));
        if let Some(partition) = known.and_then(|key| self.partitions.get_mut(key)) {
            self.bytes_max = self.bytes_max - partition.terms.bytes_max + terms.bytes_max;
            partition.terms = terms;
            partition.wait = None;
            self.due.extend(known);
            return;
        }
        if !self.keys.contains_key(topic) {
            // A slice of the frame would keep the connection's receive buffer from being reused.
            self.keys.insert((wire::topic_name(topic.0.as_str()), topic.1), BTreeMap::new());
            self.memory += PARTITION_BYTES + topic.0.len();
        }
        let (topic, _) = self.keys.get_key_value(topic).expect("the topic is there by now");
        self.bytes_max += terms.bytes_max;
        self.memory += PARTITION_BYTES;
        let key = self.next_rank;
        self.next_rank += 1;
        let partition =
            SessionPartition { rank: key, topic: topic.clone(), index, terms, found_in: None, told: None, wait: None };
        self.keys.get_mut(&partition.topic).expect("the topic is there by now").insert(partition.index, key);
        self.partitions.insert(key, partition);
        self.due.insert(key);
    }

    /// Removes a partition, if it is there.
    fn forget(&mut self, topic: &RequestedTopic, index: i32) {
        let Some(keys) = self.keys.get_mut(topic) else { return };
        let Some(key) = keys.remove(&index) else { return };
        if keys.is_empty() {
            self.keys.remove(topic);
            self.memory -= PARTITION_BYTES + topic.0.len();
        }
        let partition = self.partitions.remove(&key).expect("each key has its partition");
        self.bytes_max -= partition.terms.bytes_max;
        self.memory -= PARTITION_BYTES;
        self.due.remove(&key);
    }

    /// Takes the partitions whose waits have ended, which are due now. If there are none, the task is woken by the next
    /// one.
    pub(super) fn poll_ended(&mut self, context: &Context<'_>) -> Poll<Vec<u64>> {
        self.ended.poll(context).map(|ended| self.end_waits(ended))
    }

    /// Makes the partitions due that have one of `keys`, and returns their keys.
    fn end_waits(&mut self, mut keys: Vec<u64>) -> Vec<u64> {
        keys.retain(|key| match self.partitions.get_mut(key) {
            Some(partition) => {
                partition.wait = None;
                self.due.insert(*key);
                true
            }
            None => false,
        });
        keys
    }

    /// Called after a read of a partition. `wait` is the one for its next records, if the read has reached the end and
    /// returned none.
    pub(super) fn on_read(&mut self, key: u64, wait: Option<Wait>) {
        let Some(partition) = self.partitions.get_mut(&key) else { return };
        partition.wait = wait.and_then(|wait| self.ended.begin(key, wait));
        if partition.wait.is_some() {
            self.due.remove(&key);
        } else {
            self.due.insert(key);
        }
    }

    /// The read of the partition with this key. As in Kafka, the id of a topic that was deleted during the session
    /// still stands for its name, so the error tells whether there is a new topic of that name.
    pub(super) fn query(
        &mut self,
        partitions: &Partitions,
        rights: &Rights,
        key: u64,
    ) -> Result<PartitionQuery, Failure> {
        // The next request may have removed the partition.
        let partition = self.partitions.get_mut(&key).ok_or(ErrorCode::InvalidFetchSessionEpoch)?;
        let query = PartitionQuery::find(partitions, rights, &partition.topic, partition.index, partition.terms);
        match (&query, &partition.found_in) {
            (Ok(query), None) => partition.found_in = Some(query.partition.topic_partition().topic.clone()),
            (Err(Failure { code: ErrorCode::UnknownTopicId, .. }), Some(name)) => {
                may_read(rights, name.as_str())?;
                partitions.get(name.as_str(), PartitionIndex(partition.index))?;
                return Err(ErrorCode::InconsistentTopicId.into());
            }
            _ => {}
        }
        query
    }

    /// Called before the response is made, when no task waits any more.
    pub(super) fn end_request(&mut self) {
        self.ended.take_task();
    }

    /// Returns the name of a partition if the response must have it, with `result`: there are records or an error, or
    /// the client was told other offsets before. Source: Kafka `CachedPartition.maybeUpdateResponseData`.
    pub(super) fn tell(&mut self, key: u64, result: &Result<ReadResult, Unread>) -> Option<(RequestedTopic, i32)> {
        let partition = self.partitions.get_mut(&key)?;
        let offsets = result.as_ref().ok().map(|read| (read.high_watermark, read.log_start_offset));
        let is_diverging = result.as_ref().is_ok_and(|read| read.diverging.is_some());
        let has_records = result.as_ref().is_ok_and(|read| !read.records.is_empty());
        let has_news = offsets.is_none() || offsets != partition.told || has_records || is_diverging;
        partition.told = offsets;
        let name = has_news.then(|| (partition.topic.clone(), partition.index));
        if has_records {
            partition.rank = self.next_rank;
            self.next_rank += 1;
            self.due.insert(key);
        }
        name
    }
}

/// True if requests of this version name topics by id (KIP-516).
fn has_topic_ids(version: i16) -> bool {
    version >= 13
}

#[cfg(test)]
mod tests {
    use ottla_base::OffsetWatch;
    use ottla_protocol::messages::fetch_request::FetchTopic;

    use super::*;

    fn request(epoch: i32, partition_count: i32) -> FetchRequest {
        let partitions = (0..partition_count).map(|index| FetchPartition::default().with_partition(index));
        let topic = FetchTopic::default().with_topic(wire::topic_name("t")).with_partitions(partitions.collect());
        FetchRequest::default().with_session_epoch(epoch).with_topics(vec![topic])
    }

    #[test]
    fn partitions_at_their_end_are_read_again_when_something_happens_and_now_and_then() {
        let at = |seconds| Instant(Duration::from_secs(seconds));
        let watch = OffsetWatch::new(Offset(5));
        let mut session = Session::new(12, at(0));
        assert_eq!(session.advance(12, &request(0, 3), at(0)), Ok(vec![0, 1, 2]));
        let begin_waits = |session: &mut Session| {
            session.on_read(0, Some(watch.wait(Offset(6))));
            session.on_read(1, Some(watch.wait(Offset(7))));
            session.on_read(2, Some(watch.wait(Offset(8))));
        };
        begin_waits(&mut session);
        assert_eq!(session.advance(12, &request(1, 0), at(1)), Ok(vec![]));
        watch.advance(Offset(6));
        assert_eq!(session.advance(12, &request(2, 0), at(2)), Ok(vec![0]));
        watch.advance(Offset(7));
        session.on_read(0, None);
        assert_eq!(session.advance(12, &request(3, 0), at(29)), Ok(vec![0, 1]));
        assert_eq!(session.advance(12, &request(4, 0), at(30)), Ok(vec![0, 1, 2]));
        begin_waits(&mut session);
        assert_eq!(
            session.advance(12, &request(5, 0), at(59)),
            Ok(vec![0, 1]),
            "two waits had ended before they began"
        );
        let read_committed = request(6, 0).with_isolation_level(1);
        assert_eq!(session.advance(12, &read_committed, at(59)), Ok(vec![0, 1, 2]));
    }

    #[test]
    fn the_epoch_after_the_last_one_is_1() {
        let mut session = Session::new(12, Instant::default());
        session.epoch = i32::MAX;
        assert!(session.advance(12, &request(i32::MAX, 1), Instant::default()).is_ok());
        assert_eq!(session.epoch(), 1);
    }
}
