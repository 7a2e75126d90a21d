//! [`Cache`]: the parts of the bucket that readers need, within `tiering.cache.bytes`.
//!
//! Nobody waits here. A miss reserves the memory and begins a download, and the reader comes back when [any](Cache::progress) has ended.
//! An entry that a reader is working through is not dropped for another, or many readers would only ever download. But slow readers
//! must not keep the others out, so they take turns: downloads that find no room line up, and after [`PATIENCE`] they displace the spans
//! that have been here longest.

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

/// The time for which an entry, or a place in the line, waits for its reader.
const IN_USE: Duration = Duration::from_secs(2);

/// The time for which a download waits for room to become free.
const PATIENCE: Duration = Duration::from_secs(1);

/// The time after its arrival for which a span in use is not displaced.
const TURN: Duration = Duration::from_secs(2);

/// The time for which readers get the error of a download, before it is tried again.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// A download that takes this long is a health problem. So is one that has failed, for this long afterwards.
const OVERDUE: Duration = Duration::from_secs(10);
const FAILURE_REPORTED: Duration = Duration::from_secs(15);

/// The reason for which there is no result now.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::From)]
pub(crate) enum Miss {
    Downloading,
    #[from]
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
    /// The spans that have found no room, in the order of their first request.
    line: Vec<Waiter>,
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
    /// The time of the download's beginning or end.
    arrived_at: Instant,
    /// False once its reader has passed it.
    is_in_use: bool,
}

struct Waiter {
    key: Key,
    bytes: u64,
    first_asked_at: Instant,
    last_asked_at: Instant,
}

/// The right of an entry to its memory, the weakest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    /// Nobody has used it since then.
    Idle(Instant),
    /// A reader has had it since then, which is more than a turn.
    Overstaying(Instant),
    Held,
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

        self.line.retain(|waiter| now < waiter.last_asked_at + IN_USE);
        if !self.make_room(key, bytes, need, limit, now) {
            if need == Need::Now {
                self.line_up(key, bytes, now);
            }
            return Err(Miss::Downloading);
        }

        self.line.retain(|waiter| waiter.key != key);
        self.entries.insert(key, Entry { value: None, bytes, used_at: now, arrived_at: now, is_in_use: true });
        self.bytes += bytes;
        Ok(Err(Reserved))
    }

    /// Drops the entries with the weakest claims until `bytes` more fit. Returns false if the others leave too little, after the downloads
    /// that are ahead in the line.
    fn make_room(&mut self, key: Key, bytes: u64, need: Need, limit: u64, now: Instant) -> bool {
        let may_displace = self.line.iter().any(|it| it.key == key && now >= it.first_asked_at + PATIENCE);
        let ahead = self.line.iter().take_while(|waiter| waiter.key != key);
        let bytes_ahead: u64 = ahead.map(|waiter| waiter.bytes).sum();
        let mut needed_bytes = bytes + bytes_ahead;
        let mut keeps_span = false;
        let mut droppable = Vec::new();
        for (other, entry) in self.entries.iter().filter(|(other, _)| !matches!(other, Key::Root(_))) {
            match entry.claim(*other, now) {
                claim @ Claim::Idle(_) => droppable.push((claim, *other)),
                claim @ Claim::Overstaying(_) if may_displace => {
                    droppable.push((claim, *other));
                    // Those ahead have the first right to it.
                    keeps_span |= bytes_ahead > 0;
                }
                Claim::Overstaying(_) | Claim::Held => {
                    needed_bytes += entry.bytes;
                    keeps_span |= other.is_span();
                }
            }
        }

        let fits = match need {
            // A read needs its pages and indexes, and one span, however small the limit is.
            Need::Now => needed_bytes <= limit || !keeps_span || !key.is_span(),
            Need::Soon => needed_bytes <= limit / 2,
        };
        if !fits || self.bytes + bytes <= limit {
            return fits;
        }

        droppable.sort_unstable();
        for (_, other) in droppable {
            if self.bytes + bytes <= limit {
                break;
            }
            self.remove(other);
        }
        true
    }

    fn line_up(&mut self, key: Key, bytes: u64, now: Instant) {
        match self.line.iter_mut().find(|waiter| waiter.key == key) {
            Some(waiter) => waiter.last_asked_at = now,
            None => self.line.push(Waiter { key, bytes, first_asked_at: now, last_asked_at: now }),
        }
    }

    fn on_downloaded(&mut self, key: Key, value: Result<Value>, now: Instant) {
        let Some(entry) = self.entries.get_mut(&key) else { return };
        entry.value = Some(value.clone());
        entry.used_at = now;
        entry.arrived_at = now;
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

impl Entry {
    fn claim(&self, key: Key, now: Instant) -> Claim {
        if self.value.is_none() {
            Claim::Held
        } else if !self.is_in_use || now >= self.used_at + IN_USE {
            Claim::Idle(self.used_at)
        } else if key.is_span() && now >= self.arrived_at + TURN {
            Claim::Overstaying(self.arrived_at)
        } else {
            Claim::Held
        }
    }
}

impl Key {
    fn is_span(self) -> bool {
        matches!(self, Key::Span(..))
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

    /// Readers that never get through their spans ask ten times a second for a minute, always in the same order. Returns the longest wait
    /// of any, and the number of downloads.
    fn compete(readers: usize) -> (Duration, usize) {
        let mut state = State::default();
        let start = timer::now();
        let mut served_at = vec![start; readers];
        let mut longest_wait = Duration::ZERO;
        let mut downloads = 0;
        for now in (0..600).map(|step| start + Duration::from_millis(100) * step) {
            for (position, served_at) in (0..).zip(&mut served_at) {
                longest_wait = longest_wait.max(now - *served_at);
                match state.look_up(span(position), 10, Need::Now, LIMIT, now) {
                    Ok(Ok(_)) => *served_at = now,
                    Ok(Err(Reserved)) => {
                        downloads += 1;
                        state.on_downloaded(span(position), Ok(Arc::new(())), now);
                    }
                    Err(_) => {}
                }
                assert!(state.bytes <= LIMIT);
            }
        }
        (longest_wait, downloads)
    }

    #[tokio::test(start_paused = true)]
    async fn slow_readers_take_turns() {
        // Ten spans fit.
        for (readers, wait_ms_max, downloads_max) in [(10, 100, 10), (11, 2500, 70), (20, 2500, 300), (40, 7000, 300)] {
            let (longest_wait, downloads) = compete(readers);
            assert!(longest_wait.as_millis() <= wait_ms_max, "one of {readers} has waited for {longest_wait:?}");
            assert!(downloads <= downloads_max, "{readers} readers have caused {downloads} downloads");
        }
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
