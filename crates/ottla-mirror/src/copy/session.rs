//! [`Session`]: the client's side of a fetch session (KIP-227), in which idle partitions cost no bytes.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_base::{CollectMap as _, LeaderEpoch, Offset};
use ottla_broker::wire;
use ottla_client::BrokerClient;
use ottla_protocol::ApiKey;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_protocol::messages::{FetchRequest, FetchResponse, TopicName, Uuid};

use super::cursor::Cursor;

/// The versions of Fetch with sessions and names, and the first with topic ids.
const BY_NAME: RangeInclusive<i16> = 7..=12;
const BY_ID: RangeInclusive<i16> = 13..=13;

/// The way in which requests name topics. An id keeps the records of a recreated topic out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Naming {
    #[default]
    Names,
    Ids,
}

/// A partition as requests and responses name it. Either the id or the name is empty.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    topic_id: Uuid,
    topic: TopicName,
    partition: i32,
}

/// A partition's part of a Fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) offset: Offset,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) bytes_max: usize,
}

/// The partitions that a source broker has in its session for one connection. The default is no session.
#[derive(Debug, Default)]
pub(super) struct Session {
    id: i32,
    epoch: i32,
    naming: Naming,
    partitions: BTreeMap<Key, Wanted>,
}

impl Naming {
    pub(super) fn choose(broker: &BrokerClient, cursors: &[Cursor]) -> Naming {
        let has_ids = cursors.iter().all(|cursor| cursor.source_topic_id.is_some());
        if has_ids && broker.version(ApiKey::Fetch, BY_ID).is_ok() { Naming::Ids } else { Naming::Names }
    }

    pub(super) fn versions(self) -> RangeInclusive<i16> {
        match self {
            Naming::Names => BY_NAME,
            Naming::Ids => BY_ID,
        }
    }

    pub(super) fn key(self, cursor: &Cursor) -> Key {
        let partition = cursor.partition();
        match cursor.source_topic_id.filter(|_| self == Naming::Ids) {
            Some(topic_id) => Key { topic_id: wire::topic_id(topic_id), topic: TopicName::default(), partition },
            None => Key { topic_id: Uuid::nil(), topic: cursor.name.clone(), partition },
        }
    }
}

impl Session {
    /// The request for exactly the `wanted` partitions. After an error the caller must begin a new session.
    pub(super) fn request(&mut self, naming: Naming, wanted: &[(Key, Wanted)]) -> FetchRequest {
        if self.id == 0 || self.naming != naming {
            // Epoch 0 also closes the session that it names.
            *self = Session { id: self.id, naming, ..Session::default() };
        }
        let before = std::mem::replace(&mut self.partitions, wanted.iter().cloned().collect_map());
        let changed = wanted.iter().filter(|(key, wanted)| before.get(key) != Some(wanted));
        let forgotten = before.keys().filter(|key| !self.partitions.contains_key(key)).map(|key| {
            let topic = ForgottenTopic::default().with_topic_id(key.topic_id).with_topic(key.topic.clone());
            topic.with_partitions(vec![key.partition])
        });
        request_for(changed)
            .with_session_id(self.id)
            .with_session_epoch(self.epoch)
            .with_forgotten_topics_data(forgotten.collect())
    }

    /// Makes the next request a full one, whose response has all partitions.
    pub(super) fn restart(&mut self) {
        self.epoch = 0;
        self.partitions.clear();
    }

    /// Takes the id from a response without an error. It is 0 if the broker keeps no session.
    pub(super) fn on_response(&mut self, response: &FetchResponse) {
        self.id = response.session_id;
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
    }
}

/// A request outside of any session, as a `read_uncommitted` consumer sends it.
pub(super) fn request_for<'a>(wanted: impl Iterator<Item = &'a (Key, Wanted)>) -> FetchRequest {
    let mut topics: Vec<FetchTopic> = Vec::new();
    for (key, wanted) in wanted {
        let partition = FetchPartition::default()
            .with_partition(key.partition)
            .with_current_leader_epoch(wanted.leader_epoch.0)
            .with_fetch_offset(wanted.offset.0)
            .with_partition_max_bytes(wanted.bytes_max as i32);
        match topics.last_mut().filter(|last| last.topic_id == key.topic_id && last.topic == key.topic) {
            Some(topic) => topic.partitions.push(partition),
            None => {
                let topic = FetchTopic::default().with_topic_id(key.topic_id).with_topic(key.topic.clone());
                topics.push(topic.with_partitions(vec![partition]));
            }
        }
    }
    FetchRequest::default().with_min_bytes(1).with_topics(topics)
}

/// The partitions in `response`.
pub(super) fn partitions_of(response: FetchResponse) -> BTreeMap<Key, PartitionData> {
    let topics = response.responses.into_iter().map(|topic| (topic.topic_id, topic.topic, topic.partitions));
    let of_topic = |(topic_id, topic, partitions): (Uuid, TopicName, Vec<PartitionData>)| {
        let key = move |partition| Key { topic_id, topic: topic.clone(), partition };
        partitions.into_iter().map(move |data| (key(data.partition_index), data))
    };
    topics.flat_map(of_topic).collect_map()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(partitions: &[(i32, i64)]) -> Vec<(Key, Wanted)> {
        let key = |partition| Key { topic_id: Uuid::from_bytes([1; 16]), topic: TopicName::default(), partition };
        let at = |offset| Wanted { offset: Offset(offset), leader_epoch: LeaderEpoch(0), bytes_max: 1 };
        partitions.iter().map(|(partition, offset)| (key(*partition), at(*offset))).collect()
    }

    /// The session's id and epoch, the fetched partitions and the forgotten ones.
    fn exchange(session: &mut Session, partitions: &[(i32, i64)], id: i32) -> (i32, i32, Vec<i32>, Vec<i32>) {
        let request = session.request(Naming::Ids, &wanted(partitions));
        session.on_response(&FetchResponse::default().with_session_id(id));
        let fetched = request.topics.iter().flat_map(|topic| &topic.partitions).map(|it| it.partition);
        let forgotten = request.forgotten_topics_data.iter().flat_map(|topic| topic.partitions.clone());
        (request.session_id, request.session_epoch, fetched.collect(), forgotten.collect())
    }

    #[test]
    fn requests_in_a_session_have_only_the_changes() {
        let session = &mut Session::default();
        assert_eq!(exchange(session, &[(0, 5), (1, 5), (2, 5)], 77), (0, 0, vec![0, 1, 2], vec![]));
        assert_eq!(exchange(session, &[(0, 5), (1, 6), (3, 0)], 77), (77, 1, vec![1, 3], vec![2]));
        assert_eq!(exchange(session, &[(0, 5), (1, 6), (3, 0)], 77), (77, 2, vec![], vec![]));
    }

    #[test]
    fn restart_closes_the_session_and_asks_for_all_partitions() {
        let session = &mut Session::default();
        exchange(session, &[(0, 5), (1, 5)], 77);
        session.restart();
        assert_eq!(exchange(session, &[(0, 5), (1, 5)], 78), (77, 0, vec![0, 1], vec![]));
        assert_eq!(exchange(session, &[(0, 5), (1, 5)], 78), (78, 1, vec![], vec![]));
    }

    #[test]
    fn broker_without_a_session_gets_all_partitions_again() {
        let session = &mut Session::default();
        exchange(session, &[(0, 5), (1, 5)], 0);
        assert_eq!(exchange(session, &[(1, 5)], 0), (0, 0, vec![1], vec![]));
    }
}
