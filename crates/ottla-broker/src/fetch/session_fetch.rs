//! [`SessionFetch`]: one request of a fetch session. It connects the session, which knows the partitions in which
//! something has happened, with the [`PendingFetch`] that reads them.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use ottla_base::CollectMap as _;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_replica::ReadResult;
use ottla_security::acl::Rights;
use parking_lot::Mutex;

use super::session::{RequestedTopic, Session};
use super::{PartitionQuery, PendingFetch, Unread};
use crate::Partitions;
use crate::error::Failure;

/// A partition that a response must have, with its topic, its number and its result.
pub type News = (RequestedTopic, i32, Result<ReadResult, Unread>);

/// One request of a fetch session.
#[derive(Debug)]
pub struct SessionFetch {
    session_id: i32,
    /// The epoch of the session's next request. Once that has come, this one has no result.
    next_epoch: i32,
    session: Arc<Mutex<Session>>,
    /// The partitions that are read, by their keys in the session, in the order of the [`PendingFetch`].
    keys: Vec<u64>,
}

impl SessionFetch {
    /// The request before `next_epoch`, which reads the partitions with `keys`.
    pub(super) fn new(session_id: i32, next_epoch: i32, session: Arc<Mutex<Session>>, keys: Vec<u64>) -> SessionFetch {
        SessionFetch { session_id, next_epoch, session, keys }
    }

    /// The session's id.
    pub fn session_id(&self) -> i32 {
        self.session_id
    }

    /// The most bytes that the session's partitions can return, whether or not they are read.
    pub fn bytes_max(&self) -> usize {
        self.session.lock().bytes_max()
    }

    /// The reads to begin with.
    pub fn queries(&self, partitions: &Partitions, rights: &Rights) -> Vec<Result<PartitionQuery, Failure>> {
        self.queries_of(partitions, rights, &self.keys)
    }

    fn queries_of(
        &self,
        partitions: &Partitions,
        rights: &Rights,
        keys: &[u64],
    ) -> Vec<Result<PartitionQuery, Failure>> {
        let mut session = self.session.lock();
        keys.iter().map(|key| session.query(partitions, rights, *key)).collect()
    }

    /// Waits until `fetch` is done, up to `wait_max`. Reads each partition of the session in which something happens
    /// meanwhile.
    pub async fn wait(&mut self, fetch: &mut PendingFetch, wait_max: Duration) {
        let deadline = timer::now() + wait_max;
        let mut indexes: BTreeMap<u64, usize> = self.keys.iter().copied().zip(0..).collect_map();
        self.hand_over_waits(fetch, 0..self.keys.len());
        while !fetch.is_done() {
            let ended = timer::rare_timeout(deadline.duration_since(timer::now()), self.ended()).await;
            // The time is up, or the client has sent its next request.
            let Ok(Some(ended)) = ended else { return };
            let known = self.keys.len();
            let mut is_due = BTreeSet::new();
            for key in ended {
                let index = *indexes.entry(key).or_insert(self.keys.len());
                if index == self.keys.len() {
                    self.keys.push(key);
                }
                is_due.insert(index);
            }
            let added = self.queries_of(&fetch.state.partitions, &fetch.rights, &self.keys[known..]);
            fetch.add(added);
            fetch.read_again(|index| is_due.contains(&index)).await;
            self.hand_over_waits(fetch, is_due);
        }
    }

    /// Waits until something has happened in some partitions, and returns their keys. `None` if the session's next
    /// request has come.
    async fn ended(&self) -> Option<Vec<u64>> {
        let ended = poll_fn(|context| {
            let mut session = self.session.lock();
            match session.epoch() == self.next_epoch {
                true => session.poll_ended(context).map(Some),
                false => Poll::Ready(None),
            }
        });
        ended.await
    }

    /// Hands the waits for the partitions with `indexes` over to the session, as far as they were read since the last
    /// call.
    fn hand_over_waits(&self, fetch: &mut PendingFetch, indexes: impl IntoIterator<Item = usize>) {
        let mut session = self.session.lock();
        if session.epoch() != self.next_epoch {
            return;
        }
        for index in indexes {
            let progress = &mut fetch.partitions[index];
            if let Some(wait) = progress.wait.take() {
                session.on_read(self.keys[index], progress.result.wait_at_end(wait));
            }
        }
    }

    /// The partitions that the response must have. Errors: INVALID_FETCH_SESSION_EPOCH if the session's next request
    /// has come.
    pub fn finish(self, mut fetch: PendingFetch) -> Result<Vec<News>, ErrorCode> {
        self.hand_over_waits(&mut fetch, 0..self.keys.len());
        let mut session = self.session.lock();
        if session.epoch() != self.next_epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        session.end_request();
        let results = self.keys.iter().zip(fetch.finish());
        let news = results.filter_map(|(key, result)| {
            let (topic, index) = session.tell(*key, &result)?;
            Some((topic, index, result))
        });
        Ok(news.collect())
    }
}
