//! Share sessions: the partitions that a member fetches from this broker, and the order of its requests. A session ends
//! with its connection, and the member's records are released then. Source: Kafka `SharePartitionManager`,
//! `ShareSessionCache`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_base::Offset;
use ottla_coordinator::PartitionId;
use ottla_metadata::Image;
use ottla_net::ConnectionInfo;
use ottla_protocol::ErrorCode;
use parking_lot::Mutex;

use super::Queues;
use super::leader::Write;
use crate::error::Failure;

/// The epoch of the request that opens a session.
pub const INITIAL_EPOCH: i32 = 0;

/// The epoch of the request that closes it.
pub const FINAL_EPOCH: i32 = -1;

/// The most partitions of a session that do not exist, or not yet in this broker's metadata.
const UNKNOWN_PARTITIONS_MAX: usize = 1000;

/// The group and the member.
type Key = (Arc<str>, Arc<str>);

/// The sessions of a broker.
#[derive(Default)]
pub(super) struct ShareSessions(Mutex<BTreeMap<Key, Arc<ShareSession>>>);

/// The session of one member.
pub struct ShareSession {
    /// The share group.
    pub group_id: Arc<str>,
    /// The member that has opened the session.
    pub member_id: Arc<str>,
    state: Mutex<State>,
    has_ended: AtomicBool,
}

#[derive(Default)]
struct State {
    /// The epoch of the next request.
    epoch: i32,
    partitions: BTreeSet<PartitionId>,
    /// The number of fetches. The epoch also counts acknowledgements, and so may always be even at a fetch.
    rotation: usize,
    /// The last record that the member was to hold without any other.
    isolated: Option<(PartitionId, Offset)>,
}

/// The sessions that a connection has opened, a fact of its `Session`. They are closed when that is dropped.
struct OpenedSessions {
    queues: Arc<Queues>,
    sessions: Mutex<Vec<Arc<ShareSession>>>,
}

impl Queues {
    /// Opens a member's session in place of any that it has, whose records it keeps. Errors:
    /// SHARE_SESSION_LIMIT_REACHED.
    pub fn open_session(
        self: &Arc<Self>,
        (group_id, member_id): (&str, &str),
        connection: &ConnectionInfo,
        sessions_max: usize,
    ) -> Result<Arc<ShareSession>, ErrorCode> {
        let key: Key = (group_id.into(), member_id.into());
        let mut all = self.sessions.0.lock();
        if let Some(replaced) = all.remove(&key) {
            replaced.has_ended.store(true, Ordering::SeqCst);
        }
        if all.len() >= sessions_max {
            return Err(ErrorCode::ShareSessionLimitReached);
        }
        let state = Mutex::new(State { epoch: 1, ..State::default() });
        let has_ended = AtomicBool::new(false);
        let session = Arc::new(ShareSession { group_id: key.0.clone(), member_id: key.1.clone(), state, has_ended });
        all.insert(key, session.clone());
        drop(all);
        connection.session.begin(OpenedSessions { queues: self.clone(), sessions: Mutex::default() });
        let mut opened = connection.session.get::<OpenedSessions>().expect("it is set by now").sessions.lock();
        opened.retain(|session| !session.has_ended());
        opened.push(session.clone());
        Ok(session)
    }

