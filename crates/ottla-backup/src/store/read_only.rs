//! [`ReadOnly`]: the store of a cluster with `bucket.read.only=true`. Whatever that cluster does, no write reaches the bucket.

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use super::{Progress, Store, StoreError, Visit};

#[derive(Debug)]
pub(crate) struct ReadOnly(Arc<dyn Store>);

impl ReadOnly {
    pub(crate) fn of(store: Arc<dyn Store>) -> Arc<dyn Store> {
        Arc::new(ReadOnly(store))
    }
}

#[async_trait]
impl Store for ReadOnly {
    async fn create(&self, _: &str, _: Vec<Bytes>, _: Progress) -> Result<(), StoreError> {
        Err(denied())
    }

    async fn get(&self, key: &str, range: Option<Range<u64>>, progress: Progress) -> Result<Bytes, StoreError> {
        self.0.get(key, range, progress).await
    }

    async fn list(&self, directory: &str, after: Option<&str>, visit: &mut Visit<'_>) -> Result<(), StoreError> {
        self.0.list(directory, after, visit).await
    }

    async fn delete(&self, _: &[String]) -> Result<(), StoreError> {
        Err(denied())
    }

    async fn reload(&self) -> bool {
        self.0.reload().await
    }
}

fn denied() -> StoreError {
    StoreError::Denied("this broker has bucket.read.only=true".to_owned())
}
