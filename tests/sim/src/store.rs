//! [`SimStore`]: an object store that is slow, hangs, fails, reports false failures, and carries out requests after their callers have
//! timed out or crashed. For seconds at a time it also throttles, has a slow link, denies deletions or is full.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_backup::store::{Progress, Store, StoreError, Visit};
use ottla_base::{Entropy as _, SeededEntropy};
use ottla_net::{TaskScope, timer};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::journal::Journal;
use crate::options::one_of;

/// One cluster's access to a bucket.
pub(crate) struct SimStore {
    bucket: Arc<Mutex<Bucket>>,
    journal: Journal,
    entropy: SeededEntropy,
    /// The requests under way, which outlive nodes.
    scope: TaskScope,
    latency_ms_max: u64,
    hangs_until: Mutex<Option<timer::Instant>>,
    /// True while requests meet faults.
    pub(crate) is_faulty: AtomicBool,
    /// True while new requests get no response.
    pub(crate) is_hung: AtomicBool,
    /// False while a write is a violation.
    pub(crate) may_write: AtomicBool,
    /// True while a root or a deletion is one. A leader may still be uploading for a round whose coordinator has died.
    pub(crate) is_deposed: AtomicBool,
    /// The current spell, and its end.
    spell: Mutex<Option<(Spell, timer::Instant)>>,
    /// Carries one packet at a time, in the order of their arrival.
    link: tokio::sync::Mutex<()>,
}

/// A state of the store that lasts for a while, and ends with the faults at the latest.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Spell {
    Calm,
    /// Nine of ten requests are rejected.
    Throttles,
    /// Uploads and downloads share this many bytes a second.
    SlowLink(usize),
    DeniesDeletions,
    /// The bucket takes this many bytes, so only a deletion makes room.
    Full(usize),
}

/// The time for which a packet takes a slow link.
const PACKET_TIME: Duration = Duration::from_millis(50);

#[derive(Clone, Default)]
struct Bucket {
    objects: BTreeMap<String, Bytes>,
    /// The time at which each key was first taken.
    created_at: BTreeMap<String, Duration>,
}

impl Bucket {
    fn bytes(&self) -> usize {
        self.objects.values().map(Bytes::len).sum()
    }
}

impl SimStore {
    /// An empty bucket.
    pub(crate) fn new(journal: &Journal, entropy: SeededEntropy, latency_ms_max: u64) -> SimStore {
        let scope = TaskScope::new("store", Handle::current(), Arc::new(entropy.fork()));
        let (bucket, hangs_until, is_faulty, is_hung, may_write, is_deposed, spell, link) = Default::default();
        SimStore {
            bucket,
            journal: journal.clone(),
            entropy,
            scope,
            latency_ms_max,
            hangs_until,
            is_faulty,
            is_hung,
            may_write,
            is_deposed,
            spell,
            link,
        }
    }

    /// Another cluster's access to the same bucket.
    pub(crate) fn shared(&self) -> Arc<SimStore> {
        Arc::new(SimStore {
            bucket: self.bucket.clone(),
            ..SimStore::new(&self.journal, self.entropy.fork(), self.latency_ms_max)
        })
    }

    /// The bucket as a disaster would leave it now.
    pub(crate) fn frozen(&self) -> Arc<SimStore> {
        let bucket = Arc::new(Mutex::new(self.bucket.lock().clone()));
        Arc::new(SimStore { bucket, ..SimStore::new(&self.journal, self.entropy.fork(), 1) })
    }

    /// A time before the instant of `point`, whatever the clocks of the nodes say: its predecessor was written then.
    pub(crate) fn time_before(&self, point: u64) -> Duration {
        let earlier = "points/".to_owned()..format!("points/{point:012}");
        self.bucket.lock().created_at.range(earlier).next_back().map_or(Duration::ZERO, |(_, at)| *at)
    }

    /// The number of objects with records that were deleted.
    pub(crate) fn swept(&self) -> usize {
        let Bucket { objects, created_at } = &*self.bucket.lock();
        created_at.keys().filter(|key| key.starts_with("data/") && !objects.contains_key(*key)).count()
    }

    /// The chunks and packs, whether or not a point refers to them.
    pub(crate) fn data(&self) -> Vec<Bytes> {
        let objects = &self.bucket.lock().objects;
        objects.iter().filter(|(key, _)| key.starts_with("data/")).map(|(_, bytes)| bytes.clone()).collect()
    }

    /// The time until the last request that hangs has ended. It may outlast the faults.
    pub(crate) fn hangs_for(&self) -> Duration {
        self.hangs_until.lock().map_or(Duration::ZERO, |end| end.saturating_duration_since(timer::now()))
    }

    fn check_write(&self, request: fmt::Arguments<'_>) {
        self.journal.trace(format_args!("store: {request}"));
        let is_upload = request.to_string().starts_with("PUT data/");
        if !self.may_write.load(Ordering::Relaxed) || (self.is_deposed.load(Ordering::Relaxed) && !is_upload) {
            self.journal.violation(format_args!("a cluster that does not own the bucket has sent {request}"));
        }
    }