    /// The session that a request with `epoch` continues or closes. Errors: SHARE_SESSION_NOT_FOUND,
    /// INVALID_SHARE_SESSION_EPOCH.
    pub fn continue_session(
        &self,
        (group_id, member_id): (&str, &str),
        epoch: i32,
    ) -> Result<Arc<ShareSession>, ErrorCode> {
        if epoch == INITIAL_EPOCH {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        let session = self.sessions.0.lock().get(&(group_id.into(), member_id.into())).cloned();
        let session = session.ok_or(ErrorCode::ShareSessionNotFound)?;
        if epoch != FINAL_EPOCH {
            let mut state = session.state.lock();
            if state.epoch != epoch {
                return Err(ErrorCode::InvalidShareSessionEpoch);
            }
            state.epoch = epoch.checked_add(1).unwrap_or(1);
        }
        Ok(session)
    }

    /// Returns true while the member of `session` holds the record of [`ShareSession::isolate`].
    pub(super) fn holds_isolated_record(&self, session: &ShareSession) -> bool {
        let Some((id, offset)) = session.state.lock().isolated else { return false };
        let Some(leader) = self.leaders.lock().get(&id).cloned() else { return false };
        leader
            .with_queue(&session.group_id, |queue, _| queue.delivery_to(&session.member_id, offset))
            .flatten()
            .is_some()
    }

    /// Closes `session` unless it has ended, and releases its member's records. Returns the writes of that, which have
    /// been requested.
    pub(super) fn close_session(&self, session: &ShareSession) -> Vec<Write> {
        let mut all = self.sessions.0.lock();
        if session.has_ended.swap(true, Ordering::SeqCst) {
            return Vec::new();
        }
        all.remove(&(session.group_id.clone(), session.member_id.clone()));
        drop(all);
        let release = |id| {
            let leader = self.leaders.lock().get(&id).cloned()?;
            leader.with_queue(&session.group_id, |queue, _| queue.release_all(&session.member_id))?;
            Some(leader.write())
        };
        session.partitions().into_iter().filter_map(release).inspect(Write::request).collect()
    }
}

impl ShareSession {
    /// The stand-in for the one request of a take, which no connection owns. Its end releases nothing.
    pub(super) fn of_take(
        group_id: Arc<str>,
        holder: &str,
        partitions: BTreeSet<PartitionId>,
        rotation: usize,
    ) -> ShareSession {
        let state = Mutex::new(State { partitions, rotation, ..State::default() });
        ShareSession { group_id, member_id: holder.into(), state, has_ended: AtomicBool::new(false) }
    }

    /// Adds and removes partitions, and returns those that are new. Errors: INVALID_REQUEST if too many do not exist.
    pub fn update(
        &self,
        image: &Image,
        added: impl Iterator<Item = PartitionId>,
        forgotten: impl Iterator<Item = PartitionId>,
    ) -> Result<BTreeSet<PartitionId>, Failure> {
        let partitions = &mut self.state.lock().partitions;
        let new: BTreeSet<_> = added.filter(|id| !partitions.contains(id)).collect();
        let is_unknown = |(topic_id, index): &&PartitionId| image.partition(*topic_id, *index).is_none();
        if new.iter().any(|id| is_unknown(&id))
            && new.iter().chain(&*partitions).filter(is_unknown).count() > UNKNOWN_PARTITIONS_MAX
        {
            let message = format!("A share session has at most {UNKNOWN_PARTITIONS_MAX} partitions that do not exist.");
            return Err(Failure::new(ErrorCode::InvalidRequest, message));
        }
        partitions.extend(&new);
        for id in forgotten {
            partitions.remove(&id);
        }
        Ok(new)
    }

    /// The partitions. Each call begins with another one, so that none is starved.
    pub fn partitions(&self) -> Vec<PartitionId> {
        let mut state = self.state.lock();
        let mut partitions: Vec<_> = state.partitions.iter().copied().collect();
        let first = state.rotation.checked_rem(partitions.len()).unwrap_or(0);
        state.rotation = state.rotation.wrapping_add(1);
        partitions.rotate_left(first);
        partitions
    }

    /// Returns true if the session has all partitions of its topics.
    pub fn has_whole_topics(&self, image: &Image) -> bool {
        let partitions = &self.state.lock().partitions;
        let topic_ids = BTreeSet::from_iter(partitions.iter().map(|(topic_id, _)| *topic_id));
        let topics = topic_ids.into_iter().filter_map(|topic_id| image.topics.by_id(topic_id));
        topics.map(|topic| topic.partitions.len()).sum::<usize>() <= partitions.len()
    }

    /// Notes that the member gets no other record while it holds this one.
    pub(super) fn isolate(&self, id: PartitionId, offset: Offset) {
        self.state.lock().isolated = Some((id, offset));
    }

    /// Returns true if the session was closed or replaced.
    pub(super) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::SeqCst)
    }
}

impl Drop for OpenedSessions {
    fn drop(&mut self) {
        for session in self.sessions.get_mut() {
            self.queues.close_session(session);
        }
    }
}
