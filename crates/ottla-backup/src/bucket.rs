//! [`Bucket`]: reads and writes objects with deadlines and retries, and checks what it reads.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_metadata::RootId;
use ottla_net::{Backoff, timer};

use crate::error::{Error, Result};
use crate::format::{
    DATA, Extent, Index, Object, ObjectName, Page, ROOTS, Root, Summary, document, root_key, root_number,
};
use crate::store::{Store, StoreError};

const ATTEMPTS: u32 = 3;
const FIRST_BACKOFF: Duration = Duration::from_millis(200);

/// The time for a request, plus that for its bytes at the least rate.
const REQUEST_MAX: Duration = Duration::from_secs(15);
const BYTES_PER_SECOND_MIN: u64 = 128 << 10;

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

pub(crate) struct Bucket {
    pub(crate) url: String,
    store: Arc<dyn Store>,
    is_probed: AtomicBool,
    /// The attempts of each of [`OPERATIONS`].
    pub(crate) requests: [AtomicU64; 4],
    pub(crate) failures: AtomicU64,
    pub(crate) uploaded_bytes: AtomicU64,
}

impl Bucket {
    pub(crate) fn new(url: String, store: Arc<dyn Store>) -> Bucket {
        let (is_probed, requests, failures, uploaded_bytes) = Default::default();
        Bucket { url, store, is_probed, requests, failures, uploaded_bytes }
    }

    /// Checks once that the store takes objects, and overwrites none.
    pub(crate) async fn probe(&self) -> Result<()> {
        if self.is_probed.load(Ordering::Relaxed) {
            return Ok(());
        }
        for _ in 0..2 {
            match self.call(Operation::Put, REQUEST_MAX, &|| self.store.create(PROBE.0, vec![PROBE.1.into()])).await {
                Ok(()) => continue,
                Err(StoreError::Exists) => self.is_probed.store(true, Ordering::Relaxed),
                Err(error) => return Err(self.failure("write to", &error)),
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
        match self.call(Operation::Put, time_for(size), &|| self.store.create(key, parts.clone())).await {
            Ok(()) => {}
            // An attempt that has reported a failure may have succeeded.
            Err(StoreError::Exists) if self.get(key, Some(0..parts[0].len() as u64)).await? == parts[0] => {}
            Err(StoreError::Exists) => return Err(Error::Conflict(format!("another broker has written {key} first"))),
            Err(error) => return Err(self.failure("write to", &error)),
        }
        self.uploaded_bytes.fetch_add(size, Ordering::Relaxed);
        Ok(())
    }

    pub(crate) async fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Bytes> {
        let time = range.as_ref().map_or(LONG_REQUEST_MAX, |range| time_for(range.end - range.start));
        match self.call(Operation::Get, time, &|| self.store.get(key, range.clone())).await {
            Err(StoreError::NotFound) => Err(Error::missing(key)),
            read => read.map_err(|error| self.failure("read from", &error)),
        }
    }

    pub(crate) async fn delete(&self, keys: &[String]) -> Result<()> {
        let deleted = self.call(Operation::Delete, LONG_REQUEST_MAX, &|| self.store.delete(keys)).await;
        deleted.map_err(|error| self.failure("delete from", &error))
    }

    /// The numbers of the roots from `first` on, ascending.
    pub(crate) async fn root_numbers(&self, first: u64) -> Result<Vec<u64>> {
        let after = first.checked_sub(1).map(root_key);
        let time = if first > 0 { REQUEST_MAX } else { LONG_REQUEST_MAX };
        self.list(ROOTS, after.as_deref(), time, |key, _| root_number(key)).await
    }

    /// The names and sizes of all chunks, packs and pages, ascending.
    pub(crate) async fn objects(&self) -> Result<Vec<(ObjectName, u64)>> {
        self.list(DATA, None, LISTING_MAX, |key, size| Some((ObjectName::parse(key)?, size))).await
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
        let key = object.key();
        let index: Index = document::decode(&key, &mut &self.get(&key, Some(0..object.document_bytes)).await?[..])?;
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
        let attempt = || -> BoxFuture<'_, _> {
            Box::pin(async move {
                let mut listed = Vec::new();
                self.store.list(directory, after, &mut |key, size| listed.extend(parse(key, size))).await?;
                listed.sort_unstable();
                Ok(listed)
            })
        };
        self.call(Operation::List, time, &attempt).await.map_err(|error| self.failure("list", &error))
    }

    async fn call<'a, T>(
        &self,
        operation: Operation,
        time: Duration,
        attempt: &(dyn Fn() -> BoxFuture<'a, Result<T, StoreError>> + Sync),
    ) -> Result<T, StoreError> {
        let (mut backoff, mut attempts) = (Backoff::new(FIRST_BACKOFF, REQUEST_MAX), 0);
        loop {
            attempts += 1;
            self.requests[operation as usize].fetch_add(1, Ordering::Relaxed);
            let timed_out = |_| Err(StoreError::Failed(format!("no response within {} s", time.as_secs())));
            let error = match timer::timeout(time, attempt()).await.unwrap_or_else(timed_out) {
                Err(error @ (StoreError::Failed(_) | StoreError::Denied(_))) => error,
                outcome => return outcome,
            };

            self.failures.fetch_add(1, Ordering::Relaxed);
            if attempts == ATTEMPTS || matches!(error, StoreError::Denied(_)) {
                return Err(error);
            }
            backoff.wait().await;
        }
    }

    fn failure(&self, verb: &str, error: &StoreError) -> Error {
        let message = format!("failed to {verb} {}: {error}", self.url);
        if let StoreError::Denied(_) = error { Error::Rejected(message) } else { Error::Store(message) }
    }
}

fn time_for(bytes: u64) -> Duration {
    REQUEST_MAX + Duration::from_secs(bytes / BYTES_PER_SECOND_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Visit;

    /// Takes every write, as a store does that ignores If-None-Match.
    #[derive(Debug)]
    struct Overwriting;

    #[async_trait::async_trait]
    impl Store for Overwriting {
        async fn create(&self, _: &str, _: Vec<Bytes>) -> Result<(), StoreError> {
            Ok(())
        }

        async fn get(&self, _: &str, _: Option<Range<u64>>) -> Result<Bytes, StoreError> {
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
}
