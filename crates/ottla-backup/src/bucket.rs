//! [`Bucket`]: reads and writes objects with deadlines and retries, and checks what it reads.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_base::Uuid;
use ottla_metadata::RootId;
use ottla_net::Backoff;

use crate::error::{Error, Result};
use crate::format::{
    DATA, Extent, Index, Object, ObjectName, Page, ROOTS, Root, Summary, document, pinned_number, root_key, root_number,
};
use crate::retry::{BACKOFF_MAX, BACKOFF_MIN, Next, Patience, Retries};
use crate::store::{Progress, Store, StoreError, TimeLimits};

/// The time for which a request may move no bytes. If the store reports no progress, that for its bytes at the least rate is added.
const REQUEST_MAX: Duration = Duration::from_secs(15);
const BYTES_PER_SECOND_MIN: u64 = 128 << 10;

/// The same for an upload, whose last bytes leave the kernel's buffer unseen.
const UPLOAD_SILENCE_MAX: Duration = Duration::from_secs(30);

/// The time for requests of unknown size, and for listing all objects.
const LONG_REQUEST_MAX: Duration = Duration::from_secs(60);
const LISTING_MAX: Duration = Duration::from_secs(1800);

/// The object with which conditional writes are tested, and its content.
const PROBE: (&str, &str) = ("ottla-backup", "A backup of Ottla. Do not change, move or expire single objects.\n");

/// The kinds of requests, as metrics name them.
pub(crate) const OPERATIONS: [&str; 4] = ["put", "get", "list", "delete"];

#[derive(Clone, Copy)]
enum Operation {
    Put,
    Get,
    List,
    Delete,
}

/// The terms of one request.
#[derive(Clone, Copy)]
struct Request {
    operation: Operation,
    /// The time for each attempt, if the store reports no progress.
    time: Duration,
    patience: Patience,
}

/// The numbers of some roots, and of those among them that are pinned, both ascending.
pub(crate) struct Points {
    pub(crate) roots: Vec<u64>,
    pub(crate) pins: Vec<u64>,
}

pub(crate) struct Bucket {
    pub(crate) url: String,
    store: Arc<dyn Store>,
    is_probed: AtomicBool,
    retries: Retries,
    /// The attempts of each of [`OPERATIONS`].
    pub(crate) requests: [AtomicU64; 4],
    pub(crate) failures: AtomicU64,
    pub(crate) uploaded_bytes: AtomicU64,
}

impl Bucket {
    pub(crate) fn new(url: String, store: Arc<dyn Store>) -> Bucket {
        let (is_probed, retries, requests, failures, uploaded_bytes) = Default::default();
        Bucket { url, store, is_probed, retries, requests, failures, uploaded_bytes }
    }

    /// The store's error while a request has been failing for seconds, and is still being retried.
    pub(crate) fn failure(&self) -> Option<Error> {
        self.retries.latest()
    }

    /// Checks once that the store takes objects, and overwrites none.
    pub(crate) async fn probe(&self) -> Result<()> {
        if self.is_probed.load(Ordering::Relaxed) {
            return Ok(());
        }
        for _ in 0..2 {
            match self
                .call(Request::brief(Operation::Put, REQUEST_MAX), &|progress| {
                    self.store.create(PROBE.0, vec![PROBE.1.into()], progress)
                })
                .await
            {
                Ok(()) => continue,
                Err(StoreError::Exists) => self.is_probed.store(true, Ordering::Relaxed),
                Err(error) => return Err(self.error(Operation::Put, &error)),
            }
            return Ok(());
        }
        Err(Error::Rejected(format!(
            "{} ignores conditional writes (If-None-Match), so two clusters could overwrite each other: use another store",
            self.url
        )))
    }

    /// Creates an object whose first part is unique. Errors: `Conflict` if another object has the key.
    pub(crate) async fn put(&self, key: &str, parts: Vec<Bytes>) -> Result<()> {
        let size = parts.iter().map(|part| part.len() as u64).sum();
        // A root is small, and the next round writes a newer one.
        let patience = if ObjectName::parse(key).is_some() { Patience::Minutes } else { Patience::Brief };
        let request = Request { operation: Operation::Put, time: time_for(size), patience };

        match self.call(request, &|progress| self.store.create(key, parts.clone(), progress)).await {
            Ok(()) => {}
            // An attempt that has reported a failure may have succeeded.
            Err(StoreError::Exists)
                if self.get_with(patience, key, Some(0..parts[0].len() as u64)).await? == parts[0] => {}
            Err(StoreError::Exists) => return Err(Error::Conflict(format!("another broker has written {key} first"))),
            Err(error) => return Err(self.error(Operation::Put, &error)),
        }
        self.uploaded_bytes.fetch_add(size, Ordering::Relaxed);
        Ok(())
    }

