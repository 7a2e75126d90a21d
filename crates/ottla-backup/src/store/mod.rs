//! [`Store`]: the seam to the object store. `progress.rs` has the deadline of a call, and `read_only.rs` rejects writes.
//!
//! `objects.rs` implements it with the `object_store` crate. `clouds.rs` configures that from the settings and `variables.rs`, `http.rs`
//! carries its requests, and `explain.rs` reads its errors.

mod clouds;
mod explain;
mod http;
mod objects;
mod progress;
mod read_only;
mod variables;

use std::fmt;
use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;

pub use self::http::ca_error;
pub use self::objects::Objects;
pub use self::progress::Progress;
pub(crate) use self::progress::TimeLimits;
pub(crate) use self::read_only::ReadOnly;

/// Takes the key and the size of a listed object. A bucket may have too many to keep their keys in memory.
pub type Visit<'a> = dyn FnMut(&str, u64) + Send + 'a;

/// Objects by key. A call is one attempt without a deadline. After an error, or if it is dropped, it may still take effect.
/// One that has a [`Progress`] should report to it whenever it moves bytes.
#[async_trait]
pub trait Store: Send + Sync + fmt::Debug {
    /// Creates an object of all `parts`, atomically and durably. Errors: [`StoreError::Exists`].
    async fn create(&self, key: &str, parts: Vec<Bytes>, progress: Progress) -> Result<(), StoreError>;

    /// Reads an object, or as much of `range` as it has. Errors: [`StoreError::NotFound`].
    async fn get(&self, key: &str, range: Option<Range<u64>>, progress: Progress) -> Result<Bytes, StoreError>;

    /// Calls `visit` for each object in `directory`, in any order. With `after`, only for those with greater keys.
    async fn list(&self, directory: &str, after: Option<&str>, visit: &mut Visit<'_>) -> Result<(), StoreError>;

    /// Deletes those of the objects that exist.
    async fn delete(&self, keys: &[String]) -> Result<(), StoreError>;

    /// Reads the keys and the trusted authorities again. Returns true if a call that was denied may succeed now.
    async fn reload(&self) -> bool {
        false
    }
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
    /// The configuration or the rights are wrong. It lasts until an operator acts.
    #[error("{0}")]
    Denied(String),
    /// The store has no space, or a quota is used up. It lasts until objects are deleted.
    #[error(
        "the bucket is full ({0}): give it more space, or lower backup.retention.ms with `ottla config alter --cluster`"
    )]
    Full(String),
    /// The store throttles, has failed or cannot be reached. A retry may succeed.
    #[error("{0}")]
    Failed(String),
}
