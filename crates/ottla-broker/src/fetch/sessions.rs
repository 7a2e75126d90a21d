//! [`FetchSessions`]: the fetch sessions of all clients, and the rules by which they begin and end (KIP-227).
//!
//! A client can do without. If there is no space for its session, the response names session 0, and the client sends
//! full requests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Entropy, Instant, Principal, memory};
use ottla_metadata::{AclOperation, AclResourceType};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::FetchRequest;
use ottla_security::acl::Rights;
use parking_lot::Mutex;

use super::session::{INITIAL_EPOCH, PARTITION_BYTES, Session};
use super::session_fetch::SessionFetch;

/// The epoch of a full request that begins no session.
const FINAL_EPOCH: i32 = -1;

/// The most memory of all sessions.
const MEMORY_MAX: usize = 128 * 1024 * 1024;

/// The time after which an unused session makes space for any other, and one in use for a larger one. Source: Kafka
/// `KafkaBroker.MIN_INCREMENTAL_FETCH_SESSION_EVICTION_MS`.
const EVICTION_AGE: Duration = Duration::from_secs(120);

/// The fetch sessions of all clients.
#[derive(Debug)]
pub struct FetchSessions {
    sessions_max: usize,
    entropy: Arc<dyn Entropy>,
    table: Mutex<Table>,
}

#[derive(Debug, Default)]
struct Table {
    entries: BTreeMap<i32, Entry>,
    /// The memory of all sessions, in bytes.
    memory: usize,
}

/// A session, with its size after the last request.
#[derive(Debug)]
struct Entry {
    /// The client that began it. For all others it does not exist, so that they can neither see its topics nor disturb
    /// it.
    owner: Principal,
    session: Arc<Mutex<Session>>,
    partition_count: usize,
    memory: usize,
    created_at: Instant,
    last_used_at: Instant,
}

impl FetchSessions {
    /// No sessions yet, and never more than `sessions_max`. `entropy` draws their ids.
    pub(crate) fn new(sessions_max: usize, entropy: Arc<dyn Entropy>) -> FetchSessions {
        FetchSessions { sessions_max, entropy, table: Mutex::default() }
    }

    /// Begins, continues or ends a session, as `request` wants it. `None` if the request has no session: its response
    /// has the partitions that it names.
    ///
    /// Errors: FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH, FETCH_SESSION_TOPIC_ID_ERROR. Source: Kafka
    /// `FetchManager.newContext`.
    pub fn open(
        &self,
        version: i16,
        request: &FetchRequest,
        principal: &Principal,
        rights: &Rights,
        now: Instant,
    ) -> Result<Option<SessionFetch>, ErrorCode> {
        let own_session = || {
            let table = self.table.lock();
            table.entries.get(&request.session_id).filter(|it| it.owner == *principal).map(|it| it.session.clone())
        };
        let (session_id, session) = match request.session_epoch {
            INITIAL_EPOCH | FINAL_EPOCH => {
                if request.session_id != 0 && own_session().is_some() {
                    self.end(request.session_id);
                }
                // A client that may read nothing must not take the space of those that may.
                let begins = request.session_epoch == INITIAL_EPOCH
                    && rights.allows_on_any(AclOperation::Read, AclResourceType::Topic);
                let begun = if begins { self.begin(version, request, principal.clone(), now) } else { None };
                let Some(begun) = begun else { return Ok(None) };
                begun
            }
            _ => (request.session_id, own_session().ok_or(ErrorCode::FetchSessionIdNotFound)?),
        };
        let mut state = session.lock();
        state.on_rights(rights, now);
        let due = state.advance(version, request, now)?;
        let next_epoch = state.epoch();
        let partition_count = state.partition_count();
        let memory = state.memory();
        drop(state);
        let has_memory = self.table.lock().on_request(session_id, partition_count, memory, now);
        if partition_count == 0 || !has_memory {
            self.end(session_id);
            return Ok(None);
        }
        Ok(Some(SessionFetch::new(session_id, next_epoch, session, due)))
    }