    pub(crate) async fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Bytes> {
        self.get_with(Patience::Brief, key, range).await
    }

    pub(crate) async fn get_with(&self, patience: Patience, key: &str, range: Option<Range<u64>>) -> Result<Bytes> {
        let time = range.as_ref().map_or(LONG_REQUEST_MAX, |range| time_for(range.end - range.start));
        match self
            .call(Request { operation: Operation::Get, time, patience }, &|progress| {
                self.store.get(key, range.clone(), progress)
            })
            .await
        {
            Err(StoreError::NotFound) => Err(Error::missing(key)),
            read => read.map_err(|error| self.error(Operation::Get, &error)),
        }
    }

    pub(crate) async fn delete(&self, keys: &[String]) -> Result<()> {
        let deleted =
            self.call(Request::brief(Operation::Delete, LONG_REQUEST_MAX), &|_| self.store.delete(keys)).await;
        deleted.map_err(|error| self.error(Operation::Delete, &error))
    }

    /// The numbers of the roots from `first` on, ascending.
    pub(crate) async fn root_numbers(&self, first: u64) -> Result<Vec<u64>> {
        Ok(self.points(first).await?.roots)
    }

    /// The roots from `first` on, and their pins.
    pub(crate) async fn points(&self, first: u64) -> Result<Points> {
        let after = first.checked_sub(1).map(root_key);
        let time = if first > 0 { REQUEST_MAX } else { LONG_REQUEST_MAX };
        let listed =
            self.list(ROOTS, after.as_deref(), time, |key, _| Some((root_number(key), pinned_number(key)))).await?;

        let roots = Vec::from_iter(listed.iter().filter_map(|(root, _)| *root));
        let pins = listed.iter().filter_map(|(_, pin)| *pin).filter(|pin| roots.contains(pin)).collect();
        Ok(Points { roots, pins })
    }

    /// The names and sizes of all chunks, packs and pages, ascending.
    pub(crate) async fn objects(&self) -> Result<Vec<(ObjectName, u64)>> {
        self.list(DATA, None, LISTING_MAX, |key, size| Some((ObjectName::parse(key)?, size))).await
    }

    /// The number of objects that were uploaded for the roots after the one with `number`.
    pub(crate) async fn uploads_after(&self, number: u64) -> Result<usize> {
        let after = ObjectName { root: number, id: Uuid([u8::MAX; 16]) }.key();
        Ok(self.list(DATA, Some(&after), LISTING_MAX, |key, _| ObjectName::parse(key)).await?.len())
    }

    pub(crate) async fn summary(&self, number: u64) -> Result<Summary> {
        Summary::decode(number, &mut &self.get(&root_key(number), Some(0..Summary::BYTES_MAX)).await?[..])
    }

    pub(crate) async fn root(&self, number: u64) -> Result<Root> {
        Root::decode(number, &self.get(&root_key(number), None).await?)
    }

    /// The root that another broker has named. That proves that both have the same bucket.
    pub(crate) async fn same_root(&self, id: RootId) -> Result<Root> {
        match self.root(id.number).await {
            Ok(root) if root.summary.root == id => Ok(root),
            Err(error) if error != Error::missing(&root_key(id.number)) => Err(error),
            _ => Err(Error::Conflict(format!(
                "{} lacks {}: all brokers need the same bucket, or the same shared directory",
                self.url,
                root_key(id.number)
            ))),
        }
    }

    pub(crate) async fn index(&self, object: Object) -> Result<Index> {
        self.index_with(Patience::Brief, object).await
    }

    pub(crate) async fn index_with(&self, patience: Patience, object: Object) -> Result<Index> {
        let key = object.key();
        let bytes = self.get_with(patience, &key, Some(0..object.document_bytes)).await?;
        let index: Index = document::decode(&key, &mut &bytes[..])?;
        if index.id == object.id { Ok(index) } else { Err(Error::corrupt(&key)) }
    }

    /// The chunks of a page.
    pub(crate) async fn page(&self, object: Object) -> Result<Vec<Extent>> {
        let key = object.key();
        let page: Page = document::decode(&key, &mut &self.get(&key, Some(0..object.document_bytes)).await?[..])?;
        if page.id == object.id { Ok(page.chunks) } else { Err(Error::corrupt(&key)) }
    }

