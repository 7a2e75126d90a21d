//! [`Cache`]: the parts of the bucket that readers need, within `tiering.cache.bytes`.
//!
//! Nobody waits here. A miss reserves the memory and begins a download, and the reader comes back when [any](Cache::progress) has ended.
//! An entry that a reader is working through is not dropped for another, or many readers would only ever download.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_base::{Offset, OffsetWatch, Wait};
use ottla_net::TaskScope;
use ottla_net::timer::{self, Instant};
use parking_lot::Mutex;

use crate::error::{Error, Result};
use crate::format::{Contents, Object};

/// The time for which an entry waits for its reader.
const IN_USE: Duration = Duration::from_secs(2);

/// The time for which readers get the error of a download, before it is tried again.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// A download that takes this long is a health problem. So is one that has failed, for this long afterwards.
const OVERDUE: Duration = Duration::from_secs(10);
const FAILURE_REPORTED: Duration = Duration::from_secs(15);

/// The reason for which there is no result now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Miss {
    Downloading,
    Failed(Error),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    /// The archives of the root with this number. They do not count against the limit, and only another root replaces them.
    Root(u64),
    Page(Object),
    Index(Object),
    /// The blocks from this position of a chunk on.
    Span(Object, u64),
}

/// The reason for a download.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    Now,
    /// A reader is approaching it. That may take only half of the memory.
    Soon,
}

pub(crate) struct Cache {
    state: Mutex<State>,
    /// Counts the downloads that have ended.
    ended: OffsetWatch,
}

#[derive(Default)]
struct State {
    entries: BTreeMap<Key, Entry>,
    bytes: u64,
    downloaded_bytes: u64,
    last_root: Option<Arc<Contents>>,
    /// The last download that has failed, unless it has succeeded since.
    failure: Option<(Key, Instant, Error)>,
}

struct Entry {
    /// `None` during the download.
    value: Option<Result<Value>>,
    bytes: u64,
    /// The time of the last use, or of the download's beginning or end.
    used_at: Instant,
    /// False once its reader has passed it.
    is_in_use: bool,
}

type Value = Arc<dyn Any + Send + Sync>;

/// The right to download an entry.
#[derive(Debug, PartialEq, Eq)]
struct Reserved;

impl Default for Cache {
    fn default() -> Cache {
        Cache { state: Mutex::default(), ended: OffsetWatch::new(Offset::ZERO) }
    }
}

impl Cache {
    /// The value of `key`, which takes about `bytes`. If it is not there, `download` begins, unless there is no room for it.
    pub(crate) fn get<T: Send + Sync + 'static>(
        self: &Arc<Self>,
        scope: &TaskScope,
        limit: u64,
        (key, bytes): (Key, u64),
        need: Need,
        download: impl FnOnce() -> BoxFuture<'static, Result<T>>,
    ) -> Result<Arc<T>, Miss> {
        let found = self.state.lock().look_up(key, bytes, need, limit, timer::now());
        let Reserved = match found? {
            Ok(value) => return Ok(value.downcast().expect("each kind of key has one type")),
            Err(reserved) => reserved,
        };

        let cache = self.clone();
        let download = download();
        scope.spawn(async move {
            let value = download.await.map(|value| Arc::new(value) as Value);
            cache.state.lock().on_downloaded(key, value, timer::now());
            cache.ended.advance(cache.ended.get() + 1);
        });
        Err(Miss::Downloading)
    }

    /// Lets the entry of `key` go first.
    pub(crate) fn release(&self, key: Key) {
        if let Some(entry) = self.state.lock().entries.get_mut(&key) {
            entry.is_in_use = false;
        }
    }

    /// A wait that ends with the next download.
    pub(crate) fn progress(&self) -> Wait {
        self.ended.wait(self.ended.get() + 1)
    }

    pub(crate) fn last_root(&self) -> Option<Arc<Contents>> {
        self.state.lock().last_root.clone()
    }

    pub(crate) fn usage(&self) -> (u64, u64) {
        let state = self.state.lock();
        (state.bytes, state.downloaded_bytes)
    }

    /// The cause for which readers have been stuck lately, if they have.
    pub(crate) fn failure(&self) -> Option<String> {
        let state = self.state.lock();
        let is_overdue = |entry: &Entry| entry.value.is_none() && entry.used_at.elapsed() >= OVERDUE;
        match &state.failure {
            Some((_, at, error)) if at.elapsed() < FAILURE_REPORTED => Some(error.to_string()),
            _ => state.entries.values().any(is_overdue).then(|| "it does not respond".to_owned()),
        }
    }
}

impl State {
    fn look_up(
        &mut self,
        key: Key,
        bytes: u64,
        need: Need,
        limit: u64,
        now: Instant,
    ) -> Result<Result<Value, Reserved>, Miss> {
        match self.entries.get_mut(&key) {
            Some(Entry { value: None, .. }) => return Err(Miss::Downloading),
            Some(Entry { value: Some(Ok(value)), used_at, is_in_use, .. }) => {
                (*used_at, *is_in_use) = (now, true);
                return Ok(Ok(value.clone()));
            }
            Some(Entry { value: Some(Err(error)), used_at, .. }) if now < *used_at + RETRY_AFTER => {
                return Err(Miss::Failed(error.clone()));
            }
            Some(_) => self.remove(key),
            None => {}
        }

        if !self.make_room(key, bytes, need, limit, now) {
            return Err(Miss::Downloading);
        }
        self.entries.insert(key, Entry { value: None, bytes, used_at: now, is_in_use: true });
        self.bytes += bytes;
        Ok(Err(Reserved))
    }