    /// Begins a session for the partitions of `request`, if there is space.
    fn begin(
        &self,
        version: i16,
        request: &FetchRequest,
        owner: Principal,
        now: Instant,
    ) -> Option<(i32, Arc<Mutex<Session>>)> {
        let partition_count = request.topics.iter().map(|topic| topic.partitions.len()).sum();
        // Dropped after the lock, because that ends a wait for each partition.
        let mut evicted = Vec::new();
        let mut table = self.table.lock();
        if !table.make_space(self.sessions_max, partition_count, now, &mut evicted) {
            return None;
        }
        let session_id = table.new_id(&*self.entropy);
        let session = Arc::new(Mutex::new(Session::new(version, now)));
        let entry = Entry {
            owner,
            session: session.clone(),
            partition_count: 0,
            memory: 0,
            created_at: now,
            last_used_at: now,
        };
        table.entries.insert(session_id, entry);
        Some((session_id, session))
    }

    fn end(&self, session_id: i32) {
        let ended = self.table.lock().remove(session_id);
        // Without the lock, because this ends a wait for each partition.
        drop(ended);
    }
}

impl Table {
    /// Returns true if there is space for another session with `partition_count` partitions. If need be, removes
    /// others, and adds them to `evicted`. Source: Kafka `FetchSessionCacheShard.tryEvict`.
    fn make_space(
        &mut self,
        sessions_max: usize,
        partition_count: usize,
        now: Instant,
        evicted: &mut Vec<Arc<Mutex<Session>>>,
    ) -> bool {
        loop {
            let has_slot = self.entries.len() < sessions_max;
            if has_slot && self.memory + partition_count * PARTITION_BYTES <= memory::scaled(MEMORY_MAX) {
                return true;
            }
            let smaller = || self.smallest(now).filter(|(size, _)| !has_slot && *size < partition_count);
            let Some((_, session_id)) = self.stale(now).or_else(smaller) else { return false };
            evicted.extend(self.remove(session_id));
        }
    }

    /// The session that was used longest ago, if that is long enough.
    fn stale(&self, now: Instant) -> Option<(usize, i32)> {
        let (id, oldest) = self.entries.iter().min_by_key(|(_, entry)| entry.last_used_at)?;
        (now - oldest.last_used_at > EVICTION_AGE).then_some((oldest.partition_count, *id))
    }

    /// The session with the fewest partitions, of those that are old enough.
    fn smallest(&self, now: Instant) -> Option<(usize, i32)> {
        let old = self.entries.iter().filter(|(_, entry)| now - entry.created_at > EVICTION_AGE);
        old.map(|(id, entry)| (entry.partition_count, *id)).min()
    }

    /// An id that no session has. It is random, so that a client's session from before a restart is not taken for
    /// another one.
    fn new_id(&self, entropy: &dyn Entropy) -> i32 {
        loop {
            let id = i32::try_from(1 + entropy.below(i32::MAX as u64)).expect("the bound is that of the type");
            if !self.entries.contains_key(&id) {
                return id;
            }
        }
    }

    /// Notes a session's size after a request. Returns false if there is no memory for it.
    fn on_request(&mut self, session_id: i32, partition_count: usize, memory: usize, now: Instant) -> bool {
        if let Some(entry) = self.entries.get_mut(&session_id) {
            self.memory = self.memory - entry.memory + memory;
            (entry.partition_count, entry.memory, entry.last_used_at) = (partition_count, memory, now);
        }
        self.memory <= memory::scaled(MEMORY_MAX)
    }

    fn remove(&mut self, session_id: i32) -> Option<Arc<Mutex<Session>>> {
        let removed = self.entries.remove(&session_id)?;
        self.memory -= removed.memory;
        Some(removed.session)
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::SeededEntropy;
    use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};

