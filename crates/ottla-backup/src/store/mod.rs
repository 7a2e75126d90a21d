//! [`Store`]: the seam to the object store. `objects.rs` implements it with the `object_store` crate, `clouds.rs` configures that, and
//! `http.rs` carries its requests.

mod clouds;
mod http;
mod objects;

use std::fmt;
use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;

pub use self::objects::Objects;

/// Takes the key and the size of a listed object. A bucket may have too many to keep their keys in memory.
pub type Visit<'a> = dyn FnMut(&str, u64) + Send + 'a;

/// Objects by key. A call is one attempt without a deadline. After an error, or if it is dropped, it may still take effect.
#[async_trait]
pub trait Store: Send + Sync + fmt::Debug {
    /// Creates an object of all `parts`, atomically and durably. Errors: [`StoreError::Exists`].
    async fn create(&self, key: &str, parts: Vec<Bytes>) -> Result<(), StoreError>;

    /// Reads an object, or as much of `range` as it has. Errors: [`StoreError::NotFound`].
    async fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Bytes, StoreError>;

    /// Calls `visit` for each object in `directory`, in any order. With `after`, only for those with greater keys.
    async fn list(&self, directory: &str, after: Option<&str>, visit: &mut Visit<'_>) -> Result<(), StoreError>;

    /// Deletes those of the objects that exist.
    async fn delete(&self, keys: &[String]) -> Result<(), StoreError>;
}

/// The failure of a call to a [`Store`]. Its messages have no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The object does not exist.
    #[error("the object does not exist")]
    NotFound,
    /// The key is taken.
    #[error("the object exists")]
    Exists,
    /// The configuration or the rights are wrong.
    #[error("{0}")]
    Denied(String),
    /// A retry may succeed.
    #[error("{0}")]
    Failed(String),
}