    /// The objects that `parse` recognizes, ascending.
    async fn list<T: Ord + Send>(
        &self,
        directory: &str,
        after: Option<&str>,
        time: Duration,
        parse: fn(&str, u64) -> Option<T>,
    ) -> Result<Vec<T>> {
        let attempt = |_| -> BoxFuture<'_, _> {
            Box::pin(async move {
                let mut listed = Vec::new();
                self.store.list(directory, after, &mut |key, size| listed.extend(parse(key, size))).await?;
                listed.sort_unstable();
                Ok(listed)
            })
        };
        self.call(Request::brief(Operation::List, time), &attempt)
            .await
            .map_err(|error| self.error(Operation::List, &error))
    }

    /// Repeats `attempt` after passing errors, and after a denial once, with the keys as they are now.
    async fn call<'a, T>(
        &self,
        request: Request,
        attempt: &(dyn Fn(Progress) -> BoxFuture<'a, Result<T, StoreError>> + Sync),
    ) -> Result<T, StoreError> {
        match self.retry(request, attempt).await {
            Err(StoreError::Denied(_)) if self.store.reload().await => self.retry(request, attempt).await,
            outcome => outcome,
        }
    }

    async fn retry<'a, T>(
        &self,
        request: Request,
        attempt: &(dyn Fn(Progress) -> BoxFuture<'a, Result<T, StoreError>> + Sync),
    ) -> Result<T, StoreError> {
        let progress = Progress::default();
        let mut backoff = None;
        let mut failures = 0;
        let mut timeouts = 0;
        let mut _reported = None;

        loop {
            self.requests[request.operation as usize].fetch_add(1, Ordering::Relaxed);
            let limits = request.patience.stretch(request.limits(), timeouts);
            let error = match progress.watch(limits, attempt(progress.clone())).await {
                Ok(outcome @ (Ok(_) | Err(StoreError::NotFound | StoreError::Exists))) => return outcome,
                Ok(Err(error)) => error,
                Err(limit) => {
                    timeouts += 1;
                    StoreError::Failed(format!("no response within {} s", limit.as_secs()))
                }
            };

            failures += 1;
            self.failures.fetch_add(1, Ordering::Relaxed);
            let StoreError::Failed(_) = error else { return Err(error) };

            let backoff = backoff.get_or_insert_with(|| Backoff::new(BACKOFF_MIN, BACKOFF_MAX));
            match request.patience.after(failures, backoff.elapsed()) {
                Next::GiveUp => return Err(error),
                Next::Report => _reported = Some(self.retries.report(self.error(request.operation, &error), &progress)),
                Next::Retry => {}
            }
            backoff.wait().await;
        }
    }

    fn error(&self, operation: Operation, error: &StoreError) -> Error {
        let verb = match operation {
            Operation::Put => "write to",
            Operation::Get => "read from",
            Operation::List => "list",
            Operation::Delete => "delete from",
        };

        let message = format!("failed to {verb} {}: {error}", self.url);
        match error {
            StoreError::Denied(_) | StoreError::Full(_) => Error::Rejected(message),
            StoreError::Failed(_) | StoreError::NotFound | StoreError::Exists => Error::Store(message),
        }
    }
}

impl Request {
    fn brief(operation: Operation, time: Duration) -> Request {
        Request { operation, time, patience: Patience::Brief }
    }

    fn limits(&self) -> TimeLimits {
        let silence_max = match self.operation {
            Operation::Put => UPLOAD_SILENCE_MAX,
            Operation::Get => REQUEST_MAX,
            Operation::List | Operation::Delete => self.time,
        };
        TimeLimits { total: self.time, silence: self.time.min(silence_max) }
    }
}

fn time_for(bytes: u64) -> Duration {
    REQUEST_MAX + Duration::from_secs(bytes / BYTES_PER_SECOND_MIN)
}

#[cfg(test)]
mod tests {
    use ottla_net::timer;

    use super::*;
    use crate::store::Visit;

    /// Takes every write, as a store does that ignores If-None-Match.
    #[derive(Debug)]
    struct Overwriting;

    #[async_trait::async_trait]
    impl Store for Overwriting {
        async fn create(&self, _: &str, _: Vec<Bytes>, _: Progress) -> Result<(), StoreError> {
            Ok(())
        }