    /// Drops the entries that were used least recently until `bytes` more fit. Returns false if those in use leave too little.
    fn make_room(&mut self, key: Key, bytes: u64, need: Need, limit: u64, now: Instant) -> bool {
        let is_held = |entry: &Entry| entry.value.is_none() || (entry.is_in_use && now < entry.used_at + IN_USE);
        let held = self.entries.iter().filter(|(_, entry)| is_held(entry));
        // A read needs its pages and indexes, and one span, however small the limit is.
        let (held_bytes, has_span) =
            held.fold((0, false), |(sum, any), (key, it)| (sum + it.bytes, any || matches!(key, Key::Span(..))));
        let fits = match need {
            Need::Now => held_bytes + bytes <= limit || !has_span || !matches!(key, Key::Span(..)),
            Need::Soon => held_bytes + bytes <= limit / 2,
        };
        if !fits || self.bytes + bytes <= limit {
            return fits;
        }

        let idle = self.entries.iter().filter(|(key, entry)| !is_held(entry) && !matches!(key, Key::Root(_)));
        let mut idle = Vec::from_iter(idle.map(|(key, entry)| (entry.used_at, *key)));
        idle.sort_unstable_by(|one, other| other.cmp(one));
        while let Some((_, oldest)) = idle.pop_if(|_| self.bytes + bytes > limit) {
            self.remove(oldest);
        }
        true
    }

    fn on_downloaded(&mut self, key: Key, value: Result<Value>, now: Instant) {
        let Some(entry) = self.entries.get_mut(&key) else { return };
        (entry.value, entry.used_at) = (Some(value.clone()), now);
        let value = match value {
            Ok(value) => value,
            Err(error) => {
                if self.failure.as_ref().is_none_or(|(_, at, _)| now >= *at + FAILURE_REPORTED) {
                    tracing::warn!(code = "tiered-read-failed", %error, "failed to read from the bucket; retrying");
                }
                entry.is_in_use = false;
                self.failure = Some((key, now, error));
                return;
            }
        };

        // Any response ends an outage, but only its own object that of a missing one.
        self.failure.take_if(|(failed, _, error)| *failed == key || !matches!(error, Error::Lost(_)));
        match key {
            Key::Span(..) => self.downloaded_bytes += entry.bytes,
            Key::Root(_) => {
                self.last_root = value.downcast().ok();
                self.entries
                    .retain(|other, entry| !matches!(other, Key::Root(_)) || *other == key || entry.value.is_none());
            }
            Key::Page(_) | Key::Index(_) => {}
        }
    }

    fn remove(&mut self, key: Key) {
        self.bytes -= self.entries.remove(&key).map_or(0, |entry| entry.bytes);
    }
}

impl From<Error> for Miss {
    fn from(error: Error) -> Miss {
        Miss::Failed(error)
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::Uuid;

    use super::*;

    const LIMIT: u64 = 100;

    fn span(position: u64) -> Key {
        Key::Span(Object { root: 1, id: Uuid::ZERO, document_bytes: 0, batch_bytes: 0 }, position)
    }

    /// Returns true if there was room for the span of 40 bytes at `position`.
    fn download(state: &mut State, position: u64, need: Need, now: Instant) -> bool {
        let has_room = matches!(state.look_up(span(position), 40, need, LIMIT, now), Ok(Err(Reserved)));
        state.on_downloaded(span(position), Ok(Arc::new(())), now);
        assert!(state.bytes <= LIMIT);
        has_room
    }

    #[tokio::test(start_paused = true)]
    async fn a_download_takes_no_entry_that_is_in_use() {
        let (mut state, now) = (State::default(), timer::now());
        assert!(download(&mut state, 0, Need::Now, now));
        assert!(!download(&mut state, 1, Need::Soon, now), "it would take more than half");
        assert!(download(&mut state, 1, Need::Now, now));
        assert!(!download(&mut state, 2, Need::Now, now));

        state.entries.get_mut(&span(1)).unwrap().is_in_use = false;
        assert!(download(&mut state, 2, Need::Now, now));
        assert_eq!(Vec::from_iter(state.entries.keys().copied()), [span(0), span(2)]);
        assert!(download(&mut state, 3, Need::Now, now + IN_USE), "the readers have left");
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_is_told_for_a_moment_and_reported_until_its_object_is_read() {
        let (mut state, now, error) = (State::default(), timer::now(), Error::Lost("k".to_owned()));
        assert!(matches!(state.look_up(span(0), 40, Need::Now, LIMIT, now), Ok(Err(Reserved))));
        state.on_downloaded(span(0), Err(error.clone()), now);
        assert_eq!(state.look_up(span(0), 40, Need::Now, LIMIT, now).err(), Some(Miss::Failed(error)));

        assert!(download(&mut state, 1, Need::Now, now) && state.failure.is_some());
        assert!(download(&mut state, 0, Need::Now, now + RETRY_AFTER) && state.failure.is_none());
    }
}
