//! [`Cache`]: schemas that this broker has fetched from the leader, each with the subjects that were found to have it.
//!
//! An entry expires, so that deletions show. While the leader is unavailable, expired entries are used for a while.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::memory;
use ottla_net::timer::{self, Instant};
use ottla_protocol::registry::{Error, ErrorKind, Resolved, SchemaKey};
use ottla_schema::Schema;
use ottla_schema::limits::PARSED_BYTES_PER_BYTE;
use ottla_security::acl::Rights;
use parking_lot::RwLock;
use tokio::sync::Semaphore;

use super::Known;
use super::access::may_describe;
use super::route::{WAIT_MAX, within};

/// The time after which the leader is asked again.
const LIFETIME: Duration = Duration::from_secs(10);

/// The age up to which an entry is used while the leader is unavailable.
const AGE_MAX: Duration = Duration::from_secs(600);

/// The longest wait for the leader if there is such an entry.
const RENEWAL_WAIT_MAX: Duration = Duration::from_secs(1);

/// The most fetches under way. Clients can name any number of unknown ids, and each costs the leader a confirmation.
const FETCHES_MAX: usize = 32;

/// The size of all texts, with [`OVERHEAD_BYTES`] for each entry and subject.
const BYTES_MAX: usize = 32 << 20;
const OVERHEAD_BYTES: usize = 256;

/// The size of all parsed schemas. Each is estimated at [`PARSED_BYTES_PER_BYTE`] times the size of its texts, plus its patterns.
const PARSED_BYTES_MAX: usize = 256 << 20;

pub(super) struct Cache {
    /// Readers share the lock. A writer holds it for one change of a map.
    state: RwLock<State>,
    fetches: Semaphore,
}