        async fn get(&self, _: &str, _: Option<Range<u64>>, _: Progress) -> Result<Bytes, StoreError> {
            Err(StoreError::NotFound)
        }

        async fn list(&self, _: &str, _: Option<&str>, _: &mut Visit<'_>) -> Result<(), StoreError> {
            Ok(())
        }

        async fn delete(&self, _: &[String]) -> Result<(), StoreError> {
            Ok(())
        }
    }

    #[tokio::test]
    async fn a_store_without_conditional_writes_is_rejected() {
        let probed = Bucket::new("s3://logs".to_owned(), Arc::new(Overwriting)).probe().await;
        assert!(matches!(probed, Err(Error::Rejected(message)) if message.contains("ignores conditional writes")));
    }

    const CHUNK: &str = "data/000000000001-00000000000000000000000000000001";

    /// Fails each upload with `error` until a time or a reload, and afterwards takes `seconds` for it.
    #[derive(Debug)]
    struct Troubled {
        error: StoreError,
        until: timer::Instant,
        seconds: u64,
        has_new_key: bool,
        is_reloaded: AtomicBool,
    }

    impl Troubled {
        fn new(error: StoreError, for_s: u64) -> Troubled {
            let until = timer::now() + Duration::from_secs(for_s);
            Troubled { error, until, seconds: 0, has_new_key: false, is_reloaded: false.into() }
        }

        fn bucket(self) -> Bucket {
            Bucket::new("s3://logs".to_owned(), Arc::new(self))
        }
    }

    #[async_trait::async_trait]
    impl Store for Troubled {
        async fn create(&self, _: &str, _: Vec<Bytes>, progress: Progress) -> Result<(), StoreError> {
            if timer::now() < self.until && !self.is_reloaded.load(Ordering::Relaxed) {
                return Err(self.error.clone());
            }
            for _ in 0..self.seconds {
                timer::sleep(Duration::from_secs(1)).await;
                progress.report();
            }
            Ok(())
        }

        async fn get(&self, _: &str, _: Option<Range<u64>>, _: Progress) -> Result<Bytes, StoreError> {
            Err(self.error.clone())
        }

        async fn list(&self, _: &str, _: Option<&str>, _: &mut Visit<'_>) -> Result<(), StoreError> {
            Err(self.error.clone())
        }

        async fn delete(&self, _: &[String]) -> Result<(), StoreError> {
            Err(self.error.clone())
        }

        async fn reload(&self) -> bool {
            self.is_reloaded.store(self.has_new_key, Ordering::Relaxed);
            true
        }
    }

    fn throttled() -> StoreError {
        StoreError::Failed("slow down".to_owned())
    }

    #[tokio::test(start_paused = true)]
    async fn only_an_upload_of_records_outlasts_minutes_of_passing_errors() {
        let denied = StoreError::Denied("no".to_owned());
        let full = StoreError::Full("quota".to_owned());
        for (key, error, for_s, expected, after_s) in [
            (CHUNK, throttled(), 170, "Ok", 172),
            (CHUNK, throttled(), 999, "Err(Store", 182),
            ("points/000000000001", throttled(), 999, "Err(Store", 1),
            (CHUNK, denied, 999, "Err(Rejected", 0),
            (CHUNK, full, 999, "Err(Rejected", 0),
        ] {
            let began_at = timer::now();
            let outcome = format!("{:?}", Troubled::new(error, for_s).bucket().put(key, vec!["x".into()]).await);
            assert!(outcome.starts_with(expected), "{outcome}");
            assert_eq!(began_at.elapsed().as_secs(), after_s, "{outcome}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_shows_from_seconds_on_until_a_slow_upload_moves() {
        let bucket = Troubled { seconds: 600, ..Troubled::new(throttled(), 60) }.bucket();
        let began_at = timer::now();
        let observe = async {
            for (at_s, is_failing) in [(4, false), (7, true), (59, true), (80, false)] {
                timer::sleep_until(began_at + Duration::from_secs(at_s)).await;
                assert_eq!(bucket.failure().is_some(), is_failing, "after {at_s} s");
            }
        };

        assert_eq!(tokio::join!(bucket.put(CHUNK, vec!["x".into()]), observe).0, Ok(()));
        assert_eq!(bucket.failure(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_is_denied_is_repeated_with_a_new_key() {
        let store = Troubled { has_new_key: true, ..Troubled::new(StoreError::Denied("no".to_owned()), 999) };
        assert_eq!(store.bucket().put(CHUNK, vec!["x".into()]).await, Ok(()));
    }
}