    fn spell(&self) -> Spell {
        let mut current = self.spell.lock();
        if !self.is_faulty.load(Ordering::Relaxed) {
            *current = None;
            return Spell::Calm;
        }
        if let Some((spell, until)) = *current
            && timer::now() < until
        {
            return spell;
        }

        let spell = match self.entropy.below(10) {
            0 => Spell::Throttles,
            1 => Spell::SlowLink(one_of(&self.entropy, &[200, 4000, 64_000])),
            2 => Spell::DeniesDeletions,
            3 => Spell::Full(self.bucket.lock().bytes()),
            _ => Spell::Calm,
        };
        // The longest outlasts a request's time without progress.
        let duration = Duration::from_secs(one_of(&self.entropy, &[1, 1, 2, 2, 4, 4, 8, 20]));
        self.journal.trace(format_args!("store: {spell:?} for {duration:?}"));
        *current = Some((spell, timer::now() + duration));
        spell
    }

    /// Waits until the link has carried `bytes`.
    async fn transfer(&self, mut bytes: usize, progress: &Progress) {
        while bytes > 0 {
            let _turn = self.link.lock().await;
            let Spell::SlowLink(bytes_per_second) = self.spell() else { return };

            let packet_bytes = bytes.min(bytes_per_second * PACKET_TIME.as_millis() as usize / 1000);
            timer::sleep(Duration::from_secs(packet_bytes as u64) / bytes_per_second as u32).await;
            bytes -= packet_bytes;
            progress.report();
        }
    }

    async fn serve<T: Send + 'static>(
        &self,
        name: String,
        effect: impl FnOnce(&mut Bucket) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        if self.is_hung.load(Ordering::Relaxed) {
            return std::future::pending().await;
        }

        let strikes = |one_in| self.is_faulty.load(Ordering::Relaxed) && self.entropy.one_in(one_in);
        let delay = || {
            let ms_max =
                if strikes(150) { one_of(&self.entropy, &[2000, 2000, 30_000]) } else { self.latency_ms_max / 2 };
            Duration::from_millis(self.entropy.below(ms_max + 1))
        };
        let (there, back, is_rejected, is_lost) = (delay(), delay(), strikes(20), strikes(20));
        let is_throttled = self.spell() == Spell::Throttles && !self.entropy.one_in(10);
        if is_rejected || is_throttled {
            return Err(StoreError::Failed("503 Slow Down".to_owned()));
        }

        if there + back > Duration::from_millis(self.latency_ms_max) {
            self.journal.trace(format_args!("store: {name} hangs for {:?}", there + back));
            let mut hangs_until = self.hangs_until.lock();
            *hangs_until = hangs_until.max(Some(timer::now() + there + back));
        }

        let bucket = self.bucket.clone();
        let request = self.scope.spawn(async move {
            timer::sleep(there).await;
            effect(&mut bucket.lock())
        });
        if is_lost {
            return Err(StoreError::Failed("connection reset".to_owned()));
        }
        let response = request.await.expect("the scope is never aborted");
        timer::sleep(back).await;
        response
    }
}

#[async_trait]
impl Store for SimStore {
    async fn create(&self, key: &str, parts: Vec<Bytes>, progress: Progress) -> Result<(), StoreError> {
        self.check_write(format_args!("PUT {key}"));
        let (key, journal) = (key.to_owned(), self.journal.clone());
        let bytes = Bytes::from(parts.concat());
        self.transfer(bytes.len(), &progress).await;

        let spell = self.spell();
        self.serve(format!("PUT {key}"), move |bucket| {
            if matches!(spell, Spell::Full(capacity) if bucket.bytes() + bytes.len() > capacity) {
                return Err(StoreError::Full("507 Insufficient Storage".to_owned()));
            }
            if bucket.objects.contains_key(&key) {
                return Err(StoreError::Exists);
            }
            bucket.created_at.entry(key.clone()).or_insert(journal.elapsed());
            bucket.objects.insert(key, bytes);
            Ok(())
        })
        .await
    }

    async fn get(&self, key: &str, range: Option<Range<u64>>, progress: Progress) -> Result<Bytes, StoreError> {
        let key = key.to_owned();
        let bytes = self
            .serve(format!("GET {key}"), move |bucket| bucket.objects.get(&key).cloned().ok_or(StoreError::NotFound))
            .await?;
        let Range { start, end } = range.unwrap_or(0..u64::MAX);
        let bytes = bytes.slice(bytes.len().min(start as usize)..bytes.len().min(end as usize));

        self.transfer(bytes.len(), &progress).await;
        Ok(bytes)
    }

    async fn list(&self, directory: &str, after: Option<&str>, visit: &mut Visit<'_>) -> Result<(), StoreError> {
        let (prefix, after) = (format!("{directory}/"), after.unwrap_or_default().to_owned());
        let list = move |bucket: &mut Bucket| {
            let listed = bucket.objects.iter().rev().filter(|(key, _)| key.starts_with(&prefix) && **key > after);
            Ok(Vec::from_iter(listed.map(|(key, bytes)| (key.clone(), bytes.len() as u64))))
        };
        self.serve(format!("LIST {directory}"), list).await?.iter().for_each(|(key, size)| visit(key, *size));
        Ok(())
    }

    async fn delete(&self, keys: &[String]) -> Result<(), StoreError> {
        self.check_write(format_args!("DELETE {keys:?}"));
        if self.spell() == Spell::DeniesDeletions {
            return Err(StoreError::Denied("access is denied (AccessDenied)".to_owned()));
        }

        let keys = keys.to_vec();
        self.serve("DELETE".to_owned(), move |bucket| {
            bucket.objects.retain(|key, _| !keys.contains(key));
            Ok(())
        })
        .await
    }
}

impl fmt::Debug for SimStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimStore")
    }
}