/// The subject that must have a schema.
#[derive(Clone, Copy)]
pub(super) enum Wanted<'a> {
    Subject(&'a str),
    /// Any that the client may describe.
    Describable(&'a Rights),
}

#[derive(Default)]
struct State {
    entries: BTreeMap<SchemaKey, Entry>,
    bytes: usize,
    parsed_bytes: usize,
    /// The time of the last known deletion. It also expires the results of fetches that were under way.
    expired_at: Option<Instant>,
}

struct Entry {
    known: Arc<Known>,
    subjects: BTreeMap<String, Stamp>,
    bytes: usize,
    /// 0 until its schema is parsed.
    parsed_bytes: usize,
}

#[derive(Clone, Copy)]
struct Stamp {
    /// The start of the last fetch that has succeeded.
    fetched_at: Instant,
    /// The start of the last fetch.
    checked_at: Instant,
}

impl Cache {
    pub(super) fn new() -> Cache {
        Cache { state: RwLock::default(), fetches: Semaphore::new(FETCHES_MAX) }
    }

    pub(super) fn get(&self, key: SchemaKey, wanted: Wanted<'_>) -> Option<Arc<Known>> {
        let now = timer::now();
        let state = self.state.read();
        let entry = state.entries.get(&key)?;
        let is_fresh = |it: &Stamp| now - it.checked_at < LIFETIME && Some(it.checked_at) > state.expired_at;
        entry.find(wanted, is_fresh).map(|_| entry.known.clone())
    }

    /// The cached schema, or else the one of `fetch`, which also returns the wanted subject.
    pub(super) async fn get_or_fetch(
        &self,
        key: SchemaKey,
        wanted: Wanted<'_>,
        fetch: impl Future<Output = Result<(String, Resolved), Error>>,
    ) -> Result<Arc<Known>, Error> {
        if let Some(known) = self.get(key, wanted) {
            return Ok(known);
        }
        let began_at = timer::now();
        let is_usable = |stamp: &Stamp| began_at - stamp.fetched_at < AGE_MAX;
        let expired = self.state.read().entries.get(&key).and_then(|it| it.find(wanted, is_usable).map(str::to_owned));
        let fetched = within(if expired.is_some() { RENEWAL_WAIT_MAX } else { WAIT_MAX }, async {
            let _permit = self.fetches.acquire().await;
            if let Some(known) = self.get(key, wanted) {
                return Ok(known);
            }
            let (subject, resolved) = fetch.await?;
            Ok(self.state.write().insert(key, subject, resolved, began_at))
        });
        match (fetched.await, expired) {
            (Err(error), Some(subject)) if error.kind == ErrorKind::Unavailable => {
                self.state.write().prolong(key, &subject, began_at).ok_or(error)
            }
            (Err(error), Some(_)) => {
                self.state.write().remove(key);
                Err(error)
            }
            (result, _) => result,
        }
    }

    /// Counts the parsed form of `known`, if that is still the schema of the entry `key`.
    pub(super) fn count_parsed(&self, key: SchemaKey, known: &Arc<Known>) {
        let pattern_bytes = known.schema().map_or(0, Schema::pattern_bytes);
        let mut state = self.state.write();
        let Some(mut entry) = state.remove(key) else { return };
        if Arc::ptr_eq(&entry.known, known) {
            entry.parsed_bytes = PARSED_BYTES_PER_BYTE * size_of_texts(&known.resolved) + pattern_bytes;
        }
        state.put(key, entry);
    }

    /// Has all entries fetched again at their next use.
    pub(super) fn expire(&self) {
        self.state.write().expired_at = Some(timer::now());
    }
}

impl State {
    fn insert(&mut self, key: SchemaKey, subject: String, resolved: Resolved, now: Instant) -> Arc<Known> {
        // An entry that is kept keeps its parsed schema. An import can give a deleted schema's id to another one.
        let same = self.remove(key).filter(|entry| entry.known.resolved == resolved);
        let mut entry = same.unwrap_or_else(|| Entry::new(resolved));
        let subject_bytes = OVERHEAD_BYTES + subject.len();
        if entry.subjects.insert(subject, Stamp { fetched_at: now, checked_at: now }).is_none() {
            entry.bytes += subject_bytes;
        }
        let known = entry.known.clone();
        self.put(key, entry);
        known
    }

    /// Adds an entry for a `key` that has none, and evicts others until it fits.
    fn put(&mut self, key: SchemaKey, entry: Entry) {
        while self.bytes + entry.bytes > memory::scaled(BYTES_MAX)
            || self.parsed_bytes + entry.parsed_bytes > memory::scaled(PARSED_BYTES_MAX)
        {
            // Evicting the successor keeps most entries useful, even if clients go through all ids in turn.
            let Some((&evicted, _)) = self.entries.range(key..).next().or(self.entries.first_key_value()) else {
                break;
            };
            self.remove(evicted);
        }
        self.bytes += entry.bytes;
        self.parsed_bytes += entry.parsed_bytes;
        self.entries.insert(key, entry);
    }

    fn prolong(&mut self, key: SchemaKey, subject: &str, now: Instant) -> Option<Arc<Known>> {
        let entry = self.entries.get_mut(&key)?;
        entry.subjects.get_mut(subject)?.checked_at = now;
        Some(entry.known.clone())
    }

    fn remove(&mut self, key: SchemaKey) -> Option<Entry> {
        let entry = self.entries.remove(&key)?;
        self.bytes -= entry.bytes;
        self.parsed_bytes -= entry.parsed_bytes;
        Some(entry)
    }
}

impl Entry {
    fn new(resolved: Resolved) -> Entry {
        let bytes = OVERHEAD_BYTES + size_of_texts(&resolved);
        Entry { known: Arc::new(Known::new(resolved)), subjects: BTreeMap::new(), bytes, parsed_bytes: 0 }
    }

    /// A wanted subject whose stamp `is_valid`.
    fn find(&self, wanted: Wanted<'_>, is_valid: impl Fn(&Stamp) -> bool) -> Option<&str> {
        let found = match wanted {
            Wanted::Subject(subject) => self.subjects.get_key_value(subject).filter(|(_, stamp)| is_valid(stamp)),
            Wanted::Describable(rights) => {
                self.subjects.iter().find(|(subject, stamp)| is_valid(stamp) && may_describe(rights, subject))
            }
        };
        found.map(|(subject, _)| subject.as_str())
    }
}

fn size_of_texts(resolved: &Resolved) -> usize {
    let imports = resolved.imports.iter().map(|(name, text)| name.len() + text.len());
    super::lists::size_of_schema(&resolved.schema) + imports.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use ottla_protocol::registry::{Definition, Guid, SchemaId, Stored};

    use super::*;

    const WANTED: Wanted<'_> = Wanted::Subject("s");

    fn key(id: i32) -> SchemaKey {
        SchemaKey::Id(SchemaId(id))
    }

    async fn fill(cache: &Cache, id: i32, text_bytes: usize) -> Arc<Known> {
        let definition = Definition { text: "x".repeat(text_bytes), ..Definition::default() };
        let schema = Stored { id: SchemaId(id), guid: Guid([0; 16]), definition };
        let fetched = ("s".to_owned(), Resolved { schema, imports: Vec::new() });
        cache.get_or_fetch(key(id), WANTED, ready(Ok(fetched))).await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn an_entry_expires_and_keeps_its_parsed_schema_when_it_is_renewed() {
        let cache = Cache::new();
        let known = fill(&cache, 1, 1).await;
        assert!(cache.get(key(1), WANTED).is_some());
        assert!(cache.get(key(1), Wanted::Subject("other")).is_none());
        timer::sleep(LIFETIME).await;
        assert!(cache.get(key(1), WANTED).is_none());
        assert!(Arc::ptr_eq(&known, &fill(&cache, 1, 1).await));
        cache.expire();
        assert!(cache.get(key(1), WANTED).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn an_expired_entry_bridges_an_outage_but_not_for_ever_and_not_after_its_deletion() {
        let cache = Cache::new();
        fill(&cache, 1, 1).await;
        fill(&cache, 2, 1).await;
        timer::sleep(LIFETIME).await;
        assert!(cache.get_or_fetch(key(1), WANTED, pending()).await.is_ok());
        assert!(cache.get(key(1), WANTED).is_some(), "the next batch does not wait again");
        let not_found = ready(Err(Error::new(ErrorKind::SchemaNotFound, "")));
        assert!(cache.get_or_fetch(key(2), WANTED, not_found).await.is_err());
        assert!(cache.get_or_fetch(key(2), WANTED, pending()).await.is_err());
        timer::sleep(AGE_MAX).await;
        assert_eq!(cache.get_or_fetch(key(1), WANTED, pending()).await.unwrap_err().kind, ErrorKind::Unavailable);
    }

    #[tokio::test(start_paused = true)]
    async fn the_size_is_bounded() {
        let cache = Cache::new();
        for id in 0..6 {
            fill(&cache, id, BYTES_MAX / 4).await;
        }
        assert_eq!(cache.state.read().entries.len(), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn parsed_schemas_are_counted_once_and_bounded() {
        let cache = Cache::new();
        for id in 0..3 {
            let known = fill(&cache, id, PARSED_BYTES_MAX / PARSED_BYTES_PER_BYTE * 2 / 5).await;
            cache.count_parsed(key(id), &known);
            cache.count_parsed(key(id), &known);
        }
        assert_eq!([0, 1, 2].map(|id| cache.get(key(id), WANTED).is_some()), [false, true, true]);
    }
}