    use super::*;
    use crate::wire;

    fn sessions(sessions_max: usize) -> FetchSessions {
        FetchSessions::new(sessions_max, Arc::new(SeededEntropy::new(1)))
    }

    fn at(seconds: u64) -> Instant {
        Instant(Duration::from_secs(seconds))
    }

    /// A full request of `partition_count` partitions.
    fn full(partition_count: i32) -> FetchRequest {
        let partitions = (0..partition_count).map(|index| FetchPartition::default().with_partition(index));
        let topic = FetchTopic::default().with_topic(wire::topic_name("t")).with_partitions(partitions.collect());
        FetchRequest::default().with_session_epoch(0).with_topics(vec![topic])
    }

    /// Begins a session, and returns its id if there is space.
    fn begin(sessions: &FetchSessions, partition_count: i32, now: Instant) -> Option<i32> {
        let begun = sessions
            .open(12, &full(partition_count), Principal::anonymous(), &Rights::UNLIMITED, now)
            .expect("a full request has no error of the session");
        begun.map(|session| session.session_id())
    }

    /// Continues a session. Returns true if it was there.
    fn go_on(sessions: &FetchSessions, session_id: i32, epoch: i32, now: Instant) -> bool {
        let request = FetchRequest::default().with_session_id(session_id).with_session_epoch(epoch);
        sessions.open(12, &request, Principal::anonymous(), &Rights::UNLIMITED, now).is_ok()
    }

    #[test]
    fn a_session_takes_the_slot_of_a_stale_one() {
        let sessions = sessions(2);
        let first = begin(&sessions, 9, at(0)).unwrap();
        let second = begin(&sessions, 9, at(0)).unwrap();
        assert!(go_on(&sessions, first, 1, at(100)));
        assert_eq!(begin(&sessions, 1, at(120)), None);
        assert!(begin(&sessions, 1, at(121)).is_some());
        assert!(go_on(&sessions, first, 2, at(121)) && !go_on(&sessions, second, 1, at(121)));
    }

    #[test]
    fn a_session_takes_the_slot_of_a_smaller_one_that_is_not_new() {
        let sessions = sessions(2);
        let large = begin(&sessions, 9, at(0)).unwrap();
        let small = begin(&sessions, 5, at(0)).unwrap();
        let use_both = |epoch, now| go_on(&sessions, large, epoch, now) && go_on(&sessions, small, epoch, now);
        assert!(use_both(1, at(100)));
        assert_eq!(begin(&sessions, 6, at(120)), None, "both are new");
        assert_eq!(begin(&sessions, 5, at(121)), None, "none is smaller");
        let larger = begin(&sessions, 6, at(121)).unwrap();
        assert!(go_on(&sessions, large, 2, at(121)) && !go_on(&sessions, small, 2, at(121)));
        assert!(go_on(&sessions, larger, 1, at(121)));
    }

    #[test]
    fn all_sessions_together_have_a_limit_of_memory() {
        let sessions = sessions(usize::MAX);
        let many = 10_000;
        let begun: Vec<_> = std::iter::from_fn(|| begin(&sessions, many, at(0))).collect();
        assert_eq!(begun.len(), MEMORY_MAX / (many as usize * PARTITION_BYTES));
        // A session that grows beyond the limit ends.
        let growing = full(2 * many).with_session_id(begun[0]).with_session_epoch(1);
        assert!(sessions.open(12, &growing, Principal::anonymous(), &Rights::UNLIMITED, at(1)).unwrap().is_none());
        assert!(!go_on(&sessions, begun[0], 2, at(1)) && go_on(&sessions, begun[1], 1, at(1)));
        assert!(begin(&sessions, many, at(1)).is_some());
        begun.into_iter().for_each(|session_id| sessions.end(session_id));
        let left: usize = sessions.table.lock().entries.values().map(|entry| entry.memory).sum();
        assert_eq!(sessions.table.lock().memory, left);
    }
}
